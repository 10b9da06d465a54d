//! The master, the chunkservers and the clients of a story.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::ops::Deref;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::retry::Retry;
use stormglass_gfs::bugs::Bug;
use stormglass_gfs::client::Client;
use stormglass_gfs::protocol::{HEARTBEAT, Settings};
use stormglass_gfs::spec::{self, Ghost, Probe};
use stormglass_gfs::{chunkserver, master};
use stormglass_harness::Stage;
use stormglass_kit as kit;
use stormglass_kit::{Work, idle_traffic};
use stormglass_sim::NodeId;
use stormglass_sim::time::sleep;

use super::worker::Worker;

pub(super) const MASTER: &str = "master:7000";

/// The settings of all stories: small chunks, so that files have several, and short leases.
const SETTINGS: Settings =
    Settings { replicas: 3, chunk_size: 1024, lease: Duration::from_secs(2), hidden: Duration::from_secs(5) };

/// The payloads that were appended, by the number of their file. Clones are the same set.
pub(super) type Answered = Rc<RefCell<BTreeSet<(u64, Vec<u8>)>>>;

/// The processes of one run.
pub(super) struct Cluster {
    base: kit::Cluster<Ghost, Bug>,
    pub(super) master: NodeId,
    pub(super) servers: Vec<NodeId>,
    /// Whether disks damage data, and not only lose what was not synced.
    pub(super) has_bad_disks: Cell<bool>,
    answered: Answered,
}

impl Deref for Cluster {
    type Target = kit::Cluster<Ghost, Bug>;

    fn deref(&self) -> &Self::Target {
        &self.base
    }
}

impl Cluster {
    /// Starts the master and this many chunkservers, as [`with_lease`](Cluster::with_lease) does, with short leases.
    pub(super) fn new(stage: &Stage, count: u64) -> Cluster {
        Cluster::with_lease(stage, count, SETTINGS.lease)
    }

    /// Starts the master and this many chunkservers. All properties of `spec` are checked after every step, and the history of the
    /// names of files at the end.
    pub(super) fn with_lease(stage: &Stage, count: u64, lease: Duration) -> Cluster {
        let probe = kit::observer(stage);
        kit::check_history(stage, &probe, spec::linearizable);
        Cluster::with_probe(stage, count, lease, probe)
    }

    /// Starts the master and this many chunkservers, and checks nothing.
    pub(super) fn with_probe(stage: &Stage, count: u64, lease: Duration, probe: Probe) -> Cluster {
        let (world, base) = (stage.world(), kit::Cluster::with_probe(stage, probe));
        let config = master::Config {
            settings: Settings { lease, ..SETTINGS },
            compact_after: 500,
            bugs: base.bugs,
            probe: base.probe.clone(),
            ..Default::default()
        };
        let master = kit::start_server(world, "master", config, master::run);
        let piece = kit::some_piece(world);
        let servers =
            base.start_servers("chunkserver", 0..count, chunkserver::run, |index| chunkserver::Config {
                name: format!("chunkserver{index}:7000"),
                compact_after: 5000,
                buffer: 5000,
                piece,
                bugs: base.bugs,
                probe: base.probe.clone(),
                ..Default::default()
            });
        Cluster { base, master, servers, has_bad_disks: Cell::new(false), answered: Answered::default() }
    }

    /// Returns the master and the chunkservers.
    pub(super) fn nodes(&self) -> Vec<NodeId> {
        [&[self.master], &self.servers[..]].concat()
    }

    /// Returns the chunkserver with this address.
    pub(super) fn server(&self, address: &str) -> NodeId {
        let name = address.trim_end_matches(":7000");
        self.world().id(name).expect("the master names only chunkservers of the story")
    }

    /// Creates a client that waits for an operation for `patience`, or without end.
    pub(super) fn client(&self, patience: Option<Duration>) -> Client {
        Client::new(MASTER.to_owned(), Retry { patience, ..Retry::default() }, self.probe.clone())
    }

    /// Starts a client, which may give up early.
    pub(super) fn start(&self, work: impl Work<Worker>) {
        let (probe, retry, answered) = (self.probe.clone(), self.some_retry(), self.answered.clone());
        self.clients.start(move |handle| {
            work(Worker::new(handle, Client::new(MASTER.to_owned(), retry, probe), answered))
        });
    }

    /// Starts clients that append to some files, and read them.
    pub(super) fn append(&self, clients: u64, files: u64, count: u64) {
        self.append_slowly(clients, files, count, Duration::from_millis(50));
    }

    /// Does the same as [`append`](Cluster::append), with pauses of up to `pause`, so that the clients still work when something
    /// fails.
    pub(super) fn append_slowly(&self, clients: u64, files: u64, count: u64, pause: Duration) {
        for _ in 0..clients {
            self.start(move |worker| worker.append(files, count, pause));
        }
    }

    /// Returns whether each chunk has all its replicas, and there is no garbage.
    pub(super) fn has_settled(&self) -> bool {
        let count = SETTINGS.replicas.min(self.servers.len());
        self.ghost(|ghost| ghost.has_settled(count))
    }

    /// Waits until all clients have finished, each chunk has all its replicas, and there is no garbage. Then readers must find all
    /// records, and only heartbeats may be sent.
    pub(super) async fn finish(&self) {
        self.settle().await;
        self.check_idle().await;
        // Such a replica is replaced, which would hide that a chunkserver has forgotten a write.
        let damages = self.ghost(|ghost| ghost.damages);
        self.stage.claim(damages == 0 || self.has_bad_disks.get(), "a power loss damages no replica", || {
            format!("{damages} replicas were damaged")
        });
    }

    /// Does the same as [`finish`](Cluster::finish), but does not check what is sent at rest.
    pub(super) async fn settle(&self) {
        self.stage.use_fair_schedule();
        self.stage.clients_finish(Duration::from_secs(60)).await;
        let progress = || self.ghost(Ghost::progress);
        let within = Duration::from_secs(60);
        self.stage.converges(within, "each chunk has its replicas", || self.has_settled(), progress).await;
        let (stage, client, answered) = (self.stage.clone(), self.client(None), self.answered.clone());
        self.clients.start_named("reader", move |_| read_all(stage, client, answered));
        self.stage.clients_finish(Duration::from_secs(10)).await;
    }

    async fn check_idle(&self) {
        // Late copies of requests may still arrive at first.
        let (settle, watched) = (Duration::from_secs(8), Duration::from_secs(5));
        sleep(settle).await;
        let before = self.disk_changes(&self.nodes());
        let sent = idle_traffic(&self.stage, Duration::ZERO, watched).await.messages;
        // A chunkserver may compare a replica with its checksums meanwhile: it opens a file, reads it and closes it.
        let changes = self.disk_changes(&self.nodes()) - before;
        self.stage.claim(changes <= 3 * self.servers.len() as u64, "idle disks do not change", || {
            format!("the disks have changed {changes} times in {watched:?}")
        });
        let most = 2 * self.servers.len() as u64 * (1 + watched.as_millis() / HEARTBEAT.as_millis()) as u64;
        self.stage.claim((most / 3..=most).contains(&sent), "idle chunkservers send only heartbeats", || {
            format!("{sent} messages in {watched:?}, at most {most} are expected")
        });
    }
}

/// Reads all files, and compares them with what was appended.
async fn read_all(stage: Stage, mut client: Client, answered: Answered) {
    for path in super::worker::PATHS {
        let Ok(Some(file)) = client.open(path).await else { continue };
        let Ok(records) = client.records(&file).await else { continue };
        let is_sorted = records.windows(2).all(|pair| pair[0].0 < pair[1].0);
        let ids: BTreeSet<u64> = records.iter().map(|(_, record)| record.id).collect();
        stage.claim(
            is_sorted && ids.len() == records.len(),
            "readers get each record once, in order",
            || format!("{path:?} has {records:?}"),
        );
        let found: BTreeSet<Vec<u8>> = records.iter().map(|(_, record)| record.payload.to_vec()).collect();
        let answered = answered.borrow();
        let mut expected = answered.iter().filter(|(number, _)| *number == file.file);
        let missing = expected.find(|(_, payload)| !found.contains(payload));
        stage.claim(missing.is_none(), "readers find all records that were appended", || {
            format!("{path:?} has {} records, and lacks {missing:?}", records.len())
        });
    }
}
