//! What systems with transactions share: clients of their stories, the load, and steps on the command line.

use std::rc::Rc;
use std::time::Duration;

use clap::Subcommand;
use stormglass_base::probe::{Ghost, Probe};
use stormglass_base::retry::Unanswered;
use stormglass_base::transactions::spec::checkable;
use stormglass_base::transactions::{Ending, Op, Transact};
use stormglass_checker::transactions::jsonl;
use stormglass_harness::internal::CommandResult;
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;

use crate::client::{NO, UNKNOWN, print_result};
use crate::load::{LoadCommand, Worker};
use crate::story::ClientHandle;

/// A command of a client that runs transactions.
#[derive(Subcommand)]
pub enum Command {
    /// Run one transaction, and print the lists that it reads
    Run {
        /// Its steps: KEY reads a list, KEY+=NUMBER appends to it
        #[arg(value_name = "STEP", required = true, value_parser = step)]
        steps: Vec<Op>,
    },
    /// Run many clients at once, and record a history that `stormglass check` can check
    Load(LoadCommand),
}

/// The options with which the clients of a system are created.
pub trait Options {
    /// The observer that records the history.
    type Ghost: Ghost<Op = Vec<Op>, Outcome = Ending>;
    /// The client of the system.
    type Client: Transact;

    /// Creates a client by its number.
    fn client(&self, number: u64, probe: Probe<Self::Ghost>) -> Self::Client;

    /// Says from whom the first `clients` clients have received no answer, in which time, and with which options.
    fn silence(&self, clients: usize) -> String;

    /// Reports that no answer came in time; `consequence` says what that means.
    fn no_answer(&self, clients: usize, consequence: &str) -> CommandResult {
        print_result(&format!("unknown: no answer {}; {consequence}", self.silence(clients)), UNKNOWN)
    }

    /// Executes a command.
    async fn run(&self, command: &Command) -> CommandResult {
        let steps = match command {
            Command::Run { steps } => steps,
            Command::Load(load) => return self.load(load).await,
        };
        match self.client(0, Probe::disabled()).transact(steps).await {
            Ok(Ending::Committed { reads: Some(reads) }) => print_result(&committed(steps, reads), 0),
            Ok(Ending::Committed { reads: None }) => print_result("committed; what was read is lost", 0),
            Ok(Ending::Aborted) => print_result("aborted, without an effect", NO),
            Err(Unanswered) => self.no_answer(1, "perhaps committed, now or later"),
        }
    }

    /// Runs a load, and writes its history.
    async fn load(&self, command: &LoadCommand) -> CommandResult {
        let worker = |number, keys: &Rc<[String]>, probe| {
            TransactionWorker::new(self.client(number, probe), number, keys)
        };
        let (answered, probe) = command.run(worker).await?;
        let history = checkable(&probe.history());
        let model = "list-append --level strict-serializable";
        command.load.write_lines(model, |lines| jsonl::write(lines, &history))?;
        if answered > 0 { Ok(0) } else { self.no_answer(usize::MAX, "nothing was measured") }
    }
}

/// Parses `KEY` or `KEY+=NUMBER`.
fn step(text: &str) -> Result<Op, String> {
    let (key, value) = text.split_once("+=").map_or((text, None), |(key, value)| (key, Some(value)));
    if key.is_empty() {
        return Err("write KEY to read a list, or KEY+=NUMBER to append to it".to_owned());
    }
    let key = key.to_owned();
    match value {
        None => Ok(Op::Read { key }),
        Some(value) => match value.parse() {
            Ok(value) => Ok(Op::Append { key, value }),
            Err(error) => Err(format!("'{value}' is not a number that can be appended: {error}")),
        },
    }
}

/// Describes the lists that a committed transaction has read, one a line.
pub fn committed(steps: &[Op], reads: Vec<Vec<i64>>) -> String {
    let keys = steps.iter().filter(|step| !step.writes()).map(Op::key);
    let lists = keys.zip(reads).map(|(key, found)| format!("\n{key}\t{found:?}"));
    format!("committed{}", lists.collect::<String>())
}

/// A worker that runs transactions of one to four steps.
struct TransactionWorker<C> {
    client: C,
    keys: Rc<[String]>,
    /// The next number to append: no other worker uses it.
    next: i64,
}

impl<C> TransactionWorker<C> {
    fn new(client: C, number: u64, keys: &Rc<[String]>) -> Self {
        TransactionWorker { client, keys: keys.clone(), next: (number as i64) << 32 }
    }
}

impl<C: Transact> Worker for TransactionWorker<C> {
    async fn work(&mut self) -> u64 {
        let steps = (0..1 + below(4)).map(|_| {
            let key = self.keys[below(self.keys.len() as u64) as usize].clone();
            self.next += 1;
            if below(2) == 0 { Op::Read { key } } else { Op::Append { key, value: self.next } }
        });
        let steps: Vec<Op> = steps.collect();
        u64::from(self.client.transact(&steps).await.is_ok())
    }
}

/// A client of a story.
pub struct TransactionClient<C> {
    /// The handle through which the story waits for it.
    pub handle: ClientHandle,
    /// The client of the system.
    pub client: C,
    /// Its number among the clients of the run.
    pub number: u64,
}

impl<C: Transact> TransactionClient<C> {
    /// Returns a step that appends a new number, of any size and sign.
    pub fn append(&self, key: &str) -> Op {
        let next = self.handle.next_number();
        let unique = (self.number * 1_000_000 + next) as i64;
        let value = match next % 8 {
            6 => i64::MAX - unique,
            7 => i64::MIN + unique,
            _ => unique,
        };
        Op::Append { key: key.to_owned(), value }
    }

    /// Runs a transaction once. Returns `None` if the client gives up.
    pub async fn transact(&mut self, ops: &[Op]) -> Option<Ending> {
        let ending =
            self.handle.perform(format!("transaction {ops:?}"), self.client.transact(ops)).await.ok();
        if let Some(Ending::Committed { reads: Some(found) }) = &ending {
            let is_whole = found.len() == ops.iter().filter(|op| !op.writes()).count();
            let describe = || format!("{ops:?} returned {found:?}");
            self.handle.stage().claim(is_whole, "an answer has all lists that were read", describe);
        }
        ending
    }

    /// Appends to the keys, in one transaction, until it is committed.
    pub async fn commit(mut self, keys: &[&str]) {
        for tries in 0.. {
            let ops: Vec<Op> = keys.iter().map(|key| self.append(key)).collect();
            if let Some(Ending::Committed { .. }) = self.transact(&ops).await {
                return;
            }
            back_off(tries).await;
        }
    }

    /// Reads the keys and appends to them, in one transaction, until it is committed: no other transaction is in its way for long.
    pub async fn commit_all(mut self, keys: &[&str]) {
        for tries in 0.. {
            let steps = |key: &&str| [Op::Read { key: (*key).to_owned() }, self.append(key)];
            let ops: Vec<Op> = keys.iter().flat_map(steps).collect();
            if let Some(Ending::Committed { .. }) = self.transact(&ops).await {
                return;
            }
            back_off(tries).await;
        }
    }

    /// Runs transactions of one to six steps on these keys. Often one reads a key before it appends to it.
    pub async fn compete(mut self, keys: &[&str], count: usize) {
        let handle = self.handle.clone();
        for _ in handle.steps(0..count) {
            let mut ops = Vec::new();
            for _ in 0..1 + below(3) {
                let key = keys[below(keys.len() as u64) as usize];
                let kind = below(3);
                if kind > 0 {
                    ops.push(Op::Read { key: key.to_owned() });
                }
                if kind < 2 {
                    ops.push(self.append(key));
                }
            }
            self.transact(&ops).await;
        }
    }
}

/// Pauses after an aborted transaction, from the third on. Clients that repeat theirs in the same rhythm abort each other
/// indefinitely.
async fn back_off(tries: u64) {
    if tries >= 2 {
        sleep(Duration::from_millis(below(10 * tries))).await;
    }
}
