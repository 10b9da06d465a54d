//! Counts the outcome of each client operation by client and server, for the check of the recovery and for the run's
//! result.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use stormglass_sim::NodeId;

use crate::Stage;
use crate::recovery::{Attempt, Availability, DataAccess, OpEnding, PartialOutages};

/// Records the operations of a run.
pub struct OpMeter {
    stage: Stage,
    pub(super) availability: RefCell<Availability>,
    /// Whether the operations before the first fault are to become the baseline.
    pub(super) awaits_first_fault: Cell<bool>,
    pub(super) servers: RefCell<Vec<NodeId>>,
    /// For a sender and a receiver, the messages with data until the end of the client's latest operation.
    counted: RefCell<BTreeMap<[NodeId; 2], u64>>,
    /// For the node of each client, the server that it has asked last.
    latest_servers: RefCell<BTreeMap<NodeId, NodeId>>,
}

impl OpMeter {
    /// Creates the record of a run.
    pub fn new(stage: &Stage, policy: PartialOutages) -> Self {
        Self {
            stage: stage.clone(),
            availability: Availability::new(policy).into(),
            awaits_first_fault: Cell::default(),
            servers: RefCell::default(),
            counted: RefCell::default(),
            latest_servers: RefCell::default(),
        }
    }

    pub(in crate::cluster) fn with<R>(&self, act: impl FnOnce(&mut Availability) -> R) -> R {
        let availability = &mut self.availability.borrow_mut();
        if self.awaits_first_fault.get()
            && self.stage.world().activity(|activity| activity.has_injected_fault())
        {
            self.awaits_first_fault.set(false);
            availability.take_baseline();
        }
        act(availability)
    }

    /// Adds an operation that has just ended.
    pub fn add_operation(&self, client: &str, operation: &Attempt) {
        self.with(|availability| availability.add_operation(client, operation));
        self.quote_error(operation);
        if operation.access != DataAccess::Read && operation.ending == OpEnding::Answered {
            self.stage.context().faults.note_acknowledged_write(operation.during.start);
        }
    }

    fn quote_error(&self, operation: &Attempt) {
        if let Some(error) = operation.error.as_ref().filter(|_| !operation.ending.is_answer()) {
            self.stage.context().evidence.quote_error(&operation.name, error);
        }
    }

    /// Adds an operation that a client has chosen itself. If the run has adapters, only they are examined, because
    /// only their failures can be probed.
    pub fn add_own_operation(&self, client: &str, operation: &Attempt) {
        let has_begun = !self.servers.borrow().is_empty();
        match has_begun && !self.stage.context().faults.has_workload() {
            true => self.add_operation(client, operation),
            false => self.quote_error(operation),
        }
    }

    /// Counts an operation for the servers that the client on `host` has chosen. It can only show that one works.
    pub fn add_contacts(&self, host: NodeId, operation: &Attempt) {
        let mut asked = self.servers.borrow().clone();
        asked.retain(|server| self.has_sent(host, *server));
        for &server in &asked {
            let has_replied = self.has_sent(server, host);
            if has_replied {
                self.with(|availability| {
                    availability.note_answer(&self.stage.world().name(server), operation)
                });
            }
            // If several were asked, the network does not show which has performed it.
            let has_served = has_replied && asked.len() == 1;
            match operation.ending.is_answer() {
                // A rehearsal asks each server itself, since a run can only repeat such a request.
                true if has_served && !self.stage.context().is_rehearsal() => {
                    self.add_request(host, server, operation)
                }
                true if !has_served => self.count(server, OpEnding::Unknown),
                _ => self.count(server, operation.ending),
            }
        }
    }

    /// Adds a request that the client on `host` was told to send to this server.
    pub fn add_request(&self, host: NodeId, server: NodeId, request: &Attempt) {
        self.latest_servers.borrow_mut().insert(host, server);
        self.has_sent(host, server);
        let has_replied = self.has_sent(server, host);
        self.with(|it| it.add_request(&self.stage.world().name(server), request, has_replied));
        self.count(server, request.ending);
    }

    /// Does the same for a server whose answer is the only sign that it is ready.
    pub(crate) fn add_request_and_readiness(&self, host: NodeId, server: NodeId, request: &Attempt) {
        let replies = self.counted.borrow().get(&[server, host]).copied().unwrap_or(0);
        self.add_request(host, server, request);
        if request.ending.is_answer() && self.stage.world().data_messages(server, host) > replies {
            self.stage.context().faults.note_ready(server, request.during.start);
        }
    }

    pub(super) fn latest_server(&self, host: NodeId) -> Option<NodeId> {
        self.latest_servers.borrow().get(&host).copied()
    }

    /// Returns whether a node has sent data to another since the previous call for them.
    fn has_sent(&self, from: NodeId, to: NodeId) -> bool {
        let messages = self.stage.world().data_messages(from, to);
        self.counted.borrow_mut().insert([from, to], messages).unwrap_or(0) < messages
    }

    fn count(&self, server: NodeId, ending: OpEnding) {
        let name = self.stage.world().name(server);
        self.stage.context().evidence.count_request(name, ending);
    }

    /// Adds the outcomes of the actions to the evidence.
    pub(super) fn record_outcomes(&self) {
        let actions = self.stage.context().faults.actions();
        self.stage.context().evidence.set_actions(&actions.counts, &actions.errors);
    }
}
