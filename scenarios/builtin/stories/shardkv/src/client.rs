//! `stormglass client shardkv`: reads and writes keys, and changes the groups and their shards.

use std::collections::BTreeMap;

use clap::{Args, Subcommand};
use stormglass_base::retry::Retry;
use stormglass_harness::internal::{CommandError, CommandResult};
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::client::{NO, Timeout, UNKNOWN, print_result};
use stormglass_kit::keys::{KeyCommand, KeyLoad, cas_refusal};
use stormglass_kit::load::{PlainClerk, VersionedClerk, recorder};
use stormglass_shardkv::client::{self, Clerk, ControllerClient, ControllerError, Directory, WriteError};
use stormglass_shardkv::message::{Config, Gid, Num, Shard, Version};
use stormglass_shardkv::protocol::PutError;
use stormglass_shardkv::spec::{self, Probe};
use stormglass_sim::real;

use crate::diagnosis;

#[derive(Args)]
pub(crate) struct Client {
    /// Addresses of the controller's servers
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
    controller: Vec<String>,
    #[command(flatten)]
    timeout: Timeout,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Add groups, which then receive shards
    Join {
        /// The groups, each with the addresses of its servers: GID=host:port,host:port,…
        #[arg(required = true, value_name = "GID=ADDR,…", value_parser = group)]
        groups: Vec<(Gid, Vec<String>)>,
        /// Do not check first that the servers of these groups are at these addresses
        #[arg(long)]
        unchecked: bool,
    },
    /// Remove groups and move their shards to the others
    Leave {
        /// Numbers of the groups
        #[arg(required = true, value_name = "GID")]
        groups: Vec<Gid>,
    },
    /// Move a shard to a group, until the next join or leave
    Move {
        /// Number of the shard, from 0
        shard: Shard,
        /// Number of the group
        group: Gid,
    },
    /// Print the groups and their shards
    Query {
        /// Number of the configuration; by default the latest
        num: Option<Num>,
    },
    #[command(flatten)]
    Key(KeyCommand),
}

impl Execute for Client {
    fn execute(self) -> CommandResult {
        real::block_on(async {
            match &self.command {
                Command::Join { groups, unchecked } => self.join(groups, *unchecked).await,
                Command::Leave { groups } => {
                    self.reconfigured(self.decrees().leave(groups.clone()).await).await
                }
                Command::Move { shard, group } => {
                    self.reconfigured(self.decrees().move_shard(*shard, *group).await).await
                }
                Command::Query { num } => self.query(*num).await,
                Command::Key(command) => self.key_command(command).await,
            }
        })?
    }
}

impl Client {
    fn retry(&self) -> Retry {
        Retry { patience: Some(self.timeout.patience), ..client::Config::default().retry }
    }

    fn decrees(&self) -> ControllerClient {
        ControllerClient::new(self.controller.clone(), self.retry())
    }

    fn clerk(&self, probe: Probe) -> Clerk {
        let config = client::Config { retry: self.retry(), probe, ..client::Config::default() };
        Clerk::new(Directory::controller(self.controller.clone()), config)
    }

    /// Reports that no group answered in time, and why. `key` is the key of the operation, if it had one;
    /// `consequence` says what the silence means for the operation.
    async fn no_group(&self, key: Option<&str>, consequence: &str, code: u8) -> CommandResult {
        self.no_answer(&diagnosis::silent_group(&self.controller, key).await, consequence, code)
    }

    /// Reports that the controller did not answer in time, and why.
    async fn no_controller(&self, consequence: &str, code: u8) -> CommandResult {
        self.no_answer(&diagnosis::silent_controller(&self.controller).await, consequence, code)
    }

    fn no_answer(&self, reason: &str, consequence: &str, code: u8) -> CommandResult {
        let patience = self.timeout;
        print_result(
            &format!("no answer in {patience} (--timeout): {reason} (--controller); {consequence}"),
            code,
        )
    }

    async fn query(&self, num: Option<Num>) -> CommandResult {
        match (self.decrees().query(num).await, num) {
            (Ok(config), Some(num)) if config.num != num => {
                print_result(&format!("there is no configuration {num}; the latest is {}", config.num), NO)
            }
            (Ok(config), _) => print_result(&describe(&config), 0),
            (Err(_), _) => self.no_controller("unknown: nothing was read", UNKNOWN).await,
        }
    }

    async fn key_command(&self, command: &KeyCommand) -> CommandResult {
        match command {
            KeyCommand::Get { key } => match self.clerk(Probe::disabled()).get(key).await {
                Ok(Some(found)) => print_result(&format!("{}\t{}", found.version, found.value), 0),
                Ok(None) => print_result("no key", NO),
                Err(_) => self.no_group(Some(key), "unknown: nothing was read", UNKNOWN).await,
            },
            KeyCommand::Put { key, value, version } => self.put(key, value, *version).await,
            KeyCommand::Append { key, value } => {
                let result = self.clerk(Probe::disabled()).append(key, value).await;
                self.written(key, result, "appended").await
            }
            KeyCommand::Cas { key, value, from } => {
                match self.clerk(Probe::disabled()).cas(key, from.as_deref(), value).await {
                    Ok(false) => print_result(cas_refusal(from.as_deref()), NO),
                    result => self.written(key, result.map(drop), "done").await,
                }
            }
            KeyCommand::Load(load) => self.load(load).await,
        }
    }

    /// Adds groups, and first checks that their servers are there. A join cannot be undone while the new
    /// group is silent: groups that have to hand it a shard wait for it, and take no further configuration.
    async fn join(&self, groups: &[(Gid, Vec<String>)], unchecked: bool) -> CommandResult {
        let mut named = BTreeMap::new();
        for (gid, servers) in groups {
            if named.insert(*gid, servers.clone()).is_some() {
                return Err(CommandError::usage(format!("join: group {gid} is named twice")));
            }
        }
        let mut decrees = self.decrees();
        if !unchecked {
            let Ok(config) = decrees.query(Some(0)).await else {
                return self.no_controller("certainly nothing was done", NO).await;
            };
            let (controller, shards) = (&self.controller, config.shards.len());
            for (gid, servers) in groups {
                if let Some(reason) =
                    diagnosis::objection(*gid, servers, controller, shards, self.retry()).await
                {
                    let text = format!("refused: group {gid} at {reason} (--unchecked adds it all the same)");
                    return print_result(&text, NO);
                }
            }
        }
        self.reconfigured(decrees.join(named).await).await
    }

    async fn written(&self, key: &str, result: Result<(), WriteError>, done: &str) -> CommandResult {
        match result {
            Ok(()) => print_result(done, 0),
            Err(WriteError::NotDone) => self.no_group(Some(key), "certainly not done", NO).await,
            Err(WriteError::Unanswered) => {
                self.no_group(Some(key), "unknown: perhaps done, or will be", UNKNOWN).await
            }
            Err(error @ WriteError::Full) => print_result(&error.to_string(), NO),
            Err(error @ WriteError::Forgotten) => print_result(&error.to_string(), UNKNOWN),
        }
    }

    async fn reconfigured(&self, result: Result<Num, ControllerError>) -> CommandResult {
        match result {
            Ok(num) => print_result(&format!("configuration {num}"), 0),
            Err(ControllerError::Refused(why)) => print_result(&format!("refused: {why}"), NO),
            Err(ControllerError::NotDone) => self.no_controller("certainly nothing was done", NO).await,
            Err(ControllerError::Unknown) => self.no_controller("unknown: perhaps it is done", UNKNOWN).await,
        }
    }

    async fn put(&self, key: &str, value: &str, version: Option<Version>) -> CommandResult {
        let mut clerk = self.clerk(Probe::disabled());
        let Some(version) = version else {
            return self.written(key, clerk.set(key, value).await, "installed").await;
        };
        let (text, code) = match clerk.put(key, value, version).await {
            Ok(()) => (format!("installed as version {}", version.saturating_add(1)), 0),
            Err(PutError::Unknown) => {
                return self.no_group(Some(key), "unknown: perhaps installed, or will be", UNKNOWN).await;
            }
            Err(PutError::NotDone) => {
                return self.no_group(Some(key), "certainly not installed", NO).await;
            }
            Err(error @ PutError::Maybe) => (error.to_string(), UNKNOWN),
            Err(error) => (error.to_string(), NO),
        };
        print_result(&text, code)
    }

    async fn load(&self, load: &KeyLoad) -> CommandResult {
        let probe = recorder();
        let versioned = || spec::versioned(&probe.history());
        let plain = || spec::unversioned(&probe.history());
        let answered = load.run(|| Loaded(self.clerk(probe.clone())), versioned, plain).await?;
        if answered == 0 {
            return self.no_group(None, "unknown: nothing was measured", UNKNOWN).await;
        }
        Ok(0)
    }
}

/// Parses a group and its servers: `100=host:port,host:port`.
fn group(text: &str) -> Result<(Gid, Vec<String>), String> {
    let wrong = || {
        format!("'{text}' is not a group: write GID=host:port,host:port, as 1=127.0.0.1:7001,127.0.0.1:7002")
    };
    let (gid, servers) = text.split_once('=').ok_or_else(wrong)?;
    let servers: Result<Vec<String>, String> = servers.split(',').map(address).collect();
    Ok((gid.parse().ok().filter(|gid| *gid > 0).ok_or_else(wrong)?, servers?))
}

/// Returns the groups of a configuration with their servers and shards.
fn describe(config: &Config) -> String {
    let mut text = format!("configuration {}", config.num);
    for (gid, servers) in &config.groups {
        let shards = config.shards.iter().enumerate().filter(|(_, owner)| *owner == gid);
        let shards: Vec<String> = shards.map(|(shard, _)| shard.to_string()).collect();
        text.push_str(&format!("\ngroup {gid}\t{}\tshards {}", servers.join(","), shards.join(",")));
    }
    text
}

/// A client under load.
struct Loaded(Clerk);

impl PlainClerk for Loaded {
    async fn value(&mut self, key: &str) -> Option<Option<String>> {
        Some(self.0.get(key).await.ok()?.map(|found| found.value))
    }

    async fn set(&mut self, key: &str, value: &str) -> bool {
        self.0.set(key, value).await.is_ok()
    }

    async fn add(&mut self, key: &str, value: &str) -> bool {
        self.0.append(key, value).await.is_ok()
    }

    async fn swap(&mut self, key: &str, from: Option<&str>, to: &str) -> bool {
        self.0.cas(key, from, to).await.is_ok()
    }
}

impl VersionedClerk for Loaded {
    async fn version(&mut self, key: &str) -> Option<u64> {
        Some(self.0.get(key).await.ok()?.map_or(0, |found| found.version))
    }

    async fn put(&mut self, key: &str, value: &str, version: u64) -> Option<bool> {
        let result = self.0.put(key, value, version).await;
        let answered = !matches!(result, Err(PutError::Unknown | PutError::NotDone));
        answered.then_some(result.is_ok())
    }
}
