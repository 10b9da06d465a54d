//! Collects the uncaught exceptions of all nodes.

use std::time::Duration;

use stormglass_harness::internal::Origin;
use stormglass_harness::internal::verdict::End;
use stormglass_sim::NodeId;
use stormglass_sim::process::{Exit, Stream};

use super::{Diagnosis, Observation, Sign};
use crate::output::{Uncaught, shown, without_colors};

/// The number of exceptions after which the oldest is dropped.
const MAX_KEPT: usize = 100;

/// The number of characters of a message that are shown.
const MAX_SHOWN: usize = 240;

pub(super) struct Exception {
    node: NodeId,
    /// The number of the node's start.
    start: u64,
    at: Duration,
    ended: Ended,
}

enum Ended {
    Thread(Box<Uncaught>),
    Program(Origin),
}

impl Diagnosis {
    /// Examines a line that a node has printed.
    pub(in crate::story_file::run) fn read(&self, node: NodeId, stream: Stream, line: &[u8]) {
        let line = without_colors(&String::from_utf8_lossy(line.trim_ascii_end()));
        if let Some(report) = Uncaught::begin(stream, &line) {
            self.add(node, Ended::Thread(Box::new(report)));
        } else if let Some(Exception { ended: Ended::Thread(report), .. }) =
            self.exceptions.borrow_mut().iter_mut().rfind(|it| it.node == node)
        {
            report.read(stream, &line);
        }
    }

    /// Examines the exit of a node's program. An error with a stack trace counts as an exception.
    pub(in crate::story_file::run) fn program_ended(&self, node: NodeId, end: &End) {
        let origin = &end.symptoms.origin;
        if matches!(end.exit, Exit::Code(1..)) && origin.message.is_some() && !origin.frames.is_empty() {
            self.add(node, Ended::Program(origin.clone()));
        }
    }

    fn add(&self, node: NodeId, ended: Ended) {
        let mut all = self.exceptions.borrow_mut();
        if all.len() == MAX_KEPT {
            all.remove(0);
        }
        all.push(Exception { node, start: self.world.starts(node), at: self.world.now(), ended });
    }

    pub(super) fn uncaught_exceptions(&self) -> Vec<Observation> {
        let servers = Vec::from_iter(self.world.all_nodes().filter(|node| self.role_of(*node).is_some()));
        let describe = |&Exception { node, start, at, ref ended }: &Exception| {
            let name = self.world.name(node);
            let sign = match ended {
                Ended::Program(_) if at == self.world.now() => Sign::FatalException,
                Ended::Thread(_) if start == self.world.starts(node) => Sign::DeadThread,
                _ => Sign::PastException,
            };
            let text = match ended {
                Ended::Program(origin) => format!("{name}{}", cause(origin)),
                Ended::Thread(report) => match &report.thread {
                    Some(thread) => format!("the thread `{thread}` of {name}{}", cause(&report.origin())),
                    None => format!("a task of {name}{}", cause(&report.origin())),
                },
            };
            Observation {
                sign,
                node,
                what: format!("an uncaught exception ended {:.MAX_SHOWN$}", shown(text.as_bytes())),
                since: format!("it was printed at {}", self.moment(at, &servers)),
            }
        };
        self.exceptions.borrow().iter().map(describe).collect()
    }
}

fn cause(origin: &Origin) -> String {
    let function = origin.frames.iter().take(1).map(|function| format!(" in {function}"));
    function.chain(origin.message.iter().map(|message| format!(": {message}"))).collect()
}
