//! `stormglass client transport`: adds to counters and reads them.

use std::rc::Rc;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use stormglass_checker::models::counter::Counter;
use stormglass_harness::internal::{CommandError, CommandResult};
use stormglass_kit::Execute;
use stormglass_kit::client::{OneServer, UNKNOWN, print_result};
use stormglass_kit::load::{LoadCommand, Worker};
use stormglass_sim::rand::below;
use stormglass_sim::real;
use stormglass_sim::time::timeout;
use stormglass_transport::client::{self, CallError};
use stormglass_transport::connection::Config;
use stormglass_transport::message::{Request, Semantics};
use stormglass_transport::spec::{self, Probe};

#[derive(Args)]
pub(crate) struct Client {
    #[command(flatten)]
    target: OneServer,
    /// How often a call is executed if the connection fails
    #[arg(long, value_name = "HOW", default_value = "exactly-once")]
    semantics: How,
    #[command(subcommand)]
    command: Command,
}

/// The names of [`Semantics`].
#[derive(Clone, Copy, ValueEnum)]
#[expect(clippy::enum_variant_names, reason = "these are the usual names")]
enum How {
    /// At least once
    AtLeastOnce,
    /// At most once; after a server restart the outcome may be unknown
    AtMostOnce,
    /// Exactly once
    ExactlyOnce,
}

#[derive(Subcommand)]
enum Command {
    /// Add to a counter, and print its new value
    Add {
        /// The name of the counter
        counter: String,
        /// Amount to add; may be negative
        #[arg(allow_negative_numbers = true, default_value_t = 1)]
        by: i64,
    },
    /// Print a counter
    Read {
        /// The name of the counter
        counter: String,
    },
    /// Run many clients at once, and record a history that `stormglass check` can check
    Load(LoadCommand),
}

impl Execute for Client {
    fn execute(self) -> CommandResult {
        real::block_on(async {
            self.target.resolve().await?;
            match &self.command {
                Command::Add { counter, by } => {
                    let request = Request::Add { counter: counter.clone(), by: *by };
                    self.call(request, "perhaps added, now or later").await
                }
                Command::Read { counter } => {
                    self.call(Request::Read { counter: counter.clone() }, "nothing was read").await
                }
                Command::Load(load) => self.load(load).await,
            }
        })?
    }
}

impl Client {
    fn client(&self, probe: Probe) -> client::Client {
        let semantics = match self.semantics {
            How::AtLeastOnce => Semantics::AtLeastOnce,
            How::AtMostOnce => Semantics::AtMostOnce,
            How::ExactlyOnce => Semantics::ExactlyOnce,
        };
        client::Client::new(self.target.server.as_str(), semantics, Config { probe, ..Config::default() })
    }

    /// Prints the reply. `consequence` says what it means if there is none in time.
    async fn call(&self, request: Request, consequence: &str) -> CommandResult {
        match timeout(self.target.timeout.patience, self.client(Probe::disabled()).call(request)).await {
            Ok(Ok(total)) => print_result(&total.to_string(), 0),
            Ok(Err(error @ CallError::TooLong(_))) => Err(CommandError::usage(error.to_string())),
            Ok(Err(unknown)) => print_result(&format!("unknown: {unknown}"), UNKNOWN),
            Err(_) => self.target.no_answer(consequence),
        }
    }

    async fn load(&self, command: &LoadCommand) -> CommandResult {
        let worker = |_, counters: &Rc<[String]>, probe| CounterWorker {
            client: self.client(probe),
            patience: self.target.timeout.patience,
            counters: counters.clone(),
        };
        let (answered, probe) = command.run(worker).await?;
        command.load.write::<Counter>("counter", &spec::checkable(&probe.history()))?;
        if answered == 0 { self.target.no_answer("nothing was measured") } else { Ok(0) }
    }
}

/// A worker that adds and reads.
struct CounterWorker {
    client: client::Client,
    patience: Duration,
    counters: Rc<[String]>,
}

impl Worker for CounterWorker {
    async fn work(&mut self) -> u64 {
        let counter = self.counters[below(self.counters.len() as u64) as usize].clone();
        let request = match below(3) {
            0 => Request::Read { counter },
            _ => Request::Add { counter, by: 1 + below(9) as i64 },
        };
        u64::from(matches!(timeout(self.patience, self.client.call(request)).await, Ok(Ok(_))))
    }
}
