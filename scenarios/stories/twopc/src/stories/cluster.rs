//! The servers and the clients of a story: two coordinators and up to three participants.

use std::cell::Cell;
use std::future::Future;
use std::time::Duration;

use stormglass_base::retry::Retry;
use stormglass_harness::{Stage, Weather};
use stormglass_kit as kit;
use stormglass_kit::transactions::TransactionClient;
use stormglass_kit::{ClientHandle, Clients};
use stormglass_sim::NodeId;
use stormglass_sim::net::rpc;
use stormglass_sim::time::sleep;
use stormglass_twopc::bugs::Bug;
use stormglass_twopc::message::{Decision, Inquire, Prepare, Tid, Vote};
use stormglass_twopc::spec::{self, Probe};
use stormglass_twopc::{client, coordinator, participant};

/// The servers and the clients of one run.
pub(super) struct Cluster {
    pub(super) stage: Stage,
    pub(super) probe: Probe,
    pub(super) coordinators: Vec<NodeId>,
    participants: Vec<NodeId>,
    clients: Clients,
    /// The number of clients so far.
    count: Cell<u64>,
}

fn addresses(name: &str, count: u32) -> Vec<String> {
    (0..count).map(|index| format!("{name}{index}:7000")).collect()
}

impl Cluster {
    /// Starts the servers. All properties of `spec` are checked after every step, and the history of all clients at
    /// the end.
    pub(super) fn new(stage: &Stage) -> Cluster {
        let (probe, bugs) = (kit::observer(stage), kit::planted_bugs::<Bug>(stage));
        let (world, count) = (stage.world(), stage.server_count(1, 2) as u32);
        let coordinators = (0..2).map(|index| {
            let (participants, probe) = (addresses("participant", count), probe.clone());
            let config = coordinator::Config {
                index,
                participants,
                compact_after: 1024,
                patience: Duration::from_secs(1),
                bugs,
                probe,
                ..Default::default()
            };
            kit::start_server(world, &format!("coordinator{index}"), config, coordinator::run)
        });
        let coordinators = coordinators.collect();
        let participants = (0..count).map(|index| {
            let (coordinators, probe) = (addresses("coordinator", 2), probe.clone());
            let config = participant::Config {
                index,
                coordinators,
                compact_after: 1024,
                inquire_every: Duration::from_millis(200),
                bugs,
                probe,
                ..Default::default()
            };
            kit::start_server(world, &format!("participant{index}"), config, participant::run)
        });
        let participants = participants.collect();
        kit::check_transactions(stage, &probe, spec::strictly_serializable);
        let (stage, clients) = (stage.clone(), Clients::new(stage));
        Cluster { stage, probe, coordinators, participants, clients, count: Cell::new(0) }
    }

    /// Returns all servers.
    pub(super) fn servers(&self) -> Vec<NodeId> {
        [&self.coordinators[..], &self.participants[..]].concat()
    }

    /// Starts a client, which executes `work` once. Every second one uses the second coordinator.
    pub(super) fn client<T>(&self, work: impl FnOnce(Client) -> T + 'static)
    where
        T: Future<Output = ()> + 'static,
    {
        let number = self.count.replace(self.count.get() + 1);
        let probe = self.probe.clone();
        let patience = kit::some_patience(&self.stage);
        self.clients.start(move |handle| work(new_client(handle, number, number % 2, patience, probe)));
    }

    /// Starts a client of this coordinator, which no reduced run leaves out.
    pub(super) fn client_of<T>(&self, coordinator: u64, name: &str, work: impl FnOnce(Client) -> T + 'static)
    where
        T: Future<Output = ()> + 'static,
    {
        let number = self.count.replace(self.count.get() + 1);
        let probe = self.probe.clone();
        self.clients
            .start_named(name, move |handle| work(new_client(handle, number, coordinator, None, probe)));
    }

    /// Runs the storm, and then the calm, in which every client must finish.
    pub(super) async fn storm(&self, weather: Weather, within: Duration) {
        self.stage.storm(weather, &self.servers(), &self.clients.nodes()).await;
        self.finish(within).await;
    }

    /// Waits until every client has finished, and another one has appended to all keys: no lock is left behind. Then
    /// reports the events that have occurred.
    pub(super) async fn finish(&self, within: Duration) {
        self.stage.clients_finish(within).await;
        self.client_of(0, "last", |client| client.commit_all(&super::KEYS));
        self.stage.clients_finish(Duration::from_secs(30)).await;
        for coordinator in 0..2 {
            let last = |ghost: &spec::Ghost| ghost.commits(coordinator).rev().take(5).collect();
            let ended = self.probe.ghost(last).unwrap_or_default();
            let participants = addresses("participant", self.participants.len() as u32);
            self.client_of(coordinator.into(), &format!("auditor{coordinator}"), move |client| {
                forget(client, ended, participants)
            });
        }
        self.stage.clients_finish(Duration::from_secs(30)).await;
        let counts = self.probe.ghost(spec::Ghost::counts).unwrap_or_default();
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
