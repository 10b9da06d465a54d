//! The phases of a test: `init`, operations under faults, recovery, final reads, probes.

use std::cell::RefCell;
use std::future::pending;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures::future::{join, join_all, select};
use serde_json::{Value, json};
use stormglass_harness::internal::recovery::Availability;
use stormglass_harness::internal::workloads::generator::Generator;
use stormglass_harness::internal::{Failure as RunFailure, FailureSignature, Remark, StoryKind};
use stormglass_harness::{Stage, Story, Verdict, Violation};
use stormglass_sim::sync::Notify;
use stormglass_sim::time::{sleep, timeout};

use super::client::{Client, Failure};
use super::journal::Journal;
use super::message::quoted;
use super::network::{Network, client_link, server_link};
use super::node::Node;
use super::settings::Settings;
use super::store::Store;
use super::workload::{Worker, Workload, generator};
use super::{nemesis, recovery, results, services};

/// The time in which a node must answer `init` and `topology`.
const SETUP: Duration = Duration::from_secs(10);

/// The time between the end of the faults and the final reads.
const RECOVERY: Duration = Duration::from_secs(10);

/// Returns the story of the test in this store, named `maelstrom/WORKLOAD`.
pub(crate) fn story(store: Store) -> Story {
    let settings = &store.test.settings;
    let name = format!("maelstrom/{}", settings.workload.name().replace('-', "_")).leak();
    // Every wait of the story has a timeout.
    let limit =
        settings.time_limit + Duration::from_secs(3600) + Duration::from_millis(10 * settings.latency);
    let run = move |stage| run(stage, store.clone());
    let mut story = Story::new(name, "The nodes' answers satisfy the workload", run);
    story.kind = StoryKind::Maelstrom;
    story.requires_fair_schedule().limit(limit)
}

pub(super) struct Test {
    pub(super) stage: Stage,
    pub(super) settings: Rc<Settings>,
    pub(super) network: Network,
    pub(super) nodes: Vec<Node>,
    /// The client `c0`, which sets up the nodes.
    operator: Client,
    pub(super) workers: Vec<Rc<Worker>>,
}

async fn run(stage: Stage, store: Store) {
    let (world, settings) = (stage.world(), Rc::new(store.test.settings.clone()));
    let messages = (stage.seed().0 == store.test.seed && !stage.context().is_rehearsal()).then(String::new);
    stage.context().begin_rehearsal(true);
    let availability = Rc::new(Availability::new(recovery::strictness(&settings).policy()).into());
    let journal = Rc::new(RefCell::new(Journal { messages, availability, ..Journal::default() }));
    let network = Network::new(world, journal.clone());
    let nodes: Vec<Node> =
        settings.nodes.iter().map(|name| Node::start(&stage, &network, name, &settings)).collect();
    let mut servers = services::start(&network);
    servers.extend(nodes.iter().map(|node| node.id));
    let operator = Client::start(&network, 0);
    let worker =
        |index| Rc::new(Worker::new(Client::start(&network, index as u64 + 1), index, settings.clone()));
    let workers: Vec<Rc<Worker>> = (0..settings.clients).map(worker).collect();
    world.links(client_link());
    for &from in &servers {
        servers.iter().for_each(|&to| world.link(from, to, server_link(&settings)));
    }
    let clients = workers.iter().map(|worker| worker.client.clone()).collect();
    let ending = results::Ending::new(stage.clone(), store, journal, clients);
    stage.context().evidence.add_final_check(move || ending.check());
    let is_rehearsal = stage.context().is_rehearsal();
    stage.context().evidence.expect_faults(!settings.nemesis.is_empty() && !is_rehearsal);
    let test = Test { stage, settings, network, nodes, operator, workers };
    select(pin!(test.phases()), pin!(test.network.breached.notified())).await;
}

impl Test {
    async fn phases(&self) {
        let world = self.stage.world();
        join_all(self.nodes.iter().map(|node| self.initialize(node))).await;
        join_all(self.nodes.iter().map(|node| self.offer_topology(node))).await;
        let end = world.now() + self.settings.time_limit;
        let generator = Rc::new(RefCell::new(generator(&self.settings)));
        if self.stage.context().is_rehearsal() {
            self.operations(&generator, end).await;
        } else {
            join(self.operations(&generator, end), nemesis::run(self, end)).await;
        }
        self.wait_for_write(&generator).await;
        if self.settings.has_final_reads() || !self.settings.nemesis.is_empty() {
            world.note("the nodes recover");
            sleep(RECOVERY).await;
        }
        if self.settings.has_final_reads() {
            let read = |worker: &Rc<Worker>| {
                let reader = worker.clone();
                let reads = generator.borrow().final_reads(self.settings.max_txn_length as usize);
                world.spawn_on(worker.client.node, async move { reader.read_finally(reads).await })
            };
            join_all(self.workers.iter().map(read)).await;
        }
        // Partitions separate only nodes, so they cannot affect those that talk only to services.
        if world.activity(|it| it.faults.is_empty() && it.has_unnoticed_partition()) {
            self.stage.context().evidence.expect_faults(false);
            self.stage.context().evidence.note(Remark::NoPartitionBlocked);
        }
        self.network.journal.borrow_mut().is_complete = true;
        self.probe(&generator).await;
    }

    pub(super) async fn initialize(&self, node: &Node) {
        let body = json!({"type": "init", "node_id": node.name, "node_ids": self.settings.nodes});
        self.set_up(node, body, Some(FailureSignature::NotInitialized)).await;
    }

    pub(super) async fn offer_topology(&self, node: &Node) {
        if self.settings.workload == Workload::Broadcast {
            let body =
                json!({"type": "topology", "topology": self.settings.topology.of(&self.settings.nodes)});
            self.set_up(node, body, None).await;
        }
    }

    /// Sends an `init` or `topology` request to `node`. An error or timeout ends the run with a
    /// violation, whose failure identity is `identity`, if given.
    async fn set_up(&self, node: &Node, body: Value, identity: Option<FailureSignature>) {
        let (operator, name) = (self.operator.clone(), node.name.clone());
        let kind = body["type"].as_str().unwrap_or_default().to_owned();
        let call = async move { operator.call(&name, body, None, SETUP).await };
        let Ok(Err(failure)) = self.stage.world().spawn_on(self.operator.node, call).await else { return };
        let what = match (&failure, self.operator.stray()) {
            (Failure::Error { .. }, _) => {
                format!("answered {kind} with {}; expected \"{kind}_ok\"", quoted(&failure.text()))
            }
            (Failure::Timeout, Some(stray)) => format!("has not answered {kind} within 10 s\n{stray}"),
            (Failure::Timeout, None) => format!(
                "has not answered {kind} within 10 s\nexpected a line with the type \"{kind}_ok\". Does it end the line with a \
                 newline, and flush standard output?"
            ),
        };
        let last_words = self.network.journal.borrow().last_words(&node.name);
        let witness = format!("{} {what}\n{last_words}", node.name);
        let violation = Violation::new("claim", format!("a node answers {kind}"), witness);
        self.network.end(
            identity.into_iter().fold(RunFailure::new(Verdict::Safety, violation), RunFailure::identified_as),
        );
        pending::<()>().await;
    }

    /// Begins operations at random intervals until the world's time is `end`, each at a client that is free. Then waits for them.
    pub(super) async fn operations(&self, generator: &Rc<RefCell<Generator>>, end: Duration) {
        let (world, rate) = (self.stage.world(), self.settings.rate);
        let (stream, left) = (world.stream("workload"), || end.saturating_sub(world.now()));
        let free = Rc::new(RefCell::new((0..self.workers.len()).collect::<Vec<usize>>()));
        let freed = Rc::new(Notify::new());
        // One draw for the whole run: what `shrink` can change are the operations that take place.
        let mut random = stream.next_u64() ^ self.stage.seed().0;
        while rate > 0.0 && !left().is_zero() {
            if free.borrow().is_empty() {
                _ = timeout(left(), freed.notified()).await;
                continue;
            }
            random = random.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(0x1405_7b7e_f767_814f);
            let chosen = (random >> 20) as usize % self.workers.len();
            let index = {
                let free = free.borrow();
                if free.contains(&chosen) { chosen } else { free[chosen % free.len()] }
            };
            let op = generator.borrow_mut().next(index, random);
            if self.stage.step_enabled("operations") {
                free.borrow_mut().retain(|other| *other != index);
                let (worker, free, freed, generator) =
                    (self.workers[index].clone(), free.clone(), freed.clone(), generator.clone());
                drop(world.spawn_on(worker.client.node, async move {
                    if !worker.perform(op, false).await {
                        generator.borrow_mut().unknown(index);
                    }
                    free.borrow_mut().push(index);
                    freed.notify_one();
                }));
            }
            let share = ((random >> 48) + 1) as f64 / 65_536.0;
            sleep(Duration::from_secs_f64(2.0 * share / rate).min(left())).await;
        }
        sleep(left()).await;
        while free.borrow().len() < self.workers.len() {
            freed.notified().await;
        }
    }
}
