//! `stormglass serve lambda`: the origin, a cache node, or a worker.

use std::time::Duration;

use clap::Args;
use stormglass_harness::internal::{CommandResult, duration};
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::serve::{Listen, Place};
use stormglass_lambda::{cache, origin, worker};

#[derive(Args)]
pub(crate) struct Origin {
    #[command(flatten)]
    place: Place,
    /// Time between two collections of chunks that no function needs; must be much longer than an upload
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = duration)]
    collect_every: Duration,
    /// Time without a read after which old images are deleted; must be longer than a function runs
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = duration)]
    expires: Duration,
}

#[derive(Args)]
pub(crate) struct Cache {
    #[command(flatten)]
    listen: Listen,
}

#[derive(Args)]
pub(crate) struct Worker {
    #[command(flatten)]
    listen: Listen,
    /// Address of the origin
    #[arg(long, value_name = "ADDR", value_parser = address)]
    origin: String,
    /// Addresses of the cache nodes, the same for all workers
    #[arg(long, value_name = "ADDR,…", value_delimiter = ',', value_parser = address)]
    caches: Vec<String>,
}

impl Execute for Origin {
    fn execute(self) -> CommandResult {
        let Origin { place, collect_every, expires } = self;
        let mark = "The origin of `stormglass serve lambda` keeps its data here.\n";
        place.run("lambda", mark, |address, directory| {
            origin::run(origin::Config { address, directory, collect_every, expires, ..Default::default() })
        })
    }
}

impl Execute for Cache {
    fn execute(self) -> CommandResult {
        self.listen.run("lambda", |address| cache::run(cache::Config { address, ..Default::default() }))
    }
}

impl Execute for Worker {
    fn execute(self) -> CommandResult {
        let Worker { listen, origin, caches } = self;
        listen.run("lambda", |address| {
            worker::run(worker::Config { address, origin, caches, ..Default::default() })
        })
    }
}
