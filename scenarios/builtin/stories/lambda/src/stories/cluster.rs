//! The origin, the cache nodes, the workers and the clients of a story.

use std::ops::Deref;
use std::time::Duration;

use stormglass_base::outgoing::Outgoing;
use stormglass_base::retry::Retry;
use stormglass_harness::Stage;
use stormglass_harness::lies::Lies;
use stormglass_kit as kit;
use stormglass_kit::{ClientHandle, addresses_of, start_server};
use stormglass_lambda::bugs::Bug;
use stormglass_lambda::client::{self, Client};
use stormglass_lambda::message::Stripe;
use stormglass_lambda::spec::{self, Ghost};
use stormglass_lambda::{cache, origin, worker};
use stormglass_sim::NodeId;
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;

/// The length of a chunk.
pub(super) const CHUNK: u32 = 400;

/// What distinguishes the clusters of the stories.
pub(super) struct Settings {
    pub(super) caches: usize,
    /// The number of cache nodes that do not return what they were given.
    pub(super) damaged: usize,
    pub(super) workers: usize,
    /// The time between two collections, and that after which an old image is deleted.
    pub(super) lifetimes: (Duration, Duration),
    /// The time that functions need between their reads.
    pub(super) work: Duration,
    /// The number of bytes that a worker keeps.
    pub(super) capacity: usize,
}

impl Default for Settings {
    fn default() -> Self {
        let lifetimes = (Duration::from_secs(3600), Duration::from_secs(3600));
        Settings { caches: 5, damaged: 0, workers: 2, lifetimes, work: Duration::ZERO, capacity: 20_000 }
    }
}

/// The processes of one run.
pub(super) struct Cluster {
    base: kit::Cluster<Ghost, Bug>,
    pub(super) origin: NodeId,
    pub(super) caches: Vec<NodeId>,
    pub(super) workers: Vec<NodeId>,
}

impl Deref for Cluster {
    type Target = kit::Cluster<Ghost, Bug>;

    fn deref(&self) -> &Self::Target {
        &self.base
    }
}

impl Cluster {
    /// Starts the processes. All properties of `spec` are checked after every step, and the clients' history at the end.
    pub(super) fn new(stage: &Stage, settings: &Settings) -> Cluster {
        let base = kit::Cluster::new(stage);
        let world = stage.world();
        let (collect_every, expires) = settings.lifetimes;
        let config = origin::Config {
            collect_every,
            expires,
            compact_after: 20_000,
            bugs: base.bugs,
            probe: base.probe.clone(),
            ..Default::default()
        };
        let origin = start_server(world, "origin", config, origin::run);
        let names: Vec<String> = (0..settings.caches).map(|index| format!("cache{index}")).collect();
        let lies = Lies::draw(stage, &names, settings.damaged);
        let start_cache = |name: &String| {
            let mut config = cache::Config { capacity: 30_000, ..Default::default() };
            if lies.is_liar(name) {
                let liar = lies.liar(name, |_, stripe, way| Some(damage(stripe, way)));
                config.outgoing = Outgoing::replaced(move |to, stripe| liar.send(to, stripe));
            }
            start_server(world, name, config, cache::run)
        };
        let caches = names.iter().map(start_cache).collect();
        let workers = base.start_servers("worker", 0..settings.workers, worker::run, |_| worker::Config {
            caches: addresses_of("cache", 0..settings.caches),
            capacity: settings.capacity,
            requests: 2,
            work: settings.work,
            bugs: base.bugs,
            probe: base.probe.clone(),
            ..Default::default()
        });
        base.check_history(spec::linearizable);
        Cluster { base, origin, caches, workers }
    }

    /// Returns the nodes of all servers.
    pub(super) fn servers(&self) -> Vec<NodeId> {
        [&[self.origin], &self.caches[..], &self.workers].concat()
    }

    /// Returns the configuration of a client, which waits for an operation for `patience`, or without end.
    pub(super) fn client(&self, patience: Option<Duration>) -> client::Config {
        let workers = addresses_of("worker", 0..self.workers.len());
        let config = client::Config::new("origin:7000".into(), workers, [7; 32]);
        let retry = Retry { patience, ..Retry::default() };
        client::Config { chunk: CHUNK, retry, bugs: self.bugs, probe: self.probe.clone(), ..config }
    }

    /// Returns the number of chunks that the origin has.
    pub(super) fn stored(&self) -> usize {
        self.ghost(Ghost::chunks)
    }

    /// Starts clients, which upload and run some functions.
    pub(super) fn work(&self, clients: u64, functions: u64, count: u64) {
        for _ in 0..clients {
            let config = self.client(kit::some_patience(&self.stage));
            self.clients.start(move |handle| work(handle, Client::new(config), functions, count));
        }
    }
}

/// Returns what a damaged cache node has in place of a stripe.
fn damage(stripe: &Stripe, way: u64) -> (Stripe, String) {
    let mut part = stripe.part.to_vec();
    let at = way as usize % part.len().max(1);
    if way.is_multiple_of(5) {
        part.truncate(at);
        return (Stripe { part: part.into(), ..*stripe }, format!("returns only {at} bytes of {stripe}"));
    }
    part.get_mut(at).into_iter().for_each(|byte| *byte ^= 1 << (way % 8));
    (Stripe { part: part.into(), ..*stripe }, format!("returns {stripe} with another bit in byte {at}"))
}

async fn work(handle: ClientHandle, mut client: Client, functions: u64, count: u64) {
    for _ in handle.steps(0..count) {
        sleep(Duration::from_millis(below(50))).await;
        let function = kit::values::KEYS[below(functions) as usize];
        if below(3) == 0 {
            let value = kit::values::value(&format!("{}.{}", handle.name(), handle.next_number()));
            _ = handle.perform(format!("upload of {function:?}"), client.put(function, &value)).await;
        } else {
            let input = vec![b'!'; [0, 5, 1000][below(3) as usize]];
            _ = handle.perform(format!("run of {function:?}"), client.get(function, &input)).await;
        }
    }
}
