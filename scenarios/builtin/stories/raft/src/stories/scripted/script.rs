//! A server between scripted peers: how a scene starts it, sends to it, and waits for what it sends.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::Future;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::time::Duration;

use futures::future::{join_all, pending, select};
use stormglass_harness::Stage;
use stormglass_kit as kit;
use stormglass_raft::bugs::Bug;
use stormglass_raft::message::{
    AppendEntries, Configuration, Entry, Index, Outcome, Payload, ServerId, Term, TimeoutNow,
};
use stormglass_raft::protocol::{self, ReadProof};
use stormglass_raft::server::{self, ProposalQueue, StateMachine, Status, SubmitError};
use stormglass_sim::NodeId;
use stormglass_sim::chance::Stream;
use stormglass_sim::net::{Latency, LinkConfig, rpc};
use stormglass_sim::task::{JoinHandle, spawn};
use stormglass_sim::time::{Instant, sleep, timeout_at};

use super::peers::{Answers, Envelope, Peers, ReplyTo, SERVER, Sent, describe};

/// The time that a message takes.
pub(super) const LATENCY: Duration = Duration::from_millis(1);

/// More than the server needs to react to a message, if it writes to its disk at most once.
pub(super) const HOP: Duration = Duration::from_millis(6);

/// More than it needs for anything for which it waits for no timer.
pub(super) const MOMENT: Duration = Duration::from_millis(30);

pub(super) const HEARTBEAT: Duration = Duration::from_millis(200);

/// The timeout for replies. It ends between two heartbeats if the request was sent just after one.
pub(super) const PATIENCE: Duration = Duration::from_millis(500);

/// The shortest election timeout.
pub(super) const ELECTION: Duration = Duration::from_millis(1000);

/// A state machine whose state is all its commands, one after the other.
pub(super) struct Tape(Rc<RefCell<Vec<u8>>>);

impl StateMachine for Tape {
    fn apply(&mut self, _: Index, _: Term, command: &[u8]) -> Vec<u8> {
        self.0.borrow_mut().extend(command);
        Vec::new()
    }

    fn read(&self, _: &[u8]) -> Vec<u8> {
        Vec::new()
    }

    fn snapshot(&self) -> Vec<u8> {
        self.0.borrow().clone()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        self.0.replace(snapshot.to_vec());
        Ok(())
    }
}

/// Returns a log whose entries have these terms. Each command names its index and term.
pub(super) fn log(terms: &[Term]) -> Vec<Entry> {
    let command = |index, term| Payload::Command(vec![index as u8, term as u8].into());
    (1..).zip(terms).map(|(index, &term)| Entry { index, term, payload: command(index, term) }).collect()
}

pub(super) fn members(voters: &[ServerId], learners: &[ServerId]) -> Configuration {
    let set = |ids: &[ServerId]| ids.iter().copied().collect();
    Configuration { voters: set(voters), learners: set(learners), ..Configuration::default() }
}

/// Returns the request with the entries of `log` after the first `known`.
pub(super) fn append(term: Term, log: &[Entry], known: usize, commit: Index) -> AppendEntries {
    let (prev_index, prev_term) = log[..known].last().map_or((0, 0), |entry| (entry.index, entry.term));
    AppendEntries { term, prev_index, prev_term, entries: log[known..].to_vec(), commit, round: 1 }
}

/// The server of one scene, and its peers.
pub(super) struct Script {
    pub(super) stage: Stage,
    pub(super) draw: Stream,
    pub(super) queue: ProposalQueue,
    pub(super) peers: Rc<Peers>,
    pub(super) settings: protocol::Config,
    /// The state of the server's machine.
    pub(super) state: Rc<RefCell<Vec<u8>>>,
    /// The error with which the server has stopped.
    pub(super) error: Rc<RefCell<Option<server::Error>>>,
    pub(super) node: NodeId,
    peers_node: NodeId,
    /// The voters have the IDs from 1 to this one.
    pub(super) voters: u64,
}

/// Lets the server ask for pre-votes, after an election timeout that is not random.
pub(super) fn punctual(config: &mut server::Config<Tape>) {
    (config.protocol.election, config.protocol.pre_vote) = (ELECTION..=ELECTION, true);
}

/// Starts a new server, one of `voters`, and plays a scene with it. A reduced run may leave the scene out. Settings on
/// which most scenes must not depend are drawn.
pub(super) async fn play(
    stage: &Stage,
    name: &str,
    voters: u64,
    adjust: impl FnOnce(&mut server::Config<Tape>),
    scene: impl AsyncFnOnce(&Script),
) {
    if stage.step_enabled("scenes") {
        let script = start(stage, name, voters, Box::new(adjust));
        script.run(pin!(scene(&script))).await;
    }
}

/// What a scene changes in the configuration of the server under test, before the server starts.
type Adjust<'a> = Box<dyn FnOnce(&mut server::Config<Tape>) + 'a>;

/// Starts the server of a scene and its peers.
fn start(stage: &Stage, name: &str, voters: u64, adjust: Adjust<'_>) -> Script {
    let (world, draw) = (stage.world(), stage.world().stream(name));
    world.links(LinkConfig::with_latency(Latency::Constant(LATENCY)));
    let protocol = protocol::Config {
        election: ELECTION..=ELECTION * (1 + draw.below(2) as u32),
        pre_vote: draw.below(2) == 0,
        check_quorum: draw.below(2) == 0,
        heartbeat: HEARTBEAT,
        bugs: kit::planted_bugs::<Bug>(stage),
        ..protocol::Config::new(SERVER)
    };
    let (state, error, peers) = (Rc::<RefCell<Vec<u8>>>::default(), Rc::default(), Rc::<Peers>::default());
    // Two more than vote, so that some can be added.
    let addresses = (1..=voters + 2).map(|id| (id, format!("{name}-peers:7000"))).collect();
    let (shown, served) = (state.clone(), peers.clone());
    let mut config = server::Config::new(protocol, addresses, move || {
        shown.borrow_mut().clear();
        Tape(shown.clone())
    });
    (config.initial.voters, config.patience) = ((1..=voters).collect(), PATIENCE);
    config.trusts_empty_directory = true;
    adjust(&mut config);
    let (queue, settings) = (config.door.clone(), config.protocol.clone());
    let peers_node = world.node(&format!("{name}-peers"), move || {
        let serving = served.clone().serve(world);
        async move { drop(serving.await) }
    });
    let stopped: Rc<RefCell<Option<server::Error>>> = Rc::clone(&error);
    let node = world.node(name, move || {
        let (running, stopped) = (server::run(config.clone()), stopped.clone());
        async move { drop(stopped.replace(running.await.err())) }
    });
    let stage = stage.clone();
    Script { stage, draw, queue, peers, settings, state, error, node, peers_node, voters }
}

impl Script {
    /// Plays a scene once the server has started, and then stops the server and its peers.
    async fn run(&self, scene: Pin<&mut dyn Future<Output = ()>>) {
        sleep(MOMENT).await;
        select(scene, pin!(self.watch_heartbeats())).await;
        self.stage.world().crash(self.node);
        self.stage.world().crash(self.peers_node);
    }

    /// Checks that no member waits longer than a heartbeat interval for its leader, whatever else is on its way to it.
    async fn watch_heartbeats(&self) {
        let mut led_since = BTreeMap::new();
        loop {
            sleep(if led_since.is_empty() { HEARTBEAT / 2 } else { MOMENT }).await;
            let leading = self.queue.status().filter(|status| status.leads);
            let Configuration { voters, outgoing, learners } =
                leading.map(|status| status.configuration).unwrap_or_default();
            let now = self.stage.world().now();
            let others = voters.into_iter().chain(outgoing).chain(learners).filter(|&id| id != SERVER);
            led_since = others.map(|id| (id, led_since.get(&id).copied().unwrap_or(now))).collect();
            for (&id, &since) in &led_since {
                let silence = now - self.peers.heard(id).max(since);
                let claim = "each member hears from its leader in each heartbeat interval";
                self.stage
                    .claim(silence <= HEARTBEAT + MOMENT, claim, || format!("s{id} waited {silence:?}"));
            }
        }
    }

    /// Returns the value, or ends the run because there is none.
    pub(super) async fn require<T>(&self, value: Option<T>, claim: &str) -> T {
        if let Some(value) = value {
            return value;
        }
        self.claim(false, claim);
        pending().await
    }

    /// Checks a claim. The witness is the server's status, and the requests that wait.
    pub(super) fn claim(&self, holds: bool, claim: &str) {
        self.stage.claim(holds, claim, || match self.queue.status() {
            Some(status) => format!("{status:?}; {}", describe(&self.peers.inbox.borrow())),
            None => format!("the server is down: {:?}", self.error.borrow()),
        });
    }

    pub(super) async fn status(&self) -> Status {
        self.require(self.queue.status(), "the server keeps running").await
    }

    /// Cuts the server's power, and starts it again.
    pub(super) async fn restart(&self) {
        self.stage.world().power_off(self.node);
        self.stage.world().restart(self.node);
        sleep(MOMENT).await;
    }

    /// Sends a request of a peer. Returns the reply, if one comes in a moment.
    pub(super) async fn send<M: 'static>(&self, from: ServerId, message: M) -> Option<ReplyTo<M>>
    where
        Envelope<M>: rpc::Request,
    {
        let (world, envelope) = (self.stage.world(), Envelope { cluster: 0, from, to: SERVER, message });
        let address = format!("{}:7000", world.name(self.node));
        let call = async move { rpc::call(&address, &envelope, MOMENT).await.ok() };
        world.spawn_on(self.peers_node, call).await.ok()?
    }

    pub(super) async fn ask<M: 'static>(&self, from: ServerId, message: M) -> ReplyTo<M>
    where
        Envelope<M>: rpc::Request,
    {
        self.require(self.send(from, message).await, "a server answers requests without delay").await
    }

    /// Sends entries that the server must accept.
    pub(super) async fn feed(&self, from: ServerId, request: AppendEntries) {
        let last = request.prev_index + request.entries.len() as u64;
        let reply = self.ask(from, request).await;
        let claim = "a follower accepts entries that follow its log";
        self.stage
            .claim(reply.outcome == Outcome::Matched(last), claim, || format!("up to {last}: {reply:?}"));
    }

    /// Lets the server, a follower, win the next term, after its leader has asked it to campaign.
    pub(super) async fn elect(&self) {
        let Status { term, leader, .. } = self.status().await;
        self.send(leader.unwrap_or(2), TimeoutNow { term }).await;
        let ballots = (2..).zip(self.take(Sent::is_ballot));
        ballots.for_each(|(count, sent): (u64, Sent)| sent.vote(count <= self.voters / 2 + 1));
        sleep(HOP).await;
        self.claim(self.status().await.leads, "a candidate with a bare majority leads");
    }

    /// Makes the server the leader of term 2, with peers that have its log. They answer everything, except that peer 2
    /// then leaves entries to the story.
    pub(super) async fn lead(&self) {
        (2..=self.voters).for_each(|id| self.answers(id, Answers::All));
        self.feed(2, append(1, &[], 0, 0)).await;
        self.elect().await;
        sleep(HOP).await;
        self.answers(2, Answers::Heartbeats);
    }

    /// Sets what a peer answers without the story, including requests that wait.
    pub(super) fn answers(&self, id: ServerId, answers: Answers) {
        self.peers.answers.borrow_mut().insert(id, answers);
        self.take(|sent| sent.to == id).into_iter().for_each(|sent| self.peers.receive(sent));
    }

    /// Removes these requests from those that wait.
    pub(super) fn take(&self, is_wanted: impl Fn(&Sent) -> bool) -> Vec<Sent> {
        self.peers.inbox.borrow_mut().extract_if(.., |sent| is_wanted(sent)).collect()
    }

    /// Waits for such a request.
    pub(super) async fn next(
        &self,
        within: Duration,
        claim: &str,
        is_wanted: impl Fn(&Sent) -> bool,
    ) -> Sent {
        let position = || self.peers.inbox.borrow().iter().position(&is_wanted);
        let position = self.wait(within, claim, position).await;
        self.peers.inbox.borrow_mut().remove(position)
    }

    /// Returns the only such request that the server has sent after a hop.
    pub(super) async fn only(&self, claim: &str, is_wanted: impl Fn(&Sent) -> bool) -> Sent {
        sleep(HOP).await;
        let mut sent = self.take(is_wanted);
        self.stage.claim(sent.len() == 1, claim, || describe(&sent));
        self.require(sent.pop(), claim).await
    }

    /// Checks that no such request waits, or arrives in this time.
    pub(super) async fn none(&self, during: Duration, claim: &str, is_unwanted: impl Fn(&Sent) -> bool) {
        sleep(during).await;
        let sent = self.take(is_unwanted);
        self.stage.claim(sent.is_empty(), claim, || describe(&sent));
    }

    /// Waits until a heartbeat round has begun, so that no timer of the leader is due for a while.
    pub(super) async fn next_round(&self) {
        let last = self.peers.round.get();
        let has_begun = || (self.peers.round.get() != last).then_some(());
        self.wait(HEARTBEAT + MOMENT, "a leader sends heartbeats", has_begun).await;
        sleep(HOP).await;
    }

    async fn wait<T>(&self, within: Duration, claim: &str, find: impl Fn() -> Option<T>) -> T {
        let deadline = Instant::now() + within;
        while find().is_none() && timeout_at(deadline, self.peers.arrival.notified()).await.is_ok() {}
        self.require(find(), claim).await
    }

    /// Proposes commands of these lengths together. Returns the index of the last.
    pub(super) async fn propose(&self, lengths: &[usize]) -> Index {
        let mut results = join_all(lengths.iter().map(|&length| self.queue.propose(vec![7; length]))).await;
        let claim = "a leader accepts commands";
        self.stage.claim(results.iter().all(Result::is_ok), claim, || format!("{results:?}"));
        self.require(results.pop().and_then(Result::ok), claim).await.0
    }

    /// Begins a call without waiting for its end.
    pub(super) fn begin<F>(&self, call: impl FnOnce(ProposalQueue) -> F) -> JoinHandle<F::Output>
    where
        F: Future<Output: 'static> + 'static,
    {
        spawn(call(self.queue.clone()))
    }

    pub(super) fn read(&self, proof: ReadProof) -> JoinHandle<Result<Vec<u8>, SubmitError>> {
        self.begin(|queue| async move { queue.read(Vec::new(), proof).await })
    }

    /// Returns the error of a call, if it has failed after a hop.
    pub(super) async fn error_of<T: 'static, E: 'static>(&self, call: JoinHandle<Result<T, E>>) -> Option<E> {
        sleep(HOP).await;
        if call.is_finished() { call.await.ok()?.err() } else { None }
    }

    /// Checks that a call has succeeded after a few round trips.
    pub(super) async fn succeeds<T: 'static, E: 'static>(&self, call: JoinHandle<Result<T, E>>, claim: &str) {
        sleep(HOP * 2).await;
        let has_succeeded = call.is_finished() && matches!(call.await, Ok(Ok(_)));
        self.claim(has_succeeded, claim);
    }

    /// Checks that a call still waits after a few round trips.
    pub(super) async fn waits<T: 'static>(&self, call: &JoinHandle<T>, claim: &str) {
        sleep(HOP * 2).await;
        self.claim(!call.is_finished(), claim);
    }
}
