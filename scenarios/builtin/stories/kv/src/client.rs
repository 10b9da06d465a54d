//! `stormglass client kv`: reads and writes keys, takes locks.

use std::time::{Duration, SystemTime};

use clap::{Args, Subcommand};
use stormglass_checker::models::versioned_kv::VersionedKv;
use stormglass_harness::internal::{CommandError, CommandResult, interrupt, print_line};
use stormglass_kit::Execute;
use stormglass_kit::client::{NO, OneServer, UNKNOWN, print_result};
use stormglass_kit::load::{LoadCommand, VersionedClerk, VersionedWorker};
use stormglass_kv::client::{self, Clerk};
use stormglass_kv::lock::{self, Lock};
use stormglass_kv::protocol::PutError;
use stormglass_kv::spec::{self, Probe};
use stormglass_sim::real;
use stormglass_sim::time::{sleep, system_now, timeout};

#[derive(Args)]
pub(crate) struct Client {
    #[command(flatten)]
    target: OneServer,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Print the version and the value of a key
    Get {
        /// The key
        key: String,
    },
    /// Set the value of a key if it has a certain version
    Put {
        /// The key
        key: String,
        /// The value
        value: String,
        /// The version that the key must have; 0: it must not exist. By default its current version
        #[arg(long)]
        version: Option<u64>,
    },
    /// Take a lock, hold it and release it; prints the times in nanoseconds since 1970
    Lock {
        /// Name of the lock
        name: String,
        /// Time to hold the lock; Ctrl-C releases it at once
        #[arg(long, value_name = "TIME", default_value = "1s", value_parser = stormglass_harness::internal::duration)]
        hold: Duration,
    },
    /// Run many clients at once, and record a history that `stormglass check` can check
    Load(LoadCommand),
}

impl Execute for Client {
    fn execute(self) -> CommandResult {
        real::block_on(async {
            self.target.resolve().await?;
            let clerk = self.clerk(Probe::disabled());
            match &self.command {
                Command::Get { key } => self.get(&clerk, key).await,
                Command::Put { key, value, version } => self.put(&clerk, key, value, *version).await,
                Command::Lock { name, hold } => self.lock(clerk, name, *hold).await,
                Command::Load(load) => self.load(load).await,
            }
        })?
    }
}

impl Client {
    fn clerk(&self, probe: Probe) -> Clerk {
        let retry = self.target.timeout.retry();
        Clerk::new(self.target.server.clone(), client::Config { retry, probe, ..client::Config::default() })
    }

    async fn get(&self, clerk: &Clerk, key: &str) -> CommandResult {
        match clerk.get(key).await {
            Ok(Some(found)) => print_result(&format!("{}\t{}", found.version, found.value), 0),
            Ok(None) => print_result("no key", NO),
            Err(_) => self.target.no_answer("nothing was read"),
        }
    }

    async fn put(&self, clerk: &Clerk, key: &str, value: &str, version: Option<u64>) -> CommandResult {
        let version = match version {
            Some(version) => version,
            None => match clerk.get(key).await {
                Ok(found) => found.map_or(0, |found| found.version),
                Err(_) => return self.target.no_answer("nothing was put"),
            },
        };
        let (text, code) = match clerk.put(key, value, version).await {
            Ok(()) => (format!("installed as version {}", version.saturating_add(1)), 0),
            Err(PutError::Unknown) => return self.target.no_answer("perhaps installed"),
            Err(error @ PutError::Maybe) => (error.to_string(), UNKNOWN),
            Err(error) => (error.to_string(), NO),
        };
        print_result(&text, code)
    }

    async fn lock(&self, clerk: Clerk, name: &str, hold: Duration) -> CommandResult {
        let lock = Lock::new(clerk, name, lock::Config::default());
        let Ok(grant) = timeout(self.target.timeout.patience, lock.acquire()).await else {
            let (server, patience) = (&self.target.server, self.target.timeout);
            let text = format!(
                "unknown: the lock was not acquired in {patience} (--server {server}, --timeout); \
                 the last attempt may have taken it, and then it is never released"
            );
            return print_result(&text, UNKNOWN);
        };
        // From the next line on, the user may press Ctrl-C.
        interrupt::listen();
        let printed = print_line(&format!("held as {} from {}", grant.id(), since_1970()?));
        // The lock must be released even if the terminal or the pipe is gone.
        if printed.is_ok() {
            interrupt::until(sleep(hold)).await;
        }
        let until = since_1970()?;
        if timeout(self.target.timeout.patience, lock.release(grant)).await.is_err() {
            return self.target.no_answer(&format!("held until {until}, perhaps longer"));
        }
        printed?;
        print_result(&format!("released, held until {until}"), 0)
    }

    async fn load(&self, command: &LoadCommand) -> CommandResult {
        let (answered, probe) = command
            .run(|client, keys, probe| VersionedWorker::new(Loaded(self.clerk(probe)), client, keys))
            .await?;
        command.load.write::<VersionedKv>("versioned-kv", &spec::checkable(&probe.history()))?;
        if answered == 0 { self.target.no_answer("nothing was measured") } else { Ok(0) }
    }
}

/// Returns the time of the machine's clock, which all its processes share, in nanoseconds.
fn since_1970() -> Result<u128, CommandError> {
    let since = system_now().duration_since(SystemTime::UNIX_EPOCH);
    let since = since.map_err(|_| CommandError::Internal("the machine's clock is before 1970".into()))?;
    Ok(since.as_nanos())
}

/// A client under load.
struct Loaded(Clerk);

impl VersionedClerk for Loaded {
    async fn version(&mut self, key: &str) -> Option<u64> {
        Some(self.0.get(key).await.ok()?.map_or(0, |found| found.version))
    }

    async fn put(&mut self, key: &str, value: &str, version: u64) -> Option<bool> {
        let result = self.0.put(key, value, version).await;
        (result != Err(PutError::Unknown)).then_some(result.is_ok())
    }
}
