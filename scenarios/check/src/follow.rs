//! Checks a history while it grows.
//!
//! The online checker receives each step, and reports the first reply that nothing explains. The verdict and
//! its explanation then come from the checker for whole histories, over all operations so far.

use std::io::BufRead;
use std::ops::ControlFlow;

use stormglass_checker::format::fields::Lines;
use stormglass_checker::format::{FailedOperation, Followed, Imported, Recorded, Step};
use stormglass_checker::online::{Online, Standing, Ticket};
use stormglass_checker::{Budget, Operation, check};

use super::objects::File;
use super::result::FileResult;
use super::{AnyModel, CheckError, CheckSpec, Source, print_note};

type OperationOf<M> =
    Operation<<M as stormglass_checker::Model>::Input, <M as stormglass_checker::Model>::Output>;

/// An operation of the stream.
struct Entry<M: Lines> {
    line: u64,
    /// `None` if it did not take place.
    operation: Option<OperationOf<M>>,
    ticket: Option<Ticket>,
}

struct Stream<M: Lines> {
    model: M,
    budget: Budget,
    entries: Vec<Entry<M>>,
    failures: Vec<FailedOperation<M>>,
    watch: Watch<M>,
}

/// How violations are noticed.
enum Watch<M: Lines> {
    /// By the online checker, when the reply arrives.
    Online(Online<M>),
    /// By checking the whole history each time that it has grown to this many operations.
    At(usize),
    /// At the end of the stream: calls were not announced, so an operation that was not written yet may
    /// explain anything.
    AtTheEnd,
}

impl CheckSpec {
    /// Checks a stream, and returns at its end or at the first violation.
    pub(super) fn followed(
        &self,
        source: Source<'_>,
        input: Box<dyn BufRead>,
        model: AnyModel,
    ) -> Result<FileResult, CheckError> {
        let budget = self.budget();
        let watch = Watch::Online(Online::new(model.clone(), budget));
        let mut stream =
            Stream { model: model.clone(), budget, entries: Vec::new(), failures: Vec::new(), watch };
        let step = |line, step| match stream.accept(line, step) {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        };
        let followed = self.options().follow_with(&model.decoder(), source.name(), input, step)?;
        let failures = std::mem::take(&mut stream.failures);
        self.imported(source, stream.into_file(followed), model, &failures)
    }
}

impl<M: Lines<Input: Clone, Output: Clone>> Stream<M> {
    /// Takes a step, and returns whether the history is violated.
    fn accept(&mut self, line: u64, step: Step<OperationOf<M>>) -> bool {
        let online = match &mut self.watch {
            Watch::Online(online) => Some(online),
            _ => None,
        };
        let mut standing = None;
        match step {
            Step::Called(operation) => {
                let ticket = online.map(|online| online.call(operation.client, operation.input.clone()));
                self.entries.push(Entry { line, operation: Some(operation), ticket });
            }
            Step::Returned(index, operation) => {
                let entry = &mut self.entries[index];
                if let (Some(online), Some(ticket), Some(output)) =
                    (online, entry.ticket.take(), operation.output())
                {
                    standing = Some(online.returned(ticket, output.clone()));
                }
                entry.operation = Some(operation);
            }
            Step::Lost(index) => {
                if let (Some(online), Some(ticket)) = (online, self.entries[index].ticket.take()) {
                    standing = Some(online.lost(ticket));
                }
            }
            Step::NotExecuted(index) => {
                let entry = &mut self.entries[index];
                if let (Some(online), Some(ticket)) = (online, entry.ticket.take()) {
                    standing = Some(online.withdrawn(ticket));
                }
                self.failures.extend(entry.operation.take().map(|it| FailedOperation::new(it, line)));
            }
            Step::Unannounced(operation) => {
                self.entries.push(Entry { line, operation: Some(operation), ticket: None });
                if !matches!(self.watch, Watch::AtTheEnd) {
                    print_note(format!(
                        "line {line} has an operation that was not announced when it was called: the verdict comes at the \
                         end of the stream"
                    ));
                    self.watch = Watch::AtTheEnd;
                }
                return false;
            }
        }
        match standing {
            Some(Standing::Explained) => false,
            // The times of the file can permit more than the order of its lines.
            Some(Standing::Refuted(_)) => self.is_violated(),
            Some(Standing::Undecided(_)) => self.is_violated(),
            None => {
                matches!(self.watch, Watch::At(count) if self.entries.len() >= count) && self.is_violated()
            }
        }
    }

    /// Checks all operations so far. If they can be explained, the next check comes when the history has grown
    /// by half.
    fn is_violated(&mut self) -> bool {
        const MORE: usize = 64;
        self.watch = Watch::At(self.entries.len() * 3 / 2 + MORE);
        let history: Vec<_> = self.entries.iter().filter_map(|entry| entry.operation.clone()).collect();
        check(&self.model, &history, self.budget).is_violation()
    }

    fn into_file(self, followed: Followed) -> File<M> {
        let has_events = !self.entries.is_empty();
        let entries = self.entries.into_iter().filter_map(|entry| Some((entry.line, entry.operation?)));
        let (lines, operations) = entries.unzip();
        let recorded = Recorded { operations, lines, format: followed.format, timed: followed.timed };
        let mut imported = Imported::new(recorded);
        imported.clients = followed.clients;
        imported.has_events = has_events;
        imported.remarks = followed.remarks;
        imported
    }
}
