//! Owns the faults of a run. Stories and front ends declare here what faults may do, and ask what they have done.
//!
//! `storm.rs` runs the storms, `time_scale.rs` stretches them, and `forming.rs` strikes before them. The planners
//! and the injector that it uses are in the top module `faults`.

mod disturbance;
mod durability;
mod forming;
mod storm;
mod time_scale;

use std::cell::{Cell, Ref, RefCell};
use std::collections::BTreeMap;
use std::mem::take;
use std::rc::Rc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::LocalBoxFuture;
use stormglass_sim::{NodeId, World};

pub(crate) use self::time_scale::added_events;
use super::{ClientTracker, RunEvidence, RunSetup, SeedConditions};
use crate::faults::actions::{Action, Actions, MembershipHooks};
use crate::faults::administrator::Administrator;
use crate::faults::log::FaultLog;
use crate::faults::membership::{MemberList, Membership};
use crate::faults::operator::Operator;
use crate::faults::state::{Failover, FindLeader, Hook, OperatorState, OverdueStop, StormState};
use crate::weather::Kind;
use crate::weather::conditions::Condition;

/// The owner of a run's faults. Most of its methods read or set a field of the `StormState`, which it shares with the
/// injectors and administrators that it creates.
pub struct FaultControl {
    world: World,
    setup: Rc<RunSetup>,
    evidence: Rc<RunEvidence>,
    clients: Rc<ClientTracker>,
    conditions: Rc<SeedConditions>,
    storm: Rc<RefCell<StormState>>,
    /// The longest planned duration of the current storm, before a time scale stretches it. `None` between storms.
    storm_length: Cell<Option<Duration>>,
    storm_ended_at: Cell<Option<Duration>>,
    /// The clients that rest during idle periods.
    paced_clients: RefCell<Vec<NodeId>>,
    disturbance: Cell<disturbance::Disturbance>,
    abandonments: RefCell<BTreeMap<String, Duration>>,
}

impl FaultControl {
    pub(super) fn new(
        world: World,
        setup: Rc<RunSetup>,
        evidence: Rc<RunEvidence>,
        clients: Rc<ClientTracker>,
        conditions: Rc<SeedConditions>,
    ) -> Self {
        let operator = OperatorState::new(setup.live_restarts);
        Self {
            world,
            setup,
            evidence,
            clients,
            conditions,
            storm: Rc::new(RefCell::new(StormState::new(operator))),
            storm_length: Cell::default(),
            storm_ended_at: Cell::default(),
            paced_clients: RefCell::default(),
            disturbance: Cell::default(),
            abandonments: RefCell::default(),
        }
    }

    /// Returns the length of the storm of random faults that runs now, if one does.
    pub(crate) fn storm_length(&self) -> Option<Duration> {
        self.storm_length.get()
    }

    /// Returns whether clients abandon some of their calls now.
    pub(crate) fn abandons_calls(&self) -> bool {
        self.storm_length.get().is_some() && self.conditions.has(Condition::AbandonedCalls)
    }

    /// Returns whether an operation of a node's disk has failed, and that fault is still active.
    pub fn has_failing_disk(&self, node: NodeId) -> bool {
        self.is_repaired(node) && self.fault_of(node).is_some_and(Kind::fails_disk)
    }

    /// Returns whether a node is restarted if it exits now, because its disk has failed.
    pub fn is_repaired(&self, node: NodeId) -> bool {
        self.storm.borrow().operator.is_on_duty() && self.world.had_disk_fault(node)
    }

    /// Turns off the simulated operator, who restarts servers after disk errors.
    pub fn dismiss_operator(&self) {
        self.with(|storm| storm.operator.is_off = true);
    }

    /// Returns the operator, unless the story has turned it off.
    pub(crate) fn operator(&self) -> Option<Operator> {
        let operator = Operator { world: self.world, shared: self.storm.clone() };
        if self.storm.borrow().operator.is_off { None } else { Some(operator) }
    }

    fn with<R>(&self, act: impl FnOnce(&mut StormState) -> R) -> R {
        act(&mut self.storm.borrow_mut())
    }

    pub(crate) fn find_leader_by(&self, find: FindLeader) {
        self.with(|storm| storm.hooks.find_leader = Some(find));
    }

    /// Sets the callback that waits until a server is ready.
    pub(crate) fn await_ready_by(&self, ready: Hook<LocalBoxFuture<'static, ()>>) {
        self.with(|storm| storm.hooks.ready = Some(ready));
    }

    pub(crate) fn on_upgrade(&self, upgrade: Hook) {
        self.with(|storm| storm.hooks.on_upgrade = Some(upgrade));
    }

    /// Sets the callback that gets a line at the beginning and at the end of each fault.
    pub fn show_with(&self, show: impl Fn(&str) + 'static) {
        self.with(|storm| storm.hooks.show = Some(Rc::new(show)));
    }

    pub(crate) fn on_wipe(&self, prepare: Hook) {
        self.with(|storm| storm.hooks.on_wipe = Some(prepare));
    }

    /// Declares a cluster test's groups of replicas, whether its clients perform generated operations, and whether it
    /// checks that a connected majority makes progress during the storm.
    pub(crate) fn set_cluster(&self, groups: Vec<Vec<NodeId>>, has_workload: bool, checks_progress: bool) {
        let mut storm = self.storm.borrow_mut();
        storm.topology.groups = groups;
        storm.has_workload = has_workload;
        storm.progress.is_checked = checks_progress;
    }

    /// Sets the number of acknowledged writes, for which a fault may be waiting.
    pub(crate) fn set_write_count(&self, writes: u64) {
        self.with(|storm| storm.progress.update(writes));
    }

    /// Keeps the latest time at which an acknowledged write was called.
    pub(crate) fn note_acknowledged_write(&self, called_at: Duration) {
        self.storm.borrow().progress.written_at.update(|at| at.max(called_at));
    }

    /// Returns whether the next fault waits for many writes.
    pub(crate) fn wants_writes(&self) -> bool {
        self.storm.borrow().progress.wants_writes
    }

    /// Returns whether generated workloads should mostly read during this storm.
    pub(crate) fn wants_reads(&self) -> bool {
        self.storm.borrow().progress.wants_reads
    }

    /// Returns whether generated workloads should use one key without pauses during this storm.
    pub(crate) fn wants_contention(&self) -> bool {
        self.storm.borrow().progress.wants_contention
    }

    /// Keeps the faults as they are until `unfreeze`, while a test waits to see whether the cluster makes progress
    /// under them. Adds `interval` to the time for which this storm was frozen.
    pub(crate) fn freeze(&self, interval: Duration) {
        let progress = &mut self.storm.borrow_mut().progress;
        progress.is_stalled = true;
        progress.stalled_for += interval;
    }

    /// Returns whether a fault of links may lose or delay a message between nodes that are connected.
    pub(crate) fn has_faulty_links(&self) -> bool {
        let storm = self.storm.borrow();
        self.world.now() < storm.progress.links_are_faulty_until || storm.active.has_lossy_link()
    }

    pub(crate) fn unfreeze(&self) {
        self.with(|storm| storm.progress.is_stalled = false);
    }

    pub(crate) fn has_workload(&self) -> bool {
        self.storm.borrow().has_workload
    }

    /// Names the nodes of embedded libraries, which get as much time to close as executables.
    pub(crate) fn add_libraries(&self, nodes: &[NodeId]) {
        self.with(|storm| storm.libraries.extend(nodes));
    }

    pub(crate) fn has_wrong_clock(&self) -> bool {
        self.storm.borrow().active.has_wrong_clock()
    }

    /// Returns why a server was killed if it did not exit in time after a stop signal, and forgets that.
    pub(crate) fn take_overdue_stop(&self, server: NodeId) -> Option<OverdueStop> {
        self.with(|storm| storm.overdue.remove(&server))
    }

    /// Gives a server at least this much time to end after its stop signal.
    pub fn set_stop_timeout(&self, server: NodeId, timeout: Duration) {
        self.with(|storm| storm.stop_timeouts.insert(server, timeout));
    }

    pub(crate) fn allow_silence(&self) {
        self.with(|storm| storm.operator.allows_silence = true);
    }

    pub(crate) fn allows_silence(&self) -> bool {
        self.storm.borrow().operator.allows_silence
    }

    /// Sets the time at which the current call of a client is abandoned, if it is.
    pub(crate) fn abandon_call_at(&self, client: &str, at: Option<Duration>) {
        let mut all = self.abandonments.borrow_mut();
        _ = match at {
            Some(at) => all.insert(client.to_owned(), at),
            None => all.remove(client),
        };
    }

    /// Returns whether the call of a client has been abandoned by now.
    pub(crate) fn has_abandoned_call(&self, client: &str) -> bool {
        self.abandonments.borrow().get(client).is_some_and(|at| *at <= self.world.now())
    }

    /// Returns the number of acknowledged writes.
    pub(crate) fn write_count(&self) -> u64 {
        self.storm.borrow().progress.writes
    }

    /// Returns the time at which the latest storm ended, in nanoseconds.
    pub fn storm_ended_at(&self) -> Option<u64> {
        self.storm_ended_at.get().map(|at| at.as_nanos() as u64)
    }

    /// Names the peers that are exempt from faults. A network fault of a server also affects its links to them.
    pub fn set_exempt_peers(&self, peers: Vec<NodeId>) {
        self.with(|storm| storm.topology.exempt = peers);
    }

    /// Sets the callback that performs a failover of its target. It returns `None` if no failover is possible now.
    pub fn on_failover(&self, fail_over: impl Fn(NodeId) -> Option<Failover> + 'static) {
        self.with(|storm| storm.hooks.on_failover = Some(Rc::new(fail_over)));
    }

    /// Returns the kind of the active fault that keeps a server from working normally, if there is one.
    pub fn fault_of(&self, server: NodeId) -> Option<Kind> {
        self.with(|storm| storm.active.fault_of(server))
    }

    /// Returns a future that completes when a fault begins or ends, or the injector wants a client to send a request.
    pub(crate) fn next_fault_change(&self) -> impl Future<Output = ()> + use<> {
        let (sender, changed) = futures::channel::oneshot::channel();
        self.with(|storm| {
            storm.progress.listeners.retain(|earlier| !earlier.is_canceled());
            storm.progress.listeners.push(sender);
        });
        changed.map(drop)
    }

    /// Notes that a server has been ready since this time, so that an earlier wipe no longer explains its failures.
    pub fn note_ready(&self, server: NodeId, since: Duration) {
        self.with(|storm| storm.losses.note_ready(server, since..self.world.now()));
    }

    pub(crate) fn is_damaged(&self, server: NodeId) -> bool {
        self.was_damaged(server, self.world.now())
    }

    /// Returns whether a fault that destroyed data of this server explains a failure at the time `at`.
    pub(crate) fn was_damaged(&self, server: NodeId, at: Duration) -> bool {
        self.with(|storm| storm.losses.explain(server, at))
    }

    /// Returns whether a fault has destroyed data of a node, or has made one of its disk operations fail.
    pub fn has_fault_that_explains_crash(&self, node: NodeId) -> bool {
        self.is_damaged(node) || self.world.had_disk_fault(node)
    }

    /// Returns the actions and their results so far. Release the borrow before a wait or a change of the faults.
    pub(crate) fn actions(&self) -> Ref<'_, Actions> {
        Ref::map(self.storm.borrow(), |storm| &storm.actions)
    }

    /// Gives the first attempt of each action at least this much time.
    pub(crate) fn raise_action_timeout(&self, timeout: Duration) {
        self.with(|storm| storm.actions.first_timeout = storm.actions.first_timeout.max(timeout));
    }

    /// Notes that a rehearsal runs this action, which it does without the injector.
    pub(crate) fn note_rehearsed(&self, action: &Action) {
        self.with(|storm| storm.actions.may_have_removed_member |= action.may_remove_members);
    }

    pub(crate) fn abandon_action(&self, key: u64) {
        self.with(|storm| storm.actions.abandon(key));
    }

    /// Takes the actions that have timed out, each with the server of its latest timeout.
    pub(crate) fn take_timed_out_actions(&self) -> BTreeMap<String, NodeId> {
        self.with(|storm| take(&mut storm.actions.timed_out))
    }

    pub(crate) fn take_action_output(&self) -> String {
        self.with(|storm| take(&mut storm.actions.output))
    }

    /// Adds an action, such as a compaction, that the storm may run.
    pub fn add_action(&self, name: &str, action: Action) {
        self.with(|storm| storm.actions.all.insert(name.to_owned(), action));
    }

    /// Sets how many actions may run at once.
    pub fn set_max_actions(&self, count: usize) {
        self.with(|storm| storm.actions.limit = count);
    }

    /// Lets these servers leave and join their cluster.
    pub fn set_membership(&self, rules: Membership, servers: &[NodeId], changes: MembershipHooks) {
        self.administrator().manage(rules, servers, changes);
    }

    /// Returns whether a server must stay down, because it is no member.
    pub fn is_kept_down(&self, server: NodeId) -> bool {
        self.with(|storm| storm.is_stopped(server))
    }

    /// Returns whether the cluster may just have removed a server.
    pub fn is_leaving(&self, server: NodeId) -> bool {
        self.member_list().was_leaving(server, self.world.now())
    }

    pub(crate) fn member_list(&self) -> Rc<MemberList> {
        self.with(|storm| storm.topology.member_list.clone())
    }

    pub(crate) fn administrator(&self) -> Administrator {
        Administrator { world: self.world, shared: self.storm.clone() }
    }

    /// Keeps what an action has just printed, for the transcript of a rehearsal.
    pub fn keep_action_output(&self, output: &str) {
        self.with(|storm| output.clone_into(&mut storm.actions.output));
    }

    pub(crate) fn log(&self) -> Ref<'_, FaultLog> {
        Ref::map(self.storm.borrow(), |storm| &storm.record)
    }

    pub(crate) fn with_log(&self, edit: impl FnOnce(&mut FaultLog)) {
        self.with(|storm| edit(&mut storm.record));
    }

    /// Takes the log when the run is over, and drops the rest of the state.
    pub(crate) fn take_log(&self) -> FaultLog {
        self.storm.take().record
    }
}
