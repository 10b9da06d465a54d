//! The history that clients print: a JSON line before each request, and one after its answer.
//!
//! ```text
//! {"op":"put","key":"x","value":"1"}
//! {"return":true}
//! {"op":"get","key":"x"}
//! {"output":"1"}
//! ```
//!
//! The fields are those of `stormglass check`. The times are those at which the lines are written. A call without an
//! answer has an unknown outcome.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use serde_json::{Map, Value};
use stormglass_checker::format::fields::Lines;
use stormglass_checker::format::jsonl::{OperationOf, Reader};
use stormglass_checker::models::{
    append_list::AppendList, cas_register::CasRegister, counter::Counter, kv::Kv, lock::Lock,
    priority_queue::PriorityQueue, queue::Queue, register::Register, set::Set, stack::Stack,
    versioned_kv::VersionedKv,
};
use stormglass_sim::process::{Program, Stream};

use super::output::shown;
use super::schema::ModelName;
use crate::history::{Call, History};
use crate::outcome::{Verdict, Violation};
use crate::stage::Stage;
use crate::terminal::printable;

/// Makes the program of a client, by its name, record its operations.
pub(super) type Recorder = Box<dyn Fn(&'static str, Program) -> Program>;

type Fields = Map<String, Value>;

/// The most bytes of a line that a message shows.
const SHOWN: usize = 300;

/// Creates the history of a run, which is checked when the run is over.
pub(super) fn recorder(stage: &Stage, model: ModelName) -> Recorder {
    match model {
        ModelName::Register => of_model(stage, Register),
        ModelName::CasRegister => of_model(stage, CasRegister),
        ModelName::Kv => of_model(stage, Kv::default()),
        ModelName::VersionedKv => of_model(stage, VersionedKv),
        ModelName::AppendList => of_model(stage, AppendList),
        ModelName::Set => of_model(stage, Set),
        ModelName::Counter => of_model(stage, Counter),
        ModelName::Queue => of_model(stage, Queue),
        ModelName::Stack => of_model(stage, Stack),
        ModelName::PriorityQueue => of_model(stage, PriorityQueue),
        ModelName::Lock => of_model(stage, Lock),
    }
}

fn of_model<M: Lines + 'static>(stage: &Stage, model: M) -> Recorder {
    let history = stage.history(model);
    let counted = history.clone();
    stage.check_at_end(move || {
        let witness = "no operation returned, so there is nothing to check: a client prints a JSON line to stdout \
                       before each request, and one after its answer";
        let violation = Violation::new("linearizable", "an operation returns", witness);
        (counted.answered() == 0).then_some((Verdict::Undecided, violation))
    });
    let log = Rc::new(Log { history, open: RefCell::default(), first_key: RefCell::default() });
    let stage = stage.clone();
    Box::new(move |node, program| {
        let (log, stage) = (log.clone(), stage.clone());
        let writes = Rc::new(Cell::new(0));
        let counted = writes.clone();
        program.on_output(move |_, _| counted.set(counted.get() + 1)).on_line(move |stream, line| {
            let line = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line).trim_ascii();
            if stream == Stream::Stdout
                && line.starts_with(b"{")
                && let Err(why) = log.record(node, line, writes.get())
            {
                let witness =
                    format!("{}\n{node} printed: {}", printable(&why), shown(&line[..line.len().min(SHOWN)]));
                stage.end(
                    Verdict::Broken,
                    Violation::new("harness", "clients print valid operations", witness),
                );
            }
        })
    })
}

struct Log<M: Lines> {
    history: History<M>,
    /// The latest call of each client, until it is answered.
    open: RefCell<BTreeMap<String, Open>>,
    /// The key of the first operation; `null` if it has none.
    first_key: RefCell<Option<Value>>,
}

struct Open {
    call: Call,
    fields: Fields,
    /// The number of the write that completed its line.
    write: u64,
}

impl<M: Lines> Log<M> {
    /// Records a line, which the program on `node` has completed with its `write`th write.
    fn record(&self, node: &str, line: &[u8], write: u64) -> Result<(), String> {
        let mut fields: Fields =
            serde_json::from_slice(line).map_err(|error| format!("expected JSON: {error}"))?;
        let client = match fields.remove("client") {
            None | Some(Value::Null) => node.to_owned(),
            Some(Value::String(name)) if name == node => name,
            Some(Value::String(name)) => format!("{node}/{}", printable(&name)),
            Some(other) => format!("{node}/{other}"),
        };
        fields.remove("call");
        let has = |name: &&str| fields.get(*name).is_some_and(|value| !value.is_null());
        // A null `output` is the answer of a read that found nothing, unless the line says that it has no `return`.
        let is_answer = match fields.get("return") {
            Some(returned) => !matches!(returned, Value::Null | Value::Bool(false)),
            None => fields.contains_key("output") || ["ok", "result"].iter().any(has),
        };
        fields.remove("return");
        if is_answer {
            return self.answer(&client, fields, write);
        }
        if !fields.contains_key("op") {
            return Err("expected a call, with \"op\", or an answer, such as {\"return\":true}".to_owned());
        }
        self.check_key(&fields)?;
        let call =
            self.history.call(&client, decode::<M>(&fields, self.history.number(&client), false)?.input);
        self.open.borrow_mut().insert(client, Open { call, fields, write });
        Ok(())
    }

    fn answer(&self, client: &str, answer: Fields, write: u64) -> Result<(), String> {
        let Some(Open { call, mut fields, write: called }) = self.open.borrow_mut().remove(client) else {
            return Err(
                "an answer without a call: print the operation before its request is sent, too".to_owned()
            );
        };
        if called == write {
            return Err(
                "a call and its answer came in one write, so their times are not known: flush stdout after \
                        each line"
                    .to_owned(),
            );
        }
        for (name, value) in answer {
            if let Some(other) = fields.get(&name).filter(|other| !other.is_null() && **other != value) {
                return Err(format!(
                    "the answer is not of the client's latest call, whose {name:?} is {other}: give each thread a \
                     \"client\" of its own"
                ));
            }
            fields.insert(name, value);
        }
        let operation = decode::<M>(&fields, self.history.number(client), true)?;
        if let Some(returned) = operation.returned {
            self.history.revise(&call, operation.input);
            self.history.returned(call, returned.output);
        }
        Ok(())
    }

    /// Checks that all operations have a key or none, and the same one if the model is one object.
    fn check_key(&self, fields: &Fields) -> Result<(), String> {
        let key = fields.get("key").unwrap_or(&Value::Null);
        let mut first = self.first_key.borrow_mut();
        match &*first.get_or_insert_with(|| key.clone()) {
            first if first.is_null() != key.is_null() => {
                Err("expected a \"key\" in every call, or in none".into())
            }
            first if M::ONE_OBJECT && first != key => {
                Err(format!("the model is one object, whose key is {first}"))
            }
            _ => Ok(()),
        }
    }
}

/// Reads an operation as `stormglass check` does. Its times mean nothing.
fn decode<M: Lines>(fields: &Fields, client: u64, has_returned: bool) -> Result<OperationOf<M>, String> {
    let mut fields = fields.clone();
    fields.extend([("client".to_owned(), client.into()), ("call".to_owned(), 0.into())]);
    fields.extend(has_returned.then(|| ("return".to_owned(), 1.into())));
    let line = Value::Object(fields).to_string();
    let read = Reader::<M, _>::new("", line.as_bytes()).next().ok_or("expected an operation")?;
    read.map_err(|error| error.to_string().trim_start_matches(":1: ").to_owned())
}
