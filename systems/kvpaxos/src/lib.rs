//! The key/value store of [`kvraft`](stormglass_kvraft), with its log replicated by Paxos.

use std::rc::Rc;

use futures::future::LocalBoxFuture;
use stormglass_kvraft::server::{self as store, StoreMachine};
use stormglass_paxos::server::{self, ServerError};

/// Runs one server of the store until it fails. It never returns `Ok`. The clients are those of `kvraft`.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run(config: server::Config, store: store::Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let (peers, room) = (Rc::new(config.peers.clone()), store.sessions);
        let machine = StoreMachine::new(config.protocol.id, store);
        server::run(config, Box::new(machine), |server, log| {
            store::serve(server, log, &peers, room);
        })
        .await
    })
}
