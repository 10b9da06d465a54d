//! `stormglass serve dfs`: the file server.

use clap::Args;
use stormglass_dfs::server;
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::serve::Place;

#[derive(Args)]
pub(crate) struct Server {
    #[command(flatten)]
    place: Place,
}

impl Execute for Server {
    fn execute(self) -> CommandResult {
        let mark = "The files of `stormglass serve dfs` are here.\n";
        self.place.run("dfs", mark, |address, directory| {
            server::run(server::Config { address, directory, ..Default::default() })
        })
    }
}
