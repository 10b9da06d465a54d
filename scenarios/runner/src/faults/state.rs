//! The state that outlasts a single storm: the story's callbacks, the active faults, and the progress of the clients.
//! `story/context/faults/mod.rs` owns it, and shares it with the injector.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures::channel::oneshot;
use futures::future::{self, LocalBoxFuture};
use serde::{Deserialize, Serialize};
use stormglass_sim::NodeId;

use super::actions::Actions;
use super::active::{ActiveEffects, AppliedEffects};
use super::idle::IdlePeriods;
use super::log::FaultLog;
use super::losses::DataLosses;
use super::plan::ending::FinalRestart;
use super::topology::Topology;

pub(crate) type FindLeader = Rc<dyn Fn() -> LocalBoxFuture<'static, Option<NodeId>>>;
pub(crate) type ShowFault = Rc<dyn Fn(&str)>;
pub(crate) type Hook<T = ()> = Rc<dyn Fn(NodeId) -> T>;

#[derive(Default)]
pub(crate) struct StormState {
    pub(crate) hooks: FaultHooks,
    /// The groups and the exempt nodes. Each storm adds its own servers and clients.
    pub(crate) topology: Topology,
    pub(crate) progress: WorkloadProgress,
    pub(crate) active: Rc<ActiveEffects>,
    pub(crate) idle: Rc<IdlePeriods>,
    pub(crate) operator: OperatorState,
    pub(crate) record: FaultLog,
    pub(crate) losses: DataLosses,
    /// The servers that were killed because they did not stop in time after SIGTERM, until their exit is recorded.
    pub(crate) overdue: BTreeMap<NodeId, OverdueStop>,
    /// The times that servers may need to stop, if the story sets them.
    pub(crate) stop_timeouts: BTreeMap<NodeId, Duration>,
    /// The nodes of embedded libraries, which get as much time to close as executables.
    pub(crate) libraries: Vec<NodeId>,
    pub(crate) final_restart: Option<FinalRestart>,
    /// Whether clients perform generated operations, and so report their `progress`.
    pub(crate) has_workload: bool,
    /// Whether what a server writes in its first start is made durable.
    pub(crate) settles_disks: bool,
    pub(crate) actions: Actions,
    /// The effects that keep spare and removed servers down.
    pub(super) stopped: BTreeMap<NodeId, AppliedEffects>,
    /// Resolves when the story wants to end the storm early.
    pub(crate) early_end: Option<future::Shared<LocalBoxFuture<'static, ()>>>,
}

impl StormState {
    pub(crate) fn new(operator: OperatorState) -> Self {
        Self { operator, actions: Actions::new(), ..Self::default() }
    }

    pub(crate) fn is_stopped(&self, server: NodeId) -> bool {
        self.stopped.contains_key(&server)
    }
}

/// Why a server has not ended after its stop signal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OverdueStop {
    /// The signal has no effect on it.
    Ignored,
    /// It has got the signal, and still ran after this time.
    Hung(Duration),
}

/// How a server has treated the latest requests since its disk error.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Treatment {
    Answered,
    /// It has replied with an error, or has closed the connection.
    Refused,
    /// This many consecutive requests got nothing.
    Silent(u32),
}

/// When the operator restarts a server that has had a disk error and still runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum LiveRestarts {
    /// The server has to recover by itself.
    #[default]
    Never,
    /// When the storm ends.
    AfterStorm,
    /// Soon after the fault of its disk has ended.
    AfterEachFault,
}

/// The operator's part of the state of a run.
#[derive(Default)]
pub(crate) struct OperatorState {
    /// Whether the story has turned the operator off.
    pub(crate) is_off: bool,
    pub(crate) live_restarts: LiveRestarts,
    /// The servers that the operator looks after.
    pub(super) servers: Vec<NodeId>,
    pub(super) is_watching: bool,
    /// Whether the story says that a server may hang after a disk error.
    pub(crate) allows_silence: bool,
    pub(super) treatments: BTreeMap<NodeId, Treatment>,
    /// For each embedded library whose calls fail since a disk error, the time of the first such call.
    pub(super) refusing_since: BTreeMap<NodeId, Duration>,
}

impl OperatorState {
    pub(crate) fn new(live_restarts: LiveRestarts) -> Self {
        Self { live_restarts, ..Self::default() }
    }

    /// Returns whether any server is restarted if a disk error stops it, even one that still runs.
    pub(crate) fn is_on_duty(&self) -> bool {
        !self.is_off
    }
}

/// The callbacks through which faults use what only the story knows.
#[derive(Clone, Default)]
pub(crate) struct FaultHooks {
    pub(crate) find_leader: Option<FindLeader>,
    /// Waits until a server is ready.
    pub(crate) ready: Option<Hook<LocalBoxFuture<'static, ()>>>,
    pub(crate) on_upgrade: Option<Hook>,
    /// Shows the beginning or the end of a fault, for `--logs`.
    pub(crate) show: Option<ShowFault>,
    pub(crate) on_wipe: Option<Hook>,
    pub(crate) on_failover: Option<Hook<Option<Failover>>>,
}

/// A host name that has moved.
pub struct Failover {
    /// The host name.
    pub name: String,
    /// The server that had it.
    pub from: NodeId,
    /// The server that has it now.
    pub to: NodeId,
}

/// What a generated workload and its storm tell each other.
#[derive(Default)]
pub(crate) struct WorkloadProgress {
    /// The number of acknowledged writes.
    pub(crate) writes: u64,
    /// The latest time at which a write began that has been acknowledged.
    pub(crate) written_at: Cell<Duration>,
    /// A sender that is dropped at the next acknowledged write, which wakes the injector.
    pub(super) next_write: Option<oneshot::Sender<()>>,
    /// The clients to notify when the next fault begins or ends.
    pub(crate) listeners: Vec<oneshot::Sender<()>>,
    /// Whether the clients should send a burst of writes now.
    pub(crate) wants_writes: bool,
    /// Whether they should mostly read during this storm.
    pub(crate) wants_reads: bool,
    /// Whether they should use one key without pauses during this storm.
    pub(crate) wants_contention: bool,
    /// Whether the test has the check `progress`.
    pub(crate) is_checked: bool,
    /// Whether that check is waiting for a connected majority that has stopped serving. Faults must not change then.
    pub(crate) is_stalled: bool,
    /// The total time of such waits in this storm.
    pub(crate) stalled_for: Duration,
    /// The time until which links may lose or delay messages at random. The check `progress` starts counting only then.
    pub(crate) links_are_faulty_until: Duration,
}

impl WorkloadProgress {
    pub(crate) fn update(&mut self, writes: u64) {
        if std::mem::replace(&mut self.writes, writes) < writes {
            self.next_write = None;
        }
    }

    /// Lets one waiting client send its next request now.
    pub(super) fn prompt_client(&mut self, random: u64) {
        self.listeners.retain(|listener| !listener.is_canceled());
        if let Some(index) = random.checked_rem(self.listeners.len() as u64) {
            // Dropping the sender wakes the client.
            self.listeners.remove(index as usize);
        }
    }

    /// Wakes the waiting clients by dropping their senders, because a fault has begun or ended.
    pub(super) fn announce_change(&mut self) {
        // Readers would all block on the outdated server, and no client would write to the others.
        if !self.wants_reads {
            self.listeners.clear();
        }
    }
}
