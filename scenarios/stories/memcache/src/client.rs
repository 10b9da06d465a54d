//! `stormglass client memcache`: reads and writes rows as a web server does.

use std::time::Duration;

use clap::{Args, Subcommand};
use stormglass_base::retry::Retry;
use stormglass_checker::models::kv::Kv;
use stormglass_harness::internal::{CommandResult, duration, span};
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::client::{NO, UNKNOWN, print_result};
use stormglass_kit::load::{LoadCommand, PlainClerk, PlainWorker};
use stormglass_memcache::spec::{self, Probe};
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
    /// Time after which a memcached server is taken for failed
    #[arg(long, value_name = "TIME", default_value = "500ms", value_parser = duration)]
    reply: Duration,
    /// Time after which a row in the gutter is read again
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = duration)]
    gutter_time: Duration,
    /// Time after which an operation is given up
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = duration)]
    patience: Duration,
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
                Command::Get { key } => match self.web_server(Probe::disabled()).get(key).await {
                    Ok(Some(value)) => print_result(&value, 0),
                    Ok(None) => print_result("no value", NO),
                    Err(_) => self.no_answer("nothing was read"),
                },
                Command::Put { key, value } => match self.web_server(Probe::disabled()).put(key, value).await
                {
                    Ok(()) => print_result("done", 0),
                    Err(_) => self.no_answer("perhaps written, or will be"),
                },
                Command::Load(load) => self.load(load).await,
            }
        })?
    }
}

impl Client {
    fn web_server(&self, probe: Probe) -> WebServer {
        let config = Config::default();
        WebServer::new(Config {
            cluster: self.cluster.clone(),
            gutter: self.gutter.clone(),
            warm: self.warm.clone(),
            markers: self.markers.clone(),
            master: self.master.clone(),
            replica: self.replica.clone(),
            reply: self.reply,
            gutter_time: self.gutter_time,
            retry: Retry { patience: Some(self.patience), ..config.retry },
            probe,
            ..config
        })
    }

    async fn load(&self, command: &LoadCommand) -> CommandResult {
        let (answered, probe) = command
            .run(|number, keys, probe| PlainWorker::new(Loaded(self.web_server(probe)), number, keys))
            .await?;
        command.load.write::<Kv>("kv", &spec::checkable(&probe.history()))?;
        if answered > 0 { Ok(0) } else { self.no_answer("nothing was measured") }
    }

    fn no_answer(&self, consequence: &str) -> CommandResult {
        let (master, patience) = (&self.master, span(self.patience));
        let text =
            format!("unknown: no answer from {master} in {patience} (--master, --patience); {consequence}");
        print_result(&text, UNKNOWN)
    }
}

/// A client under load.
struct Loaded(WebServer);

impl PlainClerk for Loaded {
    async fn value(&mut self, key: &str) -> Option<Option<String>> {
        self.0.get(key).await.ok()
    }

    async fn set(&mut self, key: &str, value: &str) -> bool {
        self.0.put(key, value).await.is_ok()
    }

    /// Writes the value: rows cannot be appended to.
    async fn add(&mut self, key: &str, value: &str) -> bool {
        self.0.put(key, value).await.is_ok()
    }
}
