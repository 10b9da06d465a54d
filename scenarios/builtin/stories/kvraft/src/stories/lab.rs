//! This store as an implementation of the labs' traits. Its properties and Raft's are checked after every step there, too.

use std::io;
use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_base::retry::{Backoff, Retry};
use stormglass_harness::{Stage, Story};
use stormglass_kit as kit;
use stormglass_kvraft::bugs::Bugs;
use stormglass_kvraft::message::ReadPath;
use stormglass_kvraft::spec::{self, Probe};
use stormglass_kvraft::{client, protocol, server};
use stormglass_labs::kv::{self, PutError, Status, Versioned};
use stormglass_labs::{self as labs, Setup};
use stormglass_raft::server::{ProposalQueue, SnapshotPolicy};
use stormglass_sim::NodeId;
use stormglass_stories_raft::{LabObserver, millis};

use super::cluster::report_events;

/// The time in which the servers must agree and come to rest once there are no more faults.
const CALM: Duration = Duration::from_secs(30);

/// The size of a log segment in bytes. The log is cut by whole segments.
const SEGMENT: u64 = 128;

const ANSWERED: &str = "a clerk without a deadline gets an answer while its session lasts";

pub(super) fn stories() -> Vec<Story> {
    let mut stories = kv::stories::<Server, Clerk>("kvraft");
    stories.extend(kv::versioned_stories::<Server, Clerk>("kvraft"));
    stories
}

struct Observer {
    stage: Stage,
    raft: LabObserver,
    probe: Probe,
    bugs: Bugs,
}

impl labs::Observer for Observer {
    /// The servers must have the same log, and then only exchange heartbeats.
    fn settle(&self, servers: Vec<NodeId>) -> LocalBoxFuture<'_, ()> {
        let cluster = self.raft.cluster(servers);
        Box::pin(async move {
            cluster.agree(&cluster.all(), CALM).await;
            cluster.rests(CALM).await;
        })
    }

    fn report_events(&self) -> bool {
        report_events(&self.stage, &self.probe);
        self.raft.report_events()
    }
}

fn observer(setup: &Setup) -> &Observer {
    setup.observer().expect("made by `Server::observer`")
}

struct Server {
    queue: ProposalQueue,
    probe: Probe,
}

impl kv::Server for Server {
    async fn start(setup: Setup, max_log: Option<u64>) -> io::Result<Server> {
        let Observer { raft, probe, bugs, .. } = observer(&setup);
        let snapshots = SnapshotPolicy { entries: None, bytes: max_log };
        let config = server::Config { snapshots, sessions: 1024, bugs: *bugs, probe: probe.clone() };
        let queue = raft.start(&setup, |protocol, peers| server::config(config, protocol, peers));
        Ok(Server { queue, probe: probe.clone() })
    }

    /// The size of the snapshot is an upper bound: that of the largest one that a server has made.
    fn status(&self) -> Status {
        let Some(status) = self.queue.status() else { return Status::default() };
        let largest =
            self.probe.ghost(|ghost| ghost.counts().largest_snapshot).filter(|_| status.snapshot > 0);
        Status {
            term: status.term,
            leads: status.leads,
            log_bytes: status.log_bytes,
            snapshot_bytes: largest.map_or(0, |bytes| bytes.max(1) as u64),
        }
    }

    fn observer(stage: &Stage) -> Rc<dyn labs::Observer> {
        // Raft's properties come first, because a violation there explains those of the store.
        let mut raft = LabObserver::new(stage);
        raft.plan.segment = SEGMENT;
        let probe = kit::observer(stage);
        kit::check_history(stage, &probe, spec::linearizable);
        Rc::new(Observer { stage: stage.clone(), raft, probe, bugs: kit::planted_bugs(stage) })
    }
}

struct Clerk(client::Clerk);

impl kv::Clerk for Clerk {
    fn new(setup: Setup) -> Clerk {
        let Observer { probe, bugs, .. } = observer(&setup);
        let backoff = Backoff { first: millis(20), most: millis(100) };
        let retry =
            setup.reply_timeout.map_or_else(Retry::default, |reply| Retry { reply, backoff, patience: None });
        let config = client::Config { retry, reads: ReadPath::Log, bugs: *bugs, probe: probe.clone() };
        Clerk(client::Clerk::new(setup.servers, config))
    }

    async fn get(&mut self, key: &str) -> String {
        self.0.get(key).await.expect(ANSWERED).map_or_else(String::new, |found| found.value)
    }

    async fn put(&mut self, key: &str, value: &str) {
        self.0.put(key, value).await.expect(ANSWERED);
    }

    async fn append(&mut self, key: &str, value: &str) {
        self.0.append(key, value).await.expect(ANSWERED);
    }
}

impl kv::VersionedClerk for Clerk {
    fn new(setup: Setup) -> Clerk {
        kv::Clerk::new(setup)
    }

    async fn get(&mut self, key: &str) -> Option<Versioned> {
        let found = self.0.get(key).await.expect(ANSWERED)?;
        Some(Versioned { value: found.value, version: found.version })
    }

    async fn put(&mut self, key: &str, value: &str, version: u64) -> Result<(), PutError> {
        self.0.put_at(key, value, version).await.map_err(|error| match error {
            protocol::PutError::NoKey => PutError::NoKey,
            protocol::PutError::Version => PutError::Version,
            protocol::PutError::Maybe => PutError::Maybe,
            protocol::PutError::NotDone | protocol::PutError::Unknown => panic!("{ANSWERED}: {error:?}"),
        })
    }
}
