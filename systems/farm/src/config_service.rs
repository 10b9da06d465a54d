//! The service that stores the configuration, in place of ZooKeeper. Its log is replicated by [`paxos`].

use std::rc::Rc;

use futures::future::LocalBoxFuture;
use serde::{Deserialize, Serialize};
use stormglass_base::requests;
use stormglass_base::rsm::{
    Index, ReadProof, Reply, RequestHandler, Route, StateMachine, Term, decode, encode,
};
use stormglass_paxos as paxos;

use crate::message::Configuration;

pub use stormglass_base::server_error::ServerError;

/// Machine to configuration service: reads the configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetConfiguration;

/// Machine to configuration service: replaces the configuration, if this is the next one. The reply is whether it is the
/// configuration now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetConfiguration(pub Configuration);

requests! {
    GetConfiguration -> Reply<Configuration>;
    SetConfiguration -> Reply<bool>;
}

/// Runs one server of the service until it fails. It never returns `Ok`.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run(log: paxos::server::Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let peers = Rc::new(log.peers.clone());
        paxos::server::run(log, Box::new(Stored::default()), |server, log| {
            let handler = RequestHandler::new(log, &peers);
            handler.serve(server, |_: GetConfiguration| Route::Read(Vec::new(), ReadProof::Quorum));
            handler.serve(server, |SetConfiguration(next)| Route::Log(encode(&next)));
        })
        .await
    })
}

/// The configuration as the state machine of a replicated log.
#[derive(Default)]
struct Stored(Configuration);

impl StateMachine for Stored {
    fn apply(&mut self, _: Index, _: Term, command: &[u8]) -> Vec<u8> {
        let Ok(next) = decode::<Configuration>(command) else { return Vec::new() };
        if next.id == self.0.id + 1 {
            self.0 = next.clone();
        }
        encode(&(self.0 == next))
    }

    fn read(&self, _: &[u8]) -> Vec<u8> {
        encode(&self.0)
    }

    fn snapshot(&self) -> Vec<u8> {
        encode(&self.0)
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        self.0 = decode(snapshot)?;
        Ok(())
    }
}
