//! The store of the configuration, the replicas and the clients of a story.

use std::time::Duration;

use stormglass_base::retry::Retry;
use stormglass_harness::Stage;
use stormglass_kit as kit;
use stormglass_kit::{ClientHandle, Clients, start_server};
use stormglass_kv as kv;
use stormglass_quorum::bugs::{Bug, Bugs};
use stormglass_quorum::client::Client;
use stormglass_quorum::configurations::Configurations;
use stormglass_quorum::message::Change;
use stormglass_quorum::replica;
use stormglass_quorum::session::Session;
use stormglass_quorum::spec::{self, Ghost, Probe};
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World};

const STORE: &str = "store:7000";

/// The processes of one run.
pub(super) struct Cluster {
    pub(super) stage: Stage,
    pub(super) probe: Probe,
    pub(super) replicas: Vec<NodeId>,
    pub(super) clients: Clients,
    bugs: Bugs,
}

impl Cluster {
    /// Starts the store and this many replicas. All properties of `spec` are checked after every step, and the history of
    /// the registers at the end.
    pub(super) fn new(stage: &Stage, count: usize) -> Cluster {
        let (probe, bugs) = (kit::observer(stage), kit::planted_bugs::<Bug>(stage));
        let world = stage.world();
        start_server(world, "store", kv::server::Config::default(), kv::server::run);
        let replicas = (0..count).map(|index| {
            let config = replica::Config {
                name: address(index),
                peers: (0..count).map(address).collect(),
                kept: 10,
                compact_after: 2000,
                bugs,
                probe: probe.clone(),
                ..Default::default()
            };
            start_server(world, &format!("replica{index}"), config, replica::run)
        });
        let replicas = replicas.collect();
        kit::check_history(stage, &probe, spec::linearizable);
        let clients = Clients::new(stage);
        Cluster { stage: stage.clone(), probe, replicas, clients, bugs }
    }

    pub(super) fn world(&self) -> World {
        self.stage.world()
    }

    /// Replaces the replicas of the registers, and waits until these serve them.
    pub(super) async fn replace(&self, replicas: &[usize]) {
        replace(replicas.iter().copied().map(address).collect()).await;
    }

    /// Starts an administrator who replaces the replicas of the registers.
    pub(super) fn administrator(&self, replicas: &[usize]) -> NodeId {
        let replicas: Vec<String> = replicas.iter().copied().map(address).collect();
        let name = format!("administrator{}", self.world().now().as_nanos());
        self.world().node(&name, move || replace(replicas.clone()))
    }

    /// Starts clients that read and write registers.
    pub(super) fn use_registers(&self, clients: u64, keys: u64, count: u64) {
        for _ in 0..clients {
            let (probe, bugs, patience) = (self.probe.clone(), self.bugs, kit::some_patience(&self.stage));
            self.clients.start(move |handle| async move {
                let retry = Retry { patience, ..Retry::default() };
                let client = Client::new(Configurations::new(STORE), retry, bugs, probe);
                work_on_registers(handle, client, keys, count).await;
            });
        }
    }

    /// Creates a client of the registers, which waits for an operation without end.
    pub(super) fn client(&self) -> Client {
        Client::new(Configurations::new(STORE), Retry::default(), self.bugs, self.probe.clone())
    }

    /// Creates a client of the objects at these replicas, which asks the first one first and waits for an operation without end.
    pub(super) fn session(&self, replicas: impl IntoIterator<Item = usize>) -> Session {
        let replicas = replicas.into_iter().map(address).collect();
        Session::new(replicas, Retry::default(), self.probe.clone())
    }

    /// Starts clients that read and change objects.
    pub(super) fn use_objects(&self, clients: u64, count: u64) {
        for _ in 0..clients {
            let (probe, patience) = (self.probe.clone(), kit::some_patience(&self.stage));
            let replicas: Vec<String> = (0..self.replicas.len()).map(address).collect();
            self.clients.start(move |handle| async move {
                let retry = Retry { patience, ..Retry::default() };
                work_on_objects(handle, Session::new(replicas, retry, probe), count).await;
            });
        }
    }

    /// Waits until all clients have finished, and all replicas know all changes.
    pub(super) async fn finish(&self) {
        self.stage.use_fair_schedule();
        self.stage.clients_finish(Duration::from_secs(60)).await;
        self.converge(self.replicas.len(), Duration::from_secs(20)).await;
    }

    /// Waits until this many replicas know all changes.
    pub(super) async fn converge(&self, replicas: usize, within: Duration) {
        let has_converged = || self.probe.ghost(|ghost| ghost.has_converged(replicas)).unwrap_or_default();
        let progress = || self.probe.ghost(Ghost::progress).unwrap_or_default();
        self.stage.converges(within, "the replicas know all changes", has_converged, progress).await;
    }
}

async fn replace(replicas: Vec<String>) {
    while !Configurations::new(STORE).replace(&replicas, Duration::from_millis(500)).await {
        sleep(Duration::from_millis(100)).await;
    }
}

fn address(index: usize) -> String {
    format!("replica{index}:7000")
}

async fn work_on_registers(handle: ClientHandle, mut client: Client, keys: u64, count: u64) {
    for _ in handle.steps(0..count) {
        sleep(Duration::from_millis(below(50))).await;
        let key = kit::values::KEYS[below(keys) as usize];
        if below(2) == 0 {
            _ = handle.perform(format!("get of {key:?}"), client.get(key)).await;
        } else {
            let value = kit::values::value(&format!("{}.{}", handle.name(), handle.next_number()));
            _ = handle.perform(format!("put of {key:?}"), client.put(key, &value)).await;
        }
    }
}

async fn work_on_objects(handle: ClientHandle, mut session: Session, count: u64) {
    // A counter that only this client changes: how often it was asked to, and how often it has answered.
    let (own, mut asked, mut answered) = (handle.name().to_owned(), 0, 0);
    for _ in handle.steps(0..count) {
        sleep(Duration::from_millis(below(50))).await;
        (0..below(3)).for_each(|_| session.move_on());
        let element = ["", "x", "a longer element"][below(3) as usize].to_owned();
        let (object, change) = match below(10) {
            0..2 => ("counter", Change::Add(below(100) as i64 - 50)),
            2..4 => ("set", Change::Insert(element)),
            4 => ("set", Change::Remove(element)),
            5 => ("register", Change::Write(format!("{}.{}", handle.name(), handle.next_number()))),
            6 => {
                asked += 1;
                let add = session.update(&own, Change::Add(1));
                answered += i64::from(handle.perform("change of its own counter", add).await.is_ok());
                continue;
            }
            7 => {
                let read = handle.perform("read of its own counter", session.read(&own)).await;
                let sum = read.map_or(answered, |value| value.sum);
                handle.stage().claim(
                    (answered..=asked).contains(&sum),
                    "clients see their own changes",
                    || {
                        format!(
                            "{own} has added 1 {asked} times, with {answered} replies, and then read {sum}"
                        )
                    },
                );
                continue;
            }
            _ => {
                let object = ["counter", "set", "register"][below(3) as usize];
                _ = handle.perform(format!("read of the {object}"), session.read(object)).await;
                continue;
            }
        };
        _ = handle.perform(format!("change of the {object}"), session.update(object, change)).await;
    }
}
