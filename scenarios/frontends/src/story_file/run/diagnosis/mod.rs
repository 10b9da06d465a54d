//! Explains a service that has stopped, by its dead connections and its uncaught exceptions.

mod bystanders;
mod connections;
mod exceptions;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use stormglass_checker::Sort;
use stormglass_harness::internal::verdict::ProcessEnd;
use stormglass_harness::internal::{Clue, Failure, FailureSignature, span};
use stormglass_harness::{Stage, Verdict};
use stormglass_sim::activity::FaultMark;
use stormglass_sim::process::Exit;
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World, task};

use self::exceptions::Exception;
use crate::story_file::setup::Setup;

/// The time of the audit at which the state is kept that explains late work.
const EARLY_LOOK: Duration = Duration::from_secs(25);

/// The last fault but one is named too if it came within this time before an effect.
const CLOSE_FAULTS: Duration = Duration::from_secs(3);

const MAX_RELEVANT: usize = 3;
const MAX_CLUES: usize = 20;

/// What an observation is, from the most telling to the least.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ObservationKind {
    /// An exception is ending a node's program right now.
    FatalException,
    /// A program waits for data on a connection that it has used repeatedly, and that its server no longer has.
    BusyHalfOpen,
    /// An exception has ended a long-lived thread of a program that still runs.
    DeadThread,
    /// A program waits for data on any other connection that its server no longer has.
    AwaitedHalfOpen,
    /// A program has stopped making a kind of request.
    Abandoned,
    /// An exception has ended a long-lived thread before the first fault.
    EarlyDeadThread,
    /// An exception has ended the handling of one request or job.
    FailedRequest,
    /// A program watches a half-open connection on which no data is due.
    IdleHalfOpen,
    /// A connection is half-open on the side of the server, or the program does without it.
    OtherHalfOpen,
    /// A restart has followed the exception.
    PastException,
}

#[derive(Clone)]
struct Observation {
    sign: ObservationKind,
    node: NodeId,
    what: String,
    since: String,
    /// What it says about the node in the identity of a stop. A sign that healthy services have too says nothing.
    state: Option<String>,
}

pub(super) struct Diagnosis {
    world: World,
    setup: &'static Setup,
    exceptions: RefCell<Vec<Exception>>,
    /// The time at which the final clients started.
    audited_from: Cell<Option<Duration>>,
    /// What was wrong at `EARLY_LOOK`.
    early: RefCell<Vec<Observation>>,
}

impl Diagnosis {
    pub(super) fn start(stage: &Stage, setup: &'static Setup) -> Rc<Diagnosis> {
        let diagnosis = Rc::new(Diagnosis {
            world: stage.world(),
            setup,
            exceptions: RefCell::default(),
            audited_from: Cell::default(),
            early: RefCell::default(),
        });
        let of_failure = diagnosis.clone();
        stage.context().evidence.diagnose_with(move |failure| of_failure.clues(failure));
        diagnosis
    }

    pub(super) fn begin_audit(self: &Rc<Diagnosis>) {
        self.audited_from.set(Some(self.world.now()));
        if !self.setup.application.is_empty() {
            let diagnosis = self.clone();
            drop(task::spawn(async move {
                sleep(EARLY_LOOK).await;
                let mut early = diagnosis.snapshot();
                early
                    .iter_mut()
                    .for_each(|it| it.since += &format!(" (as of {})", span(diagnosis.world.now())));
                diagnosis.early.replace(early);
            }));
        }
    }

    /// Returns what explains a client's exit code, if that says that the service had stopped.
    fn snapshot_of_stop(&self, code: i32) -> Option<Vec<Observation>> {
        match code {
            Clue::STOPPED => Some(self.snapshot()),
            Clue::LATE => Some(self.early.borrow().clone()),
            _ => None,
        }
    }

    fn snapshot(&self) -> Vec<Observation> {
        let mut all = self.uncaught_exceptions();
        all.extend(self.dead_connections());
        all.order_by_key(|it| it.sign);
        let mut seen = BTreeSet::new();
        all.retain(|it| seen.insert(it.what.clone()));
        all
    }

    fn clues(&self, failure: &Failure) -> Vec<Clue> {
        let of_stop = match failure.identity {
            FailureSignature::Exit { code, .. } => self.snapshot_of_stop(code),
            _ => None,
        };
        let has_stopped = of_stop.is_some() || failure.verdict == Verdict::Liveness;
        let all = of_stop.unwrap_or_else(|| self.snapshot());
        let Some(strongest) = all.first().map(|it| it.sign) else { return Vec::new() };
        // The weaker signs also occur in healthy systems, or are effects of the stronger ones.
        let is_telling = |sign| match sign {
            _ if strongest == ObservationKind::FatalException => sign == strongest,
            ObservationKind::Abandoned | ObservationKind::OtherHalfOpen => {
                has_stopped && strongest >= ObservationKind::Abandoned
            }
            ObservationKind::PastException => false,
            _ => true,
        };
        // One clue of each kind comes first, so that many of one kind hide no other.
        let mut seen = BTreeSet::new();
        let (first, others): (Vec<_>, Vec<_>) =
            all.into_iter().partition(|it| is_telling(it.sign) && seen.insert(it.sign));
        let clue = |(index, Observation { sign, what, since, .. })| Clue {
            what,
            since,
            is_relevant: is_telling(sign) && index < MAX_RELEVANT,
        };
        first.into_iter().chain(others).take(MAX_CLUES).enumerate().map(clue).collect()
    }

    /// Adds the state of the application to the identity of a client that reports it as stopped.
    /// A client sees the same for all causes, so one of them would otherwise hide the fix of another.
    pub(super) fn identify_stop(&self, end: &mut ProcessEnd) {
        let Exit::Code(code) = end.exit else { return };
        let Some(snapshot) = self.snapshot_of_stop(code).filter(|_| !self.setup.application.is_empty())
        else {
            return;
        };
        let mut own = snapshot.into_iter().filter(|it| self.is_of_application(it.node));
        let state = own.find_map(|it| Some(format!("{} {}", self.role_of(it.node)?, it.state?)));
        end.symptoms.origin.context = state;
    }

    /// Returns the name of a node's table, or `None` for a client.
    fn role_of(&self, node: NodeId) -> Option<&'static str> {
        let name = self.world.name(node);
        self.setup.nodes.iter().find(|it| it.host.name == name).map(|it| it.host.group.as_str())
    }

    /// Describes a time, together with the last faults until then that have affected only these nodes.
    fn moment(&self, time: Duration, nodes: &[NodeId]) -> String {
        let mut faults = self.world.fault_marks();
        faults.retain(|it| {
            it.at <= time && nodes.contains(&it.node) && it.peer.is_none_or(|peer| nodes.contains(&peer))
        });
        faults.reverse();
        // A partition has a mark for each link.
        faults.dedup_by(|one, other| one.at == other.at && one.kind == other.kind);
        let name = |fault: &FaultMark| match fault.peer {
            Some(peer) => {
                format!("{}: {} from {}", fault.kind, self.world.name(fault.node), self.world.name(peer))
            }
            None => format!("{}: {}", fault.kind, self.world.name(fault.node)),
        };
        let earlier = |fault: &FaultMark| format!("{}, {} earlier", name(fault), span(time - fault.at));
        let causes = match &faults[..] {
            [] => return span(time),
            [last, ..] if last.at == time => name(last),
            [last, previous, ..] if previous.at + CLOSE_FAULTS > time => {
                format!("{}; {}", earlier(last), earlier(previous))
            }
            [last, ..] => earlier(last),
        };
        format!("{} ({causes})", span(time))
    }
}
