//! The process of the shared disk.

use std::cell::RefCell;
use std::path::PathBuf;
use std::rc::Rc;

use futures::future::LocalBoxFuture;
use stormglass_base::requests;
use stormglass_base::storage::journal;
use stormglass_base::storage::log::Place;
use stormglass_sim::net::rpc::Server;
use stormglass_sim::select;

use crate::bugs::Bugs;
use crate::message::{DiskWrites, TestAndSet};
use crate::protocol::Disk;
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError;

requests! {
    TestAndSet -> bool;
    DiskWrites -> ();
}

/// The configuration of the disk.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// The directory of its log, created if necessary.
    pub directory: PathBuf,
    /// The log is compacted after this many bytes, or as many as it had then if that is more.
    pub compact_after: u64,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Default for Config {
    /// Port 7000, directory `vmft`, a compaction after 1 MiB.
    fn default() -> Self {
        let (address, directory) = (":7000".into(), "vmft".into());
        Config { address, directory, compact_after: 1 << 20, bugs: Bugs::NONE, probe: Probe::disabled() }
    }
}

/// Runs the shared disk's server until it fails. It never returns `Ok`. With an empty directory it starts as a new
/// disk, even if it has lost its data. [`run_disk`](crate::admission::run_disk) guards against that.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let (address, probe) = (config.address.clone(), config.probe);
        let mut server =
            Server::bind(&address).await.map_err(|error| ServerError::port(&address, Err(error)))?;
        let state = Rc::new(RefCell::new(Disk::new(config.bugs)));
        let (journal, writer) =
            journal::open(Place::new(&config.directory, config.compact_after), &state).await?;
        probe.observe(|| Observation::Disk(state.borrow().content()));
        let (disk, log, seen) = (state.clone(), journal.clone(), probe.clone());
        server.on_maybe(move |_, test: TestAndSet| {
            let (has_won, record) = disk.borrow_mut().test_and_set(test);
            let (durable, seen) = (log.force(record.into_iter().collect()), seen.clone());
            async move {
                durable.await?;
                if has_won {
                    seen.observe(|| Observation::Won(test));
                }
                Some(has_won)
            }
        });
        server.on_maybe(move |_, DiskWrites(writes)| {
            writes.iter().for_each(|write| probe.observe(|| Observation::Write(write.clone())));
            let durable = state.borrow_mut().write(writes).map(|records| journal.force(records));
            async move { durable?.await }
        });
        select! {
            failed = writer.run() => Err(failed.map_or_else(ServerError::Log, |never| match never {})),
            closed = server.serve() => Err(ServerError::port(&address, closed)),
        }
    })
}
