//! The process of a memcached server: of a front-end cluster, of the gutter, or of the regional pool.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use futures::future::LocalBoxFuture;
use stormglass_base::{identity, requests};
use stormglass_sim::net::rpc::Server;
use stormglass_sim::rand::random_u64;
use stormglass_sim::sometimes;
use stormglass_sim::time::Instant;

use crate::bugs::{Bug, Bugs};
use crate::message::{Delete, Get, Got, IsMarked, Mark, Peek, Row, Set, Stored};
use crate::protocol::cache::{Cache, Limits};
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError;

requests! {
    Get -> Got;
    Peek -> Option<Row>;
    Set -> Stored;
    Delete -> ();
    Mark -> ();
    IsMarked -> bool;
}

/// The configuration of a memcached server.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// The address by which the others reach it.
    pub name: String,
    /// What it keeps, and for how long.
    pub limits: Limits,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Default for Config {
    /// Port 7000.
    fn default() -> Self {
        let (address, name) = (":7000".into(), "127.0.0.1:7000".into());
        Config { address, name, limits: Limits::default(), bugs: Bugs::NONE, probe: Probe::disabled() }
    }
}

/// Runs a memcached server until its port fails. It never returns `Ok`.
///
/// # Errors
/// [`ServerError::Port`].
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let address = config.address.clone();
        let mut server =
            Server::bind(&address).await.map_err(|error| ServerError::port(&address, Err(error)))?;
        config.probe.observe(|| Observation::Started { server: config.name.clone() });
        let first = if config.bugs.has(Bug::RepeatsLeases) { 0 } else { random_u64() };
        let cache = RefCell::new(Cache::new(first, config.limits, config.bugs));
        let memcached =
            Rc::new(Memcached { config, cache, start: Instant::now(), knows_master: Cell::new(false) });
        let this = memcached.clone();
        identity::witness(&mut server, move || this.knows_master.get());
        memcached.serve_rows(&mut server);
        memcached.serve_markers(&mut server);
        Err(ServerError::port(&address, server.serve().await))
    })
}

struct Memcached {
    config: Config,
    cache: RefCell<Cache>,
    start: Instant,
    /// Whether a row or a delete has arrived, either of which proves that a master has run.
    knows_master: Cell<bool>,
}

impl Memcached {
    fn serve_rows(self: &Rc<Self>, server: &mut Server) {
        let this = self.clone();
        server.on(move |_, Get { key }| {
            let got = this.get(key);
            async { got }
        });
        let this = self.clone();
        server.on(move |_, Peek { key }| {
            let row = this.cache.borrow().peek(&key, this.start.elapsed());
            async { row }
        });
        let this = self.clone();
        server.on(move |_, set: Set| {
            let stored = this.set(set);
            async move { stored }
        });
        let this = self.clone();
        server.on(move |_, delete: Delete| {
            this.delete(delete);
            async {}
        });
    }

    fn serve_markers(self: &Rc<Self>, server: &mut Server) {
        let this = self.clone();
        server.on(move |_, mark: Mark| {
            let (server, write) = (this.config.name.clone(), mark.write);
            this.config.probe.observe(|| Observation::Marked { server, write });
            this.cache.borrow_mut().mark(mark, this.start.elapsed());
            async {}
        });
        let this = self.clone();
        server.on(move |_, IsMarked { key }| {
            let is_marked = this.cache.borrow_mut().is_marked(&key, this.start.elapsed());
            sometimes!(is_marked, "memcache: a remote marker sends a reader to the master");
            async move { is_marked }
        });
    }

    fn get(&self, key: String) -> Got {
        let at = self.start.elapsed();
        let got = self.cache.borrow_mut().get(&key, at);
        self.observe_evicted();
        sometimes!(matches!(got, Got::Wait(_)), "memcache: a reader waits for the lease of another");
        if let Got::Lease(lease) = got {
            let (server, lasts) = (self.config.name.clone(), self.config.limits.lease);
            self.config.probe.observe(|| Observation::Granted { server, key, lease, at, lasts });
        }
        got
    }

    fn set(&self, set: Set) -> Stored {
        self.knows_master.set(true);
        let at = self.start.elapsed();
        let stored = self.cache.borrow_mut().set(&set, at);
        sometimes!(stored == Stored::Refused, "memcache: a stale set is refused");
        sometimes!(stored == Stored::HeldOff, "memcache: a copy from a warm cluster is refused");
        if stored == Stored::Yes {
            self.config.probe.observe(|| Observation::Stored { server: self.config.name.clone(), set, at });
        }
        stored
    }

    fn delete(&self, delete: Delete) {
        self.knows_master.set(true);
        let (at, hold_off) = (self.start.elapsed(), delete.hold_off);
        for key in delete.keys {
            self.cache.borrow_mut().delete(&key, hold_off, at);
            self.observe_evicted();
            let server = self.config.name.clone();
            self.config.probe.observe(|| Observation::Deleted { server, key, at, hold_off });
        }
        for (key, write) in delete.markers {
            self.cache.borrow_mut().unmark(&key, write);
        }
    }

    /// Reports the keys for which there was no room.
    fn observe_evicted(&self) {
        for key in self.cache.borrow_mut().take_evicted() {
            self.config.probe.observe(|| Observation::Evicted { server: self.config.name.clone(), key });
        }
    }
}
