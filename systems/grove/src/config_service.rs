//! The processes of the configuration service, whose log is replicated by [`paxos`].

use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_base::requests;
use stormglass_base::rsm::{
    Index, ReadProof, Reply, RequestHandler, Route, StateMachine, Term, decode, encode,
};
use stormglass_paxos as paxos;
use stormglass_paxos::PaxosLog;
use stormglass_sim::net::rpc::Server;
use stormglass_sim::time::Instant;

use crate::bugs::Bugs;
use crate::message::{
    Config as Servers, ConfigStatus, GetConfig, GetLease, ReserveEpochAndGetConfig, TryWriteConfig,
};
use crate::protocol::{Command, ConfigService};
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError;

requests! {
    ReserveEpochAndGetConfig -> Reply<(u64, Servers)>;
    GetConfig -> Reply<Servers>;
    TryWriteConfig -> Reply<ConfigStatus>;
    GetLease -> Reply<bool>;
}

/// The configuration of one of the service's own servers.
#[derive(Debug, Clone)]
pub struct Config {
    /// How the log is replicated.
    pub log: paxos::server::Config,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Config {
    /// Returns the configuration of a server with this log, for a real program.
    pub fn new(log: paxos::server::Config) -> Config {
        Config { log, bugs: Bugs::NONE, probe: Probe::disabled() }
    }
}

/// Runs one server of the service until it fails. It never returns `Ok`.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run(Config { log, bugs, probe }: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let peers = Rc::new(log.peers.clone());
        let machine = Machine { service: ConfigService::new(bugs), start: Instant::now(), probe };
        paxos::server::run(log, Box::new(machine), |server, log| {
            serve(server, RequestHandler::new(log, &peers));
        })
        .await
    })
}

fn serve(server: &mut Server, handler: RequestHandler<PaxosLog>) {
    handler.serve(server, |_: ReserveEpochAndGetConfig| Route::Log(encode(&Command::Reserve)));
    handler.serve(server, |_: GetConfig| Route::Read(encode(&None::<GetLease>), ReadProof::Quorum));
    handler.serve(server, |lease: GetLease| Route::Read(encode(&Some(lease)), ReadProof::Quorum));
    server.on(move |_, request| {
        let handler = handler.clone();
        async move { try_write(&handler, request).await }
    });
}

/// Replaces the configuration, if the servers that leave have no leases by the clock of this server.
async fn try_write(
    handler: &RequestHandler<PaxosLog>,
    TryWriteConfig { config }: TryWriteConfig,
) -> Reply<ConfigStatus> {
    let leases = handler.answer(Route::Log(encode(&Command::EndLeases(config.clone())))).await;
    if leases != Reply::Done(ConfigStatus::Leased(Duration::ZERO)) {
        return leases;
    }
    handler.answer(Route::Log(encode(&Command::Write(config)))).await
}

/// The service as the state machine of a replicated log.
struct Machine {
    service: ConfigService,
    start: Instant,
    probe: Probe,
}

impl StateMachine for Machine {
    fn apply(&mut self, _: Index, _: Term, command: &[u8]) -> Vec<u8> {
        let Ok(command) = decode(command) else { return Vec::new() };
        match command {
            Command::Reserve => {
                let (epoch, config) = self.service.reserve();
                self.probe.observe(|| Observation::Reserved(epoch));
                encode(&(epoch, config))
            }
            Command::EndLeases(next) => encode(&self.service.end_leases(&next, self.start.elapsed())),
            Command::Write(config) => {
                let status = self.service.write(config);
                if status == ConfigStatus::Written {
                    self.probe.observe(|| Observation::Config(self.service.state().config.clone()));
                }
                encode(&status)
            }
        }
    }

    /// Answers a request for a lease, or for the configuration if there is none.
    fn read(&self, query: &[u8]) -> Vec<u8> {
        match decode(query) {
            Ok(Some(GetLease { server, epoch })) => encode(&self.service.lease(server, epoch)),
            Ok(None) => encode(&self.service.state().config),
            Err(_) => Vec::new(),
        }
    }

    fn snapshot(&self) -> Vec<u8> {
        encode(self.service.state())
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        self.service.restore(decode(snapshot)?, self.start.elapsed());
        Ok(())
    }
}
