//! `stormglass serve quorum`: a replica.

use clap::Args;
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::serve::Place;
use stormglass_quorum::replica;

#[derive(Args)]
pub(crate) struct Replica {
    #[command(flatten)]
    place: Place,
    /// Address by which the others reach this replica [default: that of --listen]
    #[arg(long, value_name = "ADDR", value_parser = address)]
    name: Option<String>,
    /// Addresses of the replicas with which it exchanges changes of objects; this one's may be among them
    #[arg(long, value_name = "ADDR,…", value_delimiter = ',', value_parser = address)]
    peers: Vec<String>,
}

impl Execute for Replica {
    fn execute(self) -> CommandResult {
        let Replica { place, name, peers } = self;
        let mark = "A replica of `stormglass serve quorum` keeps its data here.\n";
        place.run("quorum", mark, |address, directory| {
            let name = name.unwrap_or_else(|| address.clone());
            replica::run(replica::Config { address, name, peers, directory, ..Default::default() })
        })
    }
}
