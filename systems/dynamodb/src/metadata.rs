//! The metadata service: a replicated group that keeps the partition map and the ledger of transactions. Both are tables of
//! DynamoDB itself in the papers.

use std::collections::BTreeMap;
use std::rc::Rc;

use serde::{Deserialize, Serialize};
use stormglass_base::requests;
use stormglass_base::rsm::{Reply, RequestHandler, Route, decode, encode};
use stormglass_raft as raft;
use stormglass_raft::message::{Index, ServerId, Term};
use stormglass_raft::protocol::ReadProof;
use stormglass_raft::server::{ProposalQueue, StateMachine};
use stormglass_sim::net::rpc::Server;

use crate::bugs::Bugs;
use crate::message::{
    Begin, BeginSplit, Complete, Decide, FinishSplit, GetMap, Outcome, PartitionMap, Scan, Split,
    Transaction, WriteId,
};
use crate::protocol::Ledger;
use crate::spec::{Observation, Probe};

requests! {
    Begin -> Reply<Transaction>;
    Decide -> Reply<Outcome>;
    Complete -> Reply<()>;
    Scan -> Reply<Vec<(WriteId, Option<Transaction>)>>;
    GetMap -> Reply<PartitionMap>;
    BeginSplit -> Reply<Option<Split>>;
    FinishSplit -> Reply<()>;
}

/// The cluster id of the service. No storage group has this one.
const CLUSTER: u64 = u64::MAX;

/// The configuration of the service, the same on all its servers.
#[derive(Debug, Clone)]
pub struct Config {
    /// The keys at which the table is split at first.
    pub split_at: Vec<String>,
    /// The number of storage groups. Those without a partition get one in a split.
    pub groups: u32,
    /// The number of complete transactions whose tokens the ledger knows.
    pub tokens: usize,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Config {
    /// Creates the configuration for this number of storage groups, of which the first has all keys. The ledger knows 10,000
    /// tokens.
    pub fn new(groups: u32) -> Config {
        Config { split_at: Vec::new(), groups, tokens: 10_000, bugs: Bugs::NONE, probe: Probe::disabled() }
    }

    /// Returns the configuration of server `protocol.id`. `peers` has the addresses of all servers of the service.
    pub fn server(
        &self,
        protocol: raft::protocol::Config,
        peers: BTreeMap<ServerId, String>,
    ) -> raft::server::Config<MetadataMachine> {
        let (addresses, config) = (Rc::new(peers.clone()), self.clone());
        let serve = Rc::new(move |server: &mut Server, raft: &ProposalQueue| {
            let handler = RequestHandler::new(raft, &addresses);
            let log = |command: Command| Route::Log(encode(&command));
            handler.serve(server, move |begin: Begin| log(Command::Begin(begin)));
            handler.serve(server, move |decide: Decide| log(Command::Decide(decide)));
            handler.serve(server, move |complete: Complete| log(Command::Complete(complete)));
            handler.serve(server, move |split: BeginSplit| log(Command::BeginSplit(split)));
            handler.serve(server, move |split: FinishSplit| log(Command::FinishSplit(split)));
            let read = |query: &Query| Route::Read(encode(query), ReadProof::Lease);
            handler.serve(server, move |scan: Scan| read(&Query::Scan(scan)));
            handler.serve(server, move |GetMap| read(&Query::GetMap));
        });
        let machine = move || MetadataMachine {
            tables: Tables { map: PartitionMap::new(&config.split_at), ledger: Ledger::default() },
            config: config.clone(),
        };
        raft::server::Config {
            serve,
            cluster: CLUSTER,
            ..raft::server::Config::new(protocol, peers, machine)
        }
    }
}

/// An entry of the log.
#[derive(Debug, Clone, Serialize, Deserialize)]
enum Command {
    Begin(Begin),
    Decide(Decide),
    Complete(Complete),
    BeginSplit(BeginSplit),
    FinishSplit(FinishSplit),
}

/// A query to the state.
#[derive(Debug, Clone, Serialize, Deserialize)]
enum Query {
    Scan(Scan),
    GetMap,
}

/// The state of the service.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Tables {
    map: PartitionMap,
    ledger: Ledger,
}

/// The state machine of the service's servers.
#[derive(Debug)]
pub struct MetadataMachine {
    tables: Tables,
    config: Config,
}

impl StateMachine for MetadataMachine {
    fn apply(&mut self, index: Index, _: Term, command: &[u8]) -> Vec<u8> {
        let Config { groups, tokens, bugs, probe, .. } = &self.config;
        let Tables { map, ledger } = &mut self.tables;
        match decode::<Command>(command) {
            Ok(Command::Begin(begin)) => {
                let transaction = ledger.begin(&begin, *bugs);
                let writes = transaction.writes.clone();
                probe.observe(|| Observation::Begun { index, id: begin.id, writes });
                encode(&transaction)
            }
            Ok(Command::Decide(Decide { id, outcome })) => {
                let outcome = ledger.decide(id, outcome, *bugs);
                probe.observe(|| Observation::Decided { index, id, outcome });
                encode(&outcome)
            }
            Ok(Command::Complete(Complete { id })) => {
                ledger.complete(id, *tokens);
                probe.observe(|| Observation::Completed { index, id });
                encode(&())
            }
            Ok(Command::BeginSplit(BeginSplit(at))) => encode(&map.begin_split(&at, *groups)),
            Ok(Command::FinishSplit(FinishSplit(at))) => {
                map.finish_split(&at);
                encode(&())
            }
            // The handlers write no other entries. If there is one, all servers skip it.
            Err(_) => Vec::new(),
        }
    }

    fn read(&self, query: &[u8]) -> Vec<u8> {
        match decode(query) {
            Ok(Query::Scan(Scan { also })) => encode(&self.tables.ledger.scan(&also)),
            Ok(Query::GetMap) => encode(&self.tables.map),
            Err(_) => Vec::new(),
        }
    }

    fn snapshot(&self) -> Vec<u8> {
        encode(&self.tables)
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        self.tables = decode(snapshot)?;
        Ok(())
    }
}
