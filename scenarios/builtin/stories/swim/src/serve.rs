//! `stormglass serve swim`: a member of a cluster.

use clap::Args;
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::serve::Place;
use stormglass_swim::member;

#[derive(Args)]
pub(crate) struct Member {
    #[command(flatten)]
    place: Place,
    /// Address by which the others reach this member, and its name [default: that of --listen]
    #[arg(long, value_name = "ADDR", value_parser = address)]
    name: Option<String>,
    /// Addresses of members through which to join; this one's may be among them
    #[arg(long, value_name = "ADDR,…", value_delimiter = ',', value_parser = address)]
    join: Vec<String>,
}

impl Execute for Member {
    fn execute(self) -> CommandResult {
        let Member { place, name, join } = self;
        let mark = "A member of `stormglass serve swim` keeps the number of its starts here.\n";
        place.run("swim", mark, |address, directory| {
            let name = name.unwrap_or_else(|| address.clone());
            member::run(member::Config { address, name, seeds: join, directory, ..Default::default() })
        })
    }
}
