//! The workload of logs and watches.

use stormglass_checker::format::edn::Value;
use stormglass_checker::workloads::{self, Operation, Settings};
use stormglass_checker::{ClientNames, Phrase};

use super::{check_as, number, phrase, read_back};
use crate::Stage;
use crate::cluster::Workload;
use crate::cluster::engine::Ending;
use crate::cluster::engine::availability::{Access, Task};
use crate::cluster::engine::final_reads::Data;
use crate::cluster::engine::generator::Bias;
use crate::cluster::engine::logs::{LogOp, Logs, Message, as_sets, for_checker, line};
use crate::cluster::engine::values::Values;
use crate::cluster::records::{Check, Progress, Record};
use crate::cluster::workload::Generate;
use crate::outcome::Failure;
use crate::support::history_file::HistoryNote;

impl Workload<LogOp, Vec<Message>> {
    /// Creates sends and polls on logs that start empty and keep their messages. A watch is a poll whose offset is a
    /// revision.
    ///
    /// Each message must have one offset, and polls may lag but must not skip, repeat or reorder messages. In the end,
    /// each client must get every acknowledged message.
    pub fn logs() -> Self {
        let access = |op: &LogOp| match op {
            LogOp::Send { key, .. } => Access::Write(vec![key.to_string()]),
            LogOp::Poll { .. } => Access::Read,
        };
        Workload::recorded(Logs::new(Values::Distinctive), access, Kafka)
    }
}

impl Generate<LogOp, Vec<Message>> for Logs {
    fn next(&mut self, client: &str, random: u64, bias: Bias) -> LogOp {
        self.next(client, random, bias)
    }

    fn probe(&mut self, task: &Task, random: u64) -> Option<LogOp> {
        self.probe(task, random)
    }

    fn note_reply(&mut self, client: &str, op: &LogOp, reply: &Vec<Message>) {
        self.note_reply(client, *op, reply.iter().map(|message| message.offset));
    }

    fn final_reads(&self) -> Vec<LogOp> {
        self.final_reads()
    }

    fn continuation(&self, client: &str, read: &LogOp) -> Option<LogOp> {
        self.continuation(client, *read)
    }

    fn is_behind(&self, client: &str, read: &LogOp) -> bool {
        self.is_behind(client, *read)
    }
}

struct Kafka;

impl Check<LogOp, Vec<Message>> for Kafka {
    fn title(&self) -> String {
        "the history (kafka)".to_owned()
    }

    fn describe(&self, op: &LogOp, reply: Option<&Vec<Message>>) -> Phrase {
        let reply = reply.map(|messages| format!(" = {}", pairs(messages))).unwrap_or_default();
        match op {
            LogOp::Send { key, value } => phrase("send", format!("{value} to {key}{reply}")),
            LogOp::Poll { key, offset } => phrase("poll", format!("{key} from {offset}{reply}")),
        }
    }

    fn accept(&self, op: &LogOp, reply: &Vec<Message>) -> Result<Ending, &'static str> {
        match (op, &reply[..]) {
            _ if reply.iter().any(|it| i64::try_from(it.offset).is_err()) => {
                Err("messages with offsets below 2^63")
            }
            (LogOp::Send { value, .. }, [sent]) if sent.value == *value => Ok(Ending::Answered),
            (LogOp::Send { .. }, _) => Err("that one message with its offset"),
            (LogOp::Poll { .. }, _) => Ok(Ending::Answered),
        }
    }

    fn export(&self, history: &[Record<LogOp, Vec<Message>>], note: HistoryNote) -> String {
        let mut clients = ClientNames::default();
        history.iter().for_each(|record| clients.insert(record.client, format!("c{}", record.client)));
        let operations =
            for_checker(&Vec::from_iter(history.iter().filter(|it| !it.is_refused).map(untyped)));
        let lines = String::from_iter(operations.iter().map(|operation| line(operation, &clients) + "\n"));
        note.file(&["--workload", "kafka"].map(String::from), &lines)
    }

    fn check(
        &self,
        stage: &Stage,
        history: &[Record<LogOp, Vec<Message>>],
        progress: Progress,
    ) -> Option<Vec<Failure>> {
        (progress != Progress::Unfinished).then(|| {
            let (history, settings) =
                (for_checker(&Vec::from_iter(history.iter().map(untyped))), Settings::default());
            let lost = read_back(stage, Data::Elements, &as_sets(&history), &settings.clients, progress);
            let mut failures = check_as(
                stage,
                workloads::Workload::Kafka,
                &history,
                &settings,
                "the history satisfies kafka",
            );
            failures.extend(lost);
            failures
        })
    }
}

fn untyped(record: &Record<LogOp, Vec<Message>>) -> Operation {
    match record.op {
        LogOp::Send { key, value } => {
            record.untyped("send", Some(number(key)), number(value), |sent| number(sent[0].offset))
        }
        LogOp::Poll { key, offset } => {
            record.untyped("poll", Some(number(key)), number(offset), |found| pairs(found))
        }
    }
}

fn pairs(messages: &[Message]) -> Value {
    Value::List(messages.iter().map(|it| Value::List(vec![number(it.offset), number(it.value)])).collect())
}
