//! The master's decisions without a network: the story draws replicas, and checks which of them the master takes for garbage, which
//! chunk it copies next, and to whom it grants a lease.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use stormglass_gfs::bugs::{Bug, Bugs};
use stormglass_gfs::message::{ChunkHandle, Heartbeat, Orders, UsedLease};
use stormglass_gfs::protocol::{Copy, Master, Settings, lease_limit};
use stormglass_harness::{Stage, Story};
use stormglass_kit::planted_bugs;
use stormglass_sim::chance::Stream;

const SETTINGS: Settings = Settings {
    replicas: 3,
    chunk_size: 1024,
    lease: Duration::from_secs(8),
    hidden: Duration::from_secs(100),
};

/// The version of all chunks.
const VERSION: u64 = 5;

/// The chunks of files. Others are garbage.
const CHUNKS: u64 = 8;

/// How many chunks are copied at once.
const COPIES: usize = 2;

pub(super) fn story() -> Story {
    Story::new(
        "gfs/decisions",
        "For given replicas the master finds the garbage, copies the rarest chunk first, and extends the right leases",
        run,
    )
}

async fn run(stage: Stage) {
    let (stream, bugs) = (stage.world().stream("decisions"), planted_bugs::<Bug>(&stage));
    let mut run = Run::new(&stage, stream, bugs);
    for _ in 0..2 {
        (0..5).for_each(|server| run.beat(server));
    }
    for chunk in 1..=CHUNKS {
        let current = run.current(chunk);
        run.equals("clients learn of current replicas", &run.master.replicas(chunk, run.now), &current);
    }
    run.check_copies();
    run.check_leases();
}

struct Run<'a> {
    stage: &'a Stage,
    stream: Stream,
    master: Master,
    now: Duration,
    /// The replicas of each chunkserver that was heard of, with their versions. That of a damaged one is 0.
    known: BTreeMap<String, BTreeMap<ChunkHandle, u64>>,
    /// The chunkservers that have not carried out an order.
    failed: BTreeSet<String>,
}

impl Run<'_> {
    /// Creates a master with a chunk for each file. Some files are deleted, but still kept.
    fn new(stage: &Stage, stream: Stream, bugs: Bugs) -> Run<'_> {
        let mut master = Master::new(SETTINGS, bugs);
        for chunk in 1..=CHUNKS {
            let (path, file) = (format!("/{chunk}"), 100 + chunk);
            master.metadata.create(&path, file);
            master.metadata.add(file, chunk, VERSION);
            if stream.below(4) == 0 {
                master.metadata.delete(&path, file);
            }
        }
        let (known, failed) = Default::default();
        Run { stage, stream, master, now: Duration::from_secs(10), known, failed }
    }

    fn equals<T: PartialEq + std::fmt::Debug>(&self, claim: &'static str, found: &T, expected: &T) {
        self.stage.claim(found == expected, claim, || {
            format!("{found:?}; expected: {expected:?}; the replicas are {:?}", self.known)
        });
    }

    fn heartbeat(&mut self, server: &str, leases: Vec<UsedLease>) -> Orders {
        let chunks = self.known.get(server).into_iter().flatten().map(|(chunk, version)| (*chunk, *version));
        let (server, chunks) = (server.to_owned(), chunks.collect());
        let heartbeat = Heartbeat { server, system: 0, session: 1, sent: self.now, chunks, leases };
        self.master.heartbeat(heartbeat, self.now)
    }

    /// Returns the chunkservers with a current replica.
    fn current(&self, chunk: ChunkHandle) -> Vec<String> {
        let has = |chunks: &BTreeMap<ChunkHandle, u64>| chunks.get(&chunk) == Some(&VERSION);
        self.known.iter().filter(|(_, chunks)| has(chunks)).map(|(server, _)| server.clone()).collect()
    }

    /// Lets a chunkserver send a heartbeat, the first time with drawn replicas: current, stale or damaged ones.
    fn beat(&mut self, server: u32) {
        let server = format!("server{server}");
        if !self.known.contains_key(&server) {
            let version = || [VERSION, VERSION, VERSION - 1, 0, 9, 9, 9, 9][self.stream.below(8) as usize];
            let replicas =
                (1..=CHUNKS + 2).map(|chunk| (chunk, version())).filter(|(_, version)| *version < 9);
            let replicas = replicas.collect();
            self.known.insert(server.clone(), replicas);
        }
        let found = self.heartbeat(&server, Vec::new()).garbage;
        let replicas = self.known.get(&server).cloned().unwrap_or_default();
        let is_garbage = |(chunk, version): &(ChunkHandle, u64)| {
            *chunk > CHUNKS || (*version < VERSION && !self.current(*chunk).is_empty())
        };
        let garbage: Vec<_> = replicas.into_iter().filter(is_garbage).collect();
        self.equals("needless, stale and damaged replicas are garbage", &found, &garbage);
        if let Some(replicas) = self.known.get_mut(&server) {
            garbage.iter().for_each(|(chunk, _)| _ = replicas.remove(chunk));
        }
    }

    /// Returns the chunk that lacks replicas most, except for those that are copied.
    fn rarest(&self, copies: &[Copy]) -> Option<ChunkHandle> {
        let chunks = (1..=CHUNKS).filter(|chunk| copies.iter().all(|copy| copy.chunk != *chunk));
        let lacking = chunks.filter_map(|chunk| {
            let current = self.current(chunk);
            let is_hidden = self.master.metadata.file(100 + chunk)?.is_hidden;
            let has_place =
                self.known.keys().any(|server| !current.contains(server) && !self.failed.contains(server));
            let is_lacking = !current.is_empty() && current.len() < SETTINGS.replicas;
            (is_lacking && has_place).then_some((is_hidden, current.len(), chunk))
        });
        lacking.min().map(|(_, _, chunk)| chunk)
    }

    /// Lets the master copy chunks until it finds none. Some copies fail.
    fn check_copies(&mut self) {
        let mut copies: Vec<Copy> = Vec::new();
        loop {
            let next = self.master.next_copy(self.now);
            let expected = if copies.len() < COPIES { self.rarest(&copies) } else { None };
            self.equals("the rarest chunk is copied first", &next.as_ref().map(|copy| copy.chunk), &expected);
            if let Some(copy) = next {
                self.equals("all current replicas are sources", &copy.sources, &self.current(copy.chunk));
                self.check_target(&copy);
                copies.push(copy);
            }
            if copies.is_empty() {
                return;
            }
            if copies.len() == COPIES || expected.is_none() {
                let copy = copies.swap_remove(self.stream.below(copies.len() as u64) as usize);
                let version = (self.stream.below(8) > 0).then_some(VERSION);
                self.master.end_copy(&copy);
                self.master.ordered(&copy.target, copy.chunk, version, self.now);
                if version.is_none() {
                    self.failed.insert(copy.target);
                } else if let Some(replicas) = self.known.get_mut(&copy.target) {
                    replicas.insert(copy.chunk, VERSION);
                }
            }
        }
    }

    /// Claims that the target has the fewest replicas of those that lack the chunk and work.
    fn check_target(&self, copy: &Copy) {
        let is_usable = |server: &&String| !copy.sources.contains(server) && !self.failed.contains(*server);
        let length = |server: &String| self.known.get(server).map(BTreeMap::len);
        let least = self.known.keys().filter(is_usable).map(length).min();
        self.equals("the emptiest chunkserver gets the replica", &Some(length(&copy.target)), &least);
    }

    /// Grants a lease. Only its primary may extend it, and only until the master restarts.
    fn check_leases(&mut self) {
        let chunk = 1 + self.stream.below(CHUNKS);
        let replicas = self.current(chunk);
        let Some((primary, secondaries)) = replicas.split_first() else { return };
        self.master.grant(chunk, VERSION, replicas.clone(), self.now);
        self.extend(chunk, primary, secondaries);
        let mut restarted = Master::new(SETTINGS, planted_bugs::<Bug>(self.stage));
        self.master.metadata.checkpoint().into_iter().for_each(|record| restarted.metadata.replay(record));
        restarted.restart();
        (self.master, self.now) = (restarted, Duration::from_secs(1));
        self.equals("a new master knows no lease", &self.master.holder(0, chunk, self.now), &None);
        self.has_ended(chunk, primary, secondaries);
        let known = self.master.lease(chunk, self.now).map(|lease| lease.replicas.clone());
        self.equals("it learns who has the lease", &known, &Some(replicas.clone()));
        self.master.grant(chunk, VERSION, replicas.clone(), Duration::ZERO);
        self.extend(chunk, primary, secondaries);
        self.master.end_lease(chunk, VERSION, false);
        self.has_ended(chunk, primary, secondaries);
        let last = Duration::from_secs(1) + lease_limit(SETTINGS.lease);
        let is_valid = [1, 0].map(|ns| self.master.lease(chunk, last - Duration::from_nanos(ns)).is_some());
        self.equals("it lasts until its end", &is_valid, &[true, false]);
    }

    /// Claims that the primary gets no extension, and that clients are not sent to it.
    fn has_ended(&mut self, chunk: ChunkHandle, primary: &str, secondaries: &[String]) {
        let used = UsedLease { chunk, version: VERSION, secondaries: secondaries.to_vec() };
        let extended = self.heartbeat(primary, vec![used]).extended;
        self.equals("an ended lease is not extended", &extended, &Vec::new());
        self.equals("an ended lease has no holder", &self.master.holder(0, chunk, self.now), &None);
    }

    /// Lets chunkservers ask for an extension, and claims that only the primary gets it, for the right version.
    fn extend(&mut self, chunk: ChunkHandle, primary: &String, secondaries: &[String]) {
        let used = |version| vec![UsedLease { chunk, version, secondaries: secondaries.to_vec() }];
        let extended = [VERSION - 1, VERSION].map(|version| self.heartbeat(primary, used(version)).extended);
        self.equals("the primary's lease is extended", &extended, &[Vec::new(), vec![(chunk, VERSION)]]);
        for secondary in secondaries {
            let extended = self.heartbeat(secondary, used(VERSION)).extended;
            self.equals("only the primary's lease is extended", &extended, &Vec::new());
        }
        let holder = self.master.holder(0, chunk, self.now).map(|holder| holder.replicas);
        let replicas = [std::slice::from_ref(primary), secondaries].concat();
        self.equals("clients learn of the primary", &holder, &Some(replicas));
    }
}
