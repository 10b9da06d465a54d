//! The nodes and the clients of a story.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ops::Deref;
use std::time::Duration;

use stormglass_base::retry::Retry;
use stormglass_dynamo::bugs::Bug;
use stormglass_dynamo::client::{self, Client};
use stormglass_dynamo::message::{Description, Version};
use stormglass_dynamo::node;
use stormglass_dynamo::spec::{self, Ghost, Observation};
use stormglass_harness::Stage;
use stormglass_kit as kit;
use stormglass_kit::values::{KEYS, value};
use stormglass_kit::{ClientHandle, addresses_of};
use stormglass_sim::NodeId;
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;

/// The time between two exchanges of a node with another.
pub(super) const PERIOD: Duration = Duration::from_millis(500);

/// The number of nodes that keep a key.
pub(super) const REPLICAS: usize = 3;

/// The processes of one run.
pub(super) struct Cluster {
    base: kit::Cluster<Ghost, Bug>,
    pub(super) nodes: Vec<NodeId>,
    members: RefCell<BTreeSet<usize>>,
}

impl Deref for Cluster {
    type Target = kit::Cluster<Ghost, Bug>;

    fn deref(&self) -> &Self::Target {
        &self.base
    }
}

impl Cluster {
    /// Starts this many nodes. None of them is a member yet. All properties of `spec` are checked after every step, and the carts
    /// at the end.
    pub(super) fn new(stage: &Stage, count: usize) -> Cluster {
        Cluster::with_period(stage, count, PERIOD)
    }

    /// Does the same as [`new`](Cluster::new), with this time between two exchanges.
    pub(super) fn with_period(stage: &Stage, count: usize, period: Duration) -> Cluster {
        let base = kit::Cluster::new(stage);
        let nodes = base.start_servers("node", 0..count, node::run, |index| node::Config {
            name: address(index),
            seeds: vec![address(0), address(1)],
            replicas: REPLICAS,
            period,
            compact_after: 5000,
            bugs: base.bugs,
            probe: base.probe.clone(),
            ..Default::default()
        });
        base.check_history(spec::carts_are_complete);
        Cluster { base, nodes, members: RefCell::default() }
    }

    /// Returns the indices of the members.
    pub(super) fn members(&self) -> Vec<usize> {
        self.members.borrow().iter().copied().collect()
    }

    /// Lets all nodes join.
    pub(super) async fn join_all(&self) {
        for index in 0..self.nodes.len() {
            self.set_member(index, true).await;
        }
    }

    /// Lets a node join or leave. The order is given to any node that answers.
    pub(super) async fn set_member(&self, index: usize, is_member: bool) {
        let (mut asked, patience) = (index, Duration::from_millis(500));
        while client::set_member(&address(asked), &address(index), is_member, patience).await.is_err() {
            asked = (asked + 1) % self.nodes.len();
        }
        let mut members = self.members.borrow_mut();
        if is_member {
            members.insert(index)
        } else {
            members.remove(&index)
        };
    }

    /// Starts clients that fill carts, and also write a key without regard to each other.
    pub(super) fn use_carts(&self, clients: u64, carts: u64, count: u64) {
        for _ in 0..clients {
            let (probe, retry) = (self.probe.clone(), self.some_retry());
            let nodes = addresses_of("node", 0..self.nodes.len());
            self.clients.start(move |handle| async move {
                work(handle, Client::new(nodes, retry, probe), carts, count).await;
            });
        }
    }

    /// Creates a client that reaches only these nodes.
    pub(super) fn client(&self, nodes: &[usize], patience: Option<Duration>) -> Client {
        let nodes = addresses_of("node", nodes);
        Client::new(nodes, Retry { patience, ..Retry::default() }, self.probe.clone())
    }

    /// Starts a node that is down with an empty disk.
    pub(super) fn lose_disk(&self, index: usize) {
        self.world().power_off(self.nodes[index]);
        self.probe.observe(|| Observation::LostDisk(address(index)));
        self.world().wipe(self.nodes[index]);
        self.world().restart(self.nodes[index]);
    }

    /// Claims that the nodes write nothing, and send only what they send in each period, when no client asks for anything.
    pub(super) async fn is_idle(&self) {
        sleep(Duration::from_secs(5)).await;
        let (before, watched) = (self.disk_changes(&self.nodes), Duration::from_secs(10));
        let sent = kit::idle_traffic(&self.stage, Duration::ZERO, watched).await.messages;
        let changes = self.disk_changes(&self.nodes) - before;
        self.stage
            .claim(changes == 0, "idle nodes write nothing", || format!("the disks changed {changes} times"));
        // Each node exchanges the membership with one other and compares its hashes with those of one.
        let usual = 4 * self.nodes.len() as u64 * (watched.as_millis() / PERIOD.as_millis()) as u64;
        let expected = usual * 7 / 8..=usual * 21 / 20;
        let claim = "idle nodes only exchange the membership and compare hashes";
        self.stage.claim(expected.contains(&sent), claim, || {
            format!("{sent} messages in {watched:?}; expected: {expected:?}")
        });
    }

    /// Waits until exactly this many nodes have each key, and all have the same.
    pub(super) async fn settles(&self, within: Duration, claim: &str, copies: usize) {
        let is_finished = |ghost: &Ghost| ghost.unfinished(copies).is_none();
        self.ghost_converges(within, claim, is_finished, |ghost| ghost.progress(copies)).await;
    }

    /// Returns what a node knows and has.
    pub(super) async fn describe(&self, index: usize) -> Description {
        loop {
            if let Ok(found) = client::describe(&address(index), Duration::from_millis(500)).await {
                return found;
            }
            sleep(Duration::from_millis(10)).await;
        }
    }

    /// Waits until all nodes know the same membership, and hold nothing for others. Returns what they know and have.
    async fn agree(&self) -> Vec<Description> {
        for _ in 0..100 {
            let mut found = Vec::new();
            for index in 0..self.nodes.len() {
                found.push(self.describe(index).await);
            }
            if found.iter().all(|one| one.membership == found[0].membership && one.handed_off == 0) {
                return found;
            }
            sleep(PERIOD).await;
        }
        self.stage.fail("all nodes learn the membership, and hand off", "in 100 periods, they have not");
        std::future::pending().await
    }

    /// Claims that nodes with the same keys compare only the roots of their hash trees.
    async fn finds_no_difference(&self) {
        let before = self.sent(&["Hashes"]);
        sleep(PERIOD * 8).await;
        let more = self.sent(&["Hashes"]) - before;
        self.stage.claim(more == 0, "equal nodes find no difference", || {
            format!("the nodes have equal data, but requested {more} parts of hash trees")
        });
    }

    /// Switches all nodes off, and starts one after the other alone. Each must have and know the same as before.
    async fn survives_power_loss(&self) {
        let before = self.agree().await;
        // Until then, what they have learnt from each other is on their disks.
        sleep(PERIOD * 4).await;
        self.nodes.iter().for_each(|node| self.world().power_off(*node));
        for (index, before) in before.into_iter().enumerate() {
            self.world().restart(self.nodes[index]);
            let after = self.describe(index).await;
            let keys = self.ghost(|ghost| ghost.keys(&address(index))) as u64;
            let is_same = before.membership == after.membership && [before.keys, after.keys] == [keys; 2];
            let has_foreign = before.handed_off + after.handed_off > 0;
            self.stage.claim(is_same && !has_foreign, "a restarted node has and knows what it had and knew", || {
                format!("node {index} should have {keys} keys, all of them its own. Before: {before:?}; after: {after:?}")
            });
            self.world().power_off(self.nodes[index]);
        }
        self.nodes.iter().for_each(|node| self.world().restart(*node));
    }

    /// Waits until all clients have finished and the owners of each key, and no other nodes, have the same. Then reads the carts.
    pub(super) async fn finish(&self) {
        self.stage.use_fair_schedule();
        self.base.finish(Duration::from_secs(60)).await;
        let copies = REPLICAS.min(self.members.borrow().len());
        let settles =
            || self.settles(Duration::from_secs(60), "the owners of each key have the same", copies);
        settles().await;
        // Until then, those who have a key need not be its owners.
        self.agree().await;
        settles().await;
        // All nodes notice that the others answer.
        sleep(PERIOD * 4).await;
        self.finds_no_difference().await;
        self.survives_power_loss().await;
        let mut client = self.client(&self.members(), None);
        for cart in KEYS {
            _ = client.items(cart).await;
        }
    }
}

pub(super) fn address(index: usize) -> String {
    format!("node{index}:7000")
}

async fn work(handle: ClientHandle, mut client: Client, carts: u64, count: u64) {
    // What the client has read of the key at any time: others may have replaced it.
    let mut context = Version::default();
    for _ in handle.steps(0..count) {
        sleep(Duration::from_millis(below(50))).await;
        let text = value(&format!("{}.{}", handle.name(), handle.next_number()));
        match below(8) {
            0 => {
                if let Ok(found) = handle.perform("read", client.get("no cart")).await {
                    context = found.context;
                }
            }
            1 => _ = handle.perform("put", client.put("no cart", &context, text)).await,
            _ => {
                let cart = KEYS[below(carts) as usize];
                _ = handle.perform(format!("item for {cart:?}"), client.add(cart, &text)).await;
            }
        }
    }
}
