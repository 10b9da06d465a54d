//! Operations on keys that the clients of several systems have in common.

use std::rc::Rc;

use clap::{Args, Subcommand};
use stormglass_checker::format::jsonl::OperationOf;
use stormglass_checker::models::kv::Kv;
use stormglass_checker::models::versioned_kv::VersionedKv;
use stormglass_harness::internal::CommandError;

use crate::load::{Keys, Load, LoadCommand, PlainClerk, PlainWorker, VersionedClerk, VersionedWorker};

/// An operation on one key of a store without versions, or a load.
#[derive(Subcommand)]
pub enum PlainCommand {
    /// Print the value of a key
    Get {
        /// The key
        key: String,
    },
    /// Set the value of a key
    Put {
        /// The key
        key: String,
        /// The value
        value: String,
    },
    /// Append to the value of a key
    Append {
        /// The key
        key: String,
        /// The text to append
        value: String,
    },
    /// Run many clients at once, and record a history that `stormglass check` can check
    Load(LoadCommand),
}

/// An operation on one key of a store with versions, or a load.
#[derive(Subcommand)]
pub enum KeyCommand {
    /// Print the version and the value of a key
    Get {
        /// The key
        key: String,
    },
    /// Set the value of a key
    Put {
        /// The key
        key: String,
        /// The value
        value: String,
        /// Put only if the key has this version; 0: only if it does not exist
        #[arg(long)]
        version: Option<u64>,
    },
    /// Append to the value of a key
    Append {
        /// The key
        key: String,
        /// The text to append
        value: String,
    },
    /// Compare and set: set the value of a key if it has a certain value
    Cas {
        /// The key
        key: String,
        /// The new value
        value: String,
        /// The value that the key must have; without it, the key must not exist
        #[arg(long, value_name = "VALUE")]
        from: Option<String>,
    },
    /// Run many clients at once, and record a history that `stormglass check` can check
    Load(KeyLoad),
}

/// A load on keys.
#[derive(Args)]
pub struct KeyLoad {
    /// Use puts at versions instead of puts, appends and compare-and-set
    #[arg(long)]
    versioned: bool,
    #[command(flatten)]
    load: Load,
    #[command(flatten)]
    keys: Keys,
}

impl KeyLoad {
    /// Runs the load with clients that `clerk` makes, and writes its history. Returns how many operations
    /// were answered.
    pub async fn run<C: VersionedClerk + PlainClerk>(
        &self,
        clerk: impl Fn() -> C,
        versioned_history: impl FnOnce() -> Vec<OperationOf<VersionedKv>>,
        plain_history: impl FnOnce() -> Vec<OperationOf<Kv>>,
    ) -> Result<u64, CommandError> {
        let KeyLoad { versioned, load, keys } = self;
        let (keys, subject): (Rc<[String]>, String) = keys.draw();
        if *versioned {
            let worker = |client| VersionedWorker::new(clerk(), client, &keys);
            let answered = load.run(&subject, worker).await?;
            load.write::<VersionedKv>("versioned-kv", &versioned_history())?;
            return Ok(answered);
        }
        let answered = load.run(&subject, |client| PlainWorker::new(clerk(), client, &keys)).await?;
        load.write::<Kv>("kv", &plain_history())?;
        Ok(answered)
    }
}

/// Returns why a compare-and-set that expected `from` was not executed.
pub fn cas_refusal(from: Option<&str>) -> &'static str {
    match from {
        Some(_) => "not done: the key has another value",
        None => "not done: the key exists (--from says which value it must have)",
    }
}
