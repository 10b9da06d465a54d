//! The store of the configuration, the replicas and the clients of a story.

use std::ops::Deref;
use std::time::Duration;

use stormglass_base::retry::Retry;
use stormglass_harness::Stage;
use stormglass_kit as kit;
use stormglass_kit::{ClientHandle, addresses_of, start_server};
use stormglass_kv as kv;
use stormglass_quorum::bugs::Bug;
use stormglass_quorum::client::Client;
use stormglass_quorum::configurations::Configurations;
use stormglass_quorum::message::Change;
use stormglass_quorum::replica;
use stormglass_quorum::session::Session;
use stormglass_quorum::spec::{self, Ghost};
use stormglass_sim::NodeId;
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;

const STORE: &str = "store:7000";

/// The processes of one run.
pub(super) struct Cluster {
    base: kit::Cluster<Ghost, Bug>,
    pub(super) replicas: Vec<NodeId>,
}

impl Deref for Cluster {
    type Target = kit::Cluster<Ghost, Bug>;

    fn deref(&self) -> &Self::Target {
        &self.base
    }
}

impl Cluster {
    /// Starts the store and this many replicas. All properties of `spec` are checked after every step, and the history of
    /// the registers at the end.
    pub(super) fn new(stage: &Stage, count: usize) -> Cluster {
        let base = kit::Cluster::new(stage);
        let world = stage.world();
        start_server(world, "store", kv::server::Config::default(), kv::server::run);
        let replicas = base.start_servers("replica", 0..count, replica::run, |index| replica::Config {
            name: address(index),
            peers: addresses_of("replica", 0..count),
            kept: 10,
            compact_after: 2000,
            bugs: base.bugs,
            probe: base.probe.clone(),
            ..Default::default()
        });
        base.check_history(spec::linearizable);
        Cluster { base, replicas }
    }

    /// Replaces the replicas of the registers, and waits until these serve them.
    pub(super) async fn replace(&self, replicas: &[usize]) {
        replace(addresses_of("replica", replicas)).await;
    }

    /// Starts an administrator who replaces the replicas of the registers.
    pub(super) fn administrator(&self, replicas: &[usize]) -> NodeId {
        let replicas = addresses_of("replica", replicas);
        let name = format!("administrator{}", self.world().now().as_nanos());
        self.world().node(&name, move || replace(replicas.clone()))
    }

    /// Starts clients that read and write registers.
    pub(super) fn use_registers(&self, clients: u64, keys: u64, count: u64) {
        for _ in 0..clients {
            let (probe, bugs, retry) = (self.probe.clone(), self.bugs, self.some_retry());
            self.clients.start(move |handle| async move {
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
        let replicas = addresses_of("replica", replicas);
        Session::new(replicas, Retry::default(), self.probe.clone())
    }

    /// Starts clients that read and change objects.
    pub(super) fn use_objects(&self, clients: u64, count: u64) {
        for _ in 0..clients {
            let (probe, retry) = (self.probe.clone(), self.some_retry());
            let replicas = addresses_of("replica", 0..self.replicas.len());
            self.clients.start(move |handle| async move {
                work_on_objects(handle, Session::new(replicas, retry, probe), count).await;
            });
        }
    }

    /// Waits until all clients have finished, and all replicas know all changes.
    pub(super) async fn finish(&self) {
        self.stage.use_fair_schedule();
        self.base.finish(Duration::from_secs(60)).await;
        self.converge(self.replicas.len(), Duration::from_secs(20)).await;
    }

    /// Waits until this many replicas know all changes.
    pub(super) async fn converge(&self, replicas: usize, within: Duration) {
        let has_converged = |ghost: &Ghost| ghost.has_converged(replicas);
        self.ghost_converges(within, "the replicas know all changes", has_converged, Ghost::progress).await;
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
