//! The injector, which runs a storm: it asks each planner for steps, waits as they say, and begins and ends faults.
//!
//! The steps of one planner form a *track*, and all tracks run concurrently. They are recorded in a *script*, from
//! which the storm can be replayed. A step that begins a fault passes through these files:
//!
//! 1. `roles.rs` resolves its targets, such as "the leader", to nodes, which yields a [`DueFault`].
//! 2. `limits.rs` skips it if the story would not tolerate it now.
//! 3. `effects.rs` applies it, `report.rs` logs it, and both wait for its end.

mod administration;
mod crash_points;
mod disk_errors;
mod effects;
mod limits;
mod report;
mod roles;
mod wait;

use std::cell::{Cell, OnceCell, Ref, RefCell};
use std::collections::BTreeMap;
use std::future::{poll_fn, ready};
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{Either, LocalBoxFuture, join_all, join3, select};
use stormglass_checker::CollectByInsert;
use stormglass_sim::activity::{Occurrence, next_event};
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World};

use self::roles::{ReportedLeader, TargetNodes};
use self::wait::FaultTrigger;
use super::active::{self, ActiveEffects};
use super::idle::IdlePeriods;
use super::log::FinishedWait;
use super::past::PastEvents;
use super::plan::{LATE, StormPlan};
use super::planner::{Planner, StormView};
use super::state::StormState;
use super::step::{Fault, FaultOrigin, PlanStep, Script};
use super::topology::Topology;
use super::traffic::PeerTraffic;
use crate::support::{is_kept_by_shrinker, planned_fault_stream};
use crate::weather::{DiskRate, Kind, Weather};

/// The interval at which a fault tests a condition that it waits for.
const POLL: Duration = Duration::from_millis(10);

/// The state of one storm, or of one sequence of faults outside of a storm.
pub(crate) struct Injector {
    world: World,
    topology: Topology,
    /// The index of each server in `topology.servers`.
    indices: BTreeMap<NodeId, usize>,
    shared: Rc<RefCell<StormState>>,
    active: Rc<ActiveEffects>,
    idle: Rc<IdlePeriods>,
    earlier_idle_time: Duration,
    traffic: PeerTraffic,
    past: RefCell<PastEvents>,
    pub(crate) began: Duration,
    pub(crate) max_down: usize,
    /// The length of a storm of random faults. A fixed sequence has none.
    random_storm_length: Option<Duration>,
    /// Whether each fault gets a decision with which `shrink` can remove it. If not, the caller has drawn that.
    has_removable_faults: bool,
    /// The index of the storm's script in the fault log. Only storms with a fault strategy record one.
    script_index: Option<usize>,
    /// Whether the storm's clock stops while the check `progress` waits for a stalled majority to respond.
    waits_for_progress: bool,
    /// Whether an upgrade or the final outage may stop servers after the end of the storm.
    has_late_outages: bool,
    /// The errors that may strike the disk of a server when it restarts.
    recovery_errors: Vec<DiskRate>,
    /// The number of writes that were acknowledged before the storm.
    earlier_writes: u64,
    /// The order of the servers that each `ServerOrder` has resolved to, by its field `random`.
    rankings: RefCell<BTreeMap<u64, Vec<NodeId>>>,
    /// The leader that the story reported when it was last asked.
    leader: Cell<Option<ReportedLeader>>,
    /// The leaders that were reported or guessed so far, oldest first.
    leaders: RefCell<Vec<NodeId>>,
}

/// The state that the injector keeps between the steps of one planner.
#[derive(Default)]
struct TrackState {
    /// What has ended the latest wait, unless it has timed out.
    trigger: Option<FaultTrigger>,
    /// Keeps the thread of the latest event suspended.
    occurrence: Option<Occurrence>,
    /// The record of the latest wait, with which another run can repeat it.
    waited: Option<FinishedWait>,
    /// The node whose log line was last awaited.
    printer: Option<NodeId>,
    /// Whether the planner has ever waited for a number of acknowledged writes.
    counts_writes: bool,
    /// The time in the world at which the planner's latest `Until` ended or its latest `Wait` began. Faults with the
    /// same value count as having chosen their targets together.
    round: Duration,
    /// The ends of its active faults, by their labels.
    ends: BTreeMap<usize, FaultEnd>,
}

/// A cell that is set to end a fault. Its value is the wait that came right before the end, if there was one.
type FaultEnd = Rc<OnceCell<Option<FinishedWait>>>;

/// A fault whose time has come.
struct DueFault {
    fault: Fault,
    nodes: TargetNodes,
    /// The time of the storm at which it ends, or is expected to.
    expected_end: Duration,
    /// The signal of its end, if a later step ends it instead of the time.
    end_signal: Option<FaultEnd>,
    trigger: Option<FaultTrigger>,
    /// The suspended thread, if the fault is a thread stall.
    held: Option<Occurrence>,
    /// The wait that came before it.
    after: Option<FinishedWait>,
    round: Duration,
}

/// The faults of a track, or the parts of one fault with many targets, that have not ended.
///
/// Each poll reaches all of them, because a [`FaultEnd`] wakes no task. `join_all` would not do: with more than 30
/// futures, it polls only those that were woken.
#[derive(Default)]
struct RunningFaults<'a>(Vec<LocalBoxFuture<'a, ()>>);

impl RunningFaults<'_> {
    /// Awaits `work` while driving the faults. They are polled first, so that one that ends makes room for the next.
    async fn during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        poll_fn(|context| {
            _ = self.poll_all(context);
            work.as_mut().poll(context)
        })
        .await
    }

    async fn finish(mut self) {
        poll_fn(|context| self.poll_all(context)).await;
    }

    /// Polls each fault once, and is ready when all have ended.
    fn poll_all(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.0.retain_mut(|fault| fault.poll_unpin(context).is_pending());
        if self.0.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    }
}

impl Injector {
    pub(crate) fn new(world: World, shared: &Rc<RefCell<StormState>>, topology: Topology) -> Injector {
        Injector {
            world,
            traffic: PeerTraffic::new(world, &topology.servers),
            indices: topology.servers.iter().copied().zip(0..).collect_by_insert(),
            topology,
            shared: shared.clone(),
            active: shared.borrow().active.clone(),
            idle: shared.borrow().idle.clone(),
            earlier_idle_time: shared.borrow().idle.total(world),
            past: RefCell::default(),
            began: world.now(),
            max_down: usize::MAX,
            random_storm_length: None,
            has_removable_faults: false,
            script_index: None,
            waits_for_progress: false,
            has_late_outages: false,
            recovery_errors: Vec::new(),
            earlier_writes: shared.borrow().progress.writes,
            rankings: RefCell::default(),
            leader: Cell::default(),
            leaders: RefCell::default(),
        }
    }

    /// Runs the tracks, rates and crash points of a storm, and ends all faults. A fixed sequence has no weather.
    pub(crate) async fn storm(mut self, plan: StormPlan, weather: Option<&Weather>) {
        let StormPlan { ref script, planners, at_points, .. } = plan;
        self.has_removable_faults = true;
        self.recovery_errors.clone_from(&script.rates.recoveries);
        if let Some(weather) = weather {
            self.max_down = weather.max_down;
            self.random_storm_length = Some(script.lasts);
            self.past.get_mut().spared_files = weather.spared_files;
            // Lost messages, failing disks and wrong clocks may stop a correct majority for as long as they last.
            self.waits_for_progress = script.rates.link.is_none()
                && script.rates.disks.is_empty()
                && !(weather.has(Kind::Clocks) && planners.iter().any(|planner| planner.is_periodic()));
            self.has_late_outages = weather.has(Kind::Upgrades) || weather.final_outage.is_some();
        }
        if !script.strategies.is_empty() {
            let scripts = &mut self.shared.borrow_mut().record.scripts;
            self.script_index = Some(scripts.len());
            scripts.push(Script { tracks: vec![Vec::new(); planners.len()], ..script.clone() });
        }
        self.shared.borrow_mut().progress.wants_reads = script.wants_reads;
        self.shared.borrow_mut().progress.wants_contention = script.wants_contention;
        self.shared.borrow_mut().progress.stalled_for = Duration::ZERO;
        let this = Rc::new(self);
        this.note_faulty_links(script, Duration::MAX);
        let counts_sites = weather.is_some_and(|it| {
            it.has(Kind::CrashPoints) || it.has(Kind::Crashes) || it.has(Kind::PowerLosses)
        });
        let _event_counter = this.script_index.is_some().then(|| this.clone().count_events(counts_sites));
        active::begin_rates(this.world, &this.topology, &script.rates);
        let stragglers =
            script.rates.stragglers.map(|by| active::delay_stragglers(this.world, &this.topology, by));
        // Faults that may target the leader need samples of the traffic, from which it is guessed.
        let needs_traffic = this.script_index.is_some() || !planners.iter().all(|one| one.is_periodic());
        let tracks = planners
            .into_iter()
            .enumerate()
            .map(|(index, planner)| this.follow(index, planner, TrackState::default()));
        let storm = join3(this.sleep_until(script.lasts), join_all(tracks), this.crash_at_points(script));
        let storm = this.with_planner_at_points(storm, at_points);
        if needs_traffic {
            select(pin!(storm), pin!(this.traffic.watch())).await;
        } else {
            storm.await;
        }
        stragglers.inspect(|rule| active::end_stragglers(this.world, *rule));
        active::end_all(this.world, &this.topology, &this.active);
        // The last messages of the storm may still be in flight, and hold up their connections.
        this.note_faulty_links(script, this.world.now() + LATE);
        this.shared.borrow_mut().progress.wants_reads = false;
        this.shared.borrow_mut().progress.wants_contention = false;
        this.restart_after_storm().await;
    }

    fn note_faulty_links(&self, script: &Script, until: Duration) {
        if script.rates.link.is_some() {
            self.shared.borrow_mut().progress.links_are_faulty_until = until;
        }
    }

    /// Takes the steps of one planner outside of a storm, and returns when its faults have ended.
    pub(crate) async fn run(self, planner: Box<dyn Planner>) {
        Rc::new(self).follow(0, planner, TrackState::default()).await;
    }

    /// Adds the events of the servers to the past, and perhaps their sites to the log, until the result is dropped.
    fn count_events(self: Rc<Self>, counts_sites: bool) -> impl Sized {
        next_event(Box::new(move |event| {
            let mut past = self.past.borrow_mut();
            if past.add(event, &self.topology.servers) && counts_sites && !past.changes_spared_file(event) {
                self.shared.borrow_mut().record.reach_site_of(event);
            }
            // Accept no event, so that this callback sees all of them.
            false
        }))
    }

    /// Takes the steps of a planner as the track at `index`, and returns when all its faults have ended.
    async fn follow(self: &Rc<Self>, index: usize, mut planner: Box<dyn Planner>, mut track: TrackState) {
        let mut running = RunningFaults::default();
        let mut plan = |track: &TrackState| planner.next(&self.view(track));
        while let Some(steps) = plan(&track) {
            for step in steps.into_iter().filter(|step| self.admits(step)) {
                self.edit_script(index, |steps| steps.push(step.clone()));
                if let Some(due) = running.during(self.take(step, index, &mut track)).await {
                    running.0.push(self.strike(due).boxed_local());
                }
                // Poll the faults once, so that this step takes effect before the next.
                running.during(ready(())).await;
            }
        }
        for end in track.ends.values() {
            _ = end.set(None);
        }
        drop(track);
        running.finish().await;
    }

    /// Returns false for a step that comes too late, or that `shrink` has removed. It then stays out of the script.
    fn admits(&self, step: &PlanStep) -> bool {
        let is_over = self.time_left().is_zero();
        let PlanStep::Begin(Fault { kind, .. }) = step else { return !is_over };
        // Every server gets its upgrade, even after the planned end.
        if self.has_ended_early() || is_over && *kind != Kind::Upgrades {
            return false;
        }
        if !self.has_removable_faults {
            return true;
        }
        match self.script_index {
            Some(_) => self.world.stream(&planned_fault_stream(kind.name())).happens(),
            None => is_kept_by_shrinker(self.world, kind.name()),
        }
    }

    /// Takes one step of the track at `index`. Returns the fault to inject, if the step begins one.
    async fn take(self: &Rc<Self>, step: PlanStep, index: usize, track: &mut TrackState) -> Option<DueFault> {
        match step {
            PlanStep::Until(time) => {
                track.forget_wait();
                self.sleep_until(time).await;
                track.round = self.world.now();
            }
            PlanStep::Wait(wait) => {
                // After a wait for a random event, the script gets a wait for the event that was chosen.
                let resolved = self.wait(wait, track).await?;
                self.edit_script(index, |steps| {
                    steps.pop();
                    steps.push(PlanStep::Wait(resolved));
                });
            }
            PlanStep::Sleep(Duration::ZERO) => {}
            PlanStep::Sleep(time) => {
                track.occurrence = None;
                self.sleep_until(self.now() + time).await;
            }
            PlanStep::Complete => self.complete(track).await,
            PlanStep::FindLeader => _ = self.find_leader(&self.topology.possible_leaders(self.world)).await,
            PlanStep::AwaitTurn => {
                track.forget_wait();
                self.await_turn().await;
            }
            PlanStep::End(label) => {
                let end = track.ends.remove(&label)?;
                _ = end.set(track.waited.clone().filter(|wait| wait.to.at == self.now()));
            }
            PlanStep::Begin(fault) => return self.prepare(fault, track).await,
        }
        None
    }

    /// Resolves the targets of a fault, and attaches what its track has waited for. Returns `None` if one is missing.
    async fn prepare(&self, fault: Fault, track: &mut TrackState) -> Option<DueFault> {
        let expected_end = self.now() + fault.lasts.min(self.time_left());
        let nodes = self.resolve(&fault.targets, track).await?;
        Some(DueFault {
            expected_end,
            end_signal: fault.label.map(|label| track.ends.entry(label).or_default().clone()),
            trigger: track.trigger.clone(),
            held: track.occurrence.take_if(|held| effects::can_hold(&fault, &nodes, &held.event)),
            after: track.waited.clone(),
            round: track.round,
            fault,
            nodes,
        })
    }

    fn edit_script(&self, track: usize, edit: impl FnOnce(&mut Vec<PlanStep>)) {
        if let Some(number) = self.script_index {
            edit(&mut self.shared.borrow_mut().record.scripts[number].tracks[track]);
        }
    }

    fn view<'a>(&'a self, track: &'a TrackState) -> StormView<'a> {
        StormView {
            world: self.world,
            topology: &self.topology,
            traffic: &self.traffic,
            actions: Ref::map(self.shared.borrow(), |shared| &shared.actions),
            now: self.now(),
            left: self.time_left(),
            writes: self.writes(),
            sites: self.shared.borrow().record.sites.len() as u64,
            has_room: self.members_down().len() < self.max_down,
            event: track.trigger.as_ref().and_then(FaultTrigger::event),
            reported_leader: self.reported_leader(),
        }
    }

    /// Returns the time of the storm, which stands still during idle periods and while the storm is suspended.
    fn now(&self) -> Duration {
        let stalled =
            if self.waits_for_progress { self.shared.borrow().progress.stalled_for } else { Duration::ZERO };
        let idle = self.idle.total(self.world) - self.earlier_idle_time;
        (self.world.now() - self.began).saturating_sub(stalled + idle)
    }

    fn time_left(&self) -> Duration {
        let length = self.random_storm_length.unwrap_or(Duration::MAX);
        if self.has_ended_early() { Duration::ZERO } else { length.saturating_sub(self.now()) }
    }

    fn has_ended_early(&self) -> bool {
        self.shared.borrow().early_end.as_ref().is_some_and(|end| end.peek().is_some())
    }

    /// Waits until this time of the storm, or until its end.
    async fn sleep_until(&self, time: Duration) {
        while self.now() < time && !self.time_left().is_zero() {
            let timer = pin!(sleep(self.time_left().min(time - self.now())));
            let early_end = self.shared.borrow().early_end.clone();
            match early_end {
                Some(end) => drop(select(end, timer).await),
                None => timer.await,
            }
            self.idle.await_end().await;
        }
    }
}

impl TrackState {
    fn forget_wait(&mut self) {
        self.trigger = None;
        self.occurrence = None;
        self.waited = None;
    }
}

impl DueFault {
    /// Returns whether a planner chose this fault at random, as opposed to a periodic or a fixed one.
    fn is_drawn(&self) -> bool {
        self.fault.origin == FaultOrigin::Drawn
    }

    /// Picks an item by the fault's random number.
    fn pick<T: Clone>(&self, items: &[T]) -> Option<T> {
        items.get(self.fault.random.checked_rem(items.len() as u64)? as usize).cloned()
    }
}

/// Awaits `work`, or returns `None` if `limit` completes first.
async fn before<T>(limit: impl Future, work: impl Future<Output = T>) -> Option<T> {
    match select(pin!(work), pin!(limit)).await {
        Either::Left((value, _)) => Some(value),
        Either::Right(_) => None,
    }
}
