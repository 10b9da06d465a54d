//! `stormglass serve memcache`: a memcached server, or a database.

use clap::Args;
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::durable_server::{self, Place};
use stormglass_memcache::protocol::cache::Limits;
use stormglass_memcache::protocol::mcsqueal::Region;
use stormglass_memcache::{database, memcached};

#[derive(Args)]
pub(crate) struct Memcached {
    /// Address to listen on
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:7000", value_parser = address)]
    listen: String,
    /// Number of keys for which there is room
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
    #[arg(long, value_name = "ADDR,…", value_parser = pool)]
    cluster: Vec<Pool>,
    /// Likewise for each cluster that is cold, and copies from others
    #[arg(long, value_name = "ADDR,…", value_parser = pool)]
    cold: Vec<Pool>,
    /// Addresses of the memcached servers with the remote markers of this region, if this is a replica
    #[arg(long, value_name = "ADDR,…", value_delimiter = ',', value_parser = address)]
    markers: Vec<String>,
}

/// The addresses of one cluster.
#[derive(Debug, Clone)]
struct Pool(Vec<String>);

fn pool(text: &str) -> Result<Pool, String> {
    text.split(',').map(address).collect::<Result<_, _>>().map(Pool)
}

impl Execute for Memcached {
    fn execute(self) -> CommandResult {
        let Memcached { listen, keys } = self;
        durable_server::ensure_free(&listen)?;
        let limits = Limits { keys: keys as usize, ..Limits::default() };
        let config =
            memcached::Config { address: listen.clone(), name: listen.clone(), limits, ..Default::default() };
        durable_server::run("memcache", &listen, "in memory", memcached::run(config))
    }
}

impl Execute for Database {
    fn execute(self) -> CommandResult {
        let Database { place, master, cluster, cold, markers } = self;
        let pools = |pools: Vec<Pool>| pools.into_iter().map(|Pool(pool)| pool).collect();
        let caches = Region { clusters: pools(cluster), cold: pools(cold), markers };
        let mark = match &master {
            None => "The master database of `stormglass serve memcache` keeps its data here.\n",
            Some(_) => "A replica of `stormglass serve memcache` keeps its data here.\n",
        };
        place.run("memcache", mark, |address, directory| {
            database::run(database::Config { address, master, caches, directory, ..Default::default() })
        })
    }
}
