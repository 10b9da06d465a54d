//! `stormglass serve shardkv`: a server of the controller, or of a group that serves shards.

use std::cell::Cell;
use std::time::Duration;

use clap::Args;
use stormglass_harness::internal::{CommandError, CommandResult};
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_raft as raft;
use stormglass_raft::server::Config;
use stormglass_shardkv::message::Gid;
use stormglass_shardkv::server::{self, ControllerConfig, Error, GroupConfig};
use stormglass_stories_raft::Member;

#[derive(Args)]
pub(crate) struct Controller {
    #[command(flatten)]
    member: Member,
    /// Number of shards into which the keys are divided; the same for all servers of the controller and of
    /// all groups
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..=4096))]
    shards: u16,
}

#[derive(Args)]
pub(crate) struct Group {
    #[command(flatten)]
    member: Member,
    /// Number of the group, from 1
    #[arg(long, value_name = "GID", value_parser = clap::value_parser!(u64).range(1..))]
    gid: Gid,
    /// Addresses of the controller's servers
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
    controller: Vec<String>,
    /// Number of shards into which the keys are divided; the same as for the controller
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..=4096))]
    shards: u16,
    /// Time between two requests for a new configuration
    #[arg(long, value_name = "TIME", default_value = "100ms", value_parser = stormglass_harness::internal::duration)]
    poll: Duration,
}

impl Execute for Controller {
    fn execute(self) -> CommandResult {
        let made = ControllerConfig::new(usize::from(self.shards));
        let line = format!("shardkv controller --shards {}", self.shards);
        let make = |snapshots, protocol, peers| Config { snapshots, ..made.server(protocol, peers) };
        self.member.run(&line, make, raft::server::run)
    }
}

impl Execute for Group {
    fn execute(self) -> CommandResult {
        let shards = usize::from(self.shards);
        let group = GroupConfig {
            controller: self.controller,
            poll: self.poll,
            ..GroupConfig::new(self.gid, shards)
        };
        let line = format!("shardkv group --gid {} --shards {shards}", self.gid);
        let make = |snapshots, protocol, peers| Config { snapshots, ..group.server(protocol, peers) };
        let (runs, wrong) = (group.clone(), Cell::new(None));
        let answer = self.member.run(&line, make, async |server| match server::run(runs, server).await {
            Ok(()) => Ok(()),
            Err(Error::Raft(error)) => Err(error),
            Err(error @ Error::Shards { .. }) => {
                wrong.set(Some(error));
                Ok(())
            }
        });
        match wrong.take() {
            None => answer,
            Some(error) => Err(CommandError::usage(format!("--shards {shards}: {error}"))),
        }
    }
}
