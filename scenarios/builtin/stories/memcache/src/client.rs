//! `stormglass client memcache`: reads and writes rows as a web server does.

use std::time::Duration;

use clap::{Args, Subcommand};
use stormglass_base::retry::Retry;
use stormglass_harness::internal::{CommandResult, duration};
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::client::{Timeout, UNKNOWN, print_result};
use stormglass_kit::load::{LoadCommand, PlainClerk};
use stormglass_kit::object_client::Options;
use stormglass_memcache::spec::{Ghost, Probe};
use stormglass_memcache::web_server::{Config, WebServer};
use stormglass_sim::real;

#[derive(Args)]
pub(crate) struct Client {
    /// Address of the master database
    #[arg(long, value_name = "ADDR", value_parser = address)]
    master: String,
    /// Address of the database of this region, if that is a replica
    #[arg(long, value_name = "ADDR", value_parser = address)]
    replica: Option<String>,
    /// Addresses of the memcached servers of the cluster
    #[arg(long, value_name = "ADDR,…", value_delimiter = ',', value_parser = address)]
    cluster: Vec<String>,
    /// Addresses of the memcached servers that replace those which fail
    #[arg(long, value_name = "ADDR,…", value_delimiter = ',', value_parser = address)]
    gutter: Vec<String>,
    /// Addresses of the memcached servers of a warm cluster, if this one is cold
    #[arg(long, value_name = "ADDR,…", value_delimiter = ',', value_parser = address)]
    warm: Vec<String>,
    /// Addresses of the memcached servers with the remote markers, if the database of this region is a replica
    #[arg(long, value_name = "ADDR,…", value_delimiter = ',', value_parser = address)]
    markers: Vec<String>,
    /// Timeout after which a memcached server is considered failed
    #[arg(long, value_name = "TIME", default_value = "500ms", value_parser = duration)]
    reply: Duration,
    /// Time after which a row in the gutter is read again
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = duration)]
    gutter_time: Duration,
    #[command(flatten)]
    timeout: Timeout,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Print the value of a row
    Get {
        /// Key of the row
        key: String,
    },
    /// Write a row
    Put {
        /// Key of the row
        key: String,
        /// New value
        value: String,
    },
    /// Run many clients at once, and write what they did
    Load(LoadCommand),
}

impl Execute for Client {
    fn execute(self) -> CommandResult {
        real::block_on(async {
            match &self.command {
                Command::Get { key } => self.get(key).await,
                Command::Put { key, value } => self.put(key, value).await,
                Command::Load(load) => self.load(load).await,
            }
        })?
    }
}

impl Options for Client {
    type Ghost = Ghost;
    type Clerk = Loaded;

    const MISSING: &str = "no value";
    const UNWRITTEN: &str = "perhaps written, or will be";

    fn clerk(&self, probe: Probe) -> Loaded {
        let config = Config::default();
        Loaded(WebServer::new(Config {
            cluster: self.cluster.clone(),
            gutter: self.gutter.clone(),
            warm: self.warm.clone(),
            markers: self.markers.clone(),
            master: self.master.clone(),
            replica: self.replica.clone(),
            reply: self.reply,
            gutter_time: self.gutter_time,
            retry: Retry { patience: Some(self.timeout.patience), ..config.retry },
            probe,
            ..config
        }))
    }

    fn no_answer(&self, consequence: &str) -> CommandResult {
        let (master, patience) = (&self.master, self.timeout);
        let text =
            format!("unknown: no answer from {master} in {patience} (--master, --timeout); {consequence}");
        print_result(&text, UNKNOWN)
    }
}

/// A client, as the shared commands and the load use it.
pub(crate) struct Loaded(WebServer);

impl PlainClerk for Loaded {
    async fn value(&mut self, key: &str) -> Option<Option<String>> {
        self.0.get(key).await.ok()
    }

    async fn set(&mut self, key: &str, value: &str) -> bool {
        self.0.put(key, value).await.is_ok()
    }
}
