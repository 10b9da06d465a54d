//! `stormglass serve paxos`: one server of the replicated key/value store.

use clap::Args;
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::serve::PaxosMember;
use stormglass_kvpaxos::run;
use stormglass_kvraft::server as store;
use stormglass_paxos::server::Config;

#[derive(Args)]
pub(crate) struct Serve {
    #[command(flatten)]
    member: PaxosMember,
    /// Address to listen on; by default the one in --peers
    #[arg(long, value_name = "ADDR", value_parser = address)]
    listen: Option<String>,
    /// Maximum number of client sessions; the leader then drops the one that has been idle longest
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..))]
    sessions: u32,
}

impl Execute for Serve {
    fn execute(self) -> CommandResult {
        let store = store::Config { sessions: self.sessions as usize, ..store::Config::default() };
        let member = self.member.listen_at(self.listen);
        member.run("paxos", "`stormglass serve paxos`", |id, peers, address, directory| {
            run(Config { address, directory, ..Config::new(id, peers) }, store)
        })
    }
}
