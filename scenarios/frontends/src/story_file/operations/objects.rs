//! The history of a story that checks a built-in model for linearizability. Each line is validated when it is printed.

use serde_json::Value;
use stormglass_checker::format::fields::{Decoder, Lines};
use stormglass_checker::format::jsonl::{OperationOf, Reader};
use stormglass_harness::{Call, History, Stage};

use super::Sink;
use super::line::{Fields, without_answer};
use crate::check::AnyModel;

struct Objects<M: Lines> {
    decoder: Decoder<M>,
    history: History<M>,
    /// `None` for those that have ended.
    calls: Vec<Option<Call>>,
    /// The key of the first operation; `null` if it has none.
    first_key: Option<Value>,
}

/// Creates the history on a stage, which checks it when the run is over.
pub(super) fn create(stage: &Stage, model: AnyModel) -> Box<dyn Sink> {
    Box::new(Objects {
        decoder: model.decoder(),
        history: stage.history(model),
        calls: Vec::new(),
        first_key: None,
    })
}

impl<M: Lines> Sink for Objects<M> {
    fn timestamp(&mut self) -> u64 {
        self.history.timestamp()
    }

    fn call(&mut self, client: &str, fields: &Fields, since: Option<u64>) -> Result<usize, String> {
        self.check_key(fields)?;
        let number = self.history.number(client);
        let operation = decode(&self.decoder, &without_answer(fields), number, false)
            .or_else(|why| decode(&self.decoder, fields, number, true).or(Err(why)))?;
        let call = self.history.call(client, operation.input);
        since.inspect(|time| self.history.backdate(&call, *time));
        self.calls.push(Some(call));
        Ok(self.calls.len() - 1)
    }

    fn answer(&mut self, client: &str, call: usize, fields: &Fields) -> Result<(), String> {
        let operation = decode(&self.decoder, fields, self.history.number(client), true)?;
        if let Some((call, returned)) = self.calls[call].take().zip(operation.returned) {
            self.history.revise(&call, operation.input);
            self.history.returned(call, returned.output);
        }
        Ok(())
    }

    fn fail(&mut self, client: &str, call: usize) {
        stormglass_sim::activity::count_operation(self.history.number(client), "fail");
        self.calls[call].take().into_iter().for_each(|call| self.history.withdraw(call));
    }
}

impl<M: Lines> Objects<M> {
    /// Checks that all operations have a key or none, and the same one if the model is one object.
    fn check_key(&mut self, fields: &Fields) -> Result<(), String> {
        let key = fields.get("key").unwrap_or(&Value::Null);
        match &*self.first_key.get_or_insert_with(|| key.clone()) {
            first if first.is_null() != key.is_null() => {
                Err("expected a \"key\" in every call, or in none".into())
            }
            first if self.decoder.one_object && first != key => {
                Err(format!("the model is one object, whose key is {first}"))
            }
            _ => Ok(()),
        }
    }
}

/// Reads an operation as `stormglass check` does. Its times mean nothing.
fn decode<M: Lines>(
    decoder: &Decoder<M>,
    fields: &Fields,
    client: u64,
    has_returned: bool,
) -> Result<OperationOf<M>, String> {
    let mut fields = fields.clone();
    fields.remove("final");
    fields.extend([("client".to_owned(), client.into()), ("call".to_owned(), 0.into())]);
    fields.extend(has_returned.then(|| ("return".to_owned(), 1.into())));
    let line = Value::Object(fields).to_string();
    let read = Reader::<M, _>::new("", line.as_bytes()).next_by(decoder).ok_or("expected an operation")?;
    read.map_err(|error| error.to_string().trim_start_matches(":1: ").to_owned())
}
