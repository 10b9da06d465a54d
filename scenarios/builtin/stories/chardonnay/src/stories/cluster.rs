//! The servers and the clients of a story.

use std::ops::Deref;
use std::time::Duration;

use stormglass_base::retry::{Backoff, Retry};
use stormglass_chardonnay::bugs::Bug;
use stormglass_chardonnay::message::Epoch;
use stormglass_chardonnay::spec::{self, Ghost, Probe};
use stormglass_chardonnay::{client, epoch_service, range_server, state_store};
use stormglass_harness::{Stage, Weather};
use stormglass_kit as kit;
use stormglass_kit::transactions::TransactionClient;
use stormglass_kit::{Work, addresses_of};
use stormglass_paxos as paxos;
use stormglass_sim::NodeId;

pub(super) const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Keys of both ranges: the second one begins with "d".
pub(super) const KEYS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

/// The servers of a story.
#[derive(Clone, Copy)]
pub(super) struct Plan {
    /// The numbers of servers: of the epoch service, of the state store, and of each of the two ranges.
    pub(super) epochs: usize,
    pub(super) store: usize,
    pub(super) servers: usize,
    /// The length of an epoch.
    pub(super) period: Duration,
    /// How many epochs a lease lasts.
    pub(super) lease: Epoch,
    /// After how many epochs ranges end a transaction whose client says no more.
    pub(super) max_age: Epoch,
    /// How long ranges keep lists in memory that are not used.
    pub(super) keep: Duration,
    /// Whether transactions that only read see all that ended before.
    pub(super) reads_are_strict: bool,
}

impl Plan {
    /// Returns the plan of a story in which ranges have so many servers, and the state store as many.
    pub(super) fn new(servers: usize) -> Plan {
        Plan {
            epochs: 3,
            store: servers,
            servers,
            period: millis(20),
            lease: 40,
            max_age: 100,
            keep: millis(300),
            reads_are_strict: true,
        }
    }
}

/// The servers and the clients of one run.
pub(super) struct Cluster {
    base: kit::Cluster<Ghost, Bug>,
    pub(super) epochs: Vec<NodeId>,
    pub(super) store: Vec<NodeId>,
    /// The servers, by range.
    pub(super) ranges: Vec<Vec<NodeId>>,
    plan: Plan,
}

impl Deref for Cluster {
    type Target = kit::Cluster<Ghost, Bug>;

    fn deref(&self) -> &Self::Target {
        &self.base
    }
}

/// A client of all services.
pub(super) type Client = TransactionClient<client::Client>;

impl Cluster {
    /// Starts the servers. All properties of `spec` are checked after every step, and the history of all clients at the end.
    pub(super) fn new(stage: &Stage, plan: Plan) -> Cluster {
        let probe = kit::observer(stage);
        let check = if plan.reads_are_strict { spec::strictly_serializable } else { spec::serializable };
        kit::check_transactions(stage, &probe, check);
        Cluster::with_probe(stage, plan, probe)
    }

    /// Starts the servers, and checks nothing.
    pub(super) fn with_probe(stage: &Stage, plan: Plan, probe: Probe) -> Cluster {
        let base = kit::Cluster::with_probe(stage, probe);
        let epochs =
            base.start_servers("epoch", 1..=plan.epochs, epoch_service::run, |id| epoch_service::Config {
                period: plan.period,
                bugs: base.bugs,
                probe: base.probe.clone(),
                ..epoch_service::Config::new(id - 1, addresses_of("epoch", 1..=plan.epochs))
            });
        let run_store = |(log, bugs, probe)| state_store::run(log, bugs, probe);
        let store = base.start_servers("store", 1..=plan.store, run_store, |id| {
            (log("store", id, plan.store), base.bugs, base.probe.clone())
        });
        let start = |range: u32, id: usize| {
            let name = format!("r{range}s");
            let log = log(&name, id, plan.servers);
            let config = range_server::Config {
                range,
                epochs: addresses_of("epoch", 1..=plan.epochs),
                store: addresses_of("store", 1..=plan.store),
                lease: plan.lease,
                max_age: plan.max_age,
                keep: plan.keep,
                bugs: base.bugs,
                probe: base.probe.clone(),
                ..range_server::Config::new(log.protocol.id, log.peers.clone())
            };
            let config = range_server::Config { paxos: log, ..config };
            kit::start_server(stage.world(), &format!("{name}{id}"), config, range_server::run)
        };
        let ranges = (0..2).map(|range| (1..=plan.servers).map(|id| start(range, id)).collect()).collect();
        Cluster { base, epochs, store, ranges, plan }
    }

    /// Returns all servers.
    pub(super) fn servers(&self) -> Vec<NodeId> {
        [self.epochs.clone(), self.store.clone(), self.ranges.concat()].concat()
    }

    /// Returns the server that has the lease of a range, or its first one before there is a lease.
    pub(super) fn leader(&self, range: u32) -> NodeId {
        let leader = self.ghost(|ghost| ghost.leader(range));
        self.ranges[range as usize][leader.saturating_sub(1) as usize]
    }

    /// Starts a client, which executes `work` once.
    pub(super) fn client(&self, work: impl Work<Client>) {
        let new_client = self.new_client(kit::some_patience(&self.stage));
        self.clients.start(move |handle| work(new_client(handle)));
    }

    /// Starts a client that no reduced run leaves out.
    pub(super) fn client_named(&self, name: &str, work: impl Work<Client>) -> NodeId {
        let new_client = self.new_client(None);
        self.clients.start_named(name, move |handle| work(new_client(handle)))
    }

    fn new_client(&self, patience: Option<Duration>) -> impl FnOnce(kit::ClientHandle) -> Client + use<> {
        let (number, config) = (self.next_client_number(), self.config());
        let config = client::Config { retry: Retry { patience, ..config.retry }, ..config };
        move |handle| Client { handle, client: client::Client::new(config), number }
    }

    /// Returns the configuration of the clients.
    pub(super) fn config(&self) -> client::Config {
        let Plan { epochs, store, servers, reads_are_strict, .. } = self.plan;
        let ranges = ["", "d"]
            .iter()
            .zip(0..2)
            .map(|(start, range)| ((*start).to_owned(), addresses_of(&format!("r{range}s"), 1..=servers)));
        let ranges = ranges.collect();
        client::Config {
            reads_are_strict,
            bugs: self.bugs,
            probe: self.probe.clone(),
            ..client::Config::new(addresses_of("epoch", 1..=epochs), addresses_of("store", 1..=store), ranges)
        }
    }

    /// Runs the storm, and then the calm, in which every client must finish.
    pub(super) async fn storm(&self, weather: Weather, within: Duration) {
        self.storm_on(weather, &self.servers()).await;
        self.finish(within).await;
    }

    /// Waits until every client has finished, and another one has appended to all keys: no lock is left behind.
    pub(super) async fn finish(&self, within: Duration) {
        self.base.finish(within).await;
        self.client_named("last", |client| client.commit_all(&KEYS));
        self.stage.clients_finish(Duration::from_secs(20)).await;
        let has_ended = || self.ghost(Ghost::unfinished) == 0;
        let describe = || "a range has not heard of a decision".to_owned();
        self.stage.converges(Duration::from_secs(20), "all transactions end", has_ended, describe).await;
        let places = self.ghost(|ghost| KEYS.map(|key| ghost.ranges_of(key)));
        let is_right = places.iter().zip([0, 0, 0, 1, 1, 1]).all(|(ranges, range)| *ranges == [range]);
        self.stage.claim(is_right, "each key is in its range", || format!("{KEYS:?} are in {places:?}"));
        let counts = self.ghost(Ghost::counts);
        let events = [
            (counts.distributed, "a transaction was committed in several ranges"),
            (counts.successions, "a leader was replaced"),
        ];
        kit::report_events(&self.stage, events);
    }
}

/// Returns the settings of the log of one server.
fn log(name: &str, id: usize, count: usize) -> paxos::server::Config {
    let peers = (1..).zip(addresses_of(name, 1..=count)).collect();
    paxos::server::Config {
        // A server that restarts reads most of its state from a snapshot.
        compact_after: 500,
        backoff: Backoff { first: millis(20), most: millis(500) },
        ..paxos::server::Config::new(id as u64, peers)
    }
}
