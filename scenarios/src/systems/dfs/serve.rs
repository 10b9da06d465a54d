//! `stormglass serve dfs`: the file server.

use clap::Args;
use stormglass_systems::dfs::server;

use crate::systems::Execute;
use crate::systems::durable_server::Place;
use stormglass_harness::internal::CommandResult;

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
