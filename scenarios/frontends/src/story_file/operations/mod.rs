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
//! answer has an unknown outcome. A client may also print only the answers, each with its operation, which then counts as
//! called at the client's previous line.

mod generator;
pub(super) mod weights;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use stormglass_check::CheckSpec;
use stormglass_check::printed::{
    Decoder, Described, Fields, Line, Role, error_text, looks_like_answer, requested_steps, with_answer,
};
use stormglass_harness::internal::cluster::{CatchUp, OpMeter, Purpose};
use stormglass_harness::internal::history::{Checker, Misfit, OpenCall, RunHistory, attempt_of};
use stormglass_harness::internal::recovery::{Attempt, RequestClass};
use stormglass_harness::internal::workloads::store::rare_operations;
use stormglass_harness::internal::{Failure, printable};
use stormglass_harness::{Stage, Verdict, Violation};
use stormglass_sim::guard;
use stormglass_sim::process::{Program, Stream};

use crate::output::shown;
pub(super) use generator::{Generator, generator, workload_of};
use weights::Weights;

/// The most bytes of a line that a message shows.
const SHOWN: usize = 300;

/// Returns the JSON object in a line of a client's stdout, without a byte order mark and surrounding whitespace.
/// Returns `None` if the line does not start with `{`, or if it reports an assertion instead of an operation.
pub(super) fn object_of(line: &[u8]) -> Option<&[u8]> {
    Some(line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line).trim_ascii())
        .filter(|line| line.starts_with(b"{") && !crate::assertions::is_message(line))
}

/// Passes what clients print to the history of a run.
pub(super) struct Log {
    stage: Stage,
    pub(super) history: Rc<RunHistory>,
    decoder: Decoder,
    pub(super) meter: Rc<OpMeter>,
    clients: RefCell<BTreeMap<String, Client>>,
    catch_up: CatchUp,
    /// The steps of all transactions that were called.
    transactions: RefCell<BTreeSet<String>>,
}

#[derive(Default)]
struct Client {
    /// Its latest call, until that has ended.
    open: Option<Open>,
    /// Whether it prints its calls, or only answers; `None` before its first line.
    prints_calls: Option<bool>,
    /// The time of its latest line, and the number of the write that completed it.
    latest: u64,
    write: Option<u64>,
}

/// A call that has not ended.
pub(super) struct Open {
    call: OpenCall,
    fields: Fields,
}

impl Log {
    pub(super) fn new(
        stage: &Stage,
        check: &'static CheckSpec,
        weights: &Weights,
        meter: Rc<OpMeter>,
    ) -> Log {
        let checker: Checker = Box::new(|rules, operations, clients| {
            let broken = |why: String| Failure::new(Verdict::Broken, invalid(&why)).into();
            guard::suspend(|| check.decide(rules, operations, clients)).map_err(broken)
        });
        let decoder = Decoder::new(check);
        let history = RunHistory::open(stage, decoder.rules.clone(), Some(checker), Rc::default());
        if let Some(supports) = &weights.supports {
            history.answers.borrow_mut().rare = rare_operations(supports);
        }
        Log {
            stage: stage.clone(),
            history,
            decoder,
            meter,
            clients: RefCell::default(),
            catch_up: CatchUp::default(),
            transactions: RefCell::default(),
        }
    }

    /// Prepares for further writes and another round of final reads, in which replicas get new time to catch up.
    pub(super) fn reopen(&self) {
        self.history.reopen();
        self.catch_up.reset();
    }

    /// Returns whether a replica that is behind has time left to catch up.
    pub(super) fn may_catch_up(&self, deadline: Duration) -> bool {
        let has_time = self.catch_up.has_time(self.stage.world().now(), deadline);
        if !has_time {
            self.history.note_overdue();
        }
        has_time
    }

    /// Records the operations that the program of a client prints. `is_final` marks them as made after the recovery.
    pub(super) fn listen(self: Rc<Log>, node: &'static str, is_final: bool, program: Program) -> Program {
        let writes = Rc::new(Cell::new(0));
        let counted = writes.clone();
        program.on_output(move |_, _| counted.set(counted.get() + 1)).on_line(move |stream, line| {
            if let Some(line) = object_of(line).filter(|_| stream == Stream::Stdout)
                && let Err(why) = self.record(node, line, writes.get(), is_final)
            {
                self.reject(node, line, &why);
            }
        })
    }

    /// Ends the run because of an invalid line.
    pub(super) fn reject(&self, node: &str, line: &[u8], why: &str) {
        self.stage.context().evidence.end(Verdict::Broken, invalid_line(node, line, why));
    }

    /// Records that `line` is no answer to the call, which therefore stays unanswered.
    pub(super) fn reject_answer(&self, node: &str, open: &Open, line: &[u8], why: &str) -> Attempt {
        let call = self.decoder.call(&open.fields);
        let text = format!("{node} called `{}`, and got: {}", printable(&call.text), shown_start(line));
        let mistake = invalid_line(node, line, why);
        self.history.misfits.add(Misfit { operation: call.operation.f, text, mistake });
        Attempt { error: Some("the answer does not fit the call".to_owned()), ..self.abandon(open) }
    }

    /// Records a line, which the program on `node` has completed with its `write`th write.
    fn record(&self, node: &str, line: &[u8], write: u64, is_final: bool) -> Result<(), String> {
        let Line { client: name, role, mut fields, error } = Line::parse(node, line, Role::Call)?;
        fields.extend(is_final.then(|| ("final".to_owned(), true.into())));
        let mut clients = self.clients.borrow_mut();
        let client = clients.entry(name.clone()).or_default();
        let prints_calls = *client.prints_calls.get_or_insert(role == Role::Call);
        if client.write.replace(write) == Some(write) && role != Role::Call {
            return Err("an answer came in one write with the line before, so their times are not known: flush stdout \
                        after each line"
                .to_owned());
        }
        let count = |attempt| {
            self.meter.add_own_operation(node, &Attempt { error: error.as_ref().map(error_text), ..attempt })
        };
        match (role, prints_calls) {
            (Role::Call, true)
                if client.open.as_ref().is_some_and(|open| looks_like_answer(&fields, &open.fields)) =>
            {
                return Err(
                    "a read is repeated with a \"value\": write what it returned as \"output\"".to_owned()
                );
            }
            (Role::Call, true) => {
                if let Some(unanswered) =
                    client.open.replace(self.call(&name, fields, None, Purpose::Workload))
                {
                    count(self.abandon(&unanswered));
                }
            }
            (Role::Call, false) => {
                return Err("a call of a client that has printed only answers so far: print each call before its request, \
                            or end each line with \"type\": \"ok\", \"fail\" or \"info\""
                    .to_owned());
            }
            (_, false) if fields.contains_key("op") => {
                let open = self.call(&name, fields, Some(client.latest), Purpose::Workload);
                count(self.end(&open, role, Fields::new())?);
            }
            _ => {
                let open = client.open.take();
                let open = open
                    .ok_or("an answer without a call: print the operation before its request is sent, too")?;
                // The run continues, since a later line may show that threads share the name of a client.
                count(
                    self.end(&open, role, fields)
                        .unwrap_or_else(|why| self.reject_answer(node, &open, line, &why)),
                );
            }
        }
        client.latest = self.history.timestamp();
        Ok(())
    }

    /// Records a call that is made now, or was made `since` an earlier time.
    pub(super) fn call(&self, client: &str, fields: Fields, since: Option<u64>, purpose: Purpose) -> Open {
        let Described { operation, text } = self.decoder.call(&fields);
        self.transactions.borrow_mut().extend(requested_steps(&fields));
        Open { call: self.history.call(client, operation, text, since, purpose), fields }
    }

    /// Returns the class of a call, without recording it.
    pub(super) fn class_of(&self, fields: &Fields) -> RequestClass {
        attempt_of(&self.decoder.call(fields).operation, Duration::ZERO).class()
    }

    /// Describes a call that will get no answer.
    pub(super) fn abandon(&self, open: &Open) -> Attempt {
        self.history.attempt(open.call)
    }

    /// Records the end of a call. Fails if the answer does not fit it.
    pub(super) fn end(&self, open: &Open, role: Role, answer: Fields) -> Result<Attempt, String> {
        let fields = with_answer(open.fields.clone(), answer)?;
        // A client may spell the steps differently in its answer, so only those of another call are a sure mistake.
        if let (Some(asked), Some(answered)) = (requested_steps(&open.fields), requested_steps(&fields))
            && asked != answered
            && self.transactions.borrow().contains(&answered)
        {
            return Err("expected the steps of the transaction that was called".to_owned());
        }
        match role {
            Role::Failure => self.history.fail(open.call),
            Role::Answer => {
                let Described { operation, text } = self.decoder.answered(&fields)?;
                self.history.answer(open.call, operation, text);
            }
            Role::Call | Role::Unknown => {}
        }
        Ok(self.history.attempt(open.call))
    }
}

fn shown_start(line: &[u8]) -> String {
    shown(&line[..line.len().min(SHOWN)])
}

fn invalid_line(node: &str, line: &[u8], why: &str) -> Violation {
    invalid(&format!("{}\n{node} printed: {}", printable(why), shown_start(line)))
}

fn invalid(why: &str) -> Violation {
    Violation::new("harness", "clients print valid operations", why)
}
