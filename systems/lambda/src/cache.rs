//! The process of a cache node, which keeps stripes of chunks in its memory.

use std::cell::RefCell;
use std::rc::Rc;

use futures::future::LocalBoxFuture;
use stormglass_base::encoding::{decode, encode};
use stormglass_base::outgoing::Outgoing;
use stormglass_base::requests;
use stormglass_base::server_error::ServerError;
use stormglass_sim::net::rpc::Server;

use crate::message::{GetStripe, Name, PutStripe, Stripe};
use crate::protocol::lru::Lru;

requests! {
    GetStripe -> Option<Stripe>;
    PutStripe -> ();
}

/// The configuration of a cache node.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// The number of bytes that it keeps.
    pub capacity: usize,
    /// What it really returns.
    pub outgoing: Outgoing<Stripe>,
}

impl Default for Config {
    /// Port 7000, 256 MiB.
    fn default() -> Self {
        Config { address: ":7000".into(), capacity: 256 << 20, outgoing: Outgoing::default() }
    }
}

/// Runs a cache node until it fails. It never returns `Ok`.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let Config { address, capacity, outgoing } = config;
        let mut server =
            Server::bind(&address).await.map_err(|error| ServerError::port(&address, Err(error)))?;
        let stripes = Rc::new(RefCell::new(Lru::<(Name, u8)>::new(capacity)));
        let kept = stripes.clone();
        server.on(move |_, PutStripe { name, index, stripe }| {
            kept.borrow_mut().insert((name, index), encode(&stripe).into());
            async {}
        });
        server.on(move |_, GetStripe { name, index }| {
            let found = stripes.borrow_mut().get((name, index));
            let stripe: Option<Stripe> = found.and_then(|stripe| decode(&stripe).ok());
            let sent = stripe.and_then(|stripe| outgoing.pass("workers", stripe).pop());
            async { sent }
        });
        Err(ServerError::port(&address, server.serve().await))
    })
}
