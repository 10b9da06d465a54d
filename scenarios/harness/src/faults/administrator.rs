//! Performs actions and changes of members. Each has a task of its own, because it may outlast its storm.

use std::cell::{RefCell, RefMut};
use std::future::ready;
use std::rc::Rc;
use std::time::Duration;

use futures::future::OptionFuture;
use stormglass_checker::Sort;
use stormglass_sim::time::{sleep, timeout};
use stormglass_sim::{NodeId, World, task};

use super::actions::{ActionEnd, Actions, MemberChange, MembershipHooks, PerformAction};
use super::active;
use super::membership::{MemberList, MemberStatus, Membership};
use super::state::StormState;
use crate::support::{printable, span};

/// The pause between two rounds of attempts doubles from the first value to the second.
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
    key: u64,
    target: NodeId,
    /// The index of the action's entry in the fault log.
    entry: Option<usize>,
}

impl Administrator {
    /// Begins to track the members of one group, and stops the spare servers, which are not members yet.
    pub(crate) fn manage(&self, rules: Membership, servers: &[NodeId], changes: MembershipHooks) {
        self.shared.borrow_mut().topology.member_list = Rc::new(MemberList::new(rules, servers));
        self.actions().changes = Some(changes);
        self.member_list().all(MemberStatus::Spare).into_iter().for_each(|spare| self.stop(spare));
    }

    /// Starts an action. If its target refuses, the other servers are asked. With `awaits_ready`, a restarted target
    /// first gets time to become ready. The outcome is appended to the fault log at the index `entry`.
    pub(super) fn act(&self, name: &str, target: NodeId, awaits_ready: bool, entry: Option<usize>) {
        let (this, job) = (self.clone(), self.begin(name, target, entry));
        let action = self.actions().all[name].clone();
        self.actions().may_have_removed_member |= action.may_remove_members;
        if action.is_endless {
            self.actions().abandon(job.key);
        }
        let (limit, name) = (self.actions().first_timeout, name.to_owned());
        // `ready_starts` has the latest start after which a server was ready. The first start needs no wait.
        let has_restarted =
            self.world.starts(target) > self.actions().ready_starts.get(&target).copied().unwrap_or(1);
        let begun = (!awaits_ready || !has_restarted).then(|| (action.perform)(target, limit));
        drop(task::spawn(async move {
            let mut outcome = match begun {
                Some(attempt) => attempt.await,
                None if this.becomes_ready(target).await => (action.perform)(target, limit).await,
                None => ActionEnd::Unknown,
            };
            let mut asked = target;
            this.actions().note_attempt(&name, asked, &outcome);
            for other in this.reachable(action.servers).into_iter().filter(|it| *it != target) {
                let moves_on =
                    action.moves_on && matches!(outcome, ActionEnd::Failed(_)) && this.world.is_up(other);
                if outcome == ActionEnd::Refused || moves_on {
                    outcome = (action.perform)(other, limit).await;
                    asked = other;
                    this.actions().note_attempt(&name, asked, &outcome);
                }
            }
            if outcome == ActionEnd::TimedOut {
                this.actions().timed_out.insert(name, asked);
            }
            this.end(job, outcome);
        }));
    }

    /// Gives a restarted server time to become ready. Returns whether it is still up.
    async fn becomes_ready(&self, server: NodeId) -> bool {
        let is_ready = self.shared.borrow().hooks.ready.clone();
        if timeout(READINESS, OptionFuture::from(is_ready.map(|is_ready| is_ready(server)))).await.is_ok() {
            self.actions().ready_starts.insert(server, self.world.starts(server));
        }
        self.world.is_up(server)
    }

    /// Retries an action that has timed out, and doubles the timeout after each attempt.
    pub(crate) fn repeat(&self, name: &str, target: NodeId) {
        let (this, job) = (self.clone(), self.begin(name, target, None));
        let action = self.actions().all[name].clone();
        drop(task::spawn(async move {
            let outcome = this
                .retry(job, &action.perform, &|| this.reachable(vec![target]), &|it, _| {
                    *it != ActionEnd::TimedOut
                })
                .await;
            this.end(job, outcome);
        }));
    }

    /// Starts to remove a member. It keeps running for the time `lingers` afterwards, and may disturb the others.
    pub(crate) fn remove(&self, member: NodeId, lingers: Duration, entry: Option<usize>) {
        let (this, job) = (self.clone(), self.begin(MemberChange::Leave.name(), member, entry));
        self.set(member, MemberStatus::Leaving);
        drop(task::spawn(async move {
            this.request(job, MemberChange::Leave).await;
            this.world.note_on(member, "the cluster has removed it");
            sleep(lingers).await;
            this.stop(member);
            this.set(member, MemberStatus::Removed);
            this.end(job, ActionEnd::Done);
        }));
    }

    /// Starts to add a server that is absent.
    pub(crate) fn add(&self, server: NodeId, entry: Option<usize>) {
        let (this, job) = (self.clone(), self.begin(MemberChange::Join.name(), server, entry));
        let rules = self.member_list().rules;
        let wipes = !rules.keeps_data && self.member_list().status(server) == MemberStatus::Removed;
        self.set(server, MemberStatus::Joining);
        drop(task::spawn(async move {
            if rules.starts_after_join {
                this.request(job, MemberChange::Join).await;
                this.start(server, wipes).await;
            } else {
                this.start(server, wipes).await;
                this.request(job, MemberChange::Join).await;
            }
            let is_ready = this.shared.borrow().hooks.ready.clone();
            OptionFuture::from(is_ready.map(|is_ready| is_ready(server))).await;
            this.set(server, MemberStatus::Member);
            this.end(job, ActionEnd::Done);
        }));
    }

    /// Repeats a change until it succeeds, so that its outcome is known in the end.
    async fn request(&self, job: StartedAction, direction: MemberChange) {
        let (perform, member_list) = ((self.changes().request)(direction, job.target), self.member_list());
        // The leader alone may accept the change. That may be the member that leaves, or the one that joins if an
        // earlier attempt has taken effect.
        let servers = || {
            let may_have_joined = direction == MemberChange::Join && member_list.is_doubtful(job.target);
            let mut servers = self.reachable(
                [member_list.all(MemberStatus::Member), member_list.all(MemberStatus::Leaving)].concat(),
            );
            servers.extend(Some(job.target).filter(|it| may_have_joined && self.is_running(*it)));
            servers
        };
        // If a request may still take effect later, its target is marked as doubtful.
        let is_done = |outcome: &ActionEnd, took: Duration| {
            match outcome {
                ActionEnd::Done | ActionEnd::Refused => {}
                ActionEnd::Failed(_) if took < SLOW_ERROR => {}
                _ => member_list.set_doubtful(job.target),
            }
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
        let (mut limit, mut pause) = (self.actions().first_timeout, FIRST_PAUSE);
        loop {
            let mut has_timed_out = false;
            for server in servers() {
                let since = self.world.now();
                let outcome = perform(server, limit).await;
                self.name_of(job).inspect(|name| self.actions().note_attempt(name, server, &outcome));
                has_timed_out |= outcome == ActionEnd::TimedOut;
                self.actions()
                    .running
                    .entry(job.key)
                    .and_modify(|it| _ = it.attempts.insert(server, outcome.clone()));
                if is_final(&outcome, self.world.now() - since) {
                    return outcome;
                }
            }
            if has_timed_out {
                limit = limit.saturating_mul(2);
            }
            sleep(pause).await;
            pause = MAX_PAUSE.min(2 * pause);
        }
    }

    /// Returns the servers that run and may be members. Those that are cut off come last.
    fn reachable(&self, mut servers: Vec<NodeId>) -> Vec<NodeId> {
        let (world, topology) = (self.world, &self.shared.borrow().topology);
        servers
            .retain(|it| self.is_running(*it) && topology.member_list.status(*it) != MemberStatus::Joining);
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

    async fn start(&self, server: NodeId, wipes: bool) {
        while self.shared.borrow().active.outage_of(server).is_some() {
            sleep(FIRST_PAUSE).await;
        }
        if wipes {
            active::wipe(self.world, server);
            let on_wipe = self.shared.borrow().hooks.on_wipe.clone();
            on_wipe.inspect(|prepare| prepare(server));
        }
        (self.changes().prepare)(server);
        let stopped = self.shared.borrow_mut().stopped.remove(&server);
        // End the effect that keeps the server down, which starts it.
        stopped.expect("an absent server is stopped").during(ready(())).await;
    }

    fn begin(&self, name: &str, target: NodeId, entry: Option<usize>) -> StartedAction {
        StartedAction { key: self.actions().begin(name, target, self.world.now()), target, entry }
    }

    /// Returns `None` if the action was abandoned.
    fn name_of(&self, job: StartedAction) -> Option<String> {
        self.actions().running.get(&job.key).map(|it| it.name.clone())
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

    fn set(&self, server: NodeId, status: MemberStatus) {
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
