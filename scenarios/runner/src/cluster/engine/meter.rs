//! Counts the outcomes of operations by client and server, for the check of the recovery and for the run's result.
//!
//! An *operation* counts for its client. It consists of one or more *requests*, each of which counts for one server. If
//! a client chooses its servers itself, the network's message counters show which ones it has contacted.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_sim::NodeId;

use crate::Stage;
use crate::faults::state::Treatment;
use crate::outcome::{ErrorSource, StallCause, excerpt};
use crate::recovery::{Attempt, Availability, DataAccess, OpEnding, PartialOutages};

/// A request that ends sooner without a reply may have been refused, for example by closing its connection.
const MIN_SILENCE: Duration = Duration::from_millis(400);

/// The outcomes of a run's operations and requests.
pub struct OpMeter {
    stage: Stage,
    /// Which clients, servers and keys work.
    pub(super) availability: RefCell<Availability>,
    /// Whether the baseline, which says what works without faults, is still to be taken at the first fault.
    pub(super) awaits_first_fault: Cell<bool>,
    /// The servers of the cluster. The list is empty during the setup.
    pub(super) servers: RefCell<Vec<NodeId>>,
    /// For each `[sender, receiver]`, the number of messages with data that `take_new_messages` has seen.
    seen_messages: RefCell<BTreeMap<[NodeId; 2], u64>>,
    /// For the node of each client, the server that it has asked last.
    latest_servers: RefCell<BTreeMap<NodeId, NodeId>>,
    /// For each server among which the test chooses for its clients, when the writes were sent that it has failed.
    pub(super) failed_writes: RefCell<BTreeMap<NodeId, Vec<Duration>>>,
}

impl OpMeter {
    /// Creates a meter. `policy` says whether a run may pass if only a part of the system recovers.
    pub fn new(stage: &Stage, policy: PartialOutages) -> Self {
        Self {
            stage: stage.clone(),
            availability: Availability::new(policy).into(),
            awaits_first_fault: Cell::default(),
            servers: RefCell::default(),
            seen_messages: RefCell::default(),
            latest_servers: RefCell::default(),
            failed_writes: RefCell::default(),
        }
    }

    /// Calls `act` on `availability`, after taking the baseline if the awaited first fault has been injected.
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
        let is_undisturbed = self.stage.context().faults.is_undisturbed_since(operation.during.start);
        self.with(|availability| {
            availability.add_to_load(client, operation, is_undisturbed);
            availability.add_operation(client, operation);
        });
        self.quote_error(client, operation);
        if operation.access != DataAccess::Read && operation.ending == OpEnding::Answered {
            self.stage.context().faults.note_acknowledged_write(operation.during.start);
        }
    }

    /// Keeps the error message of an unanswered operation for the run's result.
    fn quote_error(&self, client: &str, operation: &Attempt) {
        let context = self.stage.context();
        // This is asked for each operation, so that it notices faults in time.
        let is_undisturbed = context.faults.is_undisturbed_since(operation.during.start);
        if operation.ending.is_answer() {
            return context.evidence.set_failing_operation(client, None);
        }
        // The server was not late for a call that the client has abandoned.
        let is_abandoned =
            operation.error_source == ErrorSource::Simulator && context.faults.has_abandoned_call(client);
        let Some(error) = operation.error.as_ref().filter(|_| !is_abandoned) else { return };
        let source = match operation.error_source {
            ErrorSource::Program if is_undisturbed => ErrorSource::ProgramWithoutFaults,
            source => source,
        };
        context.evidence.count_error(&operation.name, error, source);
        if source == ErrorSource::ProgramWithoutFaults {
            let cause = StallCause { error: excerpt(error), operation: Some(operation.name.clone()) };
            context.evidence.set_failing_operation(client, Some(cause));
        }
    }

    /// Adds an operation that a client has chosen itself. During the setup, or if the run has generated operations,
    /// only its error message is kept. The check of the recovery prefers generated operations, since it can retry them.
    pub fn add_own_operation(&self, client: &str, operation: &Attempt) {
        let has_begun = !self.servers.borrow().is_empty();
        if has_begun && !self.stage.context().faults.has_workload() {
            self.add_operation(client, operation);
        } else {
            self.quote_error(client, operation);
        }
    }

    /// Counts an operation for each server to which the client on the node `host` has sent data since its previous one.
    ///
    /// The check of the recovery learns only of successes, since the client's choice of servers may explain a failure.
    pub fn add_contacts(&self, host: NodeId, operation: &Attempt) {
        let mut asked = self.servers.borrow().clone();
        asked.retain(|server| self.take_new_messages(host, *server));
        for &server in &asked {
            let has_replied = self.take_new_messages(server, host);
            self.note_treatment(server, operation, has_replied);
            if has_replied {
                let name = self.stage.world().name(server);
                self.with(|availability| availability.note_answer(&name, operation));
            }
            // If several servers were contacted, the network does not show which of them has performed the operation.
            let has_served = has_replied && asked.len() == 1;
            if operation.ending.is_answer() && !has_served {
                self.count(server, OpEnding::Unknown);
            } else if operation.ending.is_answer() && !self.stage.context().is_rehearsal() {
                self.add_request(host, server, operation);
            } else {
                // In a rehearsal, a server that the client happened to choose must not enter the baseline, because a
                // run with faults could not repeat that request on purpose.
                self.count(server, operation.ending);
            }
        }
    }

    /// Adds a request that the client on `host` was told to send to this server.
    pub fn add_request(&self, host: NodeId, server: NodeId, request: &Attempt) {
        self.latest_servers.borrow_mut().insert(host, server);
        // The next operation must not be credited with these messages.
        let has_arrived = self.take_new_messages(host, server);
        let has_replied = self.take_new_messages(server, host);
        if has_arrived {
            self.note_treatment(server, request, has_replied);
        }
        let name = self.stage.world().name(server);
        self.with(|availability| availability.add_request(&name, request, has_replied));
        self.count(server, request.ending);
    }

    /// Declares that the test, and not a client of the system, chooses which of these servers gets each request.
    pub(in crate::cluster) fn choose_among(&self, servers: &[NodeId]) {
        for server in servers {
            self.failed_writes.borrow_mut().entry(*server).or_default();
        }
    }

    /// Notes that one of these servers has not answered an ordinary request, for the check `progress`.
    pub(in crate::cluster) fn note_failure(&self, server: NodeId, request: &Attempt) {
        if request.access != DataAccess::Read {
            self.failed_writes.borrow_mut().entry(server).or_default().push(request.during.start);
        }
    }

    /// Adds a request like `add_request`, and marks the server as ready if it has answered over the network. This is
    /// for servers that have no other readiness test.
    pub(crate) fn add_request_and_readiness(&self, host: NodeId, server: NodeId, request: &Attempt) {
        let replies = self.seen_messages.borrow().get(&[server, host]).copied().unwrap_or(0);
        self.add_request(host, server, request);
        if request.ending.is_answer() && self.stage.world().data_messages(server, host) > replies {
            self.stage.context().faults.note_ready(server, request.during.start);
        }
    }

    /// Tells the operator how a server has treated a request that has reached it.
    fn note_treatment(&self, server: NodeId, request: &Attempt, has_replied: bool) {
        let (world, during) = (self.stage.world(), &request.during);
        // A client that retries takes long although the server closes each of its connections at once.
        let drops = || {
            let mut drops = world.served(server).dropped_at;
            drops.split_off(drops.partition_point(|at| *at <= during.start))
        };
        let closes_connections =
            || matches!(drops()[..], [first, _, ..] if first < during.start + MIN_SILENCE);
        let treatment = match has_replied {
            true if request.ending.is_answer() => Treatment::Answered,
            false if during.end - during.start >= MIN_SILENCE && !closes_connections() => {
                Treatment::Silent(1)
            }
            // The client has not waited.
            false
                if request.error_source == ErrorSource::Simulator
                    && during.end - during.start < MIN_SILENCE =>
            {
                return;
            }
            // The adapter has a short timeout. Only the connections of executables are logged.
            false if world.is_executable(server) && drops().is_empty() => Treatment::Silent(1),
            _ => Treatment::Refused,
        };
        self.stage.context().faults.operator().inspect(|operator| operator.note_treatment(server, treatment));
    }

    pub(super) fn latest_server(&self, host: NodeId) -> Option<NodeId> {
        self.latest_servers.borrow().get(&host).copied()
    }

    /// Marks the messages with data from `from` to `to` as seen, and returns whether any of them was new.
    fn take_new_messages(&self, from: NodeId, to: NodeId) -> bool {
        let messages = self.stage.world().data_messages(from, to);
        self.seen_messages.borrow_mut().insert([from, to], messages).unwrap_or(0) < messages
    }

    fn count(&self, server: NodeId, ending: OpEnding) {
        let name = self.stage.world().name(server);
        self.stage.context().evidence.count_request(name, ending);
    }

    /// Adds the outcomes of the actions, such as compactions, to the run's evidence.
    pub(super) fn record_action_outcomes(&self) {
        let actions = self.stage.context().faults.actions();
        self.stage.context().evidence.set_actions(&actions.counts, &actions.errors);
    }
}
