//! The history of a story with any other check: JSON lines, which `stormglass check` reads when the run is over.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use serde_json::Value;
use stormglass_harness::{Stage, Verdict};
use stormglass_sim::{World, guard};

use super::line::{Fields, name_of, without_answer};
use super::{Sink, invalid};
use crate::check::StoryCheck;

struct Recorded {
    world: World,
    operations: Rc<RefCell<Vec<Operation>>>,
    /// The number of a client in the trace is its position.
    clients: Vec<String>,
    /// The latest time. Each event has its own, because the checker takes equal times as concurrent.
    latest: u64,
}

struct Operation {
    client: String,
    fields: Fields,
    call: u64,
    end: Option<u64>,
    has_failed: bool,
}

pub(super) fn create(
    stage: &Stage,
    check: &'static StoryCheck,
    is_complete: Rc<Cell<bool>>,
) -> Box<dyn Sink> {
    let operations = Rc::new(RefCell::new(Vec::<Operation>::new()));
    let (checked, waited) = (operations.clone(), operations.clone());
    stage.check_at_end(move || {
        let operations = checked.borrow();
        // The story itself reports a run without answers, or without its end.
        if operations.iter().all(|it| it.end.is_none() || it.has_failed)
            || check.needs_final_reads() && !is_complete.get()
        {
            return None;
        }
        let lines = Vec::from_iter(operations.iter().filter_map(|operation| operation.line(check)));
        guard::suspend(|| check.check(&lines)).unwrap_or_else(|why| Some((Verdict::Broken, invalid(&why))))
    });
    stage.describe_wait(move |client| {
        let operations = waited.borrow();
        let open = operations.iter().rfind(|it| it.client == client).filter(|it| it.end.is_none())?;
        Some(format!("{client} has no answer to its {}", describe(&open.fields)))
    });
    Box::new(Recorded { world: stage.world(), operations, clients: Vec::new(), latest: 0 })
}

impl Operation {
    /// Returns its JSON line. Of the operations without an effect, only transactions have one.
    fn line(&self, check: &StoryCheck) -> Option<String> {
        let mut fields = self.fields.clone();
        if !check.is_workload() {
            fields.remove("final");
        }
        if fields.contains_key("txn") {
            fields.remove("op");
            let kind = if self.has_failed { "fail" } else { self.end.map_or("info", |_| "ok") };
            fields.insert("type".to_owned(), kind.into());
        } else if self.has_failed {
            return None;
        }
        fields.extend([
            ("client".to_owned(), self.client.clone().into()),
            ("call".to_owned(), self.call.into()),
        ]);
        fields.extend(self.end.map(|time| ("return".to_owned(), time.into())));
        Some(Value::Object(fields).to_string())
    }
}

/// Describes an operation for the trace: `read x = 1`.
fn describe(fields: &Fields) -> String {
    let arguments =
        ["key", "from", "to", "value", "amount", "txn"].iter().filter_map(|name| fields.get(*name));
    let answers = ["output", "ok", "result"].iter().filter_map(|name| fields.get(*name));
    let parts = arguments.map(|value| format!(" {value}")).chain(answers.map(|value| format!(" = {value}")));
    (name_of(fields) + &parts.collect::<String>()).chars().filter(|c| *c != '"').take(300).collect()
}

impl Recorded {
    fn trace(&mut self, call: usize, stage: &str) {
        let Operation { client, fields, .. } = &self.operations.borrow()[call];
        let number = self.clients.iter().position(|known| known == client).unwrap_or_else(|| {
            self.clients.push(client.clone());
            self.clients.len() - 1
        });
        self.world.client_event(number as u64, stage, &describe(fields));
    }

    fn end(&mut self, call: usize, stage: &str) {
        let time = self.timestamp();
        self.operations.borrow_mut()[call].end = Some(time);
        self.trace(call, stage);
    }
}

impl Sink for Recorded {
    fn timestamp(&mut self) -> u64 {
        self.latest = (self.world.now().as_nanos() as u64).max(self.latest + 1);
        self.latest
    }

    fn call(&mut self, client: &str, fields: &Fields, since: Option<u64>) -> Result<usize, String> {
        let call = since.unwrap_or_else(|| self.timestamp());
        let number = self.operations.borrow().len();
        self.operations.borrow_mut().push(Operation {
            client: client.into(),
            fields: without_answer(fields),
            call,
            end: None,
            has_failed: false,
        });
        self.trace(number, "call");
        Ok(number)
    }

    fn answer(&mut self, _: &str, call: usize, fields: &Fields) -> Result<(), String> {
        if name_of(fields) == "read" && !fields.contains_key("output") {
            return Err("expected \"output\", what the read has returned".to_owned());
        }
        self.operations.borrow_mut()[call].fields.clone_from(fields);
        self.end(call, "return");
        Ok(())
    }

    fn fail(&mut self, _: &str, call: usize) {
        self.operations.borrow_mut()[call].has_failed = true;
        self.end(call, "fail");
    }
}
