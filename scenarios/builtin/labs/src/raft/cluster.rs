//! The servers, the network and the helper functions of the labs' Raft tests.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::pending;
use std::ops::Deref;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::Stage;
use stormglass_harness::weather::Profile;
use stormglass_sim::World;
use stormglass_sim::chance::Stream;
use stormglass_sim::time::{sleep, timeout};

use super::machine::{Applied, Machine};
use super::{Accepted, Implementation, Running, Status};
use crate::millis;
use crate::nodes::Nodes;

/// The deadline of an election in the course's instructions.
const ELECTION: Duration = Duration::from_secs(5);

/// The deadline of one agreement.
const AGREEMENT: Duration = Duration::from_secs(10);

/// The cluster of a run. Clones are the same cluster.
#[derive(Clone)]
pub(super) struct Cluster {
    pub(super) stage: Stage,
    pub(super) world: World,
    pub(super) applied_log: Rc<RefCell<Applied>>,
    nodes: Rc<Nodes<dyn Running>>,
    steps_down: bool,
    /// The server that was seen to lead each term.
    leaders: Rc<RefCell<BTreeMap<u64, usize>>>,
    /// The first value that a leader accepted at each index.
    accepted: Rc<RefCell<BTreeMap<u64, u64>>>,
}

impl Deref for Cluster {
    type Target = Nodes<dyn Running>;

    fn deref(&self) -> &Self::Target {
        &self.nodes
    }
}

impl Implementation {
    /// Starts a cluster of this implementation, with the given number of log entries between two snapshots.
    pub(super) fn cluster(
        self,
        stage: &Stage,
        servers: usize,
        profile: Profile,
        snapshots: Option<u64>,
    ) -> Cluster {
        // The implementation's own invariants come first: a violation of them explains a wrong state.
        let observer = (self.observer)(stage);
        let applied_log = Rc::new(RefCell::new(Applied::new(servers)));
        let (checked, shared) = (applied_log.clone(), applied_log.clone());
        stage.context().evidence.watch_probes(move || checked.borrow().violation.clone().map_or(Ok(()), Err));
        let nodes = Nodes::new(stage, servers, observer, move |setup| {
            let machine = Machine::new(shared.clone(), setup.me, snapshots);
            (self.start)(setup, machine)
        });
        profile.among(stage.world(), &nodes.nodes());
        Cluster {
            stage: stage.clone(),
            world: stage.world(),
            applied_log,
            nodes: Rc::new(nodes),
            steps_down: self.steps_down,
            leaders: Rc::default(),
            accepted: Rc::default(),
        }
    }
}

impl Cluster {
    pub(super) fn stream(&self) -> Stream {
        self.world.stream("workload")
    }

    /// Returns the status of a server, if it runs.
    pub(super) fn status(&self, at: usize) -> Option<Status> {
        let status = self.server(at)?.status();
        if status.leads {
            self.saw_leader(at, status.term);
        }
        Some(status)
    }

    fn saw_leader(&self, at: usize, term: u64) {
        let first = *self.leaders.borrow_mut().entry(term).or_insert(at);
        self.stage.claim(first == at, "a term has at most one leader", || {
            format!("s{} and s{} have led term {term}", first + 1, at + 1)
        });
    }

    /// Returns the server among these that leads the highest term.
    fn leader(&self, among: &[usize]) -> Option<usize> {
        let leads =
            |&at: &usize| self.status(at).filter(|status| status.leads).map(|status| (status.term, at));
        among.iter().filter_map(leads).max().map(|(_, at)| at)
    }

    /// Returns the leader, if all servers are in its term and have applied what it has.
    fn agreed(&self) -> Option<usize> {
        let leader = self.leader(&self.all())?;
        let (term, applied) = (self.status(leader)?.term, self.applied_log.borrow());
        let follows = |at: usize| {
            self.status(at).is_some_and(|status| status.term == term)
                && applied.reached(at) >= applied.reached(leader)
        };
        self.all().into_iter().all(follows).then_some(leader)
    }

    async fn wait_for(&self, claim: &str, leader: &dyn Fn() -> Option<usize>) -> usize {
        self.stage.converges(ELECTION, claim, || leader().is_some(), || self.standing()).await;
        match leader() {
            Some(leader) => leader,
            None => pending().await,
        }
    }

    /// `checkOneLeader`: waits until a connected server leads, and returns it.
    pub(super) async fn one_leader(&self) -> usize {
        self.wait_for("a leader is elected", &|| self.leader(&self.connected())).await
    }

    /// Waits until all servers follow one leader, and returns it.
    pub(super) async fn agree(&self) -> usize {
        self.observer().settle(self.nodes()).await;
        self.wait_for("the servers agree under one leader", &|| self.agreed()).await
    }

    /// Ends the run as a violation of liveness.
    pub(super) async fn stalled(&self, claim: &str) {
        self.stage.converges(Duration::ZERO, claim, || false, || self.standing()).await;
    }

    /// Describes the state of each server.
    pub(super) fn standing(&self) -> String {
        let connected = self.connected();
        let line = |at: usize| {
            let Some(Status { term, leads, .. }) = self.status(at) else {
                let state =
                    if self.world.is_up(self.node(at)) { "has not returned from `start`" } else { "is down" };
                return format!("s{} {state}", at + 1);
            };
            let place = if connected.contains(&at) { "" } else { " (cut off)" };
            let role = if leads { "leads" } else { "is in" };
            format!(
                "s{}{place} {role} term {term}, applied {}",
                at + 1,
                self.applied_log.borrow().reached(at)
            )
        };
        self.all().into_iter().map(line).collect::<Vec<_>>().join("; ")
    }

    /// Returns the value of a new command.
    pub(super) fn fresh(&self) -> u64 {
        self.applied_log.borrow_mut().fresh(0)
    }

    fn command(&self, value: u64) -> Vec<u8> {
        self.applied_log.borrow().command(value).expect("the value is from `fresh`")
    }

    /// Submits a command at a server. Returns its place if the server leads.
    pub(super) async fn propose(&self, at: usize, value: u64) -> Option<Accepted> {
        let submitted = self.world.spawn_on(self.node(at), self.server(at)?.submit(self.command(value)));
        let accepted = timeout(Duration::from_secs(1), submitted).await.ok()?.ok()??;
        self.saw_leader(at, accepted.term);
        self.accepted.borrow_mut().entry(accepted.index).or_insert(value);
        Some(accepted)
    }

    /// Submits a new command at a server. Returns whether the server acknowledges it within 100 ms.
    pub(super) async fn acknowledges(&self, at: usize) -> bool {
        let Some(server) = self.server(at) else { return false };
        let executed = self.world.spawn_on(self.node(at), server.execute(self.command(self.fresh())));
        matches!(timeout(millis(100), executed).await, Ok(Ok(true)))
    }

    /// Returns how many servers have applied the entry at this index.
    pub(super) fn applied(&self, index: u64) -> usize {
        let log = self.applied_log.borrow();
        self.all().into_iter().filter(|&at| log.reached(at) >= index).count()
    }

    /// `one`: proposes a command and waits until `expected` servers have applied it. With `retry` it is
    /// proposed again if a leader fails.
    pub(super) async fn one(&self, expected: usize, retry: bool) -> u64 {
        self.one_of(0, expected, retry).await
    }

    /// Does the same with a command that has `more` extra bytes.
    pub(super) async fn one_of(&self, more: usize, expected: usize, retry: bool) -> u64 {
        let start = self.world.now();
        let value = self.applied_log.borrow_mut().fresh(more);
        let mut connected = self.connected();
        while self.world.now() - start < AGREEMENT {
            let mut taken = None;
            for &at in &connected {
                taken = self.propose(at, value).await;
                if taken.is_some() {
                    break;
                }
            }
            match taken {
                None => sleep(millis(50)).await,
                Some(Accepted { index, .. }) if self.reaches(index, value, expected).await => return index,
                Some(_) if retry && self.steps_down => {}
                // A deposed leader may still accept commands, so the next attempt begins at another server.
                Some(_) if retry => connected.rotate_left(1),
                Some(Accepted { index, .. }) => {
                    let witness = format!("{value} at index {index}: {}", self.standing());
                    self.stage.fail("an accepted command is applied within 2 s", witness);
                }
            }
        }
        self.stalled("a command is applied within 10 s").await;
        0
    }

    /// Waits for at most 2 s until `expected` servers have applied an entry. Returns whether it has this
    /// value.
    pub(super) async fn reaches(&self, index: u64, value: u64, expected: usize) -> bool {
        let start = self.world.now();
        let mut pause = millis(1);
        while self.world.now() - start < Duration::from_secs(2) {
            if self.applied(index) >= expected {
                return self.applied_log.borrow().value(index) == Some(value);
            }
            sleep(pause).await;
            pause = (2 * pause).min(millis(20));
        }
        false
    }

    /// Checks that no entry is applied at this index within 2 s.
    pub(super) async fn never_applied(&self, index: u64) {
        sleep(Duration::from_secs(2)).await;
        let applied = self.applied(index);
        self.stage.claim(applied == 0, "without a quorum nothing is applied", || {
            format!("the entry at {index} was applied by {applied} servers")
        });
    }

    /// Crashes a server, or cuts its power: the seed decides. The course's tests lose no data in either case.
    pub(super) fn stop(&self, at: usize) {
        let crashes = self.stream().below(2) == 0;
        if !self.stage.fault_enabled(if crashes { "crash" } else { "power loss" }) {
            return;
        }
        if crashes {
            self.crash(at);
        } else {
            self.power_off(at);
        }
    }

    /// Returns the number of requests between servers so far. Half of the datagrams and segments count as replies.
    pub(super) fn requests(&self) -> u64 {
        let count = |kind: &str, messages: u64| match kind {
            "udp" | "tcp data" => messages.div_ceil(2),
            _ if kind.ends_with(" reply") || kind.starts_with("tcp ") => 0,
            _ => messages,
        };
        self.world.counters().kinds.iter().map(|(kind, tally)| count(kind, tally.messages)).sum()
    }

    /// Ends a story of the course: all servers run, are connected and must agree.
    pub(super) async fn all_agree(&self) {
        self.agree().await;
        self.report_events();
    }

    /// Reports the events of the run, for the `sometimes` of the story.
    pub(super) fn report_events(&self) {
        if self.observer().report_events() {
            return;
        }
        let log = self.applied_log.borrow();
        let is_replaced = |(index, value): (&u64, &u64)| log.value(*index).is_some_and(|kept| kept != *value);
        let events = [
            (self.leaders.borrow().len() > 1, "leadership changed"),
            (self.accepted.borrow().iter().any(is_replaced), "a log was cut"),
            (log.installed_snapshot, "a snapshot was installed"),
            (log.made_snapshot, "a log was compacted"),
            (self.nodes().into_iter().any(|node| self.world.starts(node) > 1), "a server restarted"),
        ];
        for (_, event) in events.into_iter().filter(|(occurred, _)| *occurred) {
            self.stage.sometimes(event);
        }
    }
}
