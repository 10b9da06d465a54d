//! `stormglass serve gfs`: the master, or a chunkserver.

use std::time::Duration;

use clap::Args;
use stormglass_gfs::protocol::Settings;
use stormglass_gfs::{chunkserver, master};
use stormglass_harness::internal::{CommandResult, duration};
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::serve::Place;

#[derive(Args)]
pub(crate) struct Master {
    #[command(flatten)]
    place: Place,
    /// Number of replicas of each chunk
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    replicas: u32,
    /// Size of a chunk in bytes. It must stay the same
    #[arg(long, value_name = "BYTES", default_value_t = 64 << 20, value_parser = clap::value_parser!(u64).range(1024..=64 << 20))]
    chunk_size: u64,
    /// Time after which a chunkserver that the master cannot reach is replaced as the primary of its chunks
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = duration)]
    lease: Duration,
}

#[derive(Args)]
pub(crate) struct Chunkserver {
    #[command(flatten)]
    place: Place,
    /// Address at which the master, the clients and the other chunkservers reach this one; by default that of --listen
    #[arg(long, value_name = "ADDR", value_parser = address)]
    name: Option<String>,
    /// Address of the master
    #[arg(long, value_name = "ADDR", value_parser = address)]
    master: String,
}

impl Execute for Master {
    fn execute(self) -> CommandResult {
        let Master { place, replicas, chunk_size, lease } = self;
        let settings = Settings { replicas: replicas as usize, chunk_size, lease, ..Settings::default() };
        let mark =
            format!("The master of `stormglass serve gfs` keeps its log here.\nChunk size: {chunk_size}\n");
        place.run("gfs", &mark, |address, directory| {
            master::run(master::Config { address, directory, settings, ..Default::default() })
        })
    }
}

impl Execute for Chunkserver {
    fn execute(self) -> CommandResult {
        let Chunkserver { place, name, master } = self;
        let mark = "A chunkserver of `stormglass serve gfs` keeps its replicas here.\n";
        place.run("gfs", mark, |address, directory| {
            let name = name.unwrap_or_else(|| address.clone());
            chunkserver::run(chunkserver::Config { address, name, master, directory, ..Default::default() })
        })
    }
}
