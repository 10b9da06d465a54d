//! `stormglass serve kv`: the versioned key/value server.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::pin::pin;

use clap::Args;
use stormglass_base::storage::log::Place;
use stormglass_harness::internal::{CommandError, CommandResult};
use stormglass_kit::Execute;
use stormglass_kit::data_dir::{Owned, Owner, damaged, own};
use stormglass_kit::serve::{Listen, ensure_free, run};
use stormglass_kv::log;
use stormglass_kv::protocol::Record;
use stormglass_kv::server::{self, Storage};
use stormglass_sim::real;

#[derive(Args)]
pub(crate) struct Serve {
    #[command(flatten)]
    listen: Listen,
    /// Write each change to a log before it is acknowledged, so that it survives a crash
    #[arg(long)]
    durable: bool,
    /// Directory for the log, and nothing else; implies --durable
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
}

impl Execute for Serve {
    fn execute(self) -> CommandResult {
        let listen = self.listen.address;
        ensure_free(&listen)?;
        let defaults = log::Config::default();
        let directory = self.data.or_else(|| self.durable.then_some(defaults.directory));
        let _owned = directory.as_deref().map(open_directory).transpose()?;
        let kept = directory
            .as_ref()
            .map_or_else(|| "in memory".to_owned(), |directory| format!("in {}", directory.display()));
        let storage = directory.map_or(Storage::Volatile, |directory| {
            Storage::Durable(log::Config { directory, ..log::Config::default() })
        });
        let config = server::Config { address: listen.clone(), storage, ..server::Config::default() };
        run("kv", &listen, &kept, pin!(server::run(config)))
    }
}

/// Locks the data directory, and saves what recovery will drop from its log.
fn open_directory(directory: &Path) -> Result<Owned, CommandError> {
    let mark = "A server of `stormglass serve kv` keeps its data here.\n";
    let file = own(directory, &Owner { system: "kv", mark })?;
    keep_torn_tail(directory, &directory.join("log"))?;
    Ok(file)
}

/// Copies a log that ends in an incomplete record. Recovery drops such a record, which was never
/// acknowledged; but if a user has edited the file, it may be more than that.
fn keep_torn_tail(directory: &Path, log: &Path) -> Result<(), CommandError> {
    let shown = log.display();
    let data = directory.display();
    let wrong = |error: io::Error| CommandError::usage(format!("--data {data}: {shown}: {error}"));
    let read = real::block_on(async { Place::new(directory, 0).read::<Record>().await })?;
    let Some((_, length)) = read.map_err(|error| damaged(&format!("--data {data}"), error))? else {
        return Ok(());
    };
    let bytes = fs::read(log).map_err(wrong)?;
    let torn = bytes.len() as u64 - length;
    if torn > 0 {
        let copy = directory.join("log.torn");
        fs::write(&copy, &bytes).map_err(wrong)?;
        anstream::eprintln!(
            "stormglass: {shown}: its last {torn} bytes are an incomplete record, as after a power loss, and are dropped; \
             a copy of the file is in {}",
            copy.display()
        );
    }
    Ok(())
}
