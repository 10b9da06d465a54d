//! The history of a workload whose operations are not simply those of a linearizable model.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use stormglass_checker::Phrase;
use stormglass_sim::guard;

use super::engine::availability::Access;
use super::engine::{Effect, Ending, Keep, Purpose};
use super::workload::{Accesses, Journal, Tally};
use crate::outcome::{Failure, Verdict, Violation};
use crate::support::history_file::HistoryNote;
use crate::support::units::span;
use crate::{Call, Stage};

/// An operation in the history that [`Workload::checked_by`](super::Workload::checked_by) gets.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Record<Op, Reply> {
    /// The number of its client, from 1.
    pub client: u64,
    /// What the client has asked for.
    pub op: Op,
    /// The reply. Without one, the operation may have taken effect unless it `is_refused`.
    pub reply: Option<Reply>,
    /// Whether it has certainly had no effect.
    pub is_refused: bool,
    /// Whether it is one of the final reads.
    pub is_final: bool,
    /// The time of the call. No two times in a history are equal.
    pub called_at: Duration,
    /// The time of the reply or the refusal.
    pub ended_at: Option<Duration>,
    /// The number of the connection that has carried it, unless it is still in flight.
    pub(super) session: Option<u64>,
}

/// How far a run has come when its history is checked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    /// The final reads are not complete.
    Unfinished,
    /// They are complete, but a client may have given up on a damaged replica.
    Complete,
    /// They are complete, and the time in which replicas could catch up has run out.
    Overdue,
}

/// The meaning of a workload's operations, and the check of their history.
pub(super) trait Check<Op, Reply> {
    /// Returns the name of the check in results.
    fn title(&self) -> String;

    fn describe(&self, op: &Op, reply: Option<&Reply>) -> Phrase;

    /// Returns the verbs of the operations that need an answer only in some run of a campaign.
    fn rare(&self) -> &'static [&'static str] {
        &[]
    }

    /// Returns how an operation has ended, or what the test's client should have replied to it.
    fn accept(&self, _: &Op, _: &Reply) -> Result<Ending, &'static str> {
        Ok(Ending::Answered)
    }

    /// Returns whether the final read at this position lacks a write that its replica may still get.
    fn is_behind(&self, _: &[Record<Op, Reply>], _read: usize) -> bool {
        false
    }

    /// Formats the history as the text that `--history` writes.
    fn export(&self, history: &[Record<Op, Reply>], note: HistoryNote) -> String;

    /// Returns the failures, or `None` if the check needs a complete history.
    fn check(&self, stage: &Stage, history: &[Record<Op, Reply>], progress: Progress)
    -> Option<Vec<Failure>>;
}

pub(super) struct Records<Op, Reply> {
    stage: Stage,
    tally: Tally,
    accesses: Accesses<Op>,
    check: Box<dyn Check<Op, Reply>>,
    history: RefCell<Vec<Record<Op, Reply>>>,
    /// The probes that only the trace shows.
    unchecked: RefCell<Vec<Record<Op, Reply>>>,
    latest: Cell<Duration>,
    is_overdue: Cell<bool>,
    /// The failures of the complete history, if it has not grown since its check.
    failures: RefCell<Option<Vec<Failure>>>,
}

impl<Op: 'static, Reply: 'static> Records<Op, Reply> {
    pub(super) fn open(
        stage: &Stage,
        tally: Tally,
        accesses: Accesses<Op>,
        check: Box<dyn Check<Op, Reply>>,
    ) -> Rc<Self> {
        stage.evidence(|evidence| evidence.request_check(&check.title()));
        tally.borrow_mut().rare = check.rare();
        let records = Rc::new(Records {
            stage: stage.clone(),
            tally,
            accesses,
            check,
            history: RefCell::default(),
            unchecked: RefCell::default(),
            latest: Cell::default(),
            is_overdue: Cell::default(),
            failures: RefCell::default(),
        });
        let (checked, waited) = (records.clone(), Rc::downgrade(&records));
        stage.add_final_check(move || {
            let is_complete = checked.tally.borrow().is_complete();
            checked.stage.keep_history(|| checked.export(is_complete));
            checked.failures.take().unwrap_or_else(|| checked.run_check(is_complete))
        });
        stage.describe_wait(move |client| waited.upgrade()?.describe_wait(client));
        records
    }

    fn export(&self, complete: bool) -> String {
        let history = self.history.borrow();
        let mut note = HistoryNote { complete, may_lag: !self.is_overdue.get(), ..HistoryNote::default() };
        for read in history.iter().filter(|record| record.is_final) {
            note.final_reads
                .entry(format!("c{}", read.client))
                .or_default()
                .insert(read.called_at.as_nanos() as u64);
        }
        self.check.export(&history, note)
    }

    fn run_check(&self, is_complete: bool) -> Vec<Failure> {
        let progress = match is_complete {
            false => Progress::Unfinished,
            true if self.is_overdue.get() => Progress::Overdue,
            true => Progress::Complete,
        };
        let history = self.history.borrow();
        if history.iter().all(|record| record.reply.is_none()) {
            return Vec::new();
        }
        let failures = self.check.check(&self.stage, &history, progress);
        if failures.as_ref().is_some_and(|all| all.iter().all(|it| it.verdict != Verdict::Undecided)) {
            self.stage.evidence(|evidence| evidence.check_ran(&self.check.title()));
        }
        failures.unwrap_or_default()
    }

    fn describe_wait(&self, client: &str) -> Option<String> {
        let history = self.history.borrow();
        let open = &history[self.latest_of(client).filter(|index| history[*index].ended_at.is_none())?];
        let waited = span(self.stage.world().now().saturating_sub(open.called_at));
        Some(format!("{client} has waited {waited} for its {}", self.check.describe(&open.op, None)))
    }

    fn latest_of(&self, client: &str) -> Option<usize> {
        self.history.borrow().iter().rposition(|record| Some(record.client) == number_of(client))
    }

    fn history_for(&self, purpose: Purpose) -> &RefCell<Vec<Record<Op, Reply>>> {
        if purpose == Purpose::Probe(Keep::InTrace) {
            return &self.unchecked;
        }
        self.failures.take();
        &self.history
    }

    /// Returns the time, which is later than every time in the history.
    fn timestamp(&self) -> Duration {
        self.latest.set(self.stage.world().now().max(self.latest.get() + Duration::from_nanos(1)));
        self.latest.get()
    }

    fn trace(&self, event: &str, record: &Record<Op, Reply>) {
        let text = self.check.describe(&record.op, record.reply.as_ref()).to_string();
        self.stage.world().client_event(record.client, event, &text);
    }
}

fn number_of(client: &str) -> Option<u64> {
    client.strip_prefix('c')?.parse().ok()
}

// The changes of the history are made as code of the simulator, so that no thread is preempted while it has borrowed it.
impl<Op: Clone + 'static, Reply: 'static> Journal<Op, Reply> for Rc<Records<Op, Reply>> {
    fn access(&self, op: &Op) -> Access {
        (self.accesses)(op)
    }

    fn call(&self, client: &str, op: &Op, purpose: Purpose) -> Call {
        guard::unguarded(|| {
            let (called_at, mut tally) = (self.timestamp(), self.tally.borrow_mut());
            if purpose == Purpose::Workload {
                tally.call(self.check.describe(op, None).verb, self.access(op) != Access::Read, called_at);
            }
            let record = Record {
                client: number_of(client).expect("the clients of a cluster test are numbered"),
                op: op.clone(),
                reply: None,
                is_refused: false,
                is_final: purpose == Purpose::Workload && tally.final_from.is_some(),
                called_at,
                ended_at: None,
                session: None,
            };
            self.trace("call", &record);
            let mut history = self.history_for(purpose).borrow_mut();
            history.push(record);
            Call(history.len() - 1)
        })
    }

    fn set_session(&self, call: &Call, session: u64, purpose: Purpose) {
        guard::unguarded(|| self.history_for(purpose).borrow_mut()[call.0].session = Some(session));
    }

    fn answer(&self, call: Call, op: &Op, reply: Reply, purpose: Purpose) -> Ending {
        guard::unguarded(|| {
            let ending = match self.check.accept(op, &reply) {
                Ok(ending) => ending,
                Err(expected) => {
                    let witness =
                        format!("the reply to `{}` must be {expected}", self.check.describe(op, None));
                    self.stage.end(Verdict::Broken, Violation::new("harness", super::VALID, witness));
                    return Ending::Unknown;
                }
            };
            if purpose == Purpose::Workload {
                let changes = self.access(op) != Access::Read;
                let effect = Effect { observes: !changes, changes, is_refusal: ending == Ending::Declined };
                let phase = self.stage.world().activity(|activity| activity.phase);
                self.tally.borrow_mut().answer(self.check.describe(op, None).verb, effect, phase);
            }
            let record = &mut self.history_for(purpose).borrow_mut()[call.0];
            (record.reply, record.ended_at) = (Some(reply), Some(self.timestamp()));
            self.trace("return", record);
            ending
        })
    }

    fn fail(&self, call: Call, purpose: Purpose) {
        guard::unguarded(|| {
            let record = &mut self.history_for(purpose).borrow_mut()[call.0];
            (record.is_refused, record.ended_at) = (true, Some(self.timestamp()));
            self.trace("fail", record);
        });
    }

    fn is_behind(&self, client: &str) -> bool {
        guard::unguarded(|| {
            self.latest_of(client).is_some_and(|read| self.check.is_behind(&self.history.borrow(), read))
        })
    }

    fn note_overdue(&self) {
        self.is_overdue.set(true);
    }

    fn reopen(&self) {
        self.history.borrow_mut().iter_mut().for_each(|record| record.is_final = false);
    }

    fn is_valid(&self) -> bool {
        let failures = self.failures.take().unwrap_or_else(|| self.run_check(true));
        self.failures.borrow_mut().insert(failures).is_empty()
    }

    fn record_end(&self) {
        // A check of the user's runs inside the world, where a panic is an ordinary failure.
        if self.tally.borrow().is_complete() {
            self.is_valid();
        }
        let history = self.history.borrow();
        let answered = history.iter().filter(|record| record.reply.is_some());
        let is_write = |record: &&Record<Op, Reply>| self.access(&record.op) != Access::Read;
        let (writes, unread) =
            (answered.clone().filter(is_write).count(), answered.rev().take_while(is_write).count());
        let answers = self.tally.borrow().evidence(writes as u64, unread as u64);
        self.stage.evidence(|evidence| evidence.answers = Some(answers));
    }
}
