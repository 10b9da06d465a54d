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
pub(super) struct ClientSetup<C, Op, Reply> {
    pub(super) stage: Stage,
    pub(super) meter: Rc<OpMeter>,
    pub(super) workload: ActiveWorkload<Op, Reply>,
    pub(super) functions: Rc<UserFunctions<C, Op, Reply>>,
    /// The servers that clients talk to.
    pub(super) servers: Vec<NodeId>,
    /// How long final reads may still wait for a replica that lags.
    pub(super) catch_up: CatchUp,
    pub(super) deadline: Duration,
    /// The usual timeout of a request.
    pub(super) timeout: Duration,
}

pub(super) struct RustClient<C, Op, Reply> {
    shared: Rc<ClientSetup<C, Op, Reply>>,
    pub(super) name: String,
    /// The index of the server that it talks to.
    server: usize,
    caller: Caller<C, Op, Reply>,
    /// Why its latest operation had no reply, if it had none.
    pub(super) last_error: Rc<RefCell<Option<String>>>,
}

impl<C: 'static, Op: Clone + 'static, Reply: 'static> RustClient<C, Op, Reply> {
    /// Creates the client with this number, from 1. Clients begin at different servers.
    pub(super) fn new(shared: &Rc<ClientSetup<C, Op, Reply>>, number: u64) -> Self {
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
    async fn send(&mut self, op: &Op, only: Option<usize>, purpose: Purpose, limit: Duration) -> OpEnding {
        let shared = self.shared.clone();
        let (world, meter, history) = (shared.stage.world(), &shared.meter, &shared.workload.history);
        let host = world.id(&self.name).expect("a client has a node");
        let (call, called_at) = (history.call(&self.name, op, purpose), world.now());
        let members = self.members();
        if !members.contains(&self.server) {
            self.switch_to_next_server();
        }
        let mut tries_left = if only.is_some() { 1 } else { members.len() };
        let mut error_source = ErrorSource::Program;
        // The short `limit` of an abandoned call must not cut off `connect`, or the server would be blamed.
        let connect = if purpose == Purpose::Workload { limit.max(shared.timeout) } else { limit };
        let ending = loop {
            let index = only.unwrap_or(self.server);
            let (server, sent_at) = (shared.servers[index], world.now());
            let result =
                self.caller.call(index as u64 + 1, op.clone(), CallLimits { connect, reply: limit }).await;
            history.set_session(call, self.caller.latest_session);
            let error = match result {
                Ok(reply) => {
                    self.last_error.replace(None);
                    shared.stage.context().evidence.show_answer_of(server);
                    if purpose.is_checked() {
                        shared.workload.generator.borrow_mut().note_reply(&self.name, op, &reply);
                    }
                    let ending = history.answer(call, op, reply);
                    let request = self.attempt(op, sent_at, ending, error_source);
                    meter.add_request_and_readiness(host, server, &request);
                    break ending;
                }
                Err(error) => error,
            };
            self.last_error.replace(Some(format!("server {} {}", index + 1, error.what)));
            error_source = error.source;
            let request = self.attempt(op, sent_at, error.ending, error_source);
            meter.add_request_and_readiness(host, server, &request);
            if only.is_none() {
                meter.note_failure(server, &request);
                self.switch_to_next_server();
            }
            tries_left -= 1;
            // Only an operation that has certainly had no effect may be tried on another server.
            if error.ending != OpEnding::Failed {
                break error.ending;
            } else if tries_left == 0 {
                history.fail(call);
                break OpEnding::Failed;
            }
        };
        // The failure of one chosen server says nothing about the client or the key.
        if only.is_none() || ending.is_answer() {
            meter.add_operation(&self.name, &self.attempt(op, called_at, ending, error_source));
        }
        ending
    }

    /// Describes for the meter a request or an operation that has just ended.
    fn attempt(&self, op: &Op, since: Duration, ending: OpEnding, error_source: ErrorSource) -> Attempt {
        let error = self.last_error.borrow().clone();
        let OperationClass { name, access, large_bytes } = self.shared.workload.history.classify(op);
        let during = since..self.shared.stage.world().now();
        Attempt { name, access, large_bytes, during, ending, error, error_source }
    }
}

impl<C: 'static, Op: Clone + 'static, Reply: 'static> Adapter for RustClient<C, Op, Reply> {
    type Op = Op;

    fn next(&mut self, random: u64, bias: Bias) -> Op {
        // Inverting `random` keeps this choice apart from the generator's.
        if !bias.keeps_server && SmallRng(!random).percent(SWITCH_PERCENT) {
            self.switch_to_next_server();
        }
        self.shared.workload.generator.borrow_mut().next(&self.name, random, bias)
    }

    fn note_unknown(&mut self, _: &Op) {
        self.shared.workload.generator.borrow_mut().note_unknown();
    }

    fn final_reads(&self) -> Vec<Op> {
        let workload = &self.shared.workload;
        workload.final_reads.clone().unwrap_or_else(|| workload.generator.borrow().final_reads())
    }

    fn continuation(&self, read: &Op) -> Option<Op> {
        self.shared.workload.generator.borrow().continuation(&self.name, read)
    }

    fn should_read_again(&self, read: &Op) -> bool {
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

    async fn perform(&mut self, op: &Op, limit: Duration) -> OpEnding {
        self.send(op, None, Purpose::Workload, limit).await
    }

    fn class_of(&self, op: &Op) -> RequestClass {
        let OperationClass { name, access, large_bytes } = self.shared.workload.history.classify(op);
        access.class(name, large_bytes)
    }

    fn op_of_probe(&mut self, probe: &Probe, random: u64) -> Option<Op> {
        let op = self.shared.workload.generator.borrow_mut().probe(&probe.task, random);
        if op.is_none() {
            // Tell the check of the recovery that the workload has no such operation.
            self.shared.meter.with(|availability| availability.skip(probe));
        }
        op
    }

    async fn probe(&mut self, probe: &Probe, op: &Op, keep: ProbeLog, limit: Duration) -> ProbeEnd {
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
