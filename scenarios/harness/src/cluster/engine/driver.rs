//! Gives generated operations to clients: at a varying pace until the storm is over, and then the final reads.

use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::sync::Semaphore;
use stormglass_sim::time::{sleep, timeout};

use super::generator::Bias;
use super::load::{BURST, Load, Schedule};
use super::{Answers, Phases, Plan};
use crate::Stage;

/// The least time for a final read, which may return much.
pub const FINAL_TIMEOUT: Duration = Duration::from_secs(10);

/// The pause before a final read is tried again.
pub const RETRY: Duration = Duration::from_secs(1);

/// The minimum delay before an adapter is restarted. It limits the CPU time spent on restarts.
pub const RESTART: Duration = Duration::from_millis(300);

/// How long to retry an unanswered final read under `Damage::HalfOrMore`. Servers with damaged data
/// may refuse to run, so the answer may never come.
const DAMAGED_TIMEOUT: Duration = Duration::from_secs(15);

/// The speed of one client.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    /// The mean pause between two operations.
    pub pause: Duration,
    /// The time after which the outcome of an operation is unknown.
    pub timeout: Duration,
}

impl Pace {
    /// Five operations in a second, with two seconds for each.
    pub const DEFAULT: Pace = Pace { pause: Duration::from_millis(200), timeout: Duration::from_secs(2) };
}

/// How an operation has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The system has answered.
    Answered,
    /// It has certainly had no effect.
    Failed,
    /// It may take effect, now or later.
    Unknown,
}

/// A client that performs generated operations, and records them in the history.
pub trait Adapter {
    /// An operation.
    type Op;

    /// Draws the next operation from the generator that all adapters share.
    fn next(&mut self, random: u64, bias: Bias) -> Self::Op;

    /// Tells the generator that an operation has an unknown outcome.
    fn note_unknown(&mut self, op: &Self::Op);

    /// Returns the operations that read back what was written.
    fn final_reads(&self) -> Vec<Self::Op>;

    /// Performs and records an operation.
    fn perform(&mut self, op: &Self::Op, timeout: Duration) -> impl Future<Output = Ending>;

    /// Returns whether its program must be started again for the next operation.
    fn needs_restart(&self) -> bool {
        false
    }

    /// Returns whether its latest final read reached a replica that may still catch up.
    fn should_read_again(&self) -> bool {
        false
    }
}

/// How many servers of one group have lost data to faults.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Damage {
    /// No server has lost data. Every adapter must complete its final reads.
    #[default]
    None,
    /// Fewer than half have lost data. They may never recover, so only one adapter must complete
    /// its final reads.
    Minority,
    /// At least half have lost data. There may be no quorum, so all adapters may give up.
    HalfOrMore,
}

/// One round of final reads.
#[derive(Clone, Copy, Default)]
pub(super) struct Round {
    pub(super) damage: Damage,
    /// Whether each read is made by only one adapter.
    pub(super) is_divided: bool,
    /// The time after which an unanswered read is left to the next round.
    pub(super) ends_at: Option<Duration>,
    /// Whether the adapters end after it.
    pub(super) is_last: bool,
}

/// What the adapters of a run share.
pub struct Driver {
    stage: Stage,
    plan: Plan,
    /// How the load varies during this run. It is drawn on first use, after the startup that
    /// several seeds share, so that each seed gets its own.
    schedule: OnceCell<Option<Schedule>>,
    is_paused: Cell<bool>,
    /// The number of adapters that have not paused yet.
    busy: Cell<usize>,
    answers: Option<Rc<RefCell<Answers>>>,
    /// The names of the adapters.
    adapters: RefCell<Vec<String>>,
    /// Closed, and then replaced, when a round of final reads begins or the adapters are dismissed.
    gate: RefCell<Rc<Semaphore>>,
    /// The current round of final reads.
    round: Cell<Option<Round>>,
    /// The adapters that wait for the next round.
    idle: RefCell<Vec<String>>,
    /// The number of adapters whose reads of this round were all answered.
    readers: Cell<usize>,
    /// The number of final reads that were answered so far.
    pub(super) final_reads: Cell<u64>,
}

impl Driver {
    /// Creates the driver of a run.
    pub fn new(phases: &Phases) -> Rc<Driver> {
        Rc::new(Driver {
            stage: phases.stage.clone(),
            plan: phases.plan,
            schedule: OnceCell::new(),
            is_paused: Cell::default(),
            busy: Cell::default(),
            answers: phases.answers.clone(),
            adapters: RefCell::default(),
            gate: Rc::new(Semaphore::new(0)).into(),
            round: Cell::default(),
            idle: RefCell::default(),
            final_reads: Cell::default(),
            readers: Cell::default(),
        })
    }

    /// Keeps the adapter `name` busy. Returns when it is time for the final reads.
    pub async fn operate(&self, name: &str, adapter: &mut impl Adapter, pace: Pace) {
        let stream = self.stage.world().stream(&format!("workload/{name}"));
        let step = format!("operations/{name}");
        let gate = self.gate.borrow().clone();
        self.adapters.borrow_mut().push(name.to_owned());
        self.busy.update(|busy| busy + 1);
        while self.stage.shares_start() {
            sleep(Duration::from_millis(10)).await;
        }
        loop {
            let pause = pace.pause.mul_f64(0.1 + stream.below(1_800_000) as f64 / 1e6);
            let is_prompted = self.wait(pause, adapter.needs_restart()).await;
            if self.is_paused.get() {
                break;
            }
            let load = self.load();
            if load.is_silent && !is_prompted {
                continue;
            }
            let op = adapter.next(stream.next_u64(), load.bias);
            if self.stage.step_enabled(&step) && adapter.perform(&op, pace.timeout).await == Ending::Unknown {
                adapter.note_unknown(&op);
            }
            let writes = self.answers.as_ref().map_or(0, |answers| answers.borrow().writes);
            self.stage.shared(|storm| storm.progress.update(writes));
        }
        self.busy.update(|busy| busy - 1);
        _ = gate.acquire().await;
        // An operation in flight could be acknowledged after the last read.
        while self.busy.get() > 0 {
            sleep(RESTART).await;
        }
    }

    /// Makes the adapter `name` perform all rounds of final reads.
    pub async fn read_finally(&self, name: &str, adapter: &mut impl Adapter, pace: Pace) {
        while let Some(round) = self.round.get() {
            let gate = self.gate.borrow().clone();
            self.read(name, adapter, pace, round).await;
            if round.is_last {
                return;
            }
            self.idle.borrow_mut().push(name.to_owned());
            _ = gate.acquire().await;
        }
    }

    /// Performs the reads of one round, each until it is answered.
    async fn read(&self, name: &str, adapter: &mut impl Adapter, pace: Pace, round: Round) {
        let (world, reads) = (self.stage.world(), adapter.final_reads());
        // Each adapter makes at least one read, which shows that its server answers.
        let shares = if round.is_divided { self.adapters.borrow().len().min(reads.len()).max(1) } else { 1 };
        let own = self.adapters.borrow().iter().position(|it| it == name).unwrap_or_default() % shares;
        for read in reads.into_iter().skip(own).step_by(shares) {
            let give_up_at = world.now() + DAMAGED_TIMEOUT.min(self.plan.deadline / 4);
            loop {
                let is_answered =
                    adapter.perform(&read, pace.timeout.max(FINAL_TIMEOUT)).await == Ending::Answered;
                if is_answered && !adapter.should_read_again() {
                    break;
                }
                if round.ends_at.is_some_and(|end| world.now() >= end) {
                    return;
                }
                sleep(RETRY).await;
                let may_give_up = match round.damage {
                    Damage::None => false,
                    Damage::Minority => self.has_any_read(),
                    // Time out only if the read is unanswered. A damaged server may refuse to
                    // answer, but a stale answer must still be retried and checked.
                    Damage::HalfOrMore => self.has_any_read() || !is_answered && world.now() >= give_up_at,
                };
                if may_give_up {
                    return;
                }
            }
            self.final_reads.update(|count| count + 1);
        }
        self.readers.update(|readers| readers + 1);
    }

    /// Waits before the next operation. Returns whether the wait ended early because a fault began
    /// or ended.
    async fn wait(&self, pause: Duration, needs_restart: bool) -> bool {
        let load = self.load();
        let pause = if load.is_burst { pause / BURST } else { pause };
        if needs_restart || !load.follows_faults {
            sleep(if needs_restart { pause.max(RESTART) } else { pause }).await;
            return false;
        }
        timeout(pause, self.stage.next_fault_change()).await.is_ok()
    }

    fn load(&self) -> Load {
        let (world, Plan { storm, weights, progress, .. }) = (self.stage.world(), self.plan);
        let schedule = self.schedule.get_or_init(|| Schedule::draw(world, storm, weights));
        let load = if self.stage.storm_wants_reads() && !weights.is_steady {
            Load::for_stale_reads(weights)
        } else {
            schedule.as_ref().map(|schedule| schedule.at(world.now())).unwrap_or_default()
        };
        // The `progress` check needs clients that keep writing, so if it is enabled, replace a load
        // that has few writes with the default load.
        let lacks_writes = load.is_silent || load.bias.read_percent.is_some_and(|percent| percent > 50);
        let mut load = if lacks_writes && progress.is_some() { Load::default() } else { load };
        load.bias.read_percent = load.bias.read_percent.or(weights.read_percent);
        if self.stage.shared(|storm| storm.progress.wants_writes) && !weights.is_steady {
            let bias = Bias { read_percent: weights.read_percent.or(Some(0)), ..load.bias };
            return Load { is_burst: true, is_silent: false, bias, ..load };
        }
        load
    }

    /// Ends the ordinary operations.
    pub(super) fn pause(&self) {
        self.is_paused.set(true);
    }

    /// Begins a round of final reads.
    pub(super) fn begin(&self, round: Round) {
        self.round.set(Some(round));
        self.readers.set(0);
        self.idle.borrow_mut().clear();
        self.gate.replace(Rc::new(Semaphore::new(0))).close();
    }

    /// Ends the adapters that wait for another round.
    pub(super) fn dismiss(&self) {
        self.round.set(None);
        self.gate.borrow().close();
    }

    pub(super) fn is_idle(&self, name: &str) -> bool {
        self.idle.borrow().iter().any(|idle| idle == name)
    }

    /// Returns whether some adapter has completed its reads of this round.
    pub(super) fn has_any_read(&self) -> bool {
        self.readers.get() > 0
    }

    /// Returns whether every adapter has completed its reads of this round.
    pub(super) fn have_all_read(&self) -> bool {
        self.readers.get() == self.adapters.borrow().len()
    }
}
