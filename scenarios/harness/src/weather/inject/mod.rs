//! Injects the strikes of a plan. This file decides when and where; `effects` has what each kind does.

mod effects;
mod events;
pub(crate) mod failover;
mod progress;
mod record;
mod roles;
pub(super) mod sequence;
mod stored;
pub(super) mod walk;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures::FutureExt;
use futures::channel::{mpsc, oneshot};
use futures::future::{self, LocalBoxFuture, join_all, select};
use futures::stream::{self, StreamExt};
use stormglass_sim::activity::{Event, Occurrence};
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World};

use self::roles::Leader;
use super::active::{ActiveEffects, Effect};
use super::aim::Traffic;
use super::fault_plan::Chain;
use super::losses::Losses;
use super::past::Past;
use super::step::{Step, Wait};
use super::storm::{Targets, happens, stream};
use super::strike::Roles;
use super::{FaultPlan, FinalRestart, Kind, Strike, Target};
use crate::support::streams::RandomStream;

/// The interval at which a strike tests a condition that it waits for.
const POLL: Duration = Duration::from_millis(10);

type Hook = Rc<dyn Fn(NodeId)>;

/// What a story and its storm share.
#[derive(Default)]
pub(crate) struct Shared {
    pub(crate) find_leader: Option<Rc<dyn Fn() -> LocalBoxFuture<'static, Option<NodeId>>>>,
    pub(crate) on_upgrade: Option<Hook>,
    pub(crate) on_wipe: Option<Hook>,
    pub(crate) on_failover: Option<failover::MoveName>,
    pub(crate) commands: BTreeMap<String, Hook>,
    pub(crate) active: Rc<ActiveEffects>,
    /// The end of the latest stall of each disk.
    pub(crate) stalls: BTreeMap<NodeId, Duration>,
    pub(crate) losses: Losses,
    /// A line for each strike that has taken place.
    pub(crate) struck: Vec<record::Struck>,
    /// The injected faults, if the run lists them.
    pub(crate) injected: Option<Vec<sequence::Injected>>,
    /// The peers of the servers that get no faults of their own.
    pub(crate) exempt: Vec<NodeId>,
    /// The servers that were killed because they outlasted a stop signal, until that is recorded.
    pub(crate) overdue: BTreeSet<NodeId>,
    /// The faults that strategies have drawn so far, as steps that another run can repeat.
    pub(crate) steps: Vec<Step>,
    /// The number of storms with random faults so far.
    pub(crate) storms: usize,
    /// The servers of a cluster test, grouped by the data that they replicate.
    pub(crate) groups: Vec<Vec<NodeId>>,
    /// Whether clients perform generated operations, and so report their `progress`.
    pub(crate) has_workload: bool,
    pub(crate) progress: progress::Progress,
    pub(crate) final_restart: Option<FinalRestart>,
    pub(crate) has_run_command: bool,
    /// The reasons why faults in a fixed sequence were skipped.
    pub(crate) missed: Vec<Missed>,
    /// The channels to notify when the next fault begins or ends.
    pub(crate) listeners: Vec<oneshot::Sender<()>>,
    /// Whether generated workloads should mostly read during this storm.
    pub(crate) wants_reads: bool,
    /// Resolves when the story wants to end the storm early.
    pub(crate) early_end: Option<future::Shared<LocalBoxFuture<'static, ()>>>,
}

impl Shared {
    fn are_replicas(&self, one: NodeId, other: NodeId) -> bool {
        self.groups.iter().all(|group| group.contains(&one) == group.contains(&other))
    }
}

/// The reason why a fault in a fixed sequence was skipped.
pub(crate) enum Missed {
    /// No node printed this text, which was to trigger the fault.
    Line(String),
    /// No server had the role that the fault targets, such as the former leader.
    Role(Target),
}

/// Sleeps for `duration`, or until the story ends the storm early.
pub(super) async fn sleep_in_storm(shared: &RefCell<Shared>, duration: Duration) {
    let early_end = shared.borrow().early_end.clone();
    match early_end {
        Some(end) => drop(select(end, pin!(sleep(duration))).await),
        None => sleep(duration).await,
    }
}

/// A strike whose time has come.
struct Due {
    strike: Strike,
    /// The servers by their ranks.
    ranking: Vec<NodeId>,
    /// The source of its details, such as the bit that flips.
    random: u64,
    cause: Option<Cause>,
    /// What the fault has waited for, if it is one of a walk.
    after: Option<Wait>,
    /// Completes when a later step ends the fault. Without it, the fault ends at its planned time.
    end: Option<future::Shared<oneshot::Receiver<Wait>>>,
    records: RefCell<record::Records>,
}

/// Ends a fault when it is dropped, or when it sends what that end has waited for.
type Active = oneshot::Sender<Wait>;

/// The event that triggered a fault.
enum Cause {
    /// The fault's target has begun a sync.
    Sync,
    Event {
        event: Event,
        at: Duration,
    },
    /// A thread has printed a log line, and stays suspended until this value is dropped.
    HeldAtLine(Occurrence),
}

struct Injector<'a> {
    world: World,
    targets: &'a Targets,
    shared: &'a RefCell<Shared>,
    traffic: Traffic<'a>,
    began: Duration,
    /// The number of the storm, if its faults are recorded as steps.
    recorded_as: Option<usize>,
    /// The number of writes that were acknowledged before the storm.
    earlier_writes: u64,
    /// The ranking of each [`Roles`] so far, by its random number.
    rankings: RefCell<BTreeMap<u64, Vec<NodeId>>>,
    /// The leader that the story reported when last asked. A leader that was only guessed from
    /// network traffic is not stored here.
    leader: Cell<Option<Leader>>,
    /// The leaders found so far while choosing fault targets, oldest first.
    leaders: RefCell<Vec<NodeId>>,
    /// The node that most recently printed a log line that triggered a fault.
    printer: Cell<Option<NodeId>>,
    /// The total time spent waiting for trigger log lines. Later faults are postponed by this much.
    postponed: Cell<Duration>,
    past: Rc<RefCell<Past>>,
}

/// Injects the faults of a plan, and returns when all have ended.
pub(super) async fn run(targets: &Targets, shared: &RefCell<Shared>, plan: &FaultPlan) {
    shared.borrow_mut().wants_reads = plan.wants_reads;
    let strikes = &plan.strikes;
    if strikes.is_empty() && plan.rules.is_empty() && plan.chain.is_none() {
        return;
    }
    let injector = Injector { recorded_as: plan.recorded_as, ..Injector::new(targets, shared) };
    injector.past.borrow_mut().spared_files = plan.spared_files;
    if strikes
        .iter()
        .any(|it| it.targets.contains(&Target::FormerLeader) || it.others.contains(&Target::FormerLeader))
    {
        injector.ranking(Roles { random: u64::MAX, is_aimed: true, prefers_connected: false }).await;
    }
    // One after the other, so that the decisions about them keep their order whichever `shrink` removes.
    let due = stream::iter(strikes).filter_map(|strike| injector.wait_for(strike, plan));
    let planned = due.for_each_concurrent(None, |due| injector.strike(due));
    let reactive = join_all(plan.rules.iter().map(|rule| injector.follow(rule, plan.lasts)));
    select(
        pin!(future::join3(planned, reactive, injector.follow_chain(plan))),
        pin!(injector.traffic.watch()),
    )
    .await;
}

/// Injects faults into explicitly named nodes immediately, and returns when all the faults have
/// ended. The caller has already chosen them, so this makes no random decisions. Their times count from `began`.
pub(crate) async fn strike_now(
    world: World,
    shared: &RefCell<Shared>,
    strikes: Vec<Strike>,
    servers: &[NodeId],
    began: Duration,
) {
    let targets = Targets::new(world, servers, &[], usize::MAX);
    let injector = Injector { began, ..Injector::new(&targets, shared) };
    let due = |strike| Due::new(strike, servers.to_vec(), 0, None);
    join_all(strikes.into_iter().map(|strike| injector.strike(due(strike)))).await;
}

impl Due {
    fn new(strike: Strike, ranking: Vec<NodeId>, random: u64, cause: Option<Cause>) -> Due {
        Due { strike, ranking, random, cause, after: None, end: None, records: RefCell::default() }
    }

    /// Sends the fault to the injector, without a planned end.
    fn begin(self, faults: &mpsc::UnboundedSender<Due>) -> Active {
        let (active, end) = oneshot::channel();
        _ = faults.unbounded_send(Due { end: Some(end.shared()), ..self });
        active
    }

    fn nodes(&self, targets: &[Target]) -> Vec<NodeId> {
        let find = |target: &Target| match *target {
            Target::Node(node) => Some(node),
            Target::Leader => self.ranking.first().copied(),
            Target::Follower(nth) => self.ranking.get(1..)?.get(nth).copied(),
            Target::FormerLeader | Target::Printer => None,
        };
        targets.iter().filter_map(find).collect()
    }

    fn pick<T: Clone>(&self, items: &[T]) -> Option<T> {
        items.get(self.random.checked_rem(items.len() as u64)? as usize).cloned()
    }
}

impl<'a> Injector<'a> {
    fn new(targets: &'a Targets, shared: &'a RefCell<Shared>) -> Self {
        Injector {
            world: targets.world,
            targets,
            shared,
            traffic: Traffic::new(targets),
            began: targets.world.now(),
            recorded_as: None,
            earlier_writes: shared.borrow().progress.writes,
            rankings: RefCell::default(),
            leader: Cell::default(),
            leaders: RefCell::default(),
            printer: Cell::default(),
            postponed: Cell::default(),
            past: Rc::default(),
        }
    }

    /// Waits until this time of the storm. Faults with one time strike in one step.
    async fn until(&self, time: Duration) {
        let left = (self.began + time).saturating_sub(self.world.now());
        if !left.is_zero() {
            sleep_in_storm(self.shared, left).await;
        }
    }

    /// Returns the time since the storm began.
    fn now(&self) -> Duration {
        self.world.now() - self.began
    }

    fn has_ended_early(&self) -> bool {
        self.shared.borrow().early_end.as_ref().is_some_and(|end| end.peek().is_some())
    }

    /// Returns whether a storm that lasts until `end` is over.
    fn is_over(&self, end: Duration) -> bool {
        self.now() >= end || self.has_ended_early()
    }

    /// Waits until a fault ends.
    async fn end_of(&self, due: &Due) {
        match due.end.clone() {
            Some(end) => self.record_end(due, end.await.ok()),
            None => self.until(due.strike.end()).await,
        }
    }

    /// Injects the faults of which each waits for the one before it.
    async fn follow_chain(&self, plan: &FaultPlan) {
        let Some(chain) = &plan.chain else { return };
        let (faults, due) = mpsc::unbounded();
        let steps = match chain {
            Chain::Walk(walk) => self.walk(walk, plan.lasts, faults).boxed_local(),
            Chain::Stored(steps) => self.follow_steps(steps, plan.lasts, faults).boxed_local(),
        };
        future::join(steps, due.for_each_concurrent(None, |due| self.strike(due))).await;
    }

    async fn wait_for(&self, planned: &Strike, plan: &FaultPlan) -> Option<Due> {
        self.until(planned.at + self.postponed.get()).await;
        let mut cause = None;
        if let Some(trigger) = &planned.trigger {
            cause = self.wait_for_trigger(planned, trigger).await;
            if cause.is_none() {
                self.shared.borrow_mut().missed.push(Missed::Line(trigger.text.clone()));
                return None;
            }
        }
        if self.has_ended_early() {
            return None;
        }
        let mut strike = Strike { at: planned.at + self.postponed.get(), ..planned.clone() };
        let is_named = strike
            .targets
            .iter()
            .chain(&strike.others)
            .all(|target| matches!(target, Target::Node(_) | Target::Printer));
        let ranking = match strike.drawn {
            Some(drawn) => self.ranking(drawn.roles).await,
            None if is_named => self.targets.servers.to_vec(),
            None => {
                self.ranking(Roles {
                    random: strike.at.as_nanos() as u64,
                    is_aimed: true,
                    prefers_connected: false,
                })
                .await
            }
        };
        for target in strike.targets.iter_mut().chain(&mut strike.others) {
            let Some(resolved) = self.resolve(*target) else {
                self.shared.borrow_mut().missed.push(Missed::Role(*target));
                return None;
            };
            *target = resolved;
        }
        let random = stream(self.world, RandomStream::Weather("details")).next_u64();
        let mut due = Due::new(strike, ranking, random, cause);
        due.cause = self.wait_for_moment(&due, &plan.strikes).await.or(due.cause);
        happens(self.world, plan.fault_name.unwrap_or(planned.kind.name())).then_some(due)
    }

    async fn strike(&self, due: Due) {
        self.strike_targets(due).await;
        self.announce_change();
    }

    /// Lets one waiting client send its next request now.
    fn prompt_client(&self, random: u64) {
        let listeners = &mut self.shared.borrow_mut().listeners;
        listeners.retain(|listener| !listener.is_canceled());
        if let Some(index) = random.checked_rem(listeners.len() as u64) {
            _ = listeners.remove(index as usize).send(());
        }
    }

    fn announce_change(&self) {
        if self.shared.borrow().wants_reads {
            // Do not wake the clients. They would all block on the outdated server, and none would
            // write to the other servers.
            return;
        }
        let listeners = std::mem::take(&mut self.shared.borrow_mut().listeners);
        listeners.into_iter().for_each(|listener| _ = listener.send(()));
    }

    async fn strike_targets(&self, due: Due) {
        let is_drawn = due.strike.drawn.is_some();
        let nodes = match due.strike.kind {
            Kind::Partitions => return self.partition(&due).await,
            Kind::ClientPauses if is_drawn => Vec::from_iter(due.pick(self.targets.clients())),
            Kind::Clocks if is_drawn && due.ranking.is_empty() => {
                Vec::from_iter(due.pick(self.targets.clients()))
            }
            // No protocol keeps data that a majority has lost.
            kind if is_drawn
                && kind.destroys_data()
                && self.shared.borrow().losses.servers().len() >= self.max_damaged() =>
            {
                Vec::from_iter(due.pick(&self.shared.borrow().losses.servers()))
            }
            _ => due.nodes(&due.strike.targets),
        };
        join_all(nodes.into_iter().map(|node| self.strike_node(&due, node))).await;
    }

    fn max_damaged(&self) -> usize {
        (self.targets.servers.len().saturating_sub(1) / 2).min(self.targets.max_down).max(1)
    }

    async fn strike_node(&self, due: &Due, node: NodeId) {
        let (kind, down) = (due.strike.kind, &self.targets.down);
        if !kind.is_outage() {
            return self.affect(due, node).await;
        }
        if due.strike.drawn.is_some() {
            let has_room = || {
                down.get() < self.targets.max_down && self.shared.borrow().active.outage_of(node).is_none()
            };
            while kind == Kind::Upgrades && !has_room() {
                sleep(POLL).await;
            }
            let is_spared = !self.world.is_up(node) || kind.restarts() && self.targets.has_last_copy(node);
            if !has_room() || kind != Kind::Upgrades && is_spared {
                return;
            }
        }
        down.set(down.get() + 1);
        self.impose(vec![Effect::Outage(node, kind)], self.affect(due, node)).await;
        down.set(down.get() - 1);
    }

    /// Keeps these effects until `end` completes.
    async fn impose(&self, effects: Vec<Effect>, end: impl Future<Output = ()>) {
        let active = self.shared.borrow().active.clone();
        active.impose(self.world, effects, end.boxed_local()).await;
    }

    /// Returns the time until a strike ends.
    fn left(&self, strike: &Strike) -> Duration {
        (self.began + strike.end()).saturating_sub(self.world.now())
    }
}
