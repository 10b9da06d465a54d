//! Shows in the rehearsal, the run without faults, that the check of convergence can fail. The *state* of a replica is
//! what the test's own function or command says about its data. Writes must change it (`rehearse_state`), but not while
//! the replica is cut off (`cut_off_replicas`, which gets a run of its own).

use std::collections::BTreeSet;
use std::rc::Rc;

use stormglass_checker::Sort;
use stormglass_sim::NodeId;
use stormglass_sim::time::sleep;

use super::convergence::{DescribedState, differ, reads_like_error, states};
use super::retry::{Backoff, Retry};
use super::{Driver, Participants, Phases, ProbeLog, RETRY, Server};
use crate::outcome::{Experiment, MissingEvidence, Remark, excerpt};
use crate::recovery::{Probe, ProbeOp};

/// The maximum number of rounds of writes with which the rehearsal tries to change the replicas' `state` output.
const STATE_ROUNDS: usize = 6;

/// The most keys of the workload that one of these rounds overwrites.
const STATE_KEYS: usize = 16;

/// The most replicas of a group that are cut off in turn. Without the first, which may lead, no write may succeed.
const MAX_CUT_OFF: usize = 2;

/// What the state of a replica does while that is cut off.
#[derive(PartialEq)]
enum CutOffState {
    /// It differs from that of the others, or it cannot be read.
    Own,
    /// It comes from another node.
    Foreign,
    /// No state has changed, so nothing is known.
    Unchanged,
}

impl Phases {
    /// Checks that the state of some replica depends on the data. Otherwise equal states would show nothing.
    pub(super) async fn rehearse_state(&self, mut group: Vec<Rc<dyn Server>>, driver: Option<&Driver>) {
        group.retain(|server| self.must_agree(server.as_ref()));
        let show = |states: &[DescribedState], when: &str| {
            for (server, state) in group.iter().zip(states) {
                let (Ok(text) | Err(text)) = state;
                let request = format!("state of {}{when}", self.world.name(server.id()));
                self.evidence.transcribe(&request, text, state.is_ok());
            }
        };
        let before = states(&group).await;
        show(&before, "");
        let is_static = group.iter().all(|server| server.has_static_state());
        let (Some(driver), false) = (driver, is_static) else { return };
        let mut after = before.clone();
        for round in 0..STATE_ROUNDS {
            self.change_data(driver, round, ProbeLog::InHistory).await;
            after = states(&group).await;
            if after != before {
                break;
            }
        }
        // A correct state may describe something else than the data, such as the members.
        let must_change = self.plan.strictness.is_strict
            || before.iter().flatten().next().is_some_and(|state| reads_like_error(state));
        if must_change && after == before {
            after = self.await_states(&group, |states| states != before).await;
        }
        show(&after, " after writes");
        if after != before {
            // Two replicas that have differed have states of their own, but that says nothing about a third.
            if group.len() > 2 || group.len() == 2 && !differ(&before) && !differ(&after) {
                self.evidence.request_experiment(Experiment::CutOff);
            }
        } else if let Some(state) = after.iter().flatten().next() {
            let missing =
                MissingEvidence::StateNeverChanges { group: group[0].group().into(), state: excerpt(state) };
            if must_change {
                // An obstacle says why the test would pass without testing what it should.
                self.evidence.set_obstacle(&missing);
            } else {
                let declaration = super::Strictness::declaration(&missing);
                self.evidence.warn(Remark::NotStrict { what: &missing.warning(), declaration });
            }
        }
    }

    /// Checks that the state of a replica is its own. Otherwise the states would be equal whatever the replicas hold.
    pub(super) async fn cut_off_replicas(&self, participants: &Participants, driver: &Driver) {
        for mut group in participants.groups_with_state() {
            group.retain(|server| self.must_agree(server.as_ref()) && !server.has_static_state());
            if group.len() < 2 {
                continue;
            }
            let asking = self.asking_other_replicas(&group).await;
            // The suspects come first, and otherwise the last replica. One trial in which a state changes is enough.
            let mut order: Vec<_> = (0..group.len()).rev().collect();
            order.order_by_key(|index| !asking.contains(index));
            for index in order.into_iter().take(MAX_CUT_OFF) {
                let node = group[index].id();
                let clients = participants.clients.iter().map(|client| client.host);
                let others: Vec<_> =
                    participants.server_nodes().chain(clients).filter(|other| *other != node).collect();
                // A replica that is still applying earlier writes would change although it is cut off.
                let before = self.await_states(&group, |states| !differ(states)).await.swap_remove(index);
                self.world.partition(&[node], &others);
                let found = self.while_cut_off(driver, &group, index, &before, asking.contains(&index)).await;
                self.world.heal();
                if found != CutOffState::Unchanged {
                    self.report_cut_off(self.world.name(node), found == CutOffState::Own);
                    break;
                }
            }
        }
    }

    fn report_cut_off(&self, name: String, is_own: bool) {
        let answer = if is_own { "not that of the others" } else { "comes from another node" };
        self.evidence.transcribe(&format!("state of {name} while it is cut off"), answer, is_own);
        if !is_own {
            self.evidence.set_obstacle(&MissingEvidence::StateNotLocal { name });
        }
    }

    /// Writes while the replica at `index`, whose state was `before`, is cut off.
    async fn while_cut_off(
        &self,
        driver: &Driver,
        group: &[Rc<dyn Server>],
        index: usize,
        before: &DescribedState,
        asks_other: bool,
    ) -> CutOffState {
        // An error alone shows nothing foreign, since a server may need a quorum to read its own data.
        let is_own = |states: &[DescribedState]| {
            states[index].is_err() || states.iter().filter(|state| **state == states[index]).count() == 1
        };
        let mut has_changed = false;
        for round in 0..STATE_ROUNDS {
            self.change_data(driver, round, ProbeLog::InTrace).await;
            let after = states(group).await;
            has_changed |= after[index] != *before;
            if has_changed && asks_other {
                return CutOffState::Foreign;
            } else if is_own(&after) {
                return CutOffState::Own;
            }
        }
        if !has_changed {
            return CutOffState::Unchanged;
        }
        // All replicas may still be applying earlier writes.
        if is_own(&self.await_states(group, is_own).await) { CutOffState::Own } else { CutOffState::Foreign }
    }

    /// Returns the indices of the replicas whose command asks not their own node, but one that another also asks.
    async fn asking_other_replicas(&self, group: &[Rc<dyn Server>]) -> Vec<usize> {
        let mut sources = Vec::new();
        for server in group {
            sources.push(self.sources_of_state(server.as_ref()).await);
        }
        let is_shared = |node| sources.iter().filter(|nodes| nodes.contains(node)).count() > 1;
        let asks_other = |index: &usize| {
            !sources[*index].contains(&group[*index].id()) && sources[*index].iter().any(is_shared)
        };
        (0..group.len()).filter(asks_other).collect()
    }

    /// Returns the nodes that the command `state` of a server talks to, or else the server's own.
    async fn sources_of_state(&self, server: &dyn Server) -> BTreeSet<NodeId> {
        let (node, since) = (server.id(), self.world.now());
        let local_messages = self.world.data_messages(node, node);
        _ = server.state().await;
        let mut ends = self.world.connection_ends();
        ends.retain(|end| end.node == node && end.is_outgoing && end.used_at >= since);
        // The command has ended, whereas the processes of the server still run.
        let running = if ends.is_empty() { Vec::new() } else { self.world.threads_of(node) };
        ends.retain(|end| {
            end.owner.as_ref().is_some_and(|owner| running.iter().all(|thread| thread.pid != owner.pid))
        });
        let is_local = ends.is_empty() || self.world.data_messages(node, node) > local_messages;
        ends.iter().map(|end| end.peer).chain(is_local.then_some(node)).collect()
    }

    /// Has each client write, and gives the replicas a moment to follow.
    async fn change_data(&self, driver: &Driver, round: usize, log: ProbeLog) {
        let mut tasks = vec![ProbeOp::Write];
        // A state may show only some keys, and a plain probe writes a new one.
        if round == 1 {
            let keys = self.meter.with(|availability| availability.written_keys());
            tasks.extend(keys.into_iter().take(STATE_KEYS).map(ProbeOp::WriteKey));
        }
        for task in tasks {
            for client in driver.names() {
                driver.probe(Probe::new(client, task.clone()), log).await;
            }
        }
        sleep(RETRY).await;
    }

    /// Reads the states until `suffices` accepts them. Replication may be slow, so it waits until the deadline.
    async fn await_states(
        &self,
        group: &[Rc<dyn Server>],
        suffices: impl Fn(&[DescribedState]) -> bool,
    ) -> Vec<DescribedState> {
        let mut retry = Retry::new(self.world, self.plan.deadline, RETRY, Backoff::Multiply(2));
        retry.pause().await;
        retry.run(async |_| states(group).await, |found| suffices(found)).await
    }
}
