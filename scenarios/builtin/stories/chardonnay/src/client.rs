//! `stormglass client chardonnay`: runs transactions.

use std::time::Duration;

use clap::Args;
use stormglass_base::retry::Unanswered;
use stormglass_base::transactions::{Ending, Op, Transact};
use stormglass_chardonnay::client;
use stormglass_chardonnay::spec::{Ghost, Probe};
use stormglass_harness::internal::{CommandError, CommandResult};
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::client::{NO, Timeout, print_result};
use stormglass_kit::transactions::{Command, Options, committed};
use stormglass_sim::real;

use crate::Services;

#[derive(Args)]
pub(crate) struct Client {
    #[command(flatten)]
    services: Services,
    /// First key of a range, and the addresses of its servers; repeat it for each range, in ascending order. The first range begins
    /// with the empty key: `=host:port,…`
    #[arg(long = "range", value_name = "KEY=ADDR,…", required = true, value_parser = range)]
    ranges: Vec<Range>,
    #[command(flatten)]
    timeout: Timeout,
    #[command(subcommand)]
    command: Command,
}

/// The first key of a range, and its servers.
#[derive(Clone)]
struct Range(String, Vec<String>);

/// Parses `KEY=ADDR,…`.
fn range(text: &str) -> Result<Range, String> {
    let (start, servers) =
        text.rsplit_once('=').ok_or("write the first key, '=' and addresses: m=host:port,…")?;
    let servers = servers.split(',').map(address).collect::<Result<_, _>>()?;
    Ok(Range(start.to_owned(), servers))
}

impl Execute for Client {
    fn execute(self) -> CommandResult {
        let starts: Vec<&str> = self.ranges.iter().map(|Range(start, _)| start.as_str()).collect();
        if !starts[0].is_empty() || !starts.is_sorted_by(|one, next| one < next) {
            let text = format!(
                "--range: the first keys must ascend, and begin with the empty one; they are {starts:?}"
            );
            return Err(CommandError::usage(text));
        }
        real::block_on(self.run(&self.command))?
    }
}

impl Client {
    fn new_client(&self, probe: Probe) -> client::Client {
        let Services { epochs, store } = self.services.clone();
        let ranges = self.ranges.iter().map(|Range(start, servers)| (start.clone(), servers.clone()));
        let retry = self.timeout.retry();
        client::Client::new(client::Config {
            retry,
            probe,
            ..client::Config::new(epochs, store, ranges.collect())
        })
    }

    async fn transact(&self, steps: &[Op]) -> CommandResult {
        let mut client = self.new_client(Probe::disabled());
        let ending = client.transact(steps).await;
        client.settle(Duration::from_secs(1)).await;
        match ending {
            Ok(Ending::Committed { reads }) => print_result(&committed(steps, reads.unwrap_or_default()), 0),
            Ok(Ending::Aborted) => {
                let text = format!("aborted, without an effect: it could not commit in {}", self.timeout);
                print_result(&text, NO)
            }
            Err(Unanswered) => self.no_answer(1, "perhaps committed, now or later"),
        }
    }
}

impl Options for Client {
    type Ghost = Ghost;
    type Client = Spread;

    fn client(&self, _: u64, probe: Probe) -> Spread {
        Spread(self.new_client(probe))
    }

    fn silence(&self, _: usize) -> String {
        format!("in {} (--epochs, --store, --range, --timeout)", self.timeout)
    }

    async fn run(&self, command: &Command) -> CommandResult {
        match command {
            Command::Run { steps } => self.transact(steps).await,
            Command::Load(load) => self.load(load).await,
        }
    }
}

/// A client of the load. It puts the number of a key first, so that the keys are in several ranges.
pub(crate) struct Spread(client::Client);

impl Transact for Spread {
    async fn transact(&mut self, ops: &[Op]) -> Result<Ending, Unanswered> {
        let spread = |key: &str| {
            let name = key.trim_end_matches(|byte: char| byte.is_ascii_digit());
            format!("{}-{name}", &key[name.len()..])
        };
        let ops = ops.iter().map(|op| match op {
            Op::Read { key } => Op::Read { key: spread(key) },
            Op::Append { key, value } => Op::Append { key: spread(key), value: *value },
        });
        self.0.transact(&ops.collect::<Vec<_>>()).await
    }
}
