//! The transaction state store: what became of each transaction. Its log is replicated by [`paxos`].

use std::rc::Rc;

use futures::future::LocalBoxFuture;
use stormglass_base::requests;
use stormglass_base::rsm::{Index, Reply, RequestHandler, Route, StateMachine, Term, decode, encode};
use stormglass_paxos as paxos;

use crate::bugs::Bugs;
use crate::message::{Decide, Decision};
use crate::protocol::Decisions;
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError;

requests! { Decide -> Reply<Decision>; }

/// Runs one server of the store until it fails. It never returns `Ok`.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run(
    log: paxos::server::Config,
    bugs: Bugs,
    probe: Probe,
) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let peers = Rc::new(log.peers.clone());
        let machine = Store { decisions: Decisions::new(bugs), probe };
        paxos::server::run(log, Box::new(machine), |server, log| {
            RequestHandler::new(log, &peers).serve(server, |decide: Decide| Route::Log(encode(&decide)));
        })
        .await
    })
}

/// The decisions as the state machine of a replicated log.
struct Store {
    decisions: Decisions,
    probe: Probe,
}

impl StateMachine for Store {
    fn apply(&mut self, index: Index, _: Term, command: &[u8]) -> Vec<u8> {
        // Servers write no other commands. If there is one, all skip it.
        let Ok(decide) = decode::<Decide>(command) else { return Vec::new() };
        let decision = self.decisions.decide(&decide);
        let known = self.decisions.len();
        self.probe.observe(|| {
            let Decide { tid, ended, .. } = decide;
            Observation::Decided { index, tid, decision, ended, known }
        });
        encode(&decision)
    }

    fn read(&self, _: &[u8]) -> Vec<u8> {
        Vec::new()
    }

    fn snapshot(&self) -> Vec<u8> {
        encode(&self.decisions)
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        self.decisions.restore(decode(snapshot)?);
        Ok(())
    }
}
