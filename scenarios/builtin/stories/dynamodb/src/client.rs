//! `stormglass client dynamodb`: reads and writes items.

use std::collections::BTreeMap;
use std::rc::Rc;

use clap::{Args, Subcommand};
use stormglass_checker::transactions::jsonl;
use stormglass_dynamodb::client;
use stormglass_dynamodb::message::{Change, ItemWrite, Outcome};
use stormglass_dynamodb::spec::{self, Probe};
use stormglass_harness::internal::{CommandError, CommandResult};
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::client::{NO, Timeout, UNKNOWN, print_result};
use stormglass_kit::load::{LoadCommand, Worker};
use stormglass_sim::rand::below;
use stormglass_sim::real;

#[derive(Args)]
pub(crate) struct Client {
    /// Addresses of the request routers; a client uses the next one when one does not answer
    #[arg(long, value_name = "ADDR,…", default_value = "127.0.0.1:7000", value_delimiter = ',', value_parser = address)]
    routers: Vec<String>,
    #[command(flatten)]
    timeout: Timeout,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Print items, which are lists of numbers; several as they were at one moment
    Get {
        /// The keys
        #[arg(value_name = "KEY", required = true)]
        keys: Vec<String>,
        /// Accept an earlier state of a single item, from any replica
        #[arg(long)]
        eventual: bool,
    },
    /// Write items; several all or none
    Write(Write),
    /// Run many clients at once, and record a history that `stormglass check` can check
    Load(LoadCommand),
}

#[derive(Args)]
struct Write {
    /// Append a number to an item
    #[arg(long, value_name = "KEY=NUMBER", value_parser = append)]
    append: Vec<(String, i64)>,
    /// Delete an item
    #[arg(long, value_name = "KEY")]
    delete: Vec<String>,
    /// Write only if an item is this list; `KEY=` if it does not exist
    #[arg(long = "if", value_name = "KEY=NUMBER,…", value_parser = condition)]
    conditions: Vec<(String, Vec<i64>)>,
}

fn number(text: &str) -> Result<i64, String> {
    text.parse().map_err(|error| format!("'{text}' is not a number that an item can have: {error}"))
}

/// Parses `KEY=NUMBER`.
fn append(text: &str) -> Result<(String, i64), String> {
    let (key, value) = text.rsplit_once('=').ok_or("write KEY=NUMBER")?;
    Ok((key.to_owned(), number(value)?))
}

/// Parses `KEY=NUMBER,…`.
fn condition(text: &str) -> Result<(String, Vec<i64>), String> {
    let (key, list) =
        text.rsplit_once('=').ok_or("write KEY=NUMBER,…, or KEY= for an item that does not exist")?;
    let numbers = list.split(',').filter(|_| !list.is_empty()).map(number);
    Ok((key.to_owned(), numbers.collect::<Result<_, _>>()?))
}

impl Write {
    /// Returns one write for each item.
    fn writes(self) -> Result<Vec<ItemWrite>, CommandError> {
        let Write { append, delete, conditions } = self;
        let mut writes: BTreeMap<String, ItemWrite> = BTreeMap::new();
        let appends = append.into_iter().map(|(key, number)| (key, Change::Append(number)));
        let deletes = delete.into_iter().map(|key| (key, Change::Delete));
        for (key, change) in appends.chain(deletes) {
            let write = ItemWrite { key: key.clone(), expected: None, change };
            if writes.insert(key.clone(), write).is_some() {
                return Err(CommandError::usage(format!("--append or --delete: two changes of {key:?}")));
            }
        }
        for (key, list) in conditions {
            let check = || ItemWrite { key: key.clone(), expected: None, change: Change::Check };
            let write = writes.entry(key.clone()).or_insert_with(check);
            if write.expected.replace(list).is_some() {
                return Err(CommandError::usage(format!("--if: two conditions for {key:?}")));
            }
        }
        if writes.is_empty() {
            return Err(CommandError::usage("write: there is no --append, --delete or --if"));
        }
        Ok(writes.into_values().collect())
    }
}

impl Execute for Client {
    fn execute(self) -> CommandResult {
        let Client { routers, timeout, command } = self;
        let client = Clients { routers, timeout };
        match command {
            Command::Get { keys, eventual } if eventual && keys.len() > 1 => {
                Err(CommandError::usage(format!("--eventual: reads one item, not {}", keys.len())))
            }
            Command::Get { keys, eventual } => real::block_on(client.get(keys, eventual))?,
            Command::Write(write) => {
                let writes = write.writes()?;
                real::block_on(client.write(writes))?
            }
            Command::Load(load) => real::block_on(client.load(&load))?,
        }
    }
}

/// The options that all clients share.
struct Clients {
    routers: Vec<String>,
    timeout: Timeout,
}

impl Clients {
    /// Creates a client that prefers one of the routers.
    fn client(&self, number: u64, probe: Probe) -> client::Client {
        let retry = self.timeout.retry();
        let mut routers = self.routers.clone();
        routers.rotate_left(number as usize % self.routers.len());
        client::Client::new(routers, retry, probe)
    }

    async fn get(&self, keys: Vec<String>, is_eventual: bool) -> CommandResult {
        let mut client = self.client(0, Probe::disabled());
        let found = match &keys[..] {
            [key] => client.get(key, !is_eventual).await.map(|list| vec![list]),
            _ => client.transact_get(keys.clone()).await,
        };
        let Ok(lists) = found else { return self.no_answer(client.is_throttled(), "nothing was read") };
        let lines = keys.iter().zip(lists).map(|(key, list)| format!("{key}\t{list:?}"));
        print_result(&lines.collect::<Vec<_>>().join("\n"), 0)
    }

    async fn write(&self, mut writes: Vec<ItemWrite>) -> CommandResult {
        let mut client = self.client(0, Probe::disabled());
        let outcome = match writes.pop() {
            Some(write) if writes.is_empty() => client.write(write).await,
            last => client.transact_write(writes.into_iter().chain(last).collect()).await,
        };
        match outcome {
            Ok(Outcome::Written) => print_result("written", 0),
            Ok(Outcome::ConditionFailed) => print_result("not written: a condition does not hold", NO),
            Ok(Outcome::Conflict) => print_result("not written: a transaction was in the way; try again", NO),
            Ok(Outcome::Invalid) => print_result("not written: the request is invalid", NO),
            Err(_) => self.no_answer(client.is_throttled(), "perhaps written, now or later"),
        }
    }

    fn no_answer(&self, is_throttled: bool, consequence: &str) -> CommandResult {
        let (routers, patience) = (self.routers.join(","), self.timeout);
        if is_throttled {
            let text = format!(
                "throttled for {patience}: the table has too little throughput; nothing was read or written"
            );
            return print_result(&text, NO);
        }
        let text =
            format!("unknown: no answer from {routers} in {patience} (--routers, --timeout); {consequence}");
        print_result(&text, UNKNOWN)
    }

    async fn load(&self, command: &LoadCommand) -> CommandResult {
        let worker = |number, keys: &Rc<[String]>, probe| ItemWorker {
            client: self.client(number, probe),
            keys: keys.clone(),
            next: (number as i64) << 32,
        };
        let (answered, probe) = command.run(worker).await?;
        let history = spec::transactions(&probe.history());
        command
            .load
            .write_lines("list-append --level serializable", |lines| jsonl::write(lines, &history))?;
        if answered > 0 { Ok(0) } else { self.no_answer(false, "nothing was measured") }
    }
}

/// A worker that reads and writes one to three items at a time.
struct ItemWorker {
    client: client::Client,
    keys: Rc<[String]>,
    /// The next number to append: no other worker uses it.
    next: i64,
}

impl Worker for ItemWorker {
    async fn work(&mut self) -> u64 {
        let count = (1 + below(3) as usize).min(self.keys.len());
        let first = below(self.keys.len() as u64) as usize;
        let keys: Vec<String> =
            (0..count).map(|at| self.keys[(first + at) % self.keys.len()].clone()).collect();
        let is_answered = if below(2) == 0 {
            self.client.transact_get(keys).await.is_ok()
        } else {
            let append = |key| {
                self.next += 1;
                ItemWrite { key, expected: None, change: Change::Append(self.next) }
            };
            let mut writes: Vec<ItemWrite> = keys.into_iter().map(append).collect();
            match writes.pop() {
                Some(write) if writes.is_empty() => self.client.write(write).await.is_ok(),
                last => self.client.transact_write(writes.into_iter().chain(last).collect()).await.is_ok(),
            }
        };
        u64::from(is_answered)
    }
}
