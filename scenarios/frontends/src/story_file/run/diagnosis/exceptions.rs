//! Collects the uncaught exceptions of all nodes.

use std::time::Duration;

use stormglass_harness::internal::ErrorOrigin;
use stormglass_harness::internal::verdict::ProcessEnd;
use stormglass_sim::NodeId;
use stormglass_sim::process::{Exit, Stream};

use super::{Diagnosis, Observation, ObservationKind};
use crate::output::{Uncaught, shown, without_colors};

/// The number of exceptions after which one is dropped for each new one.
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
    Thread {
        report: Box<Uncaught>,
        /// Whether the thread was created for one request or job.
        is_transient: bool,
        /// Whether it has handled requests.
        has_served: bool,
    },
    Program(ErrorOrigin),
}

impl Diagnosis {
    /// Examines a line that a node has printed.
    pub(in crate::story_file::run) fn read(&self, node: NodeId, stream: Stream, line: &[u8]) {
        let line = without_colors(&String::from_utf8_lossy(line.trim_ascii_end()));
        if let Some(report) = Uncaught::begin(stream, &line) {
            let thread = self.world.printing_thread();
            let is_transient = self.is_transient(node, thread);
            self.add(
                node,
                Ended::Thread { report: Box::new(report), is_transient, has_served: thread.has_served },
            );
        } else if let Some(Exception { ended: Ended::Thread { report, .. }, .. }) =
            self.exceptions.borrow_mut().iter_mut().rfind(|it| it.node == node)
        {
            report.read(stream, &line);
        }
    }

    /// Examines the exit of a node's program. An error with a stack trace counts as an exception.
    pub(in crate::story_file::run) fn program_ended(&self, node: NodeId, end: &ProcessEnd) {
        let origin = &end.symptoms.origin;
        if matches!(end.exit, Exit::Code(1..)) && origin.message.is_some() && !origin.frames.is_empty() {
            self.add(node, Ended::Program(origin.clone()));
        }
    }

    fn add(&self, node: NodeId, ended: Ended) {
        let mut all = self.exceptions.borrow_mut();
        if all.len() == MAX_KEPT {
            // The exceptions of many requests must not displace that of a worker.
            let of_request = all.iter().rposition(|it| matches!(it.ended, Ended::Thread { is_transient, has_served, .. } if is_transient || has_served));
            all.remove(of_request.unwrap_or(0));
        }
        all.push(Exception { node, start: self.world.starts(node), at: self.world.now(), ended });
    }

    pub(super) fn uncaught_exceptions(&self) -> Vec<Observation> {
        let ends = self.world.connection_ends();
        let servers = Vec::from_iter(self.world.all_nodes().filter(|node| self.role_of(*node).is_some()));
        let describe = |&Exception { node, start, at, ref ended }: &Exception| {
            let name = self.world.name(node);
            let sign = match ended {
                Ended::Program(_) if at == self.world.now() => ObservationKind::FatalException,
                Ended::Thread { is_transient, has_served, .. } if start == self.world.starts(node) => {
                    match *is_transient || *has_served && self.has_dropped_request(node, at, &ends) {
                        true => ObservationKind::FailedRequest,
                        false if self.world.fault_marks().first().is_some_and(|it| at < it.at) => {
                            ObservationKind::EarlyDeadThread
                        }
                        false => ObservationKind::DeadThread,
                    }
                }
                _ => ObservationKind::PastException,
            };
            let text = match ended {
                Ended::Program(origin) => format!("{name}{}", cause(origin)),
                Ended::Thread { report, .. } => match &report.thread {
                    Some(thread) => format!("the thread `{thread}` of {name}{}", cause(&report.origin())),
                    None => format!("a task of {name}{}", cause(&report.origin())),
                },
            };
            Observation {
                sign,
                state: match ended {
                    Ended::Thread { report, .. } if sign == ObservationKind::DeadThread => Some(loss(report)),
                    _ => None,
                },
                node,
                what: format!("an uncaught exception ended {:.MAX_SHOWN$}", shown(text.as_bytes())),
                since: format!("it was printed at {}", self.moment(at, &servers)),
            }
        };
        self.exceptions.borrow().iter().map(describe).collect()
    }
}

/// Says which thread a node has lost. The error is left out if it depends on the kind of the fault.
fn loss(report: &Uncaught) -> String {
    let origin = report.origin();
    let error = origin.message.as_deref().filter(|_| origin.is_programming_error());
    format!("has lost {} to {}", report.subject(), error.unwrap_or("an exception"))
}

fn cause(origin: &ErrorOrigin) -> String {
    let function = origin.frames.iter().take(1).map(|function| format!(" in {function}"));
    function.chain(origin.message.iter().map(|message| format!(": {message}"))).collect()
}
