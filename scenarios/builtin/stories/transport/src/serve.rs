//! `stormglass serve transport`: the server of the counters.

use clap::Args;
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::serve::Place;
use stormglass_transport::server;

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
