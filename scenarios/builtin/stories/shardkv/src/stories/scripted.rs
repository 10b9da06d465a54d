//! What scripted stories share: a network without surprises, the requests that a node has sent, and requests by hand.

use std::cell::{Cell, RefCell};
use std::fmt::Debug;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::rsm::{self, Reply, decode};
use stormglass_harness::Stage;
use stormglass_shardkv::message::{Content, Freeze, Gid, Num, Part, Shard, StepResult};
use stormglass_sim::net::rpc::Request;
use stormglass_sim::net::{Fate, Latency, LinkConfig, Rule};
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World};

use super::admin::millis;
use super::client::Client;
use super::cluster::{Cluster, Member, prompt};
use super::plan::Plan;

/// The time of a request and its reply.
pub(super) const ROUND_TRIP: Duration = Duration::from_millis(10);

/// Runs a script on a network that loses nothing, once every group has a leader and the store, if there is one, has the first
/// configuration.
pub(super) async fn scripted(stage: &Stage, plan: Plan, script: impl AsyncFnOnce(Client) + 'static) {
    let cluster = Cluster::new(stage, plan);
    stage.world().links(LinkConfig::with_latency(Latency::Constant(ROUND_TRIP / 2)));
    cluster.script("admin", |client| async move {
        let cluster = client.cluster.clone();
        if cluster.store.is_some() {
            cluster.controller().init(&cluster.first()).await;
        } else {
            client.perform("controller's election", cluster.elected(&cluster.controllers)).await;
        }
        for gid in &cluster.plan.groups {
            client.perform(format!("election in group {gid}"), cluster.elected(&cluster.group(*gid))).await;
        }
        script(client).await;
    });
    cluster.finish(Duration::from_secs(200)).await;
}

/// Checks a result.
pub(super) fn expect<T: PartialEq + Debug>(stage: &Stage, claim: &str, found: T, expected: T) {
    stage.claim(found == expected, claim, || format!("{found:?} instead of {expected:?}"));
}

/// Runs an operation, and checks how long it takes.
pub(super) async fn within<T>(
    client: &Client,
    most: Duration,
    claim: &str,
    work: impl Future<Output = T>,
) -> T {
    let start = client.world().now();
    let result = client.perform(format!("operation under the claim \"{claim}\""), work).await;
    let took = client.world().now() - start;
    client
        .stage()
        .claim(took <= most, claim, || format!("it took {took:?}, and at most {most:?} are expected"));
    result
}

/// Waits until a condition holds.
pub(super) async fn until(condition: impl Fn() -> bool) {
    while !condition() {
        sleep(ROUND_TRIP / 3).await;
    }
}

impl Cluster {
    /// Waits until all these servers know a leader that has committed its whole log.
    pub(super) async fn elected(&self, members: &[Member]) {
        let is_ready = |member: &Member| {
            let status = member.queue.status();
            status.is_some_and(|it| it.leader.is_some() && it.commit > 0 && it.commit == it.last_index)
        };
        while !members.iter().all(is_ready) {
            sleep(self.plan.heartbeat / 5).await;
        }
    }

    /// Returns the number of requests of this type so far.
    pub(super) fn requests(&self, kind: &str) -> u64 {
        self.world.counters().kinds.get(kind).map_or(0, |tally| tally.messages)
    }

    /// Checks that at most `most` requests of this type were sent since there were `before`.
    pub(super) fn check_requests(&self, claim: &str, kind: &str, before: u64, most: u64) {
        let sent = self.requests(kind) - before;
        self.stage
            .claim(sent <= most, claim, || format!("{sent} requests of type {kind}; the limit is {most}"));
    }

    /// Starts work on a node of its own.
    pub(super) fn meanwhile<T: 'static>(
        &self,
        name: &str,
        work: impl AsyncFnOnce(Client) -> T + 'static,
    ) -> Work<T> {
        let result = Rc::new(Cell::new(None));
        let stored = result.clone();
        let node = self.script(name, |client| async move { stored.set(Some(work(client).await)) });
        Work { node, result }
    }

    /// Sends a request to a group until its leader answers.
    pub(super) async fn ask<T, R: Request<Reply = Reply<T>>>(&self, gid: Gid, request: &R) -> T {
        let answer = rsm::Client::new(self.addresses(gid)).read(request, prompt()).await;
        answer.expect("there is no total timeout")
    }

    /// Freezes a shard, and returns all its parts.
    pub(super) async fn freeze(&self, gid: Gid, shard: Shard, num: Num) -> Vec<Part> {
        let (mut parts, mut from) = (Vec::new(), 0);
        loop {
            let part = match self.ask(gid, &Freeze { shard, num, from }).await {
                StepResult::Done(part) if (1..=self.plan.limits.part).contains(&part.bytes.len()) => part,
                other => {
                    let witness = format!("group {gid} answered {other:?} for byte {from} of shard {shard}");
                    self.stage.fail("a frozen shard is read in parts that keep their limit", witness);
                    return std::future::pending().await;
                }
            };
            from += part.bytes.len() as u64;
            let is_last = from >= part.total;
            parts.push(part);
            if is_last {
                return parts;
            }
        }
    }

    /// Freezes a shard, and returns its content.
    pub(super) async fn freeze_and_read(&self, gid: Gid, shard: Shard, num: Num) -> Content {
        let bytes: Vec<u8> =
            self.freeze(gid, shard, num).await.into_iter().flat_map(|part| part.bytes).collect();
        decode(&bytes).expect("the parts of a shard make its content")
    }
}

/// Work on another node.
pub(super) struct Work<T> {
    pub(super) node: NodeId,
    result: Rc<Cell<Option<T>>>,
}

impl<T> Work<T> {
    /// Waits for the end of the work.
    pub(super) async fn result(self) -> T {
        loop {
            if let Some(result) = self.result.take() {
                return result;
            }
            sleep(millis(10)).await;
        }
    }
}

/// A request as it was sent.
pub(super) struct Message {
    pub(super) to: NodeId,
    pub(super) kind: String,
    payload: Vec<u8>,
}

impl Message {
    /// Returns the request, if it has this type.
    pub(super) fn read<R: Request>(&self) -> Option<R> {
        (self.kind == R::NAME).then(|| decode(&self.payload).ok()).flatten()
    }
}

/// The requests that a client has sent, including those that were lost.
pub(super) struct Sent(Rc<RefCell<Vec<Message>>>);

impl Sent {
    /// Records the requests of a client's node from now on.
    pub(super) fn by(client: &Client) -> Sent {
        Sent::by_node(
            client.world(),
            client.world().id(client.name()).expect("a client has the name of its node"),
        )
    }

    /// Records the requests of a node from now on.
    pub(super) fn by_node(world: World, node: NodeId) -> Sent {
        let messages = Rc::<RefCell<Vec<Message>>>::default();
        let recorded = messages.clone();
        // A rule that selects no message.
        world.rule(Rule::new(Fate::Drop).from(node).matching(move |message| {
            let (kind, payload) = (message.kind.to_owned(), message.payload.to_vec());
            recorded.borrow_mut().push(Message { to: message.to, kind, payload });
            false
        }));
        Sent(messages)
    }

    /// Returns the number of requests since they were last taken.
    pub(super) fn count(&self) -> usize {
        self.0.borrow().len()
    }

    /// Returns the requests since they were last taken.
    pub(super) fn take(&self) -> Vec<Message> {
        self.0.take()
    }
}
