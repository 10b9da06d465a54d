//! The branches and the clients of a story.

use std::ops::Deref;
use std::time::Duration;

use stormglass_harness::Stage;
use stormglass_kit as kit;
use stormglass_kit::{ClientHandle, Work, addresses_of, idle_traffic};
use stormglass_sim::NodeId;
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;
use stormglass_snapshots::bugs::Bug;
use stormglass_snapshots::spec::{Ghost, Probe};
use stormglass_snapshots::{branch, client};

/// The processes of one run.
pub(super) struct Bank {
    base: kit::Cluster<Ghost, Bug>,
    pub(super) branches: Vec<NodeId>,
}

impl Deref for Bank {
    type Target = kit::Cluster<Ghost, Bug>;

    fn deref(&self) -> &Self::Target {
        &self.base
    }
}

impl Bank {
    /// Starts this many branches. All properties of `spec` are checked after every step.
    pub(super) fn new(stage: &Stage, count: u64) -> Bank {
        let base = kit::Cluster::new(stage);
        let branches = base.start_servers("branch", 0..count as u32, branch::run, |branch| {
            let (branches, probe) = (addresses_of("branch", 0..count), base.probe.clone());
            branch::Config { branch, branches, opening: 100, bugs: base.bugs, probe, ..Default::default() }
        });
        Bank { base, branches }
    }

    /// Starts a client that runs `work` once.
    pub(super) fn client(&self, work: impl Work<Client>) {
        let (probe, branches) = (self.probe.clone(), addresses_of("branch", 0..self.branches.len()));
        let retry = self.some_retry();
        self.clients.start(move |handle| {
            let count = branches.len() as u64;
            let client = client::Client::new(branches, retry, probe.clone());
            work(Client { handle, client, probe, branches: count })
        });
    }

    /// Returns the number of posts that each branch shows.
    fn shown(&self) -> Vec<usize> {
        let branches = 0..self.branches.len() as u32;
        let shown = |ghost: &Ghost| branches.map(|branch| ghost.shown(branch).len()).collect();
        self.ghost(shown)
    }

    /// Waits until every client has finished and all branches show the same posts. Then nothing may be sent.
    pub(super) async fn finish(&self) {
        self.stage.use_fair_schedule();
        self.base.finish(Duration::from_secs(30)).await;
        let agree = || self.shown().windows(2).all(|pair| pair[0] == pair[1]);
        let describe = || format!("the branches show {:?} posts", self.shown());
        self.stage.converges(Duration::from_secs(10), "all branches show all posts", agree, describe).await;
        // Messages of the storm may be late by 12 s.
        let sent = idle_traffic(&self.stage, Duration::from_secs(15), Duration::from_secs(2)).await.messages;
        let witness = || format!("{sent} messages were sent in two seconds");
        self.stage.claim(sent == 0, "branches without clients are silent", witness);
    }
}

/// A client, which has one request at a time.
pub(super) struct Client {
    handle: ClientHandle,
    client: client::Client,
    probe: Probe,
    branches: u64,
}

impl Client {
    /// Sends money from random branches to others.
    pub(super) async fn send(mut self, count: u64, pause: Duration) {
        let handle = self.handle.clone();
        for _ in handle.steps(0..count) {
            sleep(pause.mul_f64(below(1000) as f64 / 500.0)).await;
            let from = below(self.branches);
            let to = (from + 1 + below(self.branches - 1)) % self.branches;
            let amount = [0, 1, 5, 20, 200][below(5) as usize];
            _ = handle.perform("transfer", self.client.send(from as usize, to as u32, amount)).await;
        }
    }

    /// Sends all the money of two branches to and fro, and tries to send more than there is.
    pub(super) async fn send_all(mut self) {
        let transfers =
            [(0, 1, 100, true), (0, 1, 1, false), (1, 0, 200, true), (0, 1, 201, false), (0, 1, 200, true)];
        for (from, to, amount, is_possible) in transfers {
            let sent = self.client.send(from, to, amount).await;
            self.handle.stage().claim(sent == Ok(is_possible), "a branch sends what it has", || {
                format!("sending {amount} from branch {from} returned {sent:?} instead of {is_possible}")
            });
        }
    }

    /// Takes snapshots, which random branches begin.
    pub(super) async fn snapshots(mut self, count: u64, pause: Duration) {
        let handle = self.handle.clone();
        for _ in handle.steps(0..count) {
            sleep(pause.mul_f64(below(1000) as f64 / 500.0)).await;
            let branch = below(self.branches) as usize;
            let taken = handle.perform("snapshot", self.client.snapshot(branch)).await;
            let Ok(snapshot) = taken else { continue };
            let (expected, found) = (100 * self.branches, client::total(&snapshot));
            handle.stage().claim(found == expected, "no money is lost or doubled", || {
                format!("{} received a snapshot with {found}, not {expected}: {snapshot:?}", handle.name())
            });
        }
    }

    /// Answers what it reads on one branch at another one, which must not show the answer without the question.
    pub(super) async fn discuss(mut self, count: u64) {
        let (handle, mut read) = (self.handle.clone(), 0);
        for _ in handle.steps(0..count) {
            sleep(Duration::from_millis(below(20))).await;
            let branch = below(self.branches) as usize;
            if below(2) == 0 {
                let posts = handle.perform("board", self.client.board(branch, read)).await;
                let new = posts.map_or(0, |posts| posts.len() as u64);
                let shown = self.probe.ghost(|ghost| ghost.shown(branch as u32).len()).unwrap_or_default();
                let missing = (shown as u64).saturating_sub(read);
                handle.stage().claim(new <= missing, "a branch returns only new posts", || {
                    format!("a client that had read {read} of {shown} posts received {new} more")
                });
                read += new / 2;
            }
            let text = format!("{}.{}", handle.name(), handle.next_number());
            _ = handle.perform("post", self.client.write(branch, text)).await;
        }
    }
}
