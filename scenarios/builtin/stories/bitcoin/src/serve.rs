//! `stormglass serve bitcoin`: a node, and the keys of owners.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use clap::Args;
use stormglass_bitcoin::node;
use stormglass_bitcoin::protocol::Rules;
use stormglass_harness::internal::{CommandError, CommandResult};
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::client::print_result;
use stormglass_kit::serve::Place;
use stormglass_signature::{PublicKey, SecretKey};

#[derive(Args)]
pub(crate) struct Node {
    #[command(flatten)]
    place: Place,
    /// Addresses of other nodes, which must name this one, too; this one's may be among them
    #[arg(long, value_name = "ADDR,…", value_delimiter = ',', value_parser = address)]
    peers: Vec<String>,
    /// Number of hashes that it computes in a second to find blocks; with 0 it finds none
    #[arg(long, value_name = "N", default_value_t = 0)]
    hash_rate: u64,
    /// Public keys of those who share the reward for its blocks
    #[arg(long, value_name = "KEY,…", value_delimiter = ',', value_parser = public_key)]
    owners: Vec<PublicKey>,
}

#[derive(Args)]
pub(crate) struct NewKey {
    /// New file for the secret key
    #[arg(value_name = "FILE")]
    file: PathBuf,
}

impl Execute for Node {
    fn execute(self) -> CommandResult {
        let Node { place, peers, hash_rate, owners } = self;
        if hash_rate > 0 && owners.is_empty() {
            return Err(CommandError::usage("--hash-rate: name the owners of the rewards with --owners"));
        }
        let mark = "A node of `stormglass serve bitcoin` keeps its blocks here.\n";
        place.run("bitcoin", mark, |address, directory| {
            let config = node::Config::new(address, peers, Rules::real());
            node::run(node::Config { hash_rate, owners, directory, ..config })
        })
    }
}

impl Execute for NewKey {
    fn execute(self) -> CommandResult {
        let (key, shown) = (SecretKey::generate(), self.file.display());
        // Who overwrites a key loses the money.
        let created = fs::File::options().write(true).create_new(true).open(&self.file);
        let written = created.and_then(|mut file| writeln!(file, "{}", key.secret_text()));
        written.map_err(|error| CommandError::usage(format!("{shown}: {error}")))?;
        print_result(&key.public().to_string(), 0)
    }
}

/// Parses a public key.
pub(super) fn public_key(text: &str) -> Result<PublicKey, String> {
    PublicKey::from_text(text).ok_or_else(|| format!("'{text}' is not a public key of 64 digits"))
}

/// Reads secret keys, one a line.
pub(super) fn read_keys(path: &Path) -> Result<Vec<SecretKey>, CommandError> {
    let wrong = |text: String| CommandError::usage(format!("--key {}: {text}", path.display()));
    let text = fs::read_to_string(path).map_err(|error| wrong(error.to_string()))?;
    let keys: Option<Vec<SecretKey>> = text.lines().map(SecretKey::from_text).collect();
    keys.filter(|keys| !keys.is_empty()).ok_or_else(|| wrong("it has no secret keys, one a line".to_owned()))
}
