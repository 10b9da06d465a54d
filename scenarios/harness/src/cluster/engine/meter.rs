//! Feeds the recovery rule in a simulated run, where the network shows which servers a client has asked.

use std::cell::RefCell;
use std::collections::BTreeMap;

use stormglass_sim::NodeId;

use super::availability::{Access, Attempt, Availability, Ending, PartialOutages};
use crate::Stage;

/// Records the operations of a run for the recovery rule.
pub struct Meter {
    stage: Stage,
    availability: RefCell<Availability>,
    pub(super) servers: RefCell<Vec<NodeId>>,
    /// For a client's node and a server, their messages until the end of the client's latest operation.
    counted: RefCell<BTreeMap<[NodeId; 2], Counts>>,
}

/// The numbers of messages between a client and a server.
#[derive(Clone, Copy, Default)]
struct Counts {
    sent: u64,
    received: u64,
    /// Of these, the ones with data.
    requests: u64,
    replies: u64,
    latest: Exchange,
}

/// What passed between a client and a server during one operation.
#[derive(Clone, Copy, Default)]
struct Exchange {
    was_asked: bool,
    has_replied: bool,
}

impl Meter {
    /// Creates the record of a run.
    pub fn new(stage: &Stage, policy: PartialOutages) -> Meter {
        let availability = Availability::new(policy).into();
        Meter { stage: stage.clone(), availability, servers: RefCell::default(), counted: RefCell::default() }
    }

    pub(super) fn with<R>(&self, act: impl FnOnce(&mut Availability) -> R) -> R {
        let availability = &mut self.availability.borrow_mut();
        if self.stage.world().activity(|activity| activity.has_injected_fault()) {
            availability.begin_faults();
        }
        act(availability)
    }

    /// Adds an operation that has just ended.
    pub fn add_operation(&self, client: &str, operation: &Attempt) {
        self.with(|availability| availability.add_operation(client, operation));
        if operation.access != Access::Read && operation.ending == Ending::Answered {
            self.stage.shared(|storm| storm.progress.written_at.update(|at| at.max(operation.during.start)));
        }
    }

    /// Adds an operation that a client has chosen itself. If the run has adapters, only they are counted, because
    /// only their failures can be probed.
    pub fn add_own_operation(&self, client: &str, operation: &Attempt) {
        let has_begun = !self.servers.borrow().is_empty();
        if has_begun && !self.stage.shared(|storm| storm.has_workload) {
            self.add_operation(client, operation);
        }
    }

    /// Counts an operation for each server that the client on `host` has asked meanwhile.
    pub fn add_contacts(&self, host: NodeId, operation: &Attempt) {
        let world = self.stage.world();
        if self.servers.borrow().contains(&host) {
            // Its messages cannot be told from those of its server.
            return self
                .with(|it| it.add_contact(&world.name(host), operation, operation.ending.is_answer()));
        }
        for &server in self.servers.borrow().iter() {
            let exchange = self.take_exchange(host, server);
            // The reply of a slow server may arrive during the next operation.
            if exchange.was_asked || exchange.has_replied {
                self.with(|it| it.add_contact(&world.name(server), operation, exchange.has_replied));
            }
        }
    }

    /// Adds a request that the client on `host` was told to send to this server.
    pub(crate) fn add_request(&self, host: NodeId, server: NodeId, request: &Attempt) {
        let has_replied = self.take_exchange(host, server).has_replied;
        self.with(|it| it.add_request(&self.stage.world().name(server), request, has_replied));
        if has_replied && request.ending.is_answer() {
            self.stage.note_ready(server, request.during.start);
        }
    }

    /// Returns the messages since the previous call for these nodes.
    fn take_exchange(&self, host: NodeId, server: NodeId) -> Exchange {
        let world = self.stage.world();
        let earlier = self.counted.borrow().get(&[host, server]).copied().unwrap_or_default();
        let (sent, received) = (world.sent(host, server).messages, world.sent(server, host).messages);
        let (requests, replies) = (world.data_messages(host, server), world.data_messages(server, host));
        // Messages without data also close the previous connection, or keep an idle one alive.
        let has_tried = sent > earlier.sent
            && (!world.accepts_connections(server)
                || received == earlier.received && !earlier.latest.has_replied);
        let latest = Exchange {
            was_asked: requests > earlier.requests || has_tried,
            has_replied: replies > earlier.replies,
        };
        self.counted
            .borrow_mut()
            .insert([host, server], Counts { sent, received, requests, replies, latest });
        latest
    }

    /// Adds the outcomes of each server's requests, and those of the actions, to the evidence.
    pub(super) fn record_outcomes(&self) {
        let actions = self.stage.shared(|storm| storm.actions.counts.clone());
        self.stage.evidence(|evidence| evidence.actions = actions);
        self.stage.evidence(|evidence| evidence.servers.clone_from(self.availability.borrow().outcomes()));
    }
}
