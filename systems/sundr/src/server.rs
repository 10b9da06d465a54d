//! The server as a process. Users need not trust it, but an honest one loses nothing.

use std::cell::RefCell;
use std::path::PathBuf;
use std::rc::Rc;

use futures::future::LocalBoxFuture;
use stormglass_base::outgoing::Outgoing;
use stormglass_base::storage::journal::{self, Journal};
use stormglass_base::storage::log::Place;
use stormglass_sim::net::rpc;
use stormglass_sim::select;

use crate::message::{Commit, Get, Put, Reply, Update};
use crate::protocol::{Effects, Server, ServerRecord, Settings};

pub use stormglass_base::server_error::ServerError;

/// The configuration of a server.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at.
    pub address: String,
    /// The users and groups.
    pub settings: Settings,
    /// The directory of the log, created if necessary.
    pub directory: PathBuf,
    /// The log is compacted after this many bytes, or as many as it had then if that is more.
    pub compact_after: u64,
    /// What it sends in place of its replies, if it lies.
    pub outgoing: Outgoing<Reply>,
}

impl Config {
    /// Returns the configuration of an honest server at port 7000 whose log is in the directory `sundr`, and compacted after 64 MiB.
    pub fn new(settings: Settings) -> Config {
        Config {
            address: ":7000".into(),
            settings,
            directory: "sundr".into(),
            compact_after: 64 << 20,
            outgoing: Outgoing::default(),
        }
    }
}

/// Runs a server until it fails. It never returns `Ok`.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let Config { address, settings, directory, compact_after, outgoing } = config;
        let bound = rpc::Server::bind(&address).await;
        let mut port = bound.map_err(|error| ServerError::port(&address, Err(error)))?;
        let server = Rc::new(RefCell::new(Server::new(settings)));
        let (journal, writer) = journal::open(Place::new(&directory, compact_after), &server).await?;
        let process = Process { server, journal, outgoing };
        process.serve(&mut port);
        select! {
            failed = writer.run() => Err(failed.map_or_else(ServerError::Log, |never| match never {})),
            closed = port.serve() => Err(ServerError::port(&address, closed)),
        }
    })
}

#[derive(Clone)]
struct Process {
    server: Rc<RefCell<Server>>,
    journal: Journal<ServerRecord>,
    outgoing: Outgoing<Reply>,
}

impl Process {
    /// Sets what answers the requests.
    fn serve(&self, port: &mut rpc::Server) {
        let process = self.clone();
        port.on_maybe(move |_, put: Put| {
            let effects = process.server.borrow_mut().put(put);
            process.force(effects)
        });
        let process = self.clone();
        port.on_maybe(move |_, get: Get| {
            let blocks = process.server.borrow().get(&get.0);
            let sent = process.outgoing.pass("a client", Reply::Blocks(get, blocks)).pop();
            async move { if let Some(Reply::Blocks(_, blocks)) = sent { Some(blocks) } else { None } }
        });
        let process = self.clone();
        port.on_maybe(move |_, update: Update| {
            let effects = process.server.borrow_mut().update(&update);
            let (durable, outgoing) = (process.force(effects), process.outgoing.clone());
            async move {
                let reply = Reply::Versions(update.clone(), durable.await?);
                let sent = outgoing.pass(&name(update.0.by), reply).pop();
                if let Some(Reply::Versions(_, versions)) = sent { Some(versions) } else { None }
            }
        });
        let process = self.clone();
        port.on_maybe(move |_, commit: Commit| {
            let effects = process.server.borrow_mut().commit(&commit);
            let (durable, outgoing) = (process.force(effects), process.outgoing.clone());
            async move {
                let user = name(commit.structure.by);
                let sent = outgoing.pass(&user, Reply::Committed(commit, durable.await?)).pop();
                if let Some(Reply::Committed(_, is_done)) = sent { Some(is_done) } else { None }
            }
        });
    }

    /// Writes records at once. The returned future waits until these and all earlier ones are durable, since the reply may say what the
    /// earlier ones do.
    fn force<T>(&self, effects: Effects<T>) -> impl Future<Output = Option<T>> + use<T> {
        let durable = self.journal.force(effects.records);
        async move { durable.await.map(|()| effects.reply) }
    }
}

/// Returns the name of a user for what lies to it.
fn name(user: u32) -> String {
    format!("user{user}")
}
