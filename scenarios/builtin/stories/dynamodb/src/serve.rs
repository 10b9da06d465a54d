//! `stormglass serve dynamodb`: a storage node, a server of the metadata service, a request router, global admission control or
//! an auto-admin.

use std::io;
use std::time::Duration;

use clap::Args;
use stormglass_dynamodb::protocol::{Rate, initial};
use stormglass_dynamodb::{admission_control, auto_admin, metadata, router, storage};
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::addresses::{Group, address, by_group, group};
use stormglass_kit::serve::{Listen, ensure_free, port_error, until_ctrl_c};
use stormglass_raft::server::{Config, run};
use stormglass_stories_raft::Member;

#[derive(Args)]
pub(crate) struct Storage {
    #[command(flatten)]
    member: Member,
    /// Number of the storage group, from 0. Group 0 has all items at first; the others wait for a part of them
    #[arg(long, value_name = "N")]
    group: u32,
}

#[derive(Args)]
pub(crate) struct Metadata {
    #[command(flatten)]
    member: Member,
    /// Number of storage groups
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    groups: u32,
}

/// The addresses of the replicated groups.
#[derive(Args)]
#[group(skip)]
struct Groups {
    /// Addresses of the metadata service
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
    metadata: Vec<String>,
    /// Addresses of one storage group; repeated for each group, in the order of their numbers
    #[arg(long, value_name = "ADDR,…", required = true, value_parser = group)]
    storage: Vec<Group>,
}

#[derive(Args)]
pub(crate) struct Router {
    #[command(flatten)]
    listen: Listen,
    /// Number of this router, from 1; no other router has it
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    index: u32,
    #[command(flatten)]
    groups: Groups,
    /// Address of global admission control; without it, the throughput of the table is not limited
    #[arg(long, value_name = "ADDR", value_parser = address)]
    admission: Option<String>,
}

#[derive(Args)]
pub(crate) struct Admission {
    #[command(flatten)]
    listen: Listen,
    /// Provisioned throughput of the table, in consistent reads or writes per second; a write of a transaction counts twice
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    units: u32,
}

#[derive(Args)]
pub(crate) struct AutoAdmin {
    #[command(flatten)]
    groups: Groups,
    /// A partition is split when it gets more consistent reads or writes than this in a second
    #[arg(long, value_name = "N", default_value_t = 1000)]
    split_above: u32,
}

impl Execute for Storage {
    fn execute(self) -> CommandResult {
        let group = storage::Config::new(self.group, initial(&[], self.group));
        let line = format!("dynamodb storage --group {}", self.group);
        let make = |snapshots, protocol, peers| Config { snapshots, ..group.server(protocol, peers) };
        self.member.run(&line, make, run)
    }
}

impl Execute for Metadata {
    fn execute(self) -> CommandResult {
        let service = metadata::Config::new(self.groups);
        let line = format!("dynamodb metadata --groups {}", self.groups);
        let make = |snapshots, protocol, peers| Config { snapshots, ..service.server(protocol, peers) };
        self.member.run(&line, make, run)
    }
}

impl Execute for Router {
    fn execute(self) -> CommandResult {
        let Router { listen, index, groups: Groups { metadata, storage }, admission } = self;
        let config = router::Config { index, metadata, admission, ..Default::default() };
        let config =
            router::Config { address: listen.address.clone(), storage: by_group(&storage), ..config };
        run_in_memory(&listen.address, router::run(config))
    }
}

impl Execute for Admission {
    fn execute(self) -> CommandResult {
        let Admission { listen: Listen { address: listen }, units } = self;
        let provisioned = Rate { tokens: 2 * u64::from(units), burst: 1 };
        let config = admission_control::Config { address: listen.clone(), provisioned, ..Default::default() };
        run_in_memory(&listen, admission_control::run(config))
    }
}

impl Execute for AutoAdmin {
    fn execute(self) -> CommandResult {
        let AutoAdmin { groups, split_above } = self;
        let (storage, every) = (by_group(&groups.storage), Duration::from_secs(1));
        anstream::eprintln!("stormglass: watching {} storage groups; Ctrl-C ends it", storage.len());
        let config = auto_admin::Config {
            metadata: groups.metadata,
            storage,
            every,
            split_above: 2 * u64::from(split_above),
            ..Default::default()
        };
        until_ctrl_c(auto_admin::run(config))?;
        Ok(0)
    }
}

/// Runs a server without data until Ctrl-C.
fn run_in_memory(listen: &str, server: impl Future<Output = io::Result<()>>) -> CommandResult {
    ensure_free(listen)?;
    anstream::eprintln!("stormglass: serving dynamodb at {listen}; Ctrl-C ends it");
    until_ctrl_c(server)?.transpose().map_err(|error| port_error(listen, &error))?;
    Ok(0)
}
