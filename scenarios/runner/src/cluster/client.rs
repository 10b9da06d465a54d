//! The clients of a cluster test in Rust: each passes generated operations to the user's function.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::NodeId;
use stormglass_sim::time::sleep;

use super::caller::{CallLimits, Caller, UserFunctions};
use super::engine::{
    Adapter, CatchUp, ErrorSource, OpEnding, OpMeter, ProbeEnd, ProbeLog, Purpose, RehearsalStep,
};
use super::workload::erased::AnyOp;
use super::workload::{ActiveWorkload, OperationClass};
use crate::Stage;
use crate::faults::membership::MemberStatus;
use crate::recovery::{Attempt, Probe, ProbeOp, RequestClass};
use crate::support::SmallRng;
use crate::workloads::generator::Bias;

/// The pause between a client's attempts to get its first answer.
const STARTUP_PAUSE: Duration = Duration::from_millis(100);

/// The longest timeout of a request in `survey`. It is short, because the storm waits for these requests.
const SURVEY_TIMEOUT: Duration = Duration::from_millis(250);

/// The share of operations before which a client switches to the next server. A client that kept to a working server
/// would rarely meet one that has been deposed.
const SWITCH_PERCENT: u64 = 50;

/// What the clients of a run share.
pub(super) struct ClientSetup {
    pub(super) stage: Stage,
    pub(super) meter: Rc<OpMeter>,
    pub(super) workload: ActiveWorkload,
    pub(super) functions: Rc<UserFunctions>,
    /// The servers that clients talk to.
    pub(super) servers: Vec<NodeId>,
    /// How long final reads may still wait for a replica that lags.
    pub(super) catch_up: CatchUp,
    pub(super) deadline: Duration,
    /// The usual timeout of a request.
    pub(super) timeout: Duration,
}

pub(super) struct RustClient {
    shared: Rc<ClientSetup>,
    pub(super) name: String,
    /// The index of the server that it talks to.
    server: usize,
    caller: Caller,
    /// Why its latest operation had no reply, if it had none.
    pub(super) last_error: Rc<RefCell<Option<String>>>,
}

impl RustClient {
    /// Creates the client with this number, from 1. Clients begin at different servers.
    pub(super) fn new(shared: &Rc<ClientSetup>, number: u64) -> Self {
        shared.meter.choose_among(&shared.servers);
        RustClient {
            shared: shared.clone(),
            name: format!("c{number}"),
            server: (number as usize - 1) % shared.servers.len(),
            caller: Caller::new(shared.functions.clone()),
            last_error: Rc::default(),
        }
    }

    /// Repeats a read until it is answered. The storm waits for that, so servers need no test of their readiness.
    pub(super) async fn wait_for_answer(&mut self, limit: Duration) {
        let stream = self.shared.stage.world().stream("workload/probes");
        loop {
            let bias = Bias { read_percent: Some(100), ..Bias::default() };
            let read = self.final_reads().into_iter().next();
            let op = read.unwrap_or_else(|| self.next(stream.next_u64(), bias));
            if self.perform(&op, limit).await.is_answer() {
                return;
            }
            sleep(STARTUP_PAUSE).await;
        }
    }

    /// Sends each server a read and a write before the first fault, to find out how many serve them. Those that answer
    /// are asked again, so that two successive leaders do not count as two working servers.
    pub(super) async fn survey(&mut self, limit: Duration) {
        let (mut rng, limit) = (SmallRng(0), limit.min(SURVEY_TIMEOUT));
        let purpose = Purpose::Probe(ProbeLog::InHistory);
        for task in [ProbeOp::Read, ProbeOp::Write] {
            let mut working = self.members();
            for _round in 0..2 {
                if working.len() < 2 {
                    break;
                }
                for server in std::mem::take(&mut working) {
                    let op = self.shared.workload.generator.borrow_mut().probe(&task, rng.below(u64::MAX));
                    // `step_enabled` is false if shrinking has left this request out.
                    if let Some(op) = op
                        && self.shared.stage.step_enabled("operations/survey")
                        && self.send(&op, Some(server), purpose, limit).await.is_answer()
                    {
                        working.push(server);
                    }
                }
            }
        }
    }

    /// Returns the indices of the servers that clients know of. They learn of a change only when it is complete.
    fn members(&self) -> Vec<usize> {
        let (member_list, servers) = (self.shared.stage.context().faults.member_list(), &self.shared.servers);
        let is_listed =
            |server| matches!(member_list.status(server), MemberStatus::Member | MemberStatus::Leaving);
        (0..servers.len()).filter(|index| is_listed(servers[*index])).collect()
    }

    fn switch_to_next_server(&mut self) {
        let members = self.members();
        self.server = members.iter().copied().find(|at| *at > self.server).unwrap_or(members[0]);
    }

    /// Performs an operation on the server with the index `only`, or else on the first that does not refuse it. The
    /// history gets one call and its end. The meter gets the request to each server, and then the whole operation.
    async fn send(&mut self, op: &AnyOp, only: Option<usize>, purpose: Purpose, limit: Duration) -> OpEnding {
        let shared = self.shared.clone();
        let (world, meter, history) = (shared.stage.world(), &shared.meter, &shared.workload.history);
        let host = world.id(&self.name).expect("a client has a node");
        let (call, called_at) = (history.call(&self.name, op, purpose), world.now());
        let members = self.members();
        if !members.contains(&self.server) {
            self.switch_to_next_server();
        }
        let mut tries_left = if only.is_some() { 1 } else { members.len() };
        let OperationClass { name, access, large_bytes } = history.classify(op);
        let (during, ending, error_source) = (called_at..called_at, OpEnding::Unknown, ErrorSource::Program);
        // The latest request, as the meter wants it.
        let mut request = Attempt { name, access, large_bytes, during, ending, error: None, error_source };
        // The short `limit` of an abandoned call must not cut off `connect`, or the server would be blamed.
        let connect = if purpose == Purpose::Workload { limit.max(shared.timeout) } else { limit };
        loop {
            let index = only.unwrap_or(self.server);
            let (server, sent_at) = (shared.servers[index], world.now());
            let result =
                self.caller.call(index as u64 + 1, op.clone(), CallLimits { connect, reply: limit }).await;
            history.set_session(call, self.caller.latest_session);
            (request.ending, request.error) = match result {
                Ok(reply) => {
                    shared.stage.context().evidence.show_answer_of(server);
                    if purpose.is_checked() {
                        shared.workload.generator.borrow_mut().note_reply(&self.name, op, &reply);
                    }
                    (history.answer(call, op, reply), None)
                }
                Err(error) => {
                    request.error_source = error.source;
                    (error.ending, Some(format!("server {} {}", index + 1, error.what)))
                }
            };
            request.during = sent_at..world.now();
            self.last_error.borrow_mut().clone_from(&request.error);
            meter.add_request_and_readiness(host, server, &request);
            if request.error.is_some() && only.is_none() {
                meter.note_failure(server, &request);
                self.switch_to_next_server();
            }
            tries_left -= 1;
            // Only an operation that has certainly had no effect may be tried on another server.
            if request.error.is_none() || request.ending != OpEnding::Failed {
                break;
            } else if tries_left == 0 {
                history.fail(call);
                break;
            }
        }
        // The failure of one chosen server says nothing about the client or the key.
        if only.is_none() || request.ending.is_answer() {
            request.during.start = called_at;
            meter.add_operation(&self.name, &request);
        }
        request.ending
    }
}

impl Adapter for RustClient {
    type Op = AnyOp;

    fn next(&mut self, random: u64, bias: Bias) -> AnyOp {
        // Inverting `random` keeps this choice apart from the generator's.
        if !bias.keeps_server && SmallRng(!random).percent(SWITCH_PERCENT) {
            self.switch_to_next_server();
        }
        self.shared.workload.generator.borrow_mut().next(&self.name, random, bias)
    }

    fn note_unknown(&mut self, _: &AnyOp) {
        self.shared.workload.generator.borrow_mut().note_unknown();
    }

    fn final_reads(&self) -> Vec<AnyOp> {
        let workload = &self.shared.workload;
        workload.final_reads.clone().unwrap_or_else(|| workload.generator.borrow().final_reads())
    }

    fn continuation(&self, read: &AnyOp) -> Option<AnyOp> {
        self.shared.workload.generator.borrow().continuation(&self.name, read)
    }

    fn should_read_again(&self, read: &AnyOp) -> bool {
        let ClientSetup { workload, catch_up, stage, deadline, .. } = &*self.shared;
        if !workload.generator.borrow().is_behind(&self.name, read) && !workload.history.is_behind(&self.name)
        {
            return false;
        }
        // An unfair schedule may be what keeps the replica behind.
        stage.use_fair_schedule();
        let has_time = catch_up.has_time(stage.world().now(), *deadline);
        if !has_time {
            workload.history.untyped.note_overdue();
        }
        has_time
    }

    async fn perform(&mut self, op: &AnyOp, limit: Duration) -> OpEnding {
        self.send(op, None, Purpose::Workload, limit).await
    }

    fn class_of(&self, op: &AnyOp) -> RequestClass {
        let OperationClass { name, access, large_bytes } = self.shared.workload.history.classify(op);
        access.class(name, large_bytes)
    }

    fn op_of_probe(&mut self, probe: &Probe, random: u64) -> Option<AnyOp> {
        let op = self.shared.workload.generator.borrow_mut().probe(&probe.task, random);
        if op.is_none() {
            // Tell the check of the recovery that the workload has no such operation.
            self.shared.meter.with(|availability| availability.skip(probe));
        }
        op
    }

    async fn probe(&mut self, probe: &Probe, op: &AnyOp, keep: ProbeLog, limit: Duration) -> ProbeEnd {
        let node = probe.server.as_ref().and_then(|name| self.shared.stage.world().id(name));
        let only = self.shared.servers.iter().position(|server| Some(*server) == node);
        let ending = self.send(op, only, Purpose::Probe(keep), limit).await;
        let ok = ending.is_answer();
        let history = &self.shared.workload.history;
        let step = self.shared.stage.context().is_rehearsal().then(|| {
            let request = match history.describe_latest(&self.name) {
                Some(with_reply) if ok => with_reply,
                _ => history.classify(op).name,
            };
            RehearsalStep { request, answer: self.last_error.borrow().clone().unwrap_or_default(), ok }
        });
        ProbeEnd { ending, step }
    }
}
