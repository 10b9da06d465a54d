//! Appends and reads on one list.

use stormglass_checker::models::append_list::{self, AppendList};

use super::generator::{Mix, Op};
use super::{Encoded, Plain};
use crate::cluster::Workload;

/// The name of the only list in the history.
const LIST: &str = "list";

/// An operation of [`Workload::list`].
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

impl Workload<ListOp, Vec<u64>> {
    /// Returns a workload of appends and reads on one list that starts empty, such as a replicated log. It also
    /// detects an append that takes effect twice.
    pub fn list() -> Self {
        let encode = |op| match op {
            Op::Read => ListOp::Read,
            Op::AddElement(element) => ListOp::Append { element },
            other => unreachable!("a list has no {other:?}"),
        };
        let input = |op: &ListOp| match op {
            ListOp::Read => append_list::Input::Read { key: LIST.into() },
            ListOp::Append { element } => {
                append_list::Input::Append { key: LIST.into(), value: element.to_string().into() }
            }
        };
        let output = |op: &ListOp, elements: Vec<u64>| match op {
            ListOp::Read => {
                append_list::Output::Elements(elements.iter().map(|it| it.to_string().into()).collect())
            }
            ListOp::Append { .. } => append_list::Output::Done,
        };
        Workload::translated(AppendList, Encoded::new(Plain::new(Mix::Set), encode), input, output)
    }
}
