//! `stormglass serve pbft`: a replica, and the keys of a group.

use std::path::{Path, PathBuf};

use clap::Args;
use stormglass_harness::internal::{CommandError, CommandResult};
use stormglass_key_files::{read_keys, read_secret, write_new_keys};
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::data_dir::Owner;
use stormglass_kit::serve::run_in;
use stormglass_pbft::protocol::Settings;
use stormglass_pbft::server;

#[derive(Args)]
pub(crate) struct Replica {
    /// Index of this replica in --servers, from 0. It listens at its address there
    #[arg(long, value_name = "N")]
    index: u32,
    /// Addresses of all replicas, in the same order for each
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
    servers: Vec<String>,
    /// File with the public keys of all replicas, one a line, in the order of --servers
    #[arg(long, value_name = "FILE")]
    keys: PathBuf,
    /// File with the secret key of this replica
    #[arg(long, value_name = "FILE")]
    secret: PathBuf,
    /// Directory for the log, and nothing else
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
}

#[derive(Args)]
pub(crate) struct NewKeys {
    /// Number of replicas. Of 3f + 1, f may be Byzantine
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=100))]
    replicas: u64,
    /// Directory for the files `keys`, for all, and `secret-0`, `secret-1`, …, one for each
    #[arg(long, value_name = "DIR", default_value = ".")]
    to: PathBuf,
}

impl Execute for Replica {
    fn execute(self) -> CommandResult {
        let Replica { index, servers, keys, secret, data } = self;
        let settings = read_settings(&keys, servers.len())?;
        let key = read_secret(&secret)?;
        if settings.keys.get(index as usize) != Some(&key.public()) {
            let text = format!("--secret {}: it is not the key of replica {index}", secret.display());
            return Err(CommandError::usage(text));
        }
        let mark = format!("Replica {index} of `stormglass serve pbft` keeps its data here.\n");
        let listen = servers[index as usize].clone();
        let config = server::Config::new(servers, index, key, settings);
        run_in(&data, &Owner { system: "pbft", mark: &mark }, &listen, |_, directory| {
            server::run(server::Config { directory, ..config })
        })
    }
}

impl Execute for NewKeys {
    fn execute(self) -> CommandResult {
        write_new_keys(self.replicas as usize, &self.to)
    }
}

/// Reads the public keys of a group with this many replicas.
pub(super) fn read_settings(path: &Path, replicas: usize) -> Result<Settings, CommandError> {
    let keys = read_keys(path)?;
    if keys.len() != replicas {
        let text =
            format!("{}: it has {} keys, and --servers {replicas} addresses", path.display(), keys.len());
        return Err(CommandError::usage(text));
    }
    Ok(Settings::new(keys))
}
