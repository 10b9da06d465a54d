//! The workload of appends and reads on one list: its operations, and their conversion for the history and the checker.

use stormglass_checker::format::edn::Value;
use stormglass_checker::models::Text;
use stormglass_checker::models::append_list::{AppendList, Input, Output};
use stormglass_checker::workloads::Operation;
use stormglass_checker::{Model, Returned};

use super::codec::{Codec, UNSET, call_on_key};

/// The name of the only list in the history.
const LIST: &str = "list";

/// An operation of [`Workload::list`](crate::cluster::Workload::list).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListOp {
    /// Reads the list. The reply has all its elements, the oldest first.
    Read,
    /// Adds an element at the end. Any `Ok` acknowledges it.
    Append {
        /// A number that no other operation appends.
        element: u64,
    },
}

pub(crate) struct ListCodec;

impl Codec<ListOp, Vec<u64>> for ListCodec {
    fn request(&self, op: &ListOp) -> Operation {
        match op {
            ListOp::Read => call_on_key("read", LIST, Value::Nil),
            ListOp::Append { element } => call_on_key("append", LIST, Value::Text(element.to_string())),
        }
    }

    fn answered(&self, op: &ListOp, elements: &Vec<u64>) -> Result<Operation, &'static str> {
        let answer = match op {
            ListOp::Read => {
                Value::List(elements.iter().map(|element| Value::Text(element.to_string())).collect())
            }
            ListOp::Append { .. } => Value::Nil,
        };
        Ok(self.request(op).ok(UNSET, answer))
    }

    fn describe(&self, op: &ListOp, reply: Option<&Vec<u64>>) -> String {
        let output = reply
            .map(|list| Output::Elements(list.iter().map(|element| element.to_string().into()).collect()));
        AppendList.describe(&for_model(&self.request(op)).input, output.as_ref()).to_string()
    }
}

/// Converts an operation of this workload for the model `append-list`.
pub(crate) fn for_model(operation: &Operation) -> stormglass_checker::Operation<Input, Output> {
    let text = |element: &Value| Text::from(element.name().unwrap_or_default());
    let input = match &operation.value {
        Value::Nil => Input::Read { key: LIST.into() },
        element => Input::Append { key: LIST.into(), value: text(element) },
    };
    let output = operation.answer().map(|answer| {
        answer.items().map_or(Output::Done, |list| Output::Elements(list.iter().map(text).collect()))
    });
    let returned = operation.returned_at().zip(output).map(|(at, output)| Returned { at, output });
    stormglass_checker::Operation { client: operation.client, input, call: operation.call, returned }
}
