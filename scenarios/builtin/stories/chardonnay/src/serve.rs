//! `stormglass serve chardonnay`: a server of the epoch service, of the transaction state store, or of a range.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use stormglass_chardonnay::bugs::Bugs;
use stormglass_chardonnay::spec::Probe;
use stormglass_chardonnay::{epoch_service, range_server, state_store};
use stormglass_harness::internal::{CommandResult, duration};
use stormglass_kit::Execute;
use stormglass_kit::admission::Applicant;
use stormglass_kit::data_dir::Owner;
use stormglass_kit::serve::{ListMember, PaxosMember, check_index, run_as_founder};
use stormglass_paxos as paxos;

use crate::Services;

#[derive(Args)]
pub(crate) struct Epochs {
    #[command(flatten)]
    member: ListMember,
    /// Length of an epoch. The lease of a range lasts 100 epochs
    #[arg(long, value_name = "TIME", default_value = "10ms", value_parser = positive)]
    period: Duration,
    /// Directory for the log, and nothing else. A server that has lost it refuses to start
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
}

/// Parses a duration that is not zero.
fn positive(text: &str) -> Result<Duration, String> {
    match duration(text)? {
        Duration::ZERO => Err("it must be longer than nothing".to_owned()),
        time => Ok(time),
    }
}

impl Execute for Epochs {
    fn execute(self) -> CommandResult {
        let Epochs { member: ListMember { index, servers }, period, data } = self;
        check_index(index, "--servers", &servers)?;
        let mark = format!(
            "Server {index} of the epoch service of `stormglass serve chardonnay` keeps its data here.\nServers: {}\n",
            servers.len()
        );
        let listen = servers[index as usize].clone();
        let config = epoch_service::Config::new(index as usize, servers.clone());
        let applicant = Applicant { id: index.into(), address: &listen, directory: &data };
        run_as_founder(
            applicant,
            &Owner { system: "chardonnay", mark: &mark },
            (0..).zip(servers),
            |address, directory| {
                epoch_service::run(epoch_service::Config { address, period, directory, ..config })
            },
        )
    }
}

#[derive(Args)]
pub(crate) struct Store {
    #[command(flatten)]
    member: PaxosMember,
}

impl Execute for Store {
    fn execute(self) -> CommandResult {
        let group = "the state store of `stormglass serve chardonnay`";
        self.member.run("chardonnay", group, |id, peers, address, directory| {
            let log = paxos::server::Config { address, directory, ..paxos::server::Config::new(id, peers) };
            state_store::run(log, Bugs::NONE, Probe::disabled())
        })
    }
}

#[derive(Args)]
pub(crate) struct Range {
    #[command(flatten)]
    member: PaxosMember,
    #[command(flatten)]
    services: Services,
    /// Time after which lists that are not used leave memory; they may stay twice as long
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = positive)]
    keep: Duration,
}

impl Execute for Range {
    fn execute(self) -> CommandResult {
        let Range { member, services: Services { epochs, store }, keep } = self;
        let group = "a range of `stormglass serve chardonnay`";
        member.run("chardonnay", group, |id, peers, address, directory| {
            let config = range_server::Config::new(id, peers.clone());
            let paxos = paxos::server::Config { address, directory, ..paxos::server::Config::new(id, peers) };
            range_server::run(range_server::Config { paxos, epochs, store, keep, ..config })
        })
    }
}
