//! `stormglass serve transport`: the server of the counters.

use clap::Args;
use stormglass_systems::transport::server;

use crate::systems::Execute;
use crate::systems::durable_server::Place;
use stormglass_harness::internal::CommandResult;

#[derive(Args)]
pub(crate) struct Serve {
    #[command(flatten)]
    place: Place,
}

impl Execute for Serve {
    fn execute(self) -> CommandResult {
        let mark = "A server of `stormglass serve transport` keeps its counters here.\n";
        self.place.run("transport", mark, |address, directory| {
            server::run(server::Config { address, directory, ..Default::default() })
        })
    }
}
