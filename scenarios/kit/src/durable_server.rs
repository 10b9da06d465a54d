//! `stormglass serve NAME` for servers that keep a log.

use std::io;
use std::net::TcpListener;
use std::path::{Path, PathBuf};

use clap::Args;
use stormglass_base::server_error::ServerError as Error;
use stormglass_harness::internal::{CommandError, CommandResult};
use stormglass_sim::{real, select, signal};

use crate::addresses::address;
use crate::data_dir::{Owner, own};

/// Where a server listens and keeps its log.
#[derive(Args)]
#[group(skip)]
pub struct Place {
    /// Address to listen on
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:7000", value_parser = address)]
    listen: String,
    /// Directory for the log, and nothing else
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
}

impl Place {
    /// Runs a server with this address and directory until Ctrl-C. `mark` says what the directory holds: see [`Owner`].
    pub fn run<F>(self, system: &str, mark: &str, server: impl FnOnce(String, PathBuf) -> F) -> CommandResult
    where
        F: Future<Output = Result<(), Error>>,
    {
        let Place { listen, data } = self;
        run_in(&data, &Owner { system, mark }, &listen, server(listen.clone(), data.clone()))
    }
}

/// Runs a server until Ctrl-C, with its data in a directory of its own.
pub fn run_in(
    data: &Path,
    owner: &Owner<'_>,
    listen: &str,
    server: impl Future<Output = Result<(), Error>>,
) -> CommandResult {
    ensure_free(listen)?;
    let _owned = own(data, owner)?;
    run(owner.system, listen, &format!("in {}", data.display()), server)
}

/// Fails if the port is taken, before any data is touched. The server binds again.
pub fn ensure_free(listen: &str) -> Result<(), CommandError> {
    TcpListener::bind(listen).map(drop).map_err(|error| taken(listen, &error))
}

/// Runs a server until Ctrl-C. `data` says where its data is.
pub fn run(
    system: &str,
    listen: &str,
    data: &str,
    server: impl Future<Output = Result<(), Error>>,
) -> CommandResult {
    anstream::eprintln!("stormglass: serving {system} at {listen}, data {data}; Ctrl-C ends it");
    let served = real::block_on(async {
        select! {
            ended = server => ended,
            _ = signal::ctrl_c() => Ok(()),
        }
    })?;
    match served {
        Ok(()) => Ok(0),
        Err(Error::Port { source, .. }) => Err(taken(listen, &source)),
        Err(error) => Err(CommandError::Internal(error.to_string())),
    }
}

fn taken(listen: &str, error: &io::Error) -> CommandError {
    CommandError::usage(format!("--listen {listen}: {error}"))
}
