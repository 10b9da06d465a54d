//! Tests the strategy `races` on a register that runs one round of Paxos for each operation, with four classic
//! mistakes. Directed runs show that the two hardest ones lose a write.

use std::io;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use serde::{Deserialize, Serialize};
use stormglass::cluster::{KvOp, OpError, Workload};
use stormglass::sim::net::rpc;
use stormglass::sim::time::sleep;
use stormglass::sim::{NodeId, fs, rand};
use stormglass::{Stage, story};

use super::run;

const MILLISECOND: Duration = Duration::from_millis(1);
const ALL: &[u64] = &[1, 2, 3];
const MAJORITY: usize = 2;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Ballot {
    round: u64,
    proposer: u64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Acceptor {
    promised: Ballot,
    accepted: Ballot,
    value: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
enum Request {
    Prepare(Ballot),
    Accept(Ballot, Option<String>),
}

impl rpc::Request for Request {
    /// The acceptor's new state, or the promise that rules the request out.
    type Reply = Result<Acceptor, Ballot>;
    const NAME: &'static str = "Paxos";
}

impl Acceptor {
    async fn serve(stage: Stage) -> io::Result<()> {
        let mut acceptor: Self = match fs::read("acceptor").await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Self::default(),
            bytes => serde_json::from_slice(&bytes?)?,
        };
        // The previous start may have crashed before its rename was durable.
        acceptor.store().await?;
        let mut calls = rpc::listen::<Request>("0.0.0.0:7000").await?;
        loop {
            let call = calls.next().await?;
            let reply = acceptor.handle(call.request(), stage.bug()).await?;
            call.reply(&reply);
        }
    }

    async fn handle(&mut self, request: &Request, bug: Option<&str>) -> io::Result<Result<Self, Ballot>> {
        match request {
            Request::Prepare(ballot) if *ballot > self.promised => {
                self.promised = *ballot;
                if bug != Some("promise-in-memory") {
                    self.store().await?;
                }
            }
            Request::Accept(ballot, value) if *ballot >= self.promised => {
                if bug != Some("accept-keeps-promise") {
                    self.promised = *ballot;
                }
                self.accepted = *ballot;
                self.value.clone_from(value);
                self.store().await?;
            }
            _ => return Ok(Err(self.promised)),
        }
        Ok(Ok(self.clone()))
    }

    async fn store(&self) -> io::Result<()> {
        let file = fs::File::create("next").await?;
        file.write_all_at(&serde_json::to_vec(self)?, 0).await?;
        file.sync_all().await?;
        fs::rename("next", "acceptor").await?;
        fs::sync_dir(".").await
    }
}

struct Proposer {
    ballot: Ballot,
    /// The highest round that an acceptor has named in a refusal.
    rival_round: u64,
}

impl Proposer {
    fn after_round(round: u64) -> Self {
        Self { ballot: Ballot { round, proposer: rand::random_u64() }, rival_round: 0 }
    }

    /// Begins a new round. Returns the latest accepted value, if a majority has promised.
    async fn prepare(&mut self, acceptors: &[u64]) -> Option<Option<String>> {
        self.ballot.round = self.ballot.round.max(self.rival_round) + 1;
        let promises = self.ask(acceptors, Request::Prepare(self.ballot)).await?;
        Some(promises.into_iter().max_by_key(|promise| promise.accepted)?.value)
    }

    /// Returns whether a majority has accepted the value.
    async fn accept(&mut self, acceptors: &[u64], value: Option<String>) -> bool {
        self.ask(acceptors, Request::Accept(self.ballot, value)).await.is_some()
    }

    async fn ask(&mut self, acceptors: &[u64], request: Request) -> Option<Vec<Acceptor>> {
        let call = async |id| rpc::call(&*format!("n{id}:7000"), &request, 200 * MILLISECOND).await;
        let mut replies: FuturesUnordered<_> = acceptors.iter().map(call).collect();
        let mut agreed = Vec::new();
        while agreed.len() < MAJORITY {
            match replies.next().await? {
                Ok(Ok(acceptor)) => agreed.push(acceptor),
                Ok(Err(promised)) => self.rival_round = self.rival_round.max(promised.round),
                Err(_) => {}
            }
        }
        Some(agreed)
    }
}

async fn perform(op: KvOp, bug: Option<&str>) -> Result<Option<String>, OpError> {
    let mut proposer = Proposer::after_round(0);
    let written = if let KvOp::Put { value, .. } = op { Some(value) } else { None };
    loop {
        if let Some(latest) = proposer.prepare(ALL).await {
            let value = written.clone().or(latest);
            let skips_accept = written.is_none() && bug == Some("read-without-accept");
            if skips_accept || proposer.accept(ALL, value.clone()).await {
                return Ok(value);
            }
            // A rival may have adopted the value, so another round could write it a second time.
            if written.is_some() && bug != Some("put-is-repeated") {
                return Err("no majority has accepted the value".into());
            }
        }
        sleep(MILLISECOND * rand::below(50) as u32).await;
    }
}

#[story(
    from = 0,
    seeds = 24,
    native = true,
    catches = ["promise-in-memory", "accept-keeps-promise", "read-without-accept", "put-is-repeated"]
)]
async fn register(stage: Stage) {
    let of_servers = stage.clone();
    let cluster = stage.cluster().nodes("n", 3, move |_| Acceptor::serve(of_servers.clone()));
    cluster.run(Workload::kv().keys(1), async move |_, op| perform(op, stage.bug()).await).await;
}

/// Starts the acceptors of a directed run. There, a request that is sent to only some of them is lost for the others.
async fn start_acceptors(stage: &Stage) -> Vec<NodeId> {
    let start = |id| {
        let of_server = stage.clone();
        stage.world().node(&format!("n{id}"), move || Acceptor::serve(of_server.clone()))
    };
    let nodes = ALL.iter().map(start).collect();
    sleep(100 * MILLISECOND).await;
    nodes
}

async fn claim_write_is_kept(stage: &Stage, is_acknowledged: bool) {
    let read = Proposer::after_round(2).prepare(&[2, 3]).await.expect("no round is higher");
    stage.claim(read.is_some() || !is_acknowledged, "an acknowledged write is kept", String::new);
}

/// The acceptor in both majorities restarts between the reader's promise and the older write.
#[story(from = 0, seeds = 1, native = true, catches = ["promise-in-memory"])]
async fn a_restart_between_two_proposers(stage: Stage) {
    let acceptors = start_acceptors(&stage).await;
    let [mut writer, mut reader] = [0, 1].map(Proposer::after_round);
    writer.prepare(&[1, 2]).await.expect("the first round");
    let old = reader.prepare(&[2, 3]).await.expect("a higher round");
    stage.world().crash(acceptors[1]);
    stage.world().restart(acceptors[1]);
    sleep(100 * MILLISECOND).await;
    let is_acknowledged = writer.accept(&[1, 2], Some("new".into())).await;
    assert!(reader.accept(&[2, 3], old).await);
    claim_write_is_kept(&stage, is_acknowledged).await;
}

/// An acceptor misses the writer's first phase and accepts its value. Then an older reader's second phase arrives.
#[story(from = 0, seeds = 1, native = true, catches = ["accept-keeps-promise"])]
async fn a_late_accept(stage: Stage) {
    stage.without_faults();
    start_acceptors(&stage).await;
    let [mut reader, mut writer] = [0, 1].map(Proposer::after_round);
    let old = reader.prepare(&[1, 2]).await.expect("the first round");
    writer.prepare(&[1, 2]).await.expect("a higher round");
    assert!(writer.accept(&[1, 3], Some("new".into())).await);
    assert!(!reader.accept(&[3], old).await);
    claim_write_is_kept(&stage, true).await;
}

/// Without the strategy `races`, hundreds of seeds miss the two mistakes of the directed runs.
#[test]
fn directed_runs_and_default_seeds_find_the_mistakes() {
    let folder = tempfile::tempdir().unwrap();
    for (story, caught) in
        [("a_restart_between_two_proposers", "1 of 1"), ("a_late_accept", "1 of 1"), ("register", "4 of 4")]
    {
        let story = format!("story/races/{story}");
        run(folder.path(), &["stormglass", "bugs", &story, "--seeds=400", "--jobs=1"]).has(0, &[caught]);
    }
}
