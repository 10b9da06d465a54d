//! `stormglass serve kvraft`: one server of the replicated key/value store.

use clap::Args;
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kvraft::server;
use stormglass_raft as raft;
use stormglass_stories_raft::Member;

/// Identifies the service, so that servers of another one are not taken for members of the cluster.
const CLUSTER: u64 = u64::MAX - 1;

#[derive(Args)]
pub(crate) struct Serve {
    #[command(flatten)]
    member: Member,
    /// Maximum number of client sessions; the leader then drops the one that has been idle longest
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..))]
    sessions: u32,
}

impl Execute for Serve {
    fn execute(self) -> CommandResult {
        let sessions = self.sessions as usize;
        self.member.execute("kvraft", move |snapshots, protocol, peers| {
            let config = server::Config { snapshots, sessions, ..server::Config::default() };
            raft::server::Config { cluster: CLUSTER, ..server::config(config, protocol, peers) }
        })
    }
}
