//! Performs administrative actions, such as a compaction, and changes of members. Each has a task of its own, because
//! it may outlast its storm. It makes *attempts* on one server after another, and records their outcomes in `Actions`.

use std::cell::{Cell, RefCell, RefMut};
use std::future::ready;
use std::rc::Rc;
use std::time::Duration;

use futures::future::{LocalBoxFuture, OptionFuture};
use stormglass_checker::Sort;
use stormglass_sim::time::{sleep, timeout};
use stormglass_sim::{NodeId, World, task};

use super::actions::{ActionEnd, Actions, MemberChange, MembershipHooks, PerformAction};
use super::active;
use super::membership::{MemberList, MemberStatus, Membership};
use super::state::StormState;
use crate::support::{printable, span};

/// The pause between two rounds of attempts doubles from the first value to the second, or to a quarter of the time so far.
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const MAX_PAUSE: Duration = Duration::from_secs(2);

/// An error that takes this long is probably the timeout of a request, which may still arrive.
const SLOW_ERROR: Duration = Duration::from_millis(500);

/// The longest time for which an action waits until its server is ready.
const READINESS: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub(crate) struct Administrator {
    pub(crate) world: World,
    pub(crate) shared: Rc<RefCell<StormState>>,
}

#[derive(Clone, Copy)]
struct StartedAction {
    /// Its key in `Actions::running`.
    key: u64,
    target: NodeId,
    /// The index of the action's entry in the fault log.
    entry: Option<usize>,
}

impl Administrator {
    /// Begins to track the members of one group, and stops the spare servers, which are not members yet.
    pub(crate) fn manage(&self, membership: Membership, servers: &[NodeId], changes: MembershipHooks) {
        self.shared.borrow_mut().topology.member_list = Rc::new(MemberList::new(membership, servers));
        self.actions().changes = Some(changes);
        for spare in self.member_list().all(MemberStatus::Spare) {
            self.stop(spare);
        }
    }

    /// Starts an action. If its target refuses, the other servers are asked. With `awaits_ready`, a restarted target
    /// first gets time to become ready. The outcome is appended to the fault log at the index `entry`.
    pub(crate) fn act(&self, name: &str, target: NodeId, awaits_ready: bool, entry: Option<usize>) {
        let (this, job) = (self.clone(), self.begin(name, target, entry));
        let action = self.actions().all[name].clone();
        self.actions().may_have_removed_member |= action.may_remove_members;
        if action.is_endless {
            self.actions().abandon(job.key);
        }
        let (limit, name) = (self.actions().first_timeout, name.to_owned());
        // The first start of a server needs no wait.
        let ready_start = self.actions().ready_starts.get(&target).copied().unwrap_or(1);
        let must_wait = awaits_ready && self.world.starts(target) > ready_start;
        let immediate = if must_wait { None } else { Some(self.attempt(&name, target, limit)) };
        drop(task::spawn(async move {
            let first = match immediate {
                Some(attempt) => attempt.await,
                None if this.becomes_ready(target).await => this.attempt(&name, target, limit).await,
                None => ActionEnd::Unknown,
            };
            this.actions().note_attempt(&name, target, &first);
            let (mut asked, mut outcome) = (target, first);
            for other in this.reachable(action.servers) {
                let moves_on = action.moves_on && matches!(outcome, ActionEnd::Failed(_));
                if other != target && (outcome == ActionEnd::Refused || moves_on && this.world.is_up(other)) {
                    (asked, outcome) = (other, this.attempt(&name, other, limit).await);
                    this.actions().note_attempt(&name, asked, &outcome);
                }
            }
            if outcome == ActionEnd::TimedOut {
                this.actions().timed_out.insert(name, asked);
            }
            this.end(job, outcome);
        }));
    }

    /// Begins one attempt at an action, and keeps track of whether it may have stopped midway.
    fn attempt(&self, name: &str, server: NodeId, limit: Duration) -> LocalBoxFuture<'static, ActionEnd> {
        let (this, name, can_begin) = (self.clone(), name.to_owned(), self.world.is_up(server));
        let perform = self.actions().all[&name].perform.clone();
        let attempt = perform(server, limit);
        Box::pin(async move {
            let outcome = attempt.await;
            if can_begin {
                this.actions().note_progress(&name, server, &outcome);
            }
            outcome
        })
    }

    /// Waits until a server is ready, if the story can tell.
    fn readiness(&self, server: NodeId) -> OptionFuture<LocalBoxFuture<'static, ()>> {
        let hook = self.shared.borrow().hooks.ready.clone();
        hook.map(|until_ready| until_ready(server)).into()
    }

    /// Gives a restarted server time to become ready. Returns whether it is still up.
    async fn becomes_ready(&self, server: NodeId) -> bool {
        if timeout(READINESS, self.readiness(server)).await.is_ok() {
            self.actions().ready_starts.insert(server, self.world.starts(server));
        }
        self.world.is_up(server)
    }

    /// Retries an action that has timed out, and doubles the timeout after each attempt.
    pub(crate) fn repeat(&self, name: &str, target: NodeId) {
        let (this, job) = (self.clone(), self.begin(name, target, None));
        let (administrator, name) = (self.clone(), name.to_owned());
        let perform: PerformAction =
            Rc::new(move |server, limit| administrator.attempt(&name, server, limit));
        drop(task::spawn(async move {
            let servers = || this.reachable(vec![target]);
            let is_final = |outcome: &ActionEnd, _| *outcome != ActionEnd::TimedOut;
            let outcome = this.retry(job, &perform, &servers, &is_final).await;
            this.end(job, outcome);
        }));
    }

    /// Starts to remove a member. It keeps running for the time `lingers` afterwards, and may disturb the others.
    pub(crate) fn remove(&self, member: NodeId, lingers: Duration, entry: Option<usize>) {
        let (this, job) = (self.clone(), self.begin(MemberChange::Leave.name(), member, entry));
        self.set_status(member, MemberStatus::Leaving);
        drop(task::spawn(async move {
            this.request(job, MemberChange::Leave).await;
            this.world.note_on(member, "the cluster has removed it");
            sleep(lingers).await;
            this.stop(member);
            this.set_status(member, MemberStatus::Removed);
            this.end(job, ActionEnd::Done);
        }));
    }

    /// Starts to add a server that is absent.
    pub(crate) fn add(&self, server: NodeId, entry: Option<usize>) {
        let (this, job) = (self.clone(), self.begin(MemberChange::Join.name(), server, entry));
        let membership = self.member_list().membership;
        let wipes = !membership.keeps_data && self.member_list().status(server) == MemberStatus::Removed;
        self.set_status(server, MemberStatus::Joining);
        drop(task::spawn(async move {
            if membership.starts_after_join {
                this.request(job, MemberChange::Join).await;
                this.start(server, wipes).await;
            } else {
                this.start(server, wipes).await;
                this.request(job, MemberChange::Join).await;
            }
            this.readiness(server).await;
            this.set_status(server, MemberStatus::Member);
            this.end(job, ActionEnd::Done);
        }));
    }

    /// Repeats a change until it succeeds, so that its outcome is known in the end.
    async fn request(&self, job: StartedAction, direction: MemberChange) {
        let perform = (self.changes().request)(direction, job.target);
        let member_list = self.member_list();
        // Any attempt that was not refused may have been committed, however soon its error came.
        let may_be_committed = Cell::new(member_list.is_doubtful(job.target));
        // Only the leader may accept it. That may be the one that leaves, or one that an earlier attempt has added.
        let servers = || {
            let may_have_joined = direction == MemberChange::Join && may_be_committed.get();
            let members = [MemberStatus::Member, MemberStatus::Leaving].map(|status| member_list.all(status));
            let mut servers = self.reachable(members.concat());
            if may_have_joined && self.is_running(job.target) {
                servers.push(job.target);
            }
            servers
        };
        // If a request may still take effect later, its target is marked as doubtful.
        let is_done = |outcome: &ActionEnd, took: Duration| {
            match outcome {
                ActionEnd::Done | ActionEnd::Refused => {}
                ActionEnd::Failed(_) if took < SLOW_ERROR => {}
                _ => member_list.set_doubtful(job.target),
            }
            may_be_committed.update(|earlier| earlier || *outcome != ActionEnd::Refused);
            *outcome == ActionEnd::Done
        };
        self.retry(job, &perform, &servers, &is_done).await;
    }

    /// Asks one server after the other, until `is_final` accepts an outcome and its duration.
    async fn retry(
        &self,
        job: StartedAction,
        perform: &PerformAction,
        servers: &dyn Fn() -> Vec<NodeId>,
        is_final: &dyn Fn(&ActionEnd, Duration) -> bool,
    ) -> ActionEnd {
        let (mut limit, mut pause, began) = (self.actions().first_timeout, FIRST_PAUSE, self.world.now());
        loop {
            let mut has_timed_out = false;
            for server in servers() {
                let since = self.world.now();
                let outcome = perform(server, limit).await;
                if let Some(name) = self.name_of(job) {
                    self.actions().note_attempt(&name, server, &outcome);
                }
                if let Some(running) = self.actions().running.get_mut(&job.key) {
                    running.attempts.insert(server, outcome.clone());
                }
                has_timed_out |= outcome == ActionEnd::TimedOut;
                if is_final(&outcome, self.world.now() - since) {
                    return outcome;
                }
            }
            if has_timed_out {
                limit = limit.saturating_mul(2);
            }
            sleep(pause).await;
            // A change that has taken long will hardly finish in the next moment, and each attempt may start a program.
            pause = MAX_PAUSE.max((self.world.now() - began) / 4).min(2 * pause);
        }
    }

    /// Returns the servers that run and may be members. Those that are cut off come last.
    fn reachable(&self, mut servers: Vec<NodeId>) -> Vec<NodeId> {
        let (world, topology) = (self.world, &self.shared.borrow().topology);
        let is_joining = |server| topology.member_list.status(server) == MemberStatus::Joining;
        servers.retain(|server| self.is_running(*server) && !is_joining(*server));
        servers.order_by_key(|server| topology.is_cut_from_majority(world, *server));
        servers
    }

    fn is_running(&self, server: NodeId) -> bool {
        self.world.is_up(server) && !self.world.is_paused(server)
    }

    fn stop(&self, server: NodeId) {
        let active = self.shared.borrow().active.clone();
        let stopped = active.decommission(self.world, server);
        self.shared.borrow_mut().stopped.insert(server, stopped);
    }

    /// Starts a spare or removed server, once no fault keeps it down.
    async fn start(&self, server: NodeId, wipes: bool) {
        while self.shared.borrow().active.outage_of(server).is_some() {
            sleep(FIRST_PAUSE).await;
        }
        if wipes {
            active::wipe(self.world, server);
            let on_wipe = self.shared.borrow().hooks.on_wipe.clone();
            on_wipe.inspect(|prepare| prepare(server));
        }
        let is_first_start = wipes || self.world.starts(server) == 0;
        (self.changes().prepare)(server);
        let stopped = self.shared.borrow_mut().stopped.remove(&server);
        // End the effect that keeps the server down, which starts it.
        stopped.expect("an absent server is stopped").during(ready(())).await;
        if is_first_start && self.shared.borrow().settles_disks {
            drop(task::spawn(self.clone().settle_disk(server)));
        }
    }

    /// Writes back what a new member has created in its first start, as is done for the first members before the storm.
    async fn settle_disk(self, server: NodeId) {
        let start = self.world.starts(server);
        let is_ready = timeout(READINESS, self.readiness(server)).await.is_ok();
        if is_ready
            && self.world.starts(server) == start
            && self.shared.borrow().active.fault_of(server).is_none()
        {
            // Its shared volumes stay as they are, since they hold what other nodes have not synced.
            _ = self.world.sync_disk(server);
        }
    }

    fn begin(&self, name: &str, target: NodeId, entry: Option<usize>) -> StartedAction {
        StartedAction { key: self.actions().begin(name, target, self.world.now()), target, entry }
    }

    /// Returns `None` if the action was abandoned.
    fn name_of(&self, job: StartedAction) -> Option<String> {
        self.actions().running.get(&job.key).map(|running| running.name.clone())
    }

    fn end(&self, job: StartedAction, outcome: ActionEnd) {
        let Some(name) = self.name_of(job) else { return };
        let took = self.actions().end(job.key, &outcome, self.world.now());
        let text =
            printable(&format!("after {} it {:.160}", span(took), outcome.describe())).replace('\n', " ");
        self.world.note_on(job.target, &format!("the action {name} has ended: {text}"));
        if let Some(entry) = job.entry {
            self.shared.borrow_mut().record.entries[entry].text += &format!("; {text}");
        }
    }

    fn set_status(&self, server: NodeId, status: MemberStatus) {
        self.member_list().set(server, status, self.world.now());
    }

    fn member_list(&self) -> Rc<MemberList> {
        self.shared.borrow().topology.member_list.clone()
    }

    fn changes(&self) -> MembershipHooks {
        self.actions().changes.clone().expect("a test with a member list can change its members")
    }

    fn actions(&self) -> RefMut<'_, Actions> {
        RefMut::map(self.shared.borrow_mut(), |shared| &mut shared.actions)
    }
}
