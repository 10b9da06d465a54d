//! The way of a clerk to the server that answers for a key. A detour or a needless pause makes no result wrong.

use std::time::Duration;

use futures::future::join;
use stormglass_base::retry::{Backoff, Retry};
use stormglass_base::rsm::decode;
use stormglass_harness::{Stage, Story};
use stormglass_shardkv::bugs::Bugs;
use stormglass_shardkv::client::{ChangeOutcome, Clerk};
use stormglass_shardkv::message::{ConfigChange, Delete, Freeze, Get, Gid, Install, Write};
use stormglass_sim::net::rpc::{self, Request, Server};
use stormglass_sim::net::{Fate, Rule};
use stormglass_sim::time::sleep;

use super::admin::{Operator, millis};
use super::client::Client;
use super::cluster::{Cluster, REPLY, prompt};
use super::plan::Plan;
use super::scripted::{Sent, expect, scripted, until};

/// The shortest pause of the clerks in these stories. It is longer than all messages of an operation together.
const PAUSE: Duration = Duration::from_millis(500);

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "shardkv/routes",
            "A clerk finds a shard without detours, even half-way through a change",
            routes,
        )
        .requires_fair_schedule(),
        Story::new(
            "shardkv/leader_search",
            "A clerk backs off after it has tried all servers of a group, and no sooner",
            leader_search,
        )
        .requires_fair_schedule(),
        Story::new(
            "shardkv/new_address",
            "Clerks follow a group that comes back at another address",
            new_address,
        )
        .requires_fair_schedule(),
    ]
}

/// The most that an operation may cost.
#[derive(Debug, Clone, Copy)]
struct Route {
    /// Requests to groups.
    requests: usize,
    /// Reads of the store. A look at the current and the next configuration takes two.
    reads: usize,
    pauses: u32,
}

/// The clerk knows the group.
const DIRECT: Route = Route { requests: 1, reads: 0, pauses: 0 };

/// One request has no result, and the clerk looks at the configurations once.
const ONE_LOOK: Route = Route { requests: 2, reads: 2, pauses: 0 };

/// Measures the operations of a node.
struct Meter {
    cluster: Cluster,
    sent: Sent,
}

impl Meter {
    fn new(client: &Client) -> Meter {
        Meter { cluster: client.cluster.clone(), sent: Sent::by(client) }
    }

    /// Creates a clerk whose pauses can be told from its messages.
    fn clerk(&self) -> Clerk {
        self.cluster
            .clerk_with_retry(Retry { backoff: Backoff { first: PAUSE * 2, most: PAUSE * 2 }, ..prompt() })
    }

    async fn check<T>(&self, what: &str, most: Route, operation: impl Future<Output = T>) {
        let Cluster { stage, world, store, .. } = &self.cluster;
        self.sent.take();
        let start = world.now();
        operation.await;
        let (took, sent) = (world.now() - start, self.sent.take());
        let reads = sent.iter().filter(|request| Some(request.to) == *store).count();
        let requests = sent.len() - reads;
        let holds = requests <= most.requests && reads <= most.reads && took < PAUSE * (1 + 2 * most.pauses);
        stage.claim(holds, "a clerk makes no needless request and no needless pause", || {
            format!("{what} took {requests} requests, {reads} reads and {took:?}; the limit is {most:?}")
        });
    }
}

/// Groups 2 and 3 join. One shard moves at once, the others only later, and group 3 is down until then.
async fn routes(stage: Stage) {
    let plan = Plan { groups: vec![1, 2, 3], shards: 6, ..Plan::store() }.members(1);
    scripted(&stage, plan, async |client| {
        let (cluster, meter, keys) = (client.cluster.clone(), Meter::new(&client), client.keys());
        let next = cluster.first().after(&ConfigChange::Join(cluster.named(&[2, 3])), Bugs::NONE, 0);
        let owners = next.expect("the groups are new").shards;
        let nth = |gid: Gid, n| (0..6).filter(|shard| owners[*shard] == gid).nth(n).unwrap_or_default();
        let (moved, late, stranded) = (nth(2, 0), nth(2, 1), nth(3, 0));

        let mut old = meter.clerk();
        meter.check("a first write", ONE_LOOK, old.set(&keys[moved], "a")).await;
        meter.check("a second write", DIRECT, old.append(&keys[moved], "b")).await;

        cluster.shut(3);
        let others = Rule::new(Fate::Drop)
            .kind("Freeze")
            .matching(move |sent| decode::<Freeze>(sent.payload).is_ok_and(|freeze| freeze.shard != moved));
        let others = cluster.world.rule(others);
        let change = cluster.meanwhile("boss", async |client| Operator::new(client).join(&[2, 3]).await);
        let arrived = || cluster.probe.ghost(|ghost| ghost.serving(moved)) == Some(Some(2));
        client.perform("first shard", until(arrived)).await;

        let back = Route { pauses: 1, ..ONE_LOOK };
        meter.check("a get of a shard that has moved", ONE_LOOK, old.get(&keys[moved])).await;
        meter.check("a write to that shard", DIRECT, old.append(&keys[moved], "c")).await;
        let get = client.perform("get of a shard that its old group still serves", old.get(&keys[stranded]));
        meter.check("a get of a shard whose next group is down", back, get).await;
        let mut new = meter.clerk();
        meter.check("a first get of a shard that has moved", ONE_LOOK, new.get(&keys[moved])).await;
        meter.check("a get of a shard that has yet to move", back, new.get(&keys[late])).await;

        cluster.world.remove_rule(others);
        cluster.restart(3);
        expect(&cluster.stage, "a possible change is made", change.result().await, ChangeOutcome::Changed);
        let mut last = meter.clerk();
        meter.check("a first get", Route { reads: 2, ..DIRECT }, last.get(&keys[moved])).await;
        Operator::new(client.second()).change(&ConfigChange::Move(moved, 3)).await;
        meter.check("a get after a move", ONE_LOOK, last.get(&keys[moved])).await;
        meter.check("a get of another shard", DIRECT, last.get(&keys[late])).await;

        // The store's clerk repeats a lost read, and the answer to the other one is not thrown away.
        let store = cluster.store.expect("the plan has a store");
        cluster.world.rule(Rule::new(Fate::Drop).to(store).first(1));
        let most = Route { reads: 3, ..DIRECT };
        meter.check("a first get with a lost read", most, meter.clerk().get(&keys[late])).await;
    })
    .await;
}

/// New clerks use a group of one server and three groups of three. Then one of these is down for a while.
async fn leader_search(stage: Stage) {
    let plan = Plan { groups: vec![1, 2, 3, 4], single: Some(1), shards: 4, ..Plan::store() };
    scripted(&stage, plan, async |mut client| {
        let (cluster, meter, keys) = (client.cluster.clone(), Meter::new(&client), client.keys());
        Operator::new(client.second()).join(&[2, 3, 4]).await;
        for _ in client.steps(0..6) {
            let mut clerk = meter.clerk();
            for (nth, key) in keys.iter().enumerate() {
                // A follower names the leader.
                let most = Route { reads: if nth == 0 { 2 } else { 0 }, ..ONE_LOOK };
                meter.check("a first get in a group", most, clerk.get(key)).await;
                meter.check("a second get in a group", DIRECT, clerk.get(key)).await;
            }
        }
        let gid = cluster.probe.ghost(|ghost| ghost.serving(3)).flatten().unwrap_or_default();
        cluster.shut(gid);
        let outage = async {
            sleep(millis(2000)).await;
            // Three requests and two reads between two pauses, which after four shorter ones last at least 100 ms.
            let (sent, most) = (meter.sent.count(), 5 * (4 + 20 + 1));
            cluster.stage.claim(sent <= most, "a clerk pauses while no server answers", || {
                format!("it sent {sent} requests in 2 s, and at most {most} are expected")
            });
            cluster.restart(gid);
        };
        join(client.append(&keys[3]), outage).await;
        client.get(&keys[3]).await;
    })
    .await;
}

/// Group 2 is first reached through a proxy. It leaves, the proxy ends, and it joins with its own address.
async fn new_address(stage: Stage) {
    let plan = Plan { groups: vec![1, 2], shards: 2, ..Plan::store() }.members(1);
    scripted(&stage, plan, async |mut client| {
        let (cluster, keys) = (client.cluster.clone(), client.keys());
        let proxy = cluster.world.node("proxy", || async {
            let mut server = Server::bind("0.0.0.0:7000").await.expect("the port is free");
            forward::<Get>(&mut server);
            forward::<Write>(&mut server);
            forward::<Freeze>(&mut server);
            forward::<Install>(&mut server);
            forward::<Delete>(&mut server);
            _ = server.serve().await;
        });
        let operator = Operator::new(client.second());
        operator.change(&ConfigChange::Join([(2, vec!["proxy:7000".into()])].into())).await;
        client.check_and_append(&keys).await;
        operator.leave(&[2]).await;
        cluster.world.crash(proxy);
        operator.join(&[2]).await;
        client.check_and_append(&keys).await;
        // The group changes its address without leaving, and receives a shard at the new one.
        operator.change(&ConfigChange::Move(1, 1)).await;
        cluster.world.restart(proxy);
        for address in ["proxy:7000", "g2s1:7000"] {
            let mut current = operator.query().await;
            current.groups.remove(&2);
            let next = current.after(&ConfigChange::Join([(2, vec![address.into()])].into()), Bugs::NONE, 0);
            client.perform("change", operator.controller.change_to(&next.expect("it was removed"))).await;
            operator.change(&ConfigChange::Move(1, 1)).await;
            cluster.world.crash(proxy);
        }
    })
    .await;
}

/// Passes requests of one type on to group 2.
fn forward<R: Request>(server: &mut Server) {
    server.on_maybe(|_, request: R| async move { rpc::call("g2s1:7000", &request, REPLY).await.ok() });
}
