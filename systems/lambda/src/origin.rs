//! The process of the origin.

use std::cell::RefCell;
use std::convert::Infallible;
use std::ops::Deref;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use stormglass_base::requests;
use stormglass_base::shared_state::{SharedState, on};
use stormglass_base::storage::journal;
use stormglass_base::storage::log::Place;
use stormglass_sim::net::rpc::Server;
use stormglass_sim::rand::random_u64;
use stormglass_sim::time::sleep;
use stormglass_sim::{select, sometimes};

use crate::bugs::{Bug, Bugs};
use crate::message::{
    ActiveRoot, FindMissing, FindRoot, GetChunk, GetManifest, Key, Manifest, Name, Publish, PutChunk,
};
use crate::protocol::roots::Origin;
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError;

requests! {
    FindRoot -> Option<ActiveRoot>;
    FindMissing -> Option<Vec<Name>>;
    PutChunk -> bool;
    Publish -> bool;
    GetManifest -> Option<Manifest>;
    GetChunk -> Option<Bytes>;
}

/// The configuration of the origin.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// The directory of its log, created if necessary.
    pub directory: PathBuf,
    /// The log is compacted after this many bytes, or as many as it had then if that is more.
    pub compact_after: u64,
    /// The time between two collections of chunks that no function needs. It must be much longer than an upload.
    pub collect_every: Duration,
    /// The time without a read after which an expired root is deleted. It must be longer than a function runs.
    pub expires: Duration,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Default for Config {
    /// Port 7000, directory `lambda`, a compaction after 1 MiB, a new root each hour, deletion after another
    /// hour.
    fn default() -> Self {
        Config {
            address: ":7000".into(),
            directory: "lambda".into(),
            compact_after: 1 << 20,
            collect_every: Duration::from_secs(3600),
            expires: Duration::from_secs(3600),
            bugs: Bugs::NONE,
            probe: Probe::disabled(),
        }
    }
}

/// Runs the origin until it fails. It never returns `Ok`.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let address = config.address.clone();
        let mut server =
            Server::bind(&address).await.map_err(|error| ServerError::port(&address, Err(error)))?;
        let state = Rc::new(RefCell::new(Origin::new(config.bugs)));
        let (journal, writer) =
            journal::open(Place::new(&config.directory, config.compact_after), &state).await?;
        let probe = config.probe.clone();
        let shared = SharedState::new(state, journal, Duration::ZERO, move |state: &Origin| {
            probe.observe(|| Observation::Origin {
                versions: state.versions(),
                damaged: state.damaged().map(|(function, name)| (function.to_owned(), name)),
                expired: state.expired(),
                chunks: state.chunks(),
            });
        });
        let running = Rc::new(Running { config, shared });
        on(&mut server, &running, Running::find_root);
        on(&mut server, &running, Running::find_missing);
        on(&mut server, &running, Running::put_chunk);
        on(&mut server, &running, Running::publish);
        on(&mut server, &running, Running::manifest);
        on(&mut server, &running, Running::chunk);
        select! {
            failed = writer.run() => Err(failed.map_or_else(ServerError::Log, |never| match never {})),
            closed = server.serve() => Err(ServerError::port(&address, closed)),
            never = running.collect() => match never {},
        }
    })
}

struct Running {
    config: Config,
    shared: SharedState<Origin>,
}

impl Deref for Running {
    type Target = SharedState<Origin>;

    fn deref(&self) -> &Self::Target {
        &self.shared
    }
}

impl Running {
    /// Waits until all changes are durable.
    async fn sync(&self) -> Option<()> {
        if self.config.bugs.has(Bug::AnswersBeforeFsync) {
            return Some(());
        }
        self.journal.force(Vec::new()).await
    }

    async fn find_root(self: Rc<Self>, _: FindRoot) -> Option<Option<ActiveRoot>> {
        let active = self.state.borrow().active();
        // Otherwise another salt could belong to this root after a crash.
        self.sync().await?;
        Some(active)
    }

    async fn find_missing(self: Rc<Self>, request: FindMissing) -> Option<Option<Vec<Name>>> {
        Some(self.state.borrow().find_missing(request.root, &request.chunks))
    }

    async fn put_chunk(self: Rc<Self>, PutChunk { root, name, sealed }: PutChunk) -> Option<bool> {
        // `publish` makes it durable.
        Some(self.change(|state| state.put(root, name, sealed)))
    }

    async fn publish(self: Rc<Self>, request: Publish) -> Option<bool> {
        let function = request.function.clone();
        let (is_published, version) = self.change(|state| (state.publish(request), state.version(&function)));
        self.sync().await?;
        self.config.probe.observe(|| Observation::Accepted { function, version });
        sometimes!(!is_published, "lambda: an upload begins again in a new root");
        Some(is_published)
    }

    async fn manifest(self: Rc<Self>, GetManifest { function }: GetManifest) -> Option<Option<Manifest>> {
        let found = self.state.borrow().manifest(&function).cloned();
        let version = self.state.borrow().version(&function);
        // Otherwise a crash could take back what this reply says.
        self.sync().await?;
        self.config.probe.observe(|| Observation::Accepted { function, version });
        Some(found)
    }

    async fn chunk(self: Rc<Self>, GetChunk { root, name }: GetChunk) -> Option<Option<Bytes>> {
        self.config.probe.observe(|| Observation::RootRead { root });
        Some(self.change(|state| state.read(root, name)))
    }

    /// Deletes chunks that no function needs.
    async fn collect(&self) -> Infallible {
        loop {
            let salt = if self.config.bugs.has(Bug::OmitsSalt) { [0; 32] } else { random_key() };
            self.change(|state| state.begin_root(salt));
            while self.change(Origin::move_image) {
                // Requests have their turn between two images.
                sleep(Duration::from_millis(1)).await;
            }
            self.change(Origin::expire);
            let expired = self.state.borrow().expired();
            sleep(self.config.expires).await;
            for root in expired {
                if self.change(|state| state.delete(root)) {
                    self.config.probe.observe(|| Observation::Deleted { root });
                } else {
                    sometimes!(true, "lambda: a late read puts off the deletion of a root");
                }
            }
            sleep(self.config.collect_every.saturating_sub(self.config.expires)).await;
        }
    }
}

/// Returns 32 random bytes.
pub fn random_key() -> Key {
    let mut key = [0; 32];
    key.chunks_exact_mut(8).for_each(|part| part.copy_from_slice(&random_u64().to_le_bytes()));
    key
}
