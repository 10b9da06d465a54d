//! Gives generated operations to clients, here called *adapters*. The task of each runs [`Driver::operate`] until the
//! phases call `pause`. It then runs [`Driver::finish`], to perform the final reads and probes that the phases send it
//! with `begin_reads` and `probe`, until they call `dismiss`.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures::StreamExt;
use futures::channel::{mpsc, oneshot};
use futures::future::{Either, select};
use stormglass_sim::NodeId;
use stormglass_sim::time::sleep;

use super::cancellation::Cancellation;
use super::pacer::{IdleClient, Pace, Pacer, RESTART};
use super::turns::Turns;
use super::{OpEnding, OpMeter, PhasePlan, Phases, ReplyTally};
use crate::Stage;
use crate::outcome::{Capability, RehearsalStep, RequestKind};
use crate::recovery::{Probe, ProbeOp, RequestClass, WantedOp};
use crate::support::SmallRng;
use crate::workloads::generator::Bias;

/// The minimum timeout of a final read, which may return a lot of data.
pub const FINAL_TIMEOUT: Duration = Duration::from_secs(10);

/// The pause before a final read is tried again.
pub const RETRY: Duration = Duration::from_secs(1);

/// The longest such pause. The servers use CPU time while it lasts.
const MAX_RETRY: Duration = Duration::from_secs(20);

/// How long to retry an unanswered final read if servers have lost data, or if the adapter still seeks the leader.
const READ_RETRY_TIME: Duration = Duration::from_secs(15);

/// How long an adapter retries a final read before it may leave the reads to another that has completed them. Its
/// server may be a follower that never serves reads.
const FOLLOWER_TIMEOUT: Duration = Duration::from_secs(5);

/// A client with a longer mean pause is woken when the ordinary operations end.
const SLOW_PAUSE: Duration = Duration::from_secs(1);

/// The timeout of a probe that is not expected to work.
const BRIEF_TIMEOUT: Duration = Duration::from_millis(200);

/// How often the workload is asked for an operation of a certain class.
const MAX_DRAWS: usize = 300;

/// Why an operation is performed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// It is an ordinary operation or a final read.
    Workload,
    /// It finds out what works.
    Probe(ProbeLog),
}

impl Purpose {
    /// Returns whether the operation becomes a part of the checked history.
    pub(crate) fn is_checked(self) -> bool {
        self != Purpose::Probe(ProbeLog::InTrace)
    }
}

/// Where a probe is recorded. It never counts for the check `progress`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeLog {
    /// In the history too, because reads follow that may see it.
    InHistory,
    /// Only in the trace, because the checks expect no write after the final reads.
    InTrace,
}

/// How a probe has ended.
pub struct ProbeEnd {
    /// The outcome of its operation.
    pub ending: OpEnding,
    /// In a rehearsal, the request and the answer as text for the transcript.
    pub step: Option<RehearsalStep>,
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
    fn perform(&mut self, op: &Self::Op, timeout: Duration) -> impl Future<Output = OpEnding>;

    /// Returns the class of an operation, without performing it.
    fn class_of(&self, op: &Self::Op) -> RequestClass;

    /// Returns the operation that a probe asks for, if the workload has one.
    fn op_of_probe(&mut self, probe: &Probe, random: u64) -> Option<Self::Op>;

    /// Performs the operation of a probe.
    fn probe(
        &mut self,
        probe: &Probe,
        op: &Self::Op,
        keep: ProbeLog,
        timeout: Duration,
    ) -> impl Future<Output = ProbeEnd>;

    /// Returns whether its program must be started again for the next operation.
    fn needs_restart(&self) -> bool {
        false
    }

    /// Returns the read that continues a final one, if that has returned only a part of the data.
    fn continuation(&self, read: &Self::Op) -> Option<Self::Op>;

    /// Returns whether its latest final read reached a replica that may still catch up.
    fn should_read_again(&self, read: &Self::Op) -> bool;
}

/// How many servers of one group have lost data to faults.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum GroupDamage {
    /// No server has lost data. Every adapter that can read must complete its final reads.
    None,
    /// Fewer than half have lost data. They may never recover, so only one adapter must complete its final reads.
    Minority,
    /// At least half have lost data. There may be no quorum, so all adapters may give up.
    HalfOrMore,
}

/// What an adapter does after the storm.
enum FinalTask {
    Read(GroupDamage),
    Probe { probe: Probe, keep: ProbeLog, done: oneshot::Sender<Option<RehearsalStep>> },
}

/// The queue from which one adapter receives its final reads and probes.
pub struct FinalTasks {
    queue: mpsc::UnboundedReceiver<FinalTask>,
}

/// Returns the pause before a final read that has failed for the time `waited` is tried again.
///
/// Each attempt may cost a process, so the pauses grow once the adapter has had time to find the leader. They shrink
/// again towards the `deadline`, so that a server that recovers just in time is still asked.
fn retry_pause(waited: Duration, deadline: Duration) -> Duration {
    if waited < READ_RETRY_TIME {
        return RETRY;
    }
    (waited.min(deadline.saturating_sub(waited)) / 2).clamp(RETRY, MAX_RETRY)
}

/// What the adapters of a run share.
pub struct Driver {
    stage: Stage,
    plan: PhasePlan,
    pacer: Pacer,
    meter: Rc<OpMeter>,
    is_paused: Cell<bool>,
    /// Senders that are dropped to wake the slow clients.
    sleepers: RefCell<BTreeMap<usize, oneshot::Sender<()>>>,
    pub(super) turns: Turns,
    /// The number of adapters that have not paused yet.
    busy: Cell<usize>,
    answers: Option<Rc<RefCell<ReplyTally>>>,
    /// The adapters by their names.
    adapters: RefCell<BTreeMap<String, mpsc::UnboundedSender<FinalTask>>>,
    /// The adapters that have not finished this round of final reads.
    reading: RefCell<Vec<String>>,
    /// The servers from which some adapter reads in this round.
    read_servers: RefCell<BTreeSet<NodeId>>,
    /// Whether all reads of this round were answered for some adapter.
    has_any_read: Cell<bool>,
    /// Whether each adapter must complete its final reads, even if another has done so.
    pub(super) must_all_read: Cell<bool>,
    /// Whether an adapter has given up its final reads, because its server may be a follower that serves none.
    pub(super) has_skipped_reads: Cell<bool>,
    /// The number of final reads that were answered so far.
    pub(super) final_reads: Cell<u64>,
}

impl Driver {
    /// Creates the driver of a run.
    pub fn new(phases: &Phases) -> Rc<Driver> {
        Rc::new(Driver {
            stage: phases.stage.clone(),
            plan: phases.plan,
            pacer: Pacer::new(phases.stage.clone(), phases.plan),
            meter: phases.meter.clone(),
            read_servers: RefCell::default(),
            is_paused: Cell::default(),
            sleepers: RefCell::default(),
            turns: Turns::default(),
            busy: Cell::default(),
            answers: phases.answers.clone(),
            adapters: RefCell::default(),
            reading: RefCell::default(),
            final_reads: Cell::default(),
            has_any_read: Cell::default(),
            must_all_read: Cell::default(),
            has_skipped_reads: Cell::default(),
        })
    }

    /// Keeps the adapter `name` busy. Returns when the ordinary operations of all adapters have ended.
    pub async fn operate(&self, name: &str, adapter: &mut impl Adapter, pace: Pace) -> FinalTasks {
        let stream = self.stage.world().stream(&format!("workload/{name}"));
        let step = format!("operations/{name}");
        let (sender, queue) = mpsc::unbounded();
        let (client, mut was_answered) = (self.adapters.borrow().len(), false);
        self.adapters.borrow_mut().insert(name.to_owned(), sender);
        self.busy.update(|busy| busy + 1);
        // Draw nothing during the startup that several seeds share.
        while self.stage.context().shares_start() {
            sleep(Duration::from_millis(10)).await;
        }
        let mut cancellation = Cancellation::default();
        loop {
            // Between 0.1 and 1.9 times the mean.
            let pause = pace.pause.mul_f64(0.1 + stream.below(1_800_000) as f64 / 1e6);
            let waiting =
                IdleClient { client, pace, pause, was_answered, needs_restart: adapter.needs_restart() };
            let mut bias = self.wait(waiting).await;
            if let Some(bias) = &mut bias
                && self.await_turn().await
            {
                // The ending waits for a write, so a turn is not spent on a read.
                bias.read_percent = self.plan.weights.read_percent.or(Some(0));
            }
            if self.is_paused.get() {
                break;
            }
            // `None` means a period without requests.
            let Some(bias) = bias else { continue };
            let random = stream.next_u64();
            let op = adapter.next(random, bias);
            // Shrinking may leave the operation out.
            if self.stage.step_enabled(&step) {
                // The first call of an adapter that starts again includes that start, and is never abandoned.
                let ending = if adapter.needs_restart() {
                    adapter.perform(&op, pace.timeout).await
                } else {
                    let call = async |timeout| adapter.perform(&op, timeout).await;
                    cancellation.perform(&self.stage, name, call, pace.timeout, random).await
                };
                was_answered = ending.is_answer();
                if ending == OpEnding::Unknown {
                    adapter.note_unknown(&op);
                }
            }
            let writes = self.answers.as_ref().map_or(0, |answers| answers.borrow().writes);
            self.stage.context().faults.set_write_count(writes);
        }
        self.busy.update(|busy| busy - 1);
        // An operation in flight could be acknowledged after the last read.
        while self.busy.get() > 0 {
            sleep(RESTART).await;
        }
        FinalTasks { queue }
    }

    /// Waits for a client's next operation. `pause` cuts a long wait short, which would otherwise look like a stall.
    async fn wait(&self, waiting: IdleClient) -> Option<Bias> {
        if waiting.pace.pause <= SLOW_PAUSE {
            return self.pacer.wait(waiting).await;
        }
        if self.is_paused.get() {
            return None;
        }
        let (sleeper, woken) = oneshot::channel();
        self.sleepers.borrow_mut().insert(waiting.client, sleeper);
        match select(pin!(self.pacer.wait(waiting)), woken).await {
            Either::Left((bias, _)) => bias,
            Either::Right(_) => None,
        }
    }

    /// Returns whether the client had to rest.
    async fn await_turn(&self) -> bool {
        let clients = self.adapters.borrow().len();
        self.turns.wait(self.stage.world().now(), clients).await
    }

    /// Makes the adapter `name` perform its final reads and probes, until it is dismissed.
    pub async fn finish(&self, name: &str, adapter: &mut impl Adapter, pace: Pace, mut tasks: FinalTasks) {
        let mut rng = SmallRng(self.stage.world().now().as_nanos() as u64);
        while let Some(task) = tasks.queue.next().await {
            match task {
                FinalTask::Read(damage) => {
                    self.read(name, adapter, pace, damage).await;
                    self.reading.borrow_mut().retain(|other| other != name);
                }
                FinalTask::Probe { probe, keep, done } => {
                    _ = done.send(self.perform_probe(adapter, pace, &probe, keep, rng.below(u64::MAX)).await);
                }
            }
        }
    }

    /// Performs the operation that a probe names. For `ProbeOp::Drawn`, it draws ordinary ones until one is wanted.
    async fn perform_probe(
        &self,
        adapter: &mut impl Adapter,
        pace: Pace,
        probe: &Probe,
        keep: ProbeLog,
        random: u64,
    ) -> Option<RehearsalStep> {
        let ProbeOp::Drawn(wanted) = &probe.task else {
            let op = adapter.op_of_probe(probe, random)?;
            let timeout = if probe.is_brief { pace.timeout.min(BRIEF_TIMEOUT) } else { pace.timeout };
            return adapter.probe(probe, &op, keep, timeout).await.step;
        };
        let read_percent = match wanted {
            WantedOp::Of(RequestClass::Read(_)) => Some(100),
            WantedOp::Of(_) => Some(0),
            WantedOp::Except(_) => self.plan.weights.read_percent,
        };
        let bias = Bias { read_percent, has_all_features: true, ..Bias::default() };
        let mut rng = SmallRng(random);
        let op = (0..MAX_DRAWS).find_map(|_| {
            let op = adapter.next(rng.below(u64::MAX), bias);
            wanted.accepts(&adapter.class_of(&op)).then_some(op)
        })?;
        // One adapter acts at a time, so this keeps the rate that all have together.
        let pause = pace.pause / self.adapters.borrow().len() as u32;
        sleep(if adapter.needs_restart() { pause.max(RESTART) } else { pause }).await;
        let ProbeEnd { ending, step } = adapter.probe(probe, &op, keep, pace.timeout).await;
        if ending == OpEnding::Unknown {
            adapter.note_unknown(&op);
        }
        step
    }

    /// Performs the reads of one round, each until it is answered.
    async fn read(&self, name: &str, adapter: &mut impl Adapter, pace: Pace, damage: GroupDamage) {
        let world = self.stage.world();
        if let Some(answers) = &self.answers {
            answers.borrow_mut().final_from.get_or_insert(world.now());
        }
        for (index, mut read) in adapter.final_reads().into_iter().enumerate() {
            // The first read has shown which server answers this adapter.
            if index == 1 && damage == GroupDamage::None && !self.claim_server(name) {
                return;
            }
            let began = world.now();
            loop {
                let is_answered = adapter.perform(&read, pace.timeout.max(FINAL_TIMEOUT)).await.is_answer();
                if is_answered && let Some(next) = adapter.continuation(&read) {
                    read = next;
                    continue;
                }
                if is_answered && !adapter.should_read_again(&read) {
                    break;
                }
                let waited = world.now() - began;
                let pause = if is_answered { RETRY } else { retry_pause(waited, self.plan.deadline) };
                // An adapter only gives up on a recent failure, since its server may recover during a long pause.
                if pause > RETRY && self.gives_up_reads(damage, is_answered, waited) {
                    return;
                }
                sleep(pause).await;
                if pause <= RETRY && self.gives_up_reads(damage, is_answered, world.now() - began) {
                    return;
                }
            }
            self.final_reads.update(|count| count + 1);
        }
        self.has_any_read.set(true);
    }

    /// Decides whether an adapter ends its final reads, after it has repeated one for the time `waited`. If that read
    /// `is_answered`, the answer was stale.
    fn gives_up_reads(&self, damage: GroupDamage, is_answered: bool, waited: Duration) -> bool {
        let has_waited = |limit: Duration| waited >= limit.min(self.plan.deadline / 4);
        match damage {
            GroupDamage::None if is_answered || self.must_all_read.get() || !self.has_any_read() => false,
            GroupDamage::None => {
                let skips =
                    has_waited(if self.may_seek_leader() { READ_RETRY_TIME } else { FOLLOWER_TIMEOUT });
                self.has_skipped_reads.update(|has_skipped| has_skipped || skips);
                skips
            }
            GroupDamage::Minority => self.has_any_read(),
            // A damaged server may refuse to answer, but a stale answer must still be retried and checked.
            GroupDamage::HalfOrMore => self.has_any_read() || !is_answered && has_waited(READ_RETRY_TIME),
        }
    }

    /// Returns whether an adapter whose reads fail is probably still trying one server after the other.
    fn may_seek_leader(&self) -> bool {
        self.meter.with(|availability| availability.may_seek_leader(&Capability::Clients(RequestKind::Read)))
    }

    /// Returns `false` if another adapter already makes the same final reads on the server of this one.
    fn claim_server(&self, name: &str) -> bool {
        if !self.plan.reads_once_per_server {
            return true;
        }
        let server = self.stage.world().id(name).and_then(|host| self.meter.latest_server(host));
        server.is_none_or(|server| self.read_servers.borrow_mut().insert(server))
    }

    /// Ends the ordinary operations.
    pub(super) fn pause(&self) {
        self.is_paused.set(true);
        self.sleepers.take();
        self.turns.end();
    }

    pub(crate) fn names(&self) -> Vec<String> {
        self.adapters.borrow().keys().cloned().collect()
    }

    /// Begins a round of final reads.
    pub(super) fn begin_reads(&self, damage: GroupDamage) {
        self.has_any_read.set(false);
        self.read_servers.take();
        self.reading.replace(self.names());
        for adapter in self.adapters.borrow().values() {
            _ = adapter.unbounded_send(FinalTask::Read(damage));
        }
    }

    /// Has an adapter perform a probe, and waits for the result.
    pub(super) async fn probe(&self, probe: Probe, keep: ProbeLog) -> Option<RehearsalStep> {
        let (done, end) = oneshot::channel();
        let adapter = self.adapters.borrow().get(&probe.client)?.clone();
        _ = adapter.unbounded_send(FinalTask::Probe { probe, keep, done });
        end.await.ok()?
    }

    /// Ends the adapters.
    pub(super) fn dismiss(&self) {
        self.adapters.take();
    }

    pub(super) fn is_reading(&self, name: &str) -> bool {
        self.reading.borrow().iter().any(|other| other == name)
    }

    /// Returns whether some adapter has completed its reads of this round.
    pub(super) fn has_any_read(&self) -> bool {
        self.has_any_read.get()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hopeless_read_is_tried_rarely_but_up_to_the_deadline() {
        let deadline = Duration::from_secs(300);
        let next = |waited: &Duration| Some(*waited + retry_pause(*waited, deadline));
        let attempts = std::iter::successors(Some(Duration::ZERO), next).take_while(|at| *at < deadline);
        let attempts = Vec::from_iter(attempts);
        assert!(attempts.len() < 40, "{attempts:?}");
        assert!(attempts[attempts.len() - 3] > deadline - Duration::from_secs(5), "{attempts:?}");
    }
}
