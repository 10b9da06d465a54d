//! `stormglass serve sundr`: the server, and the keys of its users.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::Args;
use stormglass_harness::internal::{CommandError, CommandResult};
use stormglass_key_files::{read_keys, write_new_keys};
use stormglass_kit::Execute;
use stormglass_kit::serve::Place;
use stormglass_sundr::bugs::Bugs;
use stormglass_sundr::protocol::Settings;
use stormglass_sundr::server;

#[derive(Args)]
pub(crate) struct Server {
    #[command(flatten)]
    place: Place,
    /// File with the public keys of the users, one a line. All of them are the members of group 0
    #[arg(long, value_name = "FILE")]
    keys: PathBuf,
}

#[derive(Args)]
pub(crate) struct NewKeys {
    /// Number of users
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1000))]
    users: u64,
    /// Directory for the files `keys`, for all, and `secret-0`, `secret-1`, …, one for each
    #[arg(long, value_name = "DIR", default_value = ".")]
    to: PathBuf,
}

impl Execute for Server {
    fn execute(self) -> CommandResult {
        let settings = read_settings(&self.keys)?;
        let mark = "The server of `stormglass serve sundr` keeps its data here.\n";
        self.place.run("sundr", mark, |address, directory| {
            server::run(server::Config { address, directory, ..server::Config::new(settings) })
        })
    }
}

impl Execute for NewKeys {
    fn execute(self) -> CommandResult {
        write_new_keys(self.users as usize, &self.to)
    }
}

/// Reads the keys of the users.
pub(super) fn read_settings(path: &Path) -> Result<Settings, CommandError> {
    let users = read_keys(path)?;
    let all: BTreeSet<u32> = (0..users.len() as u32).collect();
    Ok(Settings { users, groups: vec![all], bugs: Bugs::NONE })
}
