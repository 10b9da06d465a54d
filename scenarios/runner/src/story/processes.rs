//! Lets a front end record the starts and exits of its processes, from which the run's verdict is computed.

use stormglass_sim::NodeId;

use super::stage::Stage;
use crate::outcome::verdict::{
    self, ChildExit, ChildRecord, Expectation, Hang, PriorFault, Process, ProcessEnd, ProcessKind,
};
use crate::outcome::{Failure, Violation};

/// A handle for recording the starts and exits of one process. Clones update the same record.
#[derive(Clone)]
pub struct ProcessLog {
    stage: Stage,
    index: usize,
}

impl ProcessLog {
    /// Adds a process to the evidence.
    pub fn new(stage: &Stage, process: Process) -> ProcessLog {
        let index = stage.context.evidence.add_process(process);
        ProcessLog { stage: stage.clone(), index }
    }

    /// Records that the process runs on this node now. Call it at each start, and again before the
    /// story returns, to bring its uptime up to date.
    pub fn runs_on(&self, node: NodeId) {
        self.with_record(|process| process.node = Some(node));
        self.refresh();
    }

    /// Records that the process passed its readiness test since it last started, which marks it as a server.
    pub fn became_ready(&self) {
        self.with_record(|process| {
            if let Some(start) = process.starts.last_mut() {
                start.was_ready = true;
            }
            if process.may_be_server() {
                process.expectation = Expectation::Server;
            }
        });
    }

    /// Records that the running process accepted a connection or passed a readiness command.
    pub fn passed_probe(&self) {
        self.with_record(|process| {
            if let Some(start) = process.starts.last_mut() {
                start.was_probed = true;
            }
        });
    }

    /// Records that the process has exited, and ends the run if that exit counts as a failure.
    pub fn ended(&self, end: ProcessEnd) {
        self.refresh();
        let now = self.stage.world().now();
        // Ports and stop signals only concern the main program of a node.
        let is_main = self.with_record(|process| process.subject == ProcessKind::Node);
        let node = if is_main { self.node() } else { None };
        // A node has no port if it had closed its listeners before a fault stopped it.
        let had_port = node.is_some_and(|node| !self.stage.world().was_stopped_without_port(node));
        let had_listening_peers = had_port && self.are_peers_listening();
        let overdue = node.and_then(|node| self.stage.context.faults.take_overdue_stop(node));
        self.with_record(|process| {
            let start = process.current_start(now);
            start.end = Some(end);
            start.had_listening_peers = had_listening_peers;
            start.overdue = overdue;
        });
        let evidence = &self.stage.context.evidence;
        let Some(failures) = evidence.failures_of_last_exit(self.index) else { return };
        if self.with_record(|process| verdict::survives_last_exit(process)) {
            // The run continues if the user has listed all these failures as known.
            evidence.report(failures);
        } else {
            evidence.end_with(failures);
        }
    }

    /// Returns the failures that an unsuccessful end would be, without recording it. `details` ends their witness.
    pub fn failures_of(&self, end: &ProcessEnd, details: &str) -> Vec<Failure> {
        let role = self.role();
        let witness = format!("{role} ended with {}{details}{}", end.exit, end.output);
        let violation = Violation::new("claim", format!("{role} exits with 0"), witness);
        self.with_record(|process| verdict::failures_of_exit(process, end, violation))
    }

    /// Returns the stage of the process.
    pub fn stage(&self) -> &Stage {
        &self.stage
    }

    /// Returns the name of the process.
    pub fn name(&self) -> String {
        self.with_record(|process| process.name.clone())
    }

    /// Returns the name that the process shares with its replicas.
    pub fn role(&self) -> String {
        self.with_record(|process| process.role.clone())
    }

    /// Returns whether the story has declared this error of the process.
    pub fn expects(&self, error: &str) -> bool {
        self.with_record(|process| process.expects(error))
    }

    /// Returns the line that says how to declare an error, after a line break. It is empty if the test cannot.
    pub fn how_to_expect(&self, error: &str) -> String {
        self.with_record(|process| process.how_to_expect(error))
    }

    /// Returns whether the process is a server, or one of the commands of a server's node.
    pub fn is_of_node(&self) -> bool {
        self.with_record(|process| !matches!(process.subject, ProcessKind::Client | ProcessKind::Command))
    }

    /// Returns whether a fault of its disk may explain that the process gives up now.
    pub fn has_disk_fault(&self) -> bool {
        matches!(self.prior_fault(), Some(PriorFault::Damage | PriorFault::DiskError))
    }

    /// Returns the role that the signatures of its failures have.
    pub fn identity_role(&self) -> String {
        self.with_record(|process| process.identity_role.clone())
    }

    /// Returns the node of the process, once that is known.
    pub fn node(&self) -> Option<NodeId> {
        self.with_record(|process| process.node)
    }

    /// Records that a descendant of the process has failed.
    pub fn child_ended(&self, child: ChildExit) {
        let record = ChildRecord { child, at: self.stage.world().now(), prior_fault: self.prior_fault() };
        self.with_record(|process| process.current_start(record.at).children.push(record));
    }

    /// Records that the script has dealt with the failure of this descendant.
    pub fn child_handled(&self, pid: i32) {
        self.with_record(|process| {
            let mut children = process.starts.last_mut().into_iter().flat_map(|start| &mut start.children);
            if let Some(record) = children.rfind(|record| record.child.pid == pid) {
                record.child.is_handled = true;
            }
        });
    }

    /// Sets the callback that reads the running process's last error. If the process gets stuck, that error becomes
    /// part of the failure's signature.
    pub fn read_last_error_with(&self, read: impl Fn() -> Option<String> + 'static) {
        self.stage.context.evidence.read_last_error_with(self.index, Box::new(read));
    }

    /// Ends the run because the process should have exited and did not.
    pub fn hangs(&self, hang: Hang) {
        self.refresh();
        self.stage.context.evidence.end_with(vec![hang.failure()]);
    }

    /// Returns whether all replicas of the process accept connections.
    fn are_peers_listening(&self) -> bool {
        let peers = self.stage.context.evidence.peers_of(self.index);
        peers.iter().all(|peer| peer.is_some_and(|node| self.stage.world().accepts_connections(node)))
    }

    /// Returns the fault that could explain an exit now.
    fn prior_fault(&self) -> Option<PriorFault> {
        match self.node() {
            Some(node) if self.stage.is_damaged(node) => Some(PriorFault::Damage),
            Some(node) if self.stage.world().had_disk_fault(node) => Some(PriorFault::DiskError),
            Some(node) if self.stage.context.faults.is_leaving(node) => Some(PriorFault::Removal),
            _ => self.stage.context.faults.actions().may_have_removed_member.then_some(PriorFault::Command),
        }
    }

    /// Updates the record of the running process from the current state of the simulation.
    fn refresh(&self) {
        let world = self.stage.world();
        let node = self.node();
        let now = world.now();
        let prior_fault = self.prior_fault();
        self.with_record(|process| {
            let is_main = process.subject == ProcessKind::Node;
            let start = process.current_start(now);
            start.lasted = now - start.at;
            start.has_listened = is_main && node.is_some_and(|node| world.has_listened(node));
            start.prior_fault = prior_fault;
        });
    }

    fn with_record<R>(&self, access: impl FnOnce(&mut Process) -> R) -> R {
        self.stage.context.evidence.with_process(self.index, access)
    }
}
