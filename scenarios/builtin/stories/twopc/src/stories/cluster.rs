//! The servers and the clients of a story: two coordinators and up to three participants.

use std::ops::Deref;
use std::time::Duration;

use stormglass_base::retry::Retry;
use stormglass_harness::{Stage, Weather};
use stormglass_kit as kit;
use stormglass_kit::transactions::TransactionClient;
use stormglass_kit::{ClientHandle, RunServer, Work, addresses_of};
use stormglass_sim::NodeId;
use stormglass_sim::net::rpc;
use stormglass_sim::time::sleep;
use stormglass_twopc::bugs::Bug;
use stormglass_twopc::message::{Decision, Inquire, Prepare, Tid, Vote};
use stormglass_twopc::spec::{self, Ghost, Probe};
use stormglass_twopc::{client, coordinator, participant};

/// The servers and the clients of one run.
pub(super) struct Cluster {
    base: kit::Cluster<Ghost, Bug>,
    pub(super) coordinators: Vec<NodeId>,
    participants: Vec<NodeId>,
}

impl Deref for Cluster {
    type Target = kit::Cluster<Ghost, Bug>;

    fn deref(&self) -> &Self::Target {
        &self.base
    }
}

impl Cluster {
    /// Starts the servers. All properties of `spec` are checked after every step, and the history of all clients at
    /// the end.
    pub(super) fn new(stage: &Stage) -> Cluster {
        Cluster::running(stage, coordinator::run, participant::run)
    }

    /// Like [`new`](Cluster::new), but the nodes run `run_coordinator` and `run_participant`, so a story can choose the
    /// servers that refuse to start after they have lost their data directory.
    pub(super) fn running(
        stage: &Stage,
        run_coordinator: RunServer<coordinator::Config>,
        run_participant: RunServer<participant::Config>,
    ) -> Cluster {
        let base = kit::Cluster::new(stage);
        let count = stage.server_count(1, 2) as u32;
        let coordinators =
            base.start_servers("coordinator", 0..2, run_coordinator, |index| coordinator::Config {
                index,
                participants: addresses_of("participant", 0..count),
                compact_after: 1024,
                patience: Duration::from_secs(1),
                bugs: base.bugs,
                probe: base.probe.clone(),
                ..Default::default()
            });
        let participants =
            base.start_servers("participant", 0..count, run_participant, |index| participant::Config {
                index,
                coordinators: addresses_of("coordinator", 0..2),
                compact_after: 1024,
                inquire_every: Duration::from_millis(200),
                bugs: base.bugs,
                probe: base.probe.clone(),
                ..Default::default()
            });
        base.check_transactions(spec::strictly_serializable);
        Cluster { base, coordinators, participants }
    }

    /// Returns all servers.
    pub(super) fn servers(&self) -> Vec<NodeId> {
        [&self.coordinators[..], &self.participants[..]].concat()
    }

    /// Starts a client, which executes `work` once. Every second one uses the second coordinator.
    pub(super) fn client(&self, work: impl Work<Client>) {
        let number = self.next_client_number();
        let probe = self.probe.clone();
        let patience = kit::some_patience(&self.stage);
        self.clients.start(move |handle| work(new_client(handle, number, number % 2, patience, probe)));
    }

    /// Starts a client of this coordinator, which no reduced run leaves out.
    pub(super) fn client_of(&self, coordinator: u64, name: &str, work: impl Work<Client>) {
        let number = self.next_client_number();
        let probe = self.probe.clone();
        self.clients
            .start_named(name, move |handle| work(new_client(handle, number, coordinator, None, probe)));
    }

    /// Runs the storm, and then the calm, in which every client must finish.
    pub(super) async fn storm(&self, weather: Weather, within: Duration) {
        self.storm_on(weather, &self.servers()).await;
        self.finish(within).await;
    }

    /// Waits until every client has finished, and another one has appended to all keys: no lock is left behind. Then
    /// reports the events that have occurred.
    pub(super) async fn finish(&self, within: Duration) {
        self.base.finish(within).await;
        self.client_of(0, "last", |client| client.commit_all(&super::KEYS));
        self.stage.clients_finish(Duration::from_secs(30)).await;
        for coordinator in 0..2 {
            let last = |ghost: &Ghost| ghost.commits(coordinator).rev().take(5).collect();
            let ended = self.ghost(last);
            let participants = addresses_of("participant", 0..self.participants.len());
            self.client_of(coordinator.into(), &format!("auditor{coordinator}"), move |client| {
                forget(client, ended, participants)
            });
        }
        self.stage.clients_finish(Duration::from_secs(30)).await;
        let counts = self.ghost(Ghost::counts);
        let events = [
            (counts.aborted, "a transaction was aborted"),
            (counts.in_doubt, "a participant restarted in doubt"),
        ];
        kit::report_events(&self.stage, events);
    }
}

/// Keys of which each participant has one or more.
const EVERYWHERE: [&str; 4] = ["a", "b", "c", "g"];

/// Waits until no server knows these transactions of one coordinator any more. What has ended must not take memory forever.
async fn forget(mut client: Client, ended: Vec<Tid>, participants: Vec<String>) {
    loop {
        // Steps of a later transaction tell the participants what they can forget.
        let steps = EVERYWHERE.map(|key| client.append(key));
        client.transact(&steps).await;
        let mut known = 0;
        for tid in ended.iter().copied() {
            let coordinator = format!("coordinator{}:7000", tid.coordinator);
            let decision = rpc::call(coordinator, &Inquire { tid }, LIMIT).await;
            known += u64::from(decision != Ok(Some(Decision::Abort)));
            for participant in &participants {
                let vote = rpc::call(participant.as_str(), &Prepare { tid, boot: 0 }, LIMIT).await;
                known += u64::from(vote != Ok(Vote::No));
            }
        }
        if known == 0 {
            return;
        }
        sleep(Duration::from_millis(100)).await;
    }
}

/// The time limit for a question to a server.
const LIMIT: Duration = Duration::from_millis(500);

/// A client of one coordinator.
pub(super) type Client = TransactionClient<client::Client>;

fn new_client(
    handle: ClientHandle,
    number: u64,
    coordinator: u64,
    patience: Option<Duration>,
    probe: Probe,
) -> Client {
    let retry = Retry { patience, ..Retry::default() };
    let address = format!("coordinator{coordinator}:7000");
    Client { handle, client: client::Client::new(address, retry, probe), number }
}
