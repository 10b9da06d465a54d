//! The replicas and the clients of a story.

use std::ops::Deref;
use std::time::Duration;

use stormglass_base::outgoing::Outgoing;
use stormglass_base::retry::Retry;
use stormglass_harness::Stage;
use stormglass_harness::lies::Lies;
use stormglass_kit as kit;
use stormglass_kit::{ClientHandle, Servers, addresses_of, objects};
use stormglass_pbft::bugs::Bug;
use stormglass_pbft::client::Client;
use stormglass_pbft::protocol::Settings;
use stormglass_pbft::server;
use stormglass_pbft::spec::{self, Ghost, Observation, Probe};
use stormglass_signature::SecretKey;
use stormglass_sim::NodeId;
use stormglass_sim::time::sleep;

use super::lies::Forger;
use crate::client::Loaded;

/// The processes of one run.
#[derive(Clone)]
pub(super) struct Cluster {
    base: kit::Cluster<Ghost, Bug>,
    pub(super) settings: Settings,
    pub(super) replicas: Servers,
    /// The indices of the replicas that do not lie.
    pub(super) honest: Vec<u32>,
}

impl Deref for Cluster {
    type Target = kit::Cluster<Ghost, Bug>;

    fn deref(&self) -> &Self::Target {
        &self.base
    }
}

impl Cluster {
    /// Starts 3f + 1 replicas, of which some lie. All properties of `spec` are checked after every step, and the history of all
    /// clients at the end; but if more replicas lie than the group tolerates, a violation is no failure.
    pub(super) fn new(stage: &Stage, faulty: usize, liars: usize) -> Cluster {
        let world = stage.world();
        let probe = if liars > faulty {
            Probe::new(move || world.now())
        } else {
            let probe = kit::observer(stage);
            kit::check_history(stage, &probe, spec::linearizable);
            probe
        };
        probe.observe(|| Observation::Tolerates(faulty));
        let base = kit::Cluster::with_probe(stage, probe);
        let stream = world.stream("cluster");
        let names: Vec<String> = (0..=3 * faulty).map(|id| format!("replica{id}")).collect();
        let keys: Vec<SecretKey> = (0..names.len() as u64).map(SecretKey::simulated).collect();
        let settings = Settings {
            checkpoint_every: 3 + stream.below(10),
            bugs: base.bugs,
            ..Settings::new(keys.iter().map(SecretKey::public))
        };
        let lies = Lies::draw(stage, &names, liars);
        let addresses: Vec<String> = names.iter().map(|name| format!("{name}:7000")).collect();
        let start = |id: u32| {
            let (name, key) = (&names[id as usize], &keys[id as usize]);
            let config = server::Config::new(addresses.clone(), id, key.clone(), settings.clone());
            let mut config = server::Config { compact_after: 5000, probe: base.probe.clone(), ..config };
            if lies.is_liar(name) {
                let forger = Forger { id, key: key.clone() };
                let liar = lies.liar(name, move |_, message, way| forger.falsify(message, way));
                let receiver = |address: &str| address.trim_end_matches(":7000").to_owned();
                config.outgoing = Outgoing::replaced(move |to, message| liar.send(&receiver(to), message));
                config.probe = Probe::disabled();
            }
            kit::start_server(world, name, config, server::run)
        };
        let nodes: Vec<NodeId> = (0..keys.len() as u32).map(start).collect();
        let honest = (0..).zip(&names).filter(|(_, name)| !lies.is_liar(name)).map(|(id, _)| id).collect();
        Cluster { base, settings, replicas: Servers::new(world, nodes), honest }
    }

    /// Returns the last view that an honest replica has entered.
    pub(super) fn view(&self) -> u64 {
        self.ghost(Ghost::view)
    }

    /// Starts clients, which work on some of the keys.
    pub(super) fn work(&self, clients: u64, keys: u64, count: u64) {
        for _ in 0..clients {
            let patience = kit::some_patience(&self.stage);
            self.client(patience, move |handle, client| async move {
                objects::work(&handle, &mut Loaded(client), keys, count).await;
            });
        }
    }

    /// Starts a client, which waits for an operation for `patience`, or without end.
    pub(super) fn client<T>(
        &self,
        patience: Option<Duration>,
        work: impl FnOnce(ClientHandle, Client) -> T + 'static,
    ) where
        T: Future<Output = ()> + 'static,
    {
        let (probe, settings) = (self.probe.clone(), self.settings.clone());
        let servers = addresses_of("replica", 0..settings.keys.len());
        self.clients.start(move |handle| {
            let number: u64 = handle.name().trim_start_matches('c').parse().unwrap_or_default();
            let retry = Retry { patience, ..Retry::default() };
            let client = Client::new(servers, settings, SecretKey::simulated(1000 + number), retry, probe);
            work(handle, client)
        });
    }

    /// Waits until every client has finished, and every honest replica has executed all requests. Then they may only ask each other
    /// at times whether something is missing.
    pub(super) async fn finish(&self) {
        self.base.finish(Duration::from_secs(60)).await;
        let lagging = || {
            let lags = |ghost: &Ghost| {
                let replicas = self.honest.iter().map(|id| (*id, ghost.executed(*id)));
                replicas.filter(|(_, executed)| *executed < ghost.last()).collect::<Vec<_>>()
            };
            self.ghost(lags)
        };
        let describe = || format!("replicas that lag, with their last numbers: {:?}", lagging());
        let claim = "every honest replica executes every request";
        self.stage.converges(Duration::from_secs(30), claim, || lagging().is_empty(), describe).await;
    }

    /// Checks what the replicas send when there is nothing to do.
    pub(super) async fn rest(&self) {
        let count = self.settings.keys.len() as u64;
        let sent = kit::idle_traffic(&self.stage, Duration::from_secs(3), Duration::from_secs(10)).await;
        let expected = 9 * count..=11 * count;
        self.stage.claim(expected.contains(&sent.messages), "replicas at rest ask once a second", || {
            format!("{count} replicas sent {} messages in 10 s", sent.messages)
        });
    }

    /// Cuts the current primary off for some time, if the fault takes place.
    pub(super) async fn cut_off_primary(&self, lasts: Duration) {
        let primary = self.settings.primary(self.view()) as usize;
        if self.stage.fault_enabled("cut") {
            self.replicas.isolate(primary);
        }
        sleep(lasts).await;
        self.replicas.reconnect(primary);
    }
}
