//! What the commands `stormglass serve NAME ROLE` share: their arguments, and running a server until Ctrl-C.

use std::collections::BTreeMap;
use std::io;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::pin::{Pin, pin};

use clap::Args;
use stormglass_base::admission::{Applicant, Witnesses};
use stormglass_base::rsm::ServerId;
use stormglass_base::server_error::ServerError as Error;
use stormglass_base::storage::log::LogError;
use stormglass_harness::internal::{CommandError, CommandResult, interrupt};
use stormglass_sim::real;

use crate::addresses::{address, addresses, peer};
use crate::data_dir::{Owner, damaged, own};
use crate::log_output;

/// Where a server listens.
#[derive(Args)]
#[group(skip)]
pub struct Listen {
    /// Address to listen on
    #[arg(id = "listen", long, value_name = "ADDR", default_value = "127.0.0.1:7000", value_parser = address)]
    pub address: String,
}

impl Listen {
    /// Runs a server that keeps its data in memory until Ctrl-C. `server` gets the address.
    pub fn run<F>(self, system: &str, server: impl FnOnce(String) -> F) -> CommandResult
    where
        F: Future<Output = Result<(), Error>>,
    {
        ensure_free(&self.address)?;
        run(system, &self.address, "in memory", pin!(server(self.address.clone())))
    }
}

/// Where a server listens and keeps its log.
#[derive(Args)]
#[group(skip)]
pub struct Place {
    #[command(flatten)]
    #[expect(missing_docs, reason = "a comment would replace the help of the command")]
    pub listen: Listen,
    /// Directory for the log, and nothing else
    #[arg(long, value_name = "DIR")]
    pub data: PathBuf,
}

impl Place {
    /// Runs a server with this address and directory until Ctrl-C. `mark` says what the directory holds: see
    /// [`Owner`].
    pub fn run<F>(self, system: &str, mark: &str, server: impl FnOnce(String, PathBuf) -> F) -> CommandResult
    where
        F: Future<Output = Result<(), Error>>,
    {
        run_in(&self.data, &Owner { system, mark }, &self.listen.address, server)
    }
}

/// One server of a fixed list.
#[derive(Args)]
#[group(skip)]
pub struct ListMember {
    /// Index of this server in --servers, from 0
    #[arg(long, value_name = "N")]
    pub index: u32,
    /// Addresses of all servers, in the same order for each
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
    pub servers: Vec<String>,
}

/// Fails unless `--index` selects one of `addresses`, which were given with `flag`.
pub fn check_index(index: u32, flag: &str, addresses: &[String]) -> Result<(), CommandError> {
    let count = addresses.len();
    if (index as usize) < count {
        return Ok(());
    }
    Err(CommandError::usage(format!("--index {index}: {flag} names {count}, the first of which has index 0")))
}

/// One server of a group that Paxos replicates.
#[derive(Args)]
#[group(skip)]
pub struct PaxosMember {
    /// Number of this server
    #[arg(long, value_name = "ID")]
    id: ServerId,
    /// Numbers and addresses of all servers with the same log, this one included: 1=host:port,2=host:port,…
    /// The numbers are the same for each server and at every start
    #[arg(long, value_name = "ID=ADDR,…", required = true, value_delimiter = ',', value_parser = peer)]
    peers: Vec<(ServerId, String)>,
    /// Directory for the log, and nothing else. A server that has lost it refuses to start
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
    #[arg(skip)]
    listen: Option<String>,
}

impl PaxosMember {
    /// Sets the address to listen on; by default it is the one in `--peers`.
    pub fn listen_at(self, listen: Option<String>) -> PaxosMember {
        PaxosMember { listen, ..self }
    }

    /// Runs the server until Ctrl-C. `group` names the group in the mark of the data directory. `server` gets the
    /// server's number, all peers, its address and its directory.
    pub fn run<F>(
        self,
        system: &str,
        group: &str,
        server: impl FnOnce(ServerId, BTreeMap<ServerId, String>, String, PathBuf) -> F,
    ) -> CommandResult
    where
        F: Future<Output = Result<(), Error>>,
    {
        let PaxosMember { id, peers, data, listen } = self;
        let peers = addresses(&peers)?;
        let Some(own_address) = peers.get(&id) else {
            return Err(CommandError::usage(format!("--id {id}: --peers does not name it")));
        };
        let listen = listen.unwrap_or_else(|| own_address.clone());
        let all: Vec<String> = peers.keys().map(ServerId::to_string).collect();
        let mark = format!("Server {id} of {group} keeps its data here.\nServers: {}\n", all.join(","));
        let owner = Owner { system, mark: &mark };
        let applicant = Applicant { id, address: &listen, directory: &data };
        run_as_founder(applicant, &owner, peers.clone(), |address, directory| {
            server(id, peers, address, directory)
        })
    }
}

/// Runs a server until Ctrl-C, with its data in a directory of its own. `server` gets the address and the
/// directory.
pub fn run_in<F>(
    data: &Path,
    owner: &Owner<'_>,
    listen: &str,
    server: impl FnOnce(String, PathBuf) -> F,
) -> CommandResult
where
    F: Future<Output = Result<(), Error>>,
{
    ensure_free(listen)?;
    let owned = own(data, owner)?;
    let server = pin!(server(listen.to_owned(), data.to_owned()));
    run(owner.system, listen, &format!("in {}", data.display()), server).inspect_err(|_| owned.abandon())
}

/// Does the same as [`run_in`] for one of these servers, which replicate their data. With an empty directory it starts
/// only if all of them are new.
pub fn run_as_founder<F>(
    applicant: Applicant<'_>,
    owner: &Owner<'_>,
    founders: impl IntoIterator<Item = (ServerId, String)>,
    server: impl FnOnce(String, PathBuf) -> F,
) -> CommandResult
where
    F: Future<Output = Result<(), Error>>,
{
    let witnesses = Witnesses { founders: founders.into_iter().collect(), ..Witnesses::default() };
    log_output::print_warnings();
    run_in(applicant.directory, owner, applicant.address, async |address, directory| {
        let admission = match applicant.recall().await? {
            Some(known) => known,
            None => applicant.found(&witnesses).await?,
        };
        applicant.run(&admission, server(address, directory)).await
    })
}

/// Fails if the port is taken, before any data is touched. The server binds again.
pub fn ensure_free(listen: &str) -> Result<(), CommandError> {
    TcpListener::bind(listen).map(drop).map_err(|error| port_error(listen, &error))
}

/// Runs a server until Ctrl-C. `data` says where its data is.
pub fn run(
    system: &str,
    listen: &str,
    data: &str,
    server: Pin<&mut dyn Future<Output = Result<(), Error>>>,
) -> CommandResult {
    anstream::eprintln!("stormglass: serving {system} at {listen}, data {data}; Ctrl-C ends it");
    match until_ctrl_c(server)? {
        None | Some(Ok(())) => Ok(0),
        Some(Err(Error::Port { source, .. })) => Err(port_error(listen, &source)),
        Some(Err(error @ Error::LostState { .. })) => Err(CommandError::usage(format!("--data: {error}"))),
        Some(Err(Error::Log(error @ LogError::Content { .. }))) => Err(damaged("--data", error)),
        Some(Err(error)) => Err(CommandError::Internal(error.to_string())),
    }
}

/// Runs a task on this host. Returns its result, or `None` if Ctrl-C, SIGTERM or SIGHUP came first.
pub fn until_ctrl_c<T>(task: impl Future<Output = T>) -> io::Result<Option<T>> {
    real::block_on(interrupt::until(task))
}

/// Returns the error of a server that cannot serve at its address.
pub fn port_error(listen: &str, error: &io::Error) -> CommandError {
    CommandError::usage(format!("--listen {listen}: {error}"))
}
