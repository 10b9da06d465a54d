//! `stormglass serve shardkv`: a server of the controller, or of a group that serves shards.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use clap::Args;
use stormglass_base::admission::{REPLY, Registry};
use stormglass_base::retry::Retry;
use stormglass_harness::internal::{CommandError, CommandResult, print_note};
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_raft as raft;
use stormglass_raft::server::Config;
use stormglass_shardkv::client::ControllerClient;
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
    /// Found this group without data although the controller has it already, after a `join --unchecked` that came
    /// before its first start. Never leave this in a start script
    #[arg(long)]
    joined_early: bool,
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
        let registry = (!self.joined_early).then(|| registry(&group));
        let make =
            |snapshots, protocol, peers| Config { snapshots, registry, ..group.server(protocol, peers) };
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

/// Asks the controller whether the group has ever joined. If so, it has had shards, and must not begin again without them.
fn registry(group: &GroupConfig) -> Registry {
    let (gid, controller, has_warned) = (group.gid, group.controller.clone(), Rc::new(Cell::new(false)));
    Rc::new(move || {
        let (controller, has_warned) = (controller.clone(), has_warned.clone());
        Box::pin(async move {
            let retry = Retry { patience: Some(2 * REPLY), ..Retry::default() };
            let has_joined = has_joined(&mut ControllerClient::new(controller.clone(), retry), gid).await;
            if has_joined.is_none() && !has_warned.replace(true) {
                print_note(format_args!(
                    "no controller answers at {} (--controller); a group without data waits for it",
                    controller.join(",")
                ));
            }
            has_joined
        })
    })
}

async fn has_joined(controller: &mut ControllerClient, gid: Gid) -> Option<bool> {
    let mut config = controller.query(None).await.ok()?;
    while config.num > 0 && !config.groups.contains_key(&gid) {
        config = controller.query(Some(config.num - 1)).await.ok()?;
    }
    Some(config.groups.contains_key(&gid))
}
