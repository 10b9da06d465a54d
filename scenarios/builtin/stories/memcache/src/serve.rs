//! `stormglass serve memcache`: a memcached server, or a database.

use clap::Args;
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::addresses::{Group, address, by_group, group};
use stormglass_kit::log_output::print_warnings;
use stormglass_kit::serve::{Listen, Place};
use stormglass_memcache::protocol::cache::Limits;
use stormglass_memcache::protocol::mcsqueal::Region;
use stormglass_memcache::{admission, database, memcached};

#[derive(Args)]
pub(crate) struct Memcached {
    #[command(flatten)]
    listen: Listen,
    /// Capacity of the cache, in keys
    #[arg(long, value_name = "N", default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(1..))]
    keys: u32,
}

#[derive(Args)]
pub(crate) struct Database {
    #[command(flatten)]
    place: Place,
    /// Address of the master; without it, this is the master
    #[arg(long, value_name = "ADDR", value_parser = address)]
    master: Option<String>,
    /// Addresses of the memcached servers of a cluster in this region; once for each cluster
    #[arg(long, value_name = "ADDR,…", value_parser = group)]
    cluster: Vec<Group>,
    /// Likewise for each cluster that is cold, and copies from others
    #[arg(long, value_name = "ADDR,…", value_parser = group)]
    cold: Vec<Group>,
    /// Addresses of the memcached servers with the remote markers of this region, if this is a replica
    #[arg(long, value_name = "ADDR,…", value_delimiter = ',', value_parser = address)]
    markers: Vec<String>,
}

impl Execute for Memcached {
    fn execute(self) -> CommandResult {
        let Memcached { listen, keys } = self;
        let limits = Limits { keys: keys as usize, ..Limits::default() };
        listen.run("memcache", |address| {
            memcached::run(memcached::Config { name: address.clone(), address, limits, ..Default::default() })
        })
    }
}

impl Execute for Database {
    fn execute(self) -> CommandResult {
        let Database { place, master, cluster, cold, markers } = self;

        let caches = Region { clusters: by_group(&cluster), cold: by_group(&cold), markers };
        let mark = match &master {
            None => "The master database of `stormglass serve memcache` keeps its data here.\n",
            Some(_) => "A replica of `stormglass serve memcache` keeps its data here.\n",
        };
        print_warnings();
        place.run("memcache", mark, |address, directory| {
            admission::run_database(database::Config {
                address,
                master,
                caches,
                directory,
                ..Default::default()
            })
        })
    }
}
