//! The simulated operator, who restarts a server after a disk error. A correct server may then exit, or refuse work.
//!
//! A server that has exited is restarted as soon as its disk works again. One that still runs is left alone, so that
//! its own recovery code is tested. Only if the run then gets stuck does the runner repeat it with restarts.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::activity::{Ending, Phase};
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World, task};

use super::active;
use super::state::{LiveRestarts, StormState, Treatment};

const POLL: Duration = Duration::from_secs(1);

/// How long an embedded library may fail its calls after a disk error, in case it resumes by itself.
const LIBRARY_RECOVERY: Duration = Duration::from_secs(3);

/// A server is silent after this many consecutive requests without a reply, or after one that has waited so long.
const SILENT_REQUESTS: u32 = 3;
const SILENT_WAIT: Duration = Duration::from_secs(20);

#[derive(Clone)]
pub(crate) struct Operator {
    pub(crate) world: World,
    pub(crate) shared: Rc<RefCell<StormState>>,
}

impl Operator {
    /// From now on, restarts these servers whenever they have exited after a disk error.
    pub(crate) fn watch(&self, servers: &[NodeId]) {
        let state = &mut self.shared.borrow_mut().operator;
        for server in servers {
            if !state.servers.contains(server) {
                state.servers.push(*server);
            }
        }
        if !state.is_off && !std::mem::replace(&mut state.is_watching, true) {
            drop(task::spawn(self.clone().poll()));
        }
    }

    async fn poll(self) {
        // The task ends when it can, since a world in which a task sleeps is never found to be deadlocked.
        let mut is_needed = true;
        while is_needed {
            sleep(POLL).await;
            let servers = self.shared.borrow().operator.servers.clone();
            servers.iter().for_each(|server| self.restart_if_ended(*server));
            is_needed = self.shared.borrow().has_workload
                || self.world.activity(|activity| activity.phase) != Phase::Calm
                || servers.iter().any(|server| self.world.had_disk_fault(*server));
        }
        self.shared.borrow_mut().operator.is_watching = false;
    }

    /// Restarts a server that has exited after a disk error, unless a fault still affects it.
    pub(super) fn restart_if_ended(&self, server: NodeId) {
        let shared = self.shared.borrow();
        let may_run = shared.active.fault_of(server).is_none() && !shared.is_stopped(server);
        let has_ended = match ending_of(self.world, server) {
            Some(ending) => ending.had_disk_fault && !shared.operator.is_off,
            // A panic leaves no record of an ending.
            None => {
                self.world.had_disk_fault(server) && !self.world.is_up(server) && shared.operator.is_on_duty()
            }
        };
        drop(shared);
        if may_run && has_ended {
            active::relaunch(self.world, server);
        }
    }

    /// Notes that a call of an embedded library has failed. Many storage engines fail all work after a disk error until
    /// they are opened again, so this restarts one that has had its time to recover. Returns whether it has done so.
    pub(crate) fn note_failed_call(&self, library: NodeId) -> bool {
        let (world, mut shared) = (self.world, self.shared.borrow_mut());
        if !world.had_disk_fault(library) || shared.active.fault_of(library).is_some() {
            return false;
        }
        let state = &mut shared.operator;
        let since = state.refusing_since.entry(library).or_insert(world.now());
        if *since < world.started_at(library) {
            *since = world.now();
        }
        let is_patient = state.live_restarts == LiveRestarts::Never;
        if is_patient && world.now() < *since + LIBRARY_RECOVERY {
            return false;
        }
        drop(shared);
        active::relaunch(world, library);
        true
    }

    pub(crate) fn note_successful_call(&self, library: NodeId) {
        self.shared.borrow_mut().operator.refusing_since.remove(&library);
    }

    /// Notes how a server has treated a request.
    pub(crate) fn note_treatment(&self, server: NodeId, treatment: Treatment) {
        let latest = &mut self.shared.borrow_mut().operator.treatments;
        match (latest.remove(&server), treatment) {
            _ if !self.world.had_disk_fault(server) => {}
            (Some(Treatment::Silent(earlier)), Treatment::Silent(more)) => {
                _ = latest.insert(server, Treatment::Silent(earlier + more))
            }
            _ => _ = latest.insert(server, treatment),
        }
    }

    /// Returns the `unrestarted` servers that leave requests unanswered. If another one refuses work, they may be waiting
    /// for it, and so none is returned.
    pub(crate) fn silent(&self) -> Vec<NodeId> {
        let (mut servers, latest) = (self.unrestarted(), self.shared.borrow().operator.treatments.clone());
        let is_silent = |server: &NodeId| {
            matches!(latest.get(server), Some(Treatment::Silent(SILENT_REQUESTS..)))
                || self.holds_request(*server)
        };
        let has_refusal =
            servers.iter().any(|it| latest.get(it) == Some(&Treatment::Refused) && !is_silent(it));
        servers.retain(|server| !has_refusal && is_silent(server));
        servers
    }

    /// Returns whether an executable has long had a request for whose answer a client waits, and has answered no other.
    fn holds_request(&self, server: NodeId) -> bool {
        let (world, answered_at) = (self.world, self.world.served(server).last_answer_at);
        world.connection_ends().iter().any(|end| {
            let is_waiting = end.peer == server && end.is_outgoing && end.is_open && end.is_awaited;
            is_waiting && end.is_unanswered() && end.used_at.max(answered_at) + SILENT_WAIT <= world.now()
        })
    }

    /// Returns the servers that have had a disk error, and whose programs still run.
    pub(crate) fn unrestarted(&self) -> Vec<NodeId> {
        let (world, state) = (self.world, &self.shared.borrow().operator);
        let is_affected =
            |server: &NodeId| state.is_on_duty() && world.had_disk_fault(*server) && is_live(world, *server);
        state.servers.iter().copied().filter(is_affected).collect()
    }
}

/// Returns whether the program of a node runs. A native node stays up when its main function returns.
pub(super) fn is_live(world: World, node: NodeId) -> bool {
    world.is_up(node) && ending_of(world, node).is_none()
}

/// Returns how the program of a node has ended by itself, unless it was started again.
pub(crate) fn ending_of(world: World, node: NodeId) -> Option<Ending> {
    world.endings(node).pop().filter(|ending| ending.start == world.starts(node))
}
