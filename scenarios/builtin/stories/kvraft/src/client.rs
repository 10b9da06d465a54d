//! `stormglass client kvraft`: reads and writes keys.

use clap::{Args, Subcommand, ValueEnum};
use stormglass_harness::internal::{CommandResult, print_line};
use stormglass_kit::Execute;
use stormglass_kit::client::{NO, Replicas, UNKNOWN, print_result};
use stormglass_kit::keys::{KeyCommand, KeyLoad, cas_refusal};
use stormglass_kit::load::{PlainClerk, VersionedClerk, recorder};
use stormglass_kvraft::client::{self, Clerk, WriteError};
use stormglass_kvraft::message::{Page, ReadPath};
use stormglass_kvraft::protocol::PutError;
use stormglass_kvraft::spec::{self, Probe};
use stormglass_sim::real;

/// Reads and writes keys.
#[derive(Args)]
pub struct Client {
    #[command(flatten)]
    replicas: Replicas,
    /// How the leader answers reads
    #[arg(long, value_name = "WAY", value_enum, default_value_t = Reads::Quorum)]
    reads: Reads,
    #[command(subcommand)]
    command: Command,
}

/// See [`ReadPath`].
#[derive(Clone, Copy, ValueEnum)]
enum Reads {
    /// Through the log, like writes
    Log,
    /// After a quorum has confirmed that it still leads
    Quorum,
    /// By its lease, without messages. Wrong if a server's clock can stand still, as during sleep
    Lease,
}

#[derive(Subcommand)]
enum Command {
    #[command(flatten)]
    Key(KeyCommand),
    /// Print a range of keys with their versions and values, all as of one moment
    Scan {
        /// First key of the range; it need not exist
        from: String,
        /// End of the range, which is not part of it; by default the last key
        to: Option<String>,
        /// Maximum number of keys. An answer has at most 1000, and about 128 KiB
        #[arg(long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
        limit: u32,
    },
}

impl Execute for Client {
    fn execute(self) -> CommandResult {
        real::block_on(async {
            let mut clerk = self.clerk(Probe::disabled());
            match &self.command {
                Command::Scan { from, to, limit } => self.scan(&mut clerk, from, to.as_deref(), *limit).await,
                Command::Key(command) => self.key_command(&mut clerk, command).await,
            }
        })?
    }
}

impl Client {
    fn clerk(&self, probe: Probe) -> Clerk {
        let retry = self.replicas.timeout.retry();
        let reads = match self.reads {
            Reads::Log => ReadPath::Log,
            Reads::Quorum => ReadPath::Quorum,
            Reads::Lease => ReadPath::Lease,
        };
        Clerk::new(
            self.replicas.servers.clone(),
            client::Config { retry, reads, probe, ..client::Config::default() },
        )
    }

    async fn key_command(&self, clerk: &mut Clerk, command: &KeyCommand) -> CommandResult {
        match command {
            KeyCommand::Get { key } => match clerk.get(key).await {
                Ok(Some(found)) => print_result(&format!("{}\t{}", found.version, found.value), 0),
                Ok(None) => print_result("no key", NO),
                Err(_) => self.replicas.no_answer("unknown: nothing was read", UNKNOWN),
            },
            KeyCommand::Put { key, value, version: Some(version) } => {
                self.put_at(clerk, key, value, *version).await
            }
            KeyCommand::Put { key, value, version: None } => self.written(clerk.put(key, value).await),
            KeyCommand::Append { key, value } => self.written(clerk.append(key, value).await),
            KeyCommand::Cas { key, value, from } => match clerk.cas(key, from.as_deref(), value).await {
                Ok(false) => print_result(cas_refusal(from.as_deref()), NO),
                result => self.written(result.map(drop)),
            },
            KeyCommand::Load(load) => self.load(load).await,
        }
    }

    async fn scan(&self, clerk: &mut Clerk, from: &str, to: Option<&str>, limit: u32) -> CommandResult {
        let Ok(Page { entries, next }) = clerk.scan(from, to, limit as usize).await else {
            return self.replicas.no_answer("unknown: nothing was read", UNKNOWN);
        };
        for (key, found) in &entries {
            print_line(&format!("{key}\t{}\t{}", found.version, found.value))?;
        }
        match next {
            Some(next) => print_line(&format!("more keys from {next} on; another scan reads them later"))?,
            None if entries.is_empty() => print_line("no keys")?,
            None => {}
        }
        Ok(if entries.is_empty() { NO } else { 0 })
    }

    fn written(&self, result: Result<(), WriteError>) -> CommandResult {
        match result {
            Ok(()) => print_result("done", 0),
            Err(WriteError::NotDone) => self.replicas.no_answer("certainly not done", NO),
            Err(WriteError::Unknown) => self.replicas.no_answer("unknown: perhaps done, or will be", UNKNOWN),
            Err(error @ WriteError::Expired) => print_result(&error.to_string(), UNKNOWN),
        }
    }

    async fn put_at(&self, clerk: &mut Clerk, key: &str, value: &str, version: u64) -> CommandResult {
        match clerk.put_at(key, value, version).await {
            Ok(()) => print_result(&format!("installed as version {}", version.saturating_add(1)), 0),
            Err(PutError::NotDone) => self.replicas.no_answer("certainly not installed", NO),
            Err(PutError::Unknown) => {
                self.replicas.no_answer("unknown: perhaps installed, or will be", UNKNOWN)
            }
            Err(error @ PutError::Maybe) => print_result(&error.to_string(), UNKNOWN),
            Err(error) => print_result(&error.to_string(), NO),
        }
    }

    async fn load(&self, load: &KeyLoad) -> CommandResult {
        let probe = recorder();
        let versioned = || spec::versions(&probe.history());
        let plain = || spec::classic(&probe.history());
        let answered = load.run(|| Loaded(self.clerk(probe.clone())), versioned, plain).await?;
        if answered == 0 { self.replicas.no_answer("unknown: nothing was measured", UNKNOWN) } else { Ok(0) }
    }
}

/// A client under load.
struct Loaded(Clerk);

impl VersionedClerk for Loaded {
    async fn version(&mut self, key: &str) -> Option<u64> {
        Some(self.0.get(key).await.ok()?.map_or(0, |found| found.version))
    }

    async fn put(&mut self, key: &str, value: &str, version: u64) -> Option<bool> {
        let result = self.0.put_at(key, value, version).await;
        let answered = !matches!(result, Err(PutError::Unknown | PutError::NotDone));
        answered.then_some(result.is_ok())
    }
}

impl PlainClerk for Loaded {
    async fn value(&mut self, key: &str) -> Option<Option<String>> {
        Some(self.0.get(key).await.ok()?.map(|found| found.value))
    }

    async fn set(&mut self, key: &str, value: &str) -> bool {
        self.0.put(key, value).await.is_ok()
    }

    async fn add(&mut self, key: &str, value: &str) -> bool {
        self.0.append(key, value).await.is_ok()
    }

    async fn swap(&mut self, key: &str, from: Option<&str>, to: &str) -> bool {
        self.0.cas(key, from, to).await.is_ok()
    }
}
