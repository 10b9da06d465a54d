//! A client of one node. It performs one operation at a time, and records it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use serde_json::{Value as Json, json};
use stormglass_checker::format::edn::Value;
use stormglass_checker::workloads::{Operation, Outcome};
use stormglass_harness::internal::cluster::{ErrorSource, QuotedError, RehearsalStep};
use stormglass_harness::internal::history::attempt_of;
use stormglass_harness::internal::recovery::{Attempt, DataAccess, OpEnding};
use stormglass_sim::time::sleep;

use super::{Op, Workload};
use crate::maelstrom::client::{Client, Failure, Field};
use crate::maelstrom::history::{is_answered, micro_operations};
use crate::maelstrom::message::Message;
use crate::maelstrom::settings::Settings;

const TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum number of attempts at the final read of a key.
const FINAL_ATTEMPTS: u32 = 5;
/// The pause between two attempts at a final read.
const RETRY: Duration = Duration::from_secs(1);

pub(in crate::maelstrom) struct Worker {
    pub(in crate::maelstrom) client: Client,
    /// The name of its node.
    node: String,
    settings: Rc<Settings>,
    /// Its number in the history.
    process: Cell<u64>,
    /// For `kafka`, the next offset of each assigned key.
    pub(super) positions: RefCell<BTreeMap<String, i64>>,
}

impl Worker {
    pub(in crate::maelstrom) fn new(client: Client, index: usize, settings: Rc<Settings>) -> Worker {
        let node = settings.nodes[index % settings.nodes.len()].clone();
        Worker { process: Cell::new(client.number), client, node, settings, positions: RefCell::default() }
    }

    /// Performs an operation on the client's node. Returns whether its outcome is known.
    pub(in crate::maelstrom) async fn perform(&self, op: Op, is_final: bool) -> bool {
        let (world, journal) = (self.client.network.world, &self.client.network.journal);
        let mut operation = call_of(&op, self.process.get());
        operation.is_final = is_final;
        world.client_event(self.client.number, "call", &operation.to_string());
        let index = journal.borrow_mut().history.call(self.client.number, operation.clone(), world.now());
        let result = self.attempt(&op).await;
        let history = &mut journal.borrow_mut().history;
        let error = result.as_ref().err().map(Failure::text);
        let only_reads =
            matches!(op, Op::Read | Op::Get { .. } | Op::Assign(_)) || is_final && matches!(op, Op::Txn(_));
        operation.outcome = match result {
            Ok(answer) => Outcome::Ok { at: 0, answer: answer.unwrap_or_else(|| operation.value.clone()) },
            Err(failure) if failure.is_definite() || only_reads => Outcome::Failed { at: 0 },
            Err(_) => Outcome::Unknown,
        };
        let is_known = operation.outcome != Outcome::Unknown;
        history.end(index, operation, error, world.now());
        if is_known {
            let ended = &history.recorder.operations[index];
            world.client_event(
                self.client.number,
                if ended.has_failed() { "fail" } else { "return" },
                &ended.to_string(),
            );
        } else {
            self.process.set(self.process.get() + self.settings.clients as u64);
            self.positions.take();
        }
        is_known
    }

    /// Reads back the node's data after the faults have ended. If this client gives up, that is
    /// counted in the history's `abandoned_reads`.
    pub(in crate::maelstrom) async fn read_finally(&self, reads: Vec<Op>) {
        let workload = self.settings.workload;
        if workload == Workload::Kafka {
            // Incomplete polling counts as an abandoned read only with `--strict`, because
            // Maelstrom tolerates messages that are never delivered.
            if !self.poll_everything().await && self.settings.strict {
                self.client.network.journal.borrow_mut().history.abandoned_reads += 1;
            }
            return;
        }
        if self.client.number > self.settings.final_readers() as u64 {
            return;
        }
        let journal = &self.client.network.journal;
        for read in reads {
            for attempt in 1.. {
                self.perform(read.clone(), true).await;
                if journal.borrow().history.latest_of(self.process.get()).is_some_and(is_answered) {
                    break;
                }
                if attempt == FINAL_ATTEMPTS || !workload.has_extra_final_reads() {
                    journal.borrow_mut().history.abandoned_reads += 1;
                    return;
                }
                // Vary the retry delay by client, so that conflicting transactions do not collide
                // again.
                sleep(RETRY + RETRY / 10 * (self.client.number % 10) as u32).await;
            }
        }
    }

    pub(super) async fn call(&self, body: Json, field: Option<Field>) -> Result<Message, Failure> {
        let within = match self.settings.workload {
            Workload::LinKv => Duration::from_millis((10 * self.settings.latency).max(1000)),
            _ => TIMEOUT,
        };
        self.client.call(&self.node, body, field, within).await
    }

    /// Performs an operation that only the recovery rule sees.
    pub(in crate::maelstrom) async fn probe(&self, op: &Op) -> RehearsalStep {
        let result = self.attempt(op).await;
        let ok = result.as_ref().err().is_none_or(Failure::is_about_data);
        let answer = result.map_or_else(
            |failure| failure.text(),
            |value| value.map(|it| it.to_string()).unwrap_or_default(),
        );
        RehearsalStep { request: call_of(op, 0).f, answer, ok }
    }

    /// Executes an operation, and adds its outcome to the recovery rule.
    async fn attempt(&self, op: &Op) -> Result<Option<Value>, Failure> {
        let world = self.client.network.world;
        let (called_at, result) = (world.now(), self.execute(op).await);
        let access = match op {
            // These may end without any request.
            Op::Crash | Op::Assign(_) | Op::Poll => return result,
            Op::Send { key, .. } => DataAccess::Write(vec![key.clone()]),
            _ => attempt_of(&call_of(op, 0), called_at).access,
        };
        let ending = match &result {
            Ok(_) => OpEnding::Answered,
            Err(failure) if failure.is_about_data() && access == DataAccess::Read => OpEnding::Answered,
            Err(failure) if failure.is_about_data() => OpEnding::Declined,
            Err(failure) if failure.is_definite() => OpEnding::Failed,
            Err(_) => OpEnding::Unknown,
        };
        let error = result.as_ref().err().filter(|_| !ending.is_answer()).map(Failure::text);
        let source =
            if let Err(Failure::Timeout) = result { ErrorSource::Simulator } else { ErrorSource::Program };
        let attempt = Attempt {
            name: call_of(op, 0).f,
            access,
            large_bytes: 0,
            during: called_at..world.now(),
            ending,
            error,
            error_source: source,
        };
        let journal = &mut *self.client.network.journal.borrow_mut();
        ending.count_in(journal.requests.entry(self.node.clone()).or_default());
        attempt.error.iter().for_each(|text| {
            journal.errors.add(QuotedError { subject: &attempt.name, text, count: 1, source })
        });
        let mut availability = journal.availability.borrow_mut();
        availability.add_operation(&self.node, &attempt);
        availability.add_request(&self.node, &attempt, !matches!(result, Err(Failure::Timeout)));
        result
    }

    /// Returns the answer, or `None` if it only acknowledges the operation.
    async fn execute(&self, op: &Op) -> Result<Option<Value>, Failure> {
        let tell = async |body| self.call(body, None).await.map(|_| None);
        let ask = async |body, field: Field| {
            Ok(Some(Value::from(&self.call(body, Some(field)).await?.body[field.name])))
        };
        match op {
            Op::Echo(text) => ask(json!({"type": "echo", "echo": text}), Field::any("echo")).await,
            Op::Generate => {
                let reply = self.call(json!({"type": "generate"}), Some(Field::any("id"))).await?;
                Ok(Some(reply.exact_field("id")))
            }
            Op::Broadcast(message) => tell(json!({"type": "broadcast", "message": message})).await,
            Op::AddElement(element) => tell(json!({"type": "add", "element": element})).await,
            Op::AddDelta(delta) => tell(json!({"type": "add", "delta": delta})).await,
            Op::Read if self.settings.workload.is_set() => {
                let name = if self.settings.workload == Workload::Broadcast { "messages" } else { "value" };
                // Go encodes an empty slice as null, which Maelstrom takes as an empty list.
                let field = Field { name, form: "a list", fits: |value| value.is_array() || value.is_null() };
                let answer = ask(json!({"type": "read"}), field).await?;
                Ok(answer.filter(|answer| *answer != Value::Nil).or(Some(Value::List(Vec::new()))))
            }
            Op::Read => {
                ask(json!({"type": "read"}), Field { name: "value", form: "an integer", fits: Json::is_i64 })
                    .await
            }
            Op::Get { key } => ask(json!({"type": "read", "key": key}), Field::any("value")).await,
            Op::Write { key, value } => tell(json!({"type": "write", "key": key, "value": value})).await,
            Op::Cas { key, from, to } => {
                tell(json!({"type": "cas", "key": key, "from": from, "to": to})).await
            }
            Op::Txn(steps) => self.transaction(steps).await.map(Some),
            Op::Send { key, message } => self.send(key, *message).await.map(Some),
            Op::Transfer { .. } => unreachable!("Maelstrom has no bank"),
            Op::Poll => self.poll().await.map(Some),
            Op::Assign(keys) => self.assign(keys).await.map(|()| None),
            Op::Crash => Err(Failure::Error { code: 13, text: "the client has crashed".into() }),
        }
    }

    async fn transaction(&self, steps: &Json) -> Result<Value, Failure> {
        let request = json!({"type": "txn", "txn": steps});
        let reply = self
            .call(request.clone(), Some(Field { name: "txn", form: "a list", fits: Json::is_array }))
            .await?;
        let has_lists = self.settings.workload == Workload::TxnListAppend;
        let completes = |(asked, done): (&Json, &Json)| {
            let fits = !has_lists || done[2].is_array() || done[2].is_null();
            done == asked || asked[0] == "r" && fits && *done == json!(["r", asked[1], done[2]])
        };
        let (asked, done) = (steps.as_array(), reply.body["txn"].as_array());
        if asked
            .zip(done)
            .is_some_and(|(asked, done)| asked.len() == done.len() && asked.iter().zip(done).all(completes))
        {
            let mut steps = reply.body["txn"].clone();
            let is_missing =
                |step: &&mut Json| self.settings.initial.is_some_and(|initial| step[2] == initial);
            steps
                .as_array_mut()
                .into_iter()
                .flatten()
                .filter(is_missing)
                .for_each(|read| read[2] = Json::Null);
            return Ok(micro_operations(&steps));
        }
        let read = if has_lists { "a list or null" } else { "its value or null" };
        let expected =
            format!("expected \"txn\" with the same operations in the same order, each read with {read}");
        self.client.reject(&request, &reply, &expected).await
    }
}

/// Returns an operation as Jepsen records its call.
fn call_of(op: &Op, process: u64) -> Operation {
    let plain = |f: &str, value: Json| Operation::new(process, f, Value::from(&value), 0);
    let steps = |f: &str, steps: &Json| Operation::new(process, f, micro_operations(steps), 0);
    let keyed = |f: &str, key: &u64, value: Json| {
        let mut operation = plain(f, value);
        operation.key = Some(Value::from(&json!(key)));
        operation
    };
    match op {
        Op::Echo(text) => plain("echo", json!(text)),
        Op::Generate => plain("generate", Json::Null),
        Op::Broadcast(message) => plain("broadcast", json!(message)),
        Op::AddElement(element) => plain("add", json!(element)),
        Op::AddDelta(delta) => plain("add", json!(delta)),
        Op::Read => plain("read", Json::Null),
        Op::Get { key } => keyed("read", key, Json::Null),
        Op::Write { key, value } => keyed("write", key, json!(value)),
        Op::Cas { key, from, to } => keyed("cas", key, json!([from, to])),
        Op::Txn(txn) => steps("txn", txn),
        Op::Send { key, message } => steps("send", &json!([["send", key, message]])),
        Op::Transfer { .. } => unreachable!("Maelstrom has no bank"),
        Op::Poll => steps("poll", &json!([["poll"]])),
        Op::Assign(keys) => plain("assign", json!(keys)),
        Op::Crash => plain("crash", Json::Null),
    }
}
