//! Tracks what a Rust story expects of each node, waits for the nodes after the story's function
//! returns, and records their state for the verdict.

use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_checker::Model;
use stormglass_sim::activity::{CaughtPanic, Ending, Phase};
use stormglass_sim::{NodeId, time};

use super::edition::Rules;
use super::history::History;
use super::stage::Stage;
use super::waiting::POLL_INTERVAL;
use crate::outcome::{Verdict, Violation};
use crate::support::versions::Edition;
use crate::verdict::{Answers, End, Expectation, NodeRecord, Panic, Process, Start, State, Subject, Touch};

/// The timeout, in virtual time, for clients to finish and for servers to recover after the story's
/// function has returned.
const DEADLINE: Duration = Duration::from_secs(60);

/// How long programs keep running after the recovery, so that clients check the answers they got.
const GRACE: Duration = Duration::from_secs(1);

const SIGTERM: i32 = 15;

/// The roles, such as server or client, that a story has declared for its nodes.
#[derive(Default)]
pub(crate) struct Roles {
    pub(crate) rules: Rules,
    /// Whether the story was built by a front end, such as the story file loader, which records the
    /// evidence itself.
    pub(super) has_front_end: bool,
    servers: Vec<NodeId>,
    clients: Vec<NodeId>,
    pub(super) indefinite: Vec<NodeId>,
    supervised: Vec<NodeId>,
    /// The clients that the story has started next to a cluster test.
    administrators: Vec<NodeId>,
    /// The nodes created by [`Stage::client`] whose client task has completed.
    finished: Vec<NodeId>,
    /// In edition 2, the number of answers that clients had received when the latest storm ended.
    answers_at_calm: Option<u64>,
    /// The time at which the latest storm ended. It is only recorded in edition 2.
    calm_since: Option<Duration>,
}

impl Stage {
    /// Declares that a client or a background process is not meant to finish, so the story does not
    /// wait for it. In edition 2, a story that has only such clients continues after its storm until
    /// one of them gets an answer.
    pub fn runs_indefinitely(&self, node: NodeId) {
        self.roles(|roles| roles.indefinite.push(node));
    }

    /// Declares that a node may exit or return an error, because the story restarts it or checks its
    /// exit. The result still counts these exits.
    pub fn allow_exits(&self, node: NodeId) {
        self.roles(|roles| roles.supervised.push(node));
    }

    pub(super) fn roles<R>(&self, act: impl FnOnce(&mut Roles) -> R) -> R {
        act(&mut self.record.borrow_mut().roles)
    }

    pub(crate) fn assign_roles(&self, servers: &[NodeId], clients: &[NodeId]) {
        self.roles(|roles| {
            roles.servers.extend(servers);
            roles.clients.extend(clients);
        });
    }

    /// Notes that the clients so far accompany a cluster test.
    pub(crate) fn mark_administrators(&self) {
        let nodes = self.world().all_nodes().filter(|node| self.has_client_task(*node)).collect();
        self.roles(|roles| roles.administrators = nodes);
    }

    /// Waits for the clients that accompany a cluster test. One that repeats its work indefinitely looks like one that is
    /// stuck, so the run is undecided unless the story says which is meant.
    async fn administrators_finish(&self, limit: Duration) {
        let administrators = self.roles(|roles| roles.administrators.clone());
        let is_busy = |node: &NodeId| {
            self.expectation(*node) == Expectation::Job && self.state(*node) == State::Running
        };
        self.run_while(DEADLINE, limit, &|| administrators.iter().any(is_busy)).await;
        for node in administrators.into_iter().filter(is_busy) {
            self.runs_indefinitely(node);
            let witness = format!(
                "{} still runs after the cluster test\nif it is not meant to finish, call `stage.runs_indefinitely` \
                 for it; if it must, await `stage.clients_finish` after `run`",
                self.world().name(node)
            );
            let violation = Violation::new("unfinished client", "every client finishes", witness);
            self.check_at_end(|| Some((Verdict::Undecided, violation)));
        }
    }

    /// Wraps the work of a client so that its return is recorded, which distinguishes finishing from a crash
    /// of the node.
    pub(super) fn noting_finish(
        &self,
        node: NodeId,
        work: LocalBoxFuture<'static, ()>,
    ) -> LocalBoxFuture<'static, ()> {
        let stage = self.clone();
        Box::pin(async move {
            work.await;
            stage.roles(|roles| roles.finished.push(node));
        })
    }

    pub(super) fn mark_calm(&self) {
        if self.edition().awaits_programs {
            let answers = self.answers();
            self.roles(|roles| {
                roles.answers_at_calm = Some(answers);
                roles.calm_since = Some(self.world().now());
            });
        }
    }

    pub(crate) fn edition(&self) -> Edition {
        self.roles(|roles| roles.rules.edition)
    }

    fn is_native(&self, node: NodeId) -> bool {
        !self.world().is_linked(node) && !self.world().is_executable(node)
    }

    fn has_listened(&self, node: NodeId) -> bool {
        self.world().has_ever_listened(node) || self.world().is_listening(node)
    }

    /// Returns whether a node is a client. If the story gives it no role, a process counts as a client if it
    /// contacts other nodes, has never listened, and no other node has tried to reach it.
    fn is_client(&self, node: NodeId) -> bool {
        let world = self.world();
        if self.has_client_task(node) || self.roles(|roles| roles.clients.contains(&node)) {
            return true;
        }
        let is_server = self.roles(|roles| roles.servers.contains(&node));
        let has_contacted = || world.traffic_of(node).accepted > 0 || world.failed_attempt(node).is_some();
        let seeks_it = |other| {
            other != node && world.failed_attempt(other).is_some_and(|attempt| attempt.server == Some(node))
        };
        !is_server
            && !self.is_native(node)
            && !self.has_listened(node)
            && has_contacted()
            && !world.all_nodes().any(seeks_it)
    }

    fn expectation(&self, node: NodeId) -> Expectation {
        let is_client = self.is_client(node);
        self.roles(|roles| match is_client {
            false if roles.servers.contains(&node) => Expectation::Server,
            _ if roles.indefinite.contains(&node) => Expectation::Workload,
            true => Expectation::Job,
            false => Expectation::Unknown,
        })
    }

    fn state(&self, node: NodeId) -> State {
        let world = self.world();
        let has_ended = world.endings(node).last().is_some_and(|ending| ending.start == world.starts(node));
        if has_ended || self.roles(|roles| roles.finished.contains(&node)) {
            State::Ended
        } else if !world.is_up(node) || self.has_client_task(node) && world.starts(node) > 1 {
            // A restarted client counts as stopped, because its task is not started again.
            State::Stopped
        } else {
            State::Running
        }
    }

    fn running(&self, expectation: Expectation) -> impl Iterator<Item = NodeId> {
        let nodes = self.world().all_nodes();
        nodes
            .filter(move |node| self.expectation(*node) == expectation && self.state(*node) == State::Running)
    }

    /// Returns the running clients that the story must wait for, other than those created by
    /// `Stage::client`. The list is always empty in edition 1.
    pub(super) fn unfinished_programs(&self) -> Vec<NodeId> {
        if !self.edition().awaits_programs {
            return Vec::new();
        }
        self.running(Expectation::Job).filter(|node| !self.has_client_task(*node)).collect()
    }

    pub(crate) fn client_nodes(&self) -> impl Iterator<Item = NodeId> {
        self.world().all_nodes().filter(|node| self.is_client(*node))
    }

    fn answers(&self) -> u64 {
        self.client_nodes().map(|node| self.world().traffic_of(node).received).sum()
    }

    /// Returns whether all clients run indefinitely, and none has had an answer since the storm.
    fn awaits_answer(&self) -> bool {
        let is_waiting =
            |node| self.expectation(node) == Expectation::Workload && self.state(node) == State::Running;
        self.roles(|roles| roles.answers_at_calm).is_some_and(|before| before == self.answers())
            && self.client_nodes().next().is_some()
            && self.client_nodes().all(is_waiting)
    }

    /// Gives the programs time to finish and to recover. `limit` is the deadline of the whole run.
    pub(super) async fn finish(&self, limit: Duration) {
        if !self.edition().awaits_programs {
            return self.clients_finish(DEADLINE).await;
        }
        // Wait for processes without a known role, since they may still turn out to be servers or clients, or
        // reach their assertions.
        let is_undetermined = |node| !self.is_native(node) && !self.has_listened(node);
        self.run_while(DEADLINE, limit, &|| self.running(Expectation::Unknown).any(is_undetermined)).await;
        self.administrators_finish(limit).await;
        self.clients_finish(DEADLINE).await;
        let is_starting = |node| self.has_listened(node) && !self.world().is_listening(node);
        let is_recovering = || self.awaits_answer() || self.running(Expectation::Server).any(is_starting);
        self.run_while(DEADLINE, limit, &is_recovering).await;
        let needs_grace = |node| !self.is_native(node) || self.expectation(node) == Expectation::Workload;
        if self.world().all_nodes().any(needs_grace) {
            self.run_for(GRACE, limit).await;
        }
    }

    /// Waits as [`run_while`](Stage::run_while) does for a condition that stays true.
    async fn run_for(&self, duration: Duration, limit: Duration) {
        if !self.skips_polls() || self.world().now() + duration > limit {
            return self.run_while(duration, limit, &|| true).await;
        }
        self.use_fair_schedule();
        time::sleep(duration - POLL_INTERVAL).await;
    }

    /// Waits while a condition is true, but at most for `timeout`, and never beyond the run's limit.
    async fn run_while(&self, timeout: Duration, limit: Duration, condition: &dyn Fn() -> bool) {
        let deadline = limit.min(self.world().now() + timeout);
        while self.world().now() + POLL_INTERVAL < deadline && condition() {
            self.use_fair_schedule();
            time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Records each node's final state and the caught panics as evidence for the verdict. Call this
    /// after the run, before the world is dropped.
    pub(crate) fn record_programs(&self, panics: Vec<CaughtPanic>) {
        if self.roles(|roles| roles.has_front_end) {
            return;
        }
        let world = self.world();
        let rules = self.roles(|roles| roles.rules.clone());
        let is_recorded = rules.covers_native_nodes() || world.all_nodes().any(|node| !self.is_native(node));
        let nodes = world.all_nodes().filter(|_| is_recorded).map(|node| self.node_record(node)).collect();
        let describe = |panic: CaughtPanic| Panic {
            node: world.name(panic.node),
            message: panic.message,
            place: panic.place,
        };
        let panics = panics.into_iter().map(describe).collect();
        let awaits_answer = self.awaits_answer();
        self.evidence(|evidence| {
            let story = &mut evidence.rust;
            story.is_strict = rules.edition.fails_on_errors;
            story.nodes = nodes;
            story.panics = panics;
            story.awaits_answer = awaits_answer;
        });
    }

    /// Adds a history to the evidence, when the run is over.
    pub(super) fn record_history<M: Model>(&self, history: &History<M>) {
        if self.roles(|roles| roles.has_front_end) {
            return;
        }
        let answers = if self.roles(|roles| roles.rules.covers_native_nodes()) {
            history.answers()
        } else {
            // For a plain `Story` in edition 1, only count the answers, and ignore an empty
            // history.
            if history.is_empty() {
                return;
            }
            Answers {
                answered: history.answered() as u64,
                last_read: Some(Phase::Before),
                ..Answers::default()
            }
        };
        let outage = self.roles(|roles| roles.calm_since).and_then(|calm| history.outage_since(calm));
        // A cluster test asks its system, also with operations that the history lacks.
        let outage = outage.filter(|_| !self.shared(|storm| storm.has_workload));
        self.evidence(|evidence| {
            evidence.rust.histories.push(answers);
            evidence.rust.has_read_after_fault |= history.has_read_after_fault();
            evidence.rust.outage = evidence.rust.outage.max(outage);
        });
    }

    fn node_record(&self, node: NodeId) -> NodeRecord {
        let world = self.world();
        let name = world.name(node);
        let subject = if self.is_client(node) { Subject::Client } else { Subject::Node };
        let mut process = Process::new(&name, &name, subject, self.expectation(node));
        process.node = Some(node);
        process.starts = world.endings(node).into_iter().map(|ending| self.start(node, ending)).collect();
        NodeRecord {
            process,
            state: self.state(node),
            is_native: self.is_native(node),
            is_in_storm: self.roles(|roles| roles.servers.contains(&node) || roles.clients.contains(&node)),
            is_damaged: self.is_damaged(node),
            has_listened: self.has_listened(node),
            has_listened_since_start: world.has_listened(node),
            is_listening: world.is_listening(node),
            traffic: world.traffic_of(node),
            failed_attempt: world.failed_attempt(node),
        }
    }

    fn start(&self, node: NodeId, ending: Ending) -> Start {
        let touch = match ending.had_disk_fault {
            _ if ending.was_damaged && self.shared(|storm| storm.losses.explain(node, ending.at)) => {
                Some(Touch::Damage)
            }
            true => Some(Touch::DiskError),
            false => self.roster().was_leaving(node, ending.at).then_some(Touch::Removal),
        };
        // If the program called `exit`, its error text begins with the exit status. Strip that.
        let error = ending.error.unwrap_or_default();
        let error = error.trim_start_matches(&ending.exit.to_string()).trim();
        let mut end = End::new(ending.exit, error.lines().flat_map(|line| ["\n", line]).collect());
        end.symptoms.origin.message = error.lines().next_back().map(str::to_owned);
        end.stop_signal = ending.was_terminated.then_some(SIGTERM);
        // A program is allowed to exit after a disk fault.
        end.is_supervised = ending.had_disk_fault || self.roles(|roles| roles.supervised.contains(&node));
        Start {
            at: ending.started_at,
            lasted: ending.at - ending.started_at,
            touch,
            end: Some(end),
            ..Start::default()
        }
    }
}
