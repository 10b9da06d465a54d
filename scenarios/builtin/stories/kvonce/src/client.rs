//! `stormglass client kvonce`: reads and writes keys.

use std::rc::Rc;
use std::time::Duration;

use clap::Args;
use futures::FutureExt;
use stormglass_checker::models::kv::Kv;
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::client::{OneServer, print_result};
use stormglass_kit::keys::PlainCommand;
use stormglass_kit::load::{LoadCommand, Worker};
use stormglass_kvonce::client::{self, Clerk};
use stormglass_kvonce::spec::{self, Probe};
use stormglass_sim::rand::below;
use stormglass_sim::real;
use stormglass_sim::time::timeout;

use crate::MODEL;

#[derive(Args)]
pub(crate) struct Client {
    #[command(flatten)]
    target: OneServer,
    #[command(subcommand)]
    command: PlainCommand,
}

impl Execute for Client {
    fn execute(self) -> CommandResult {
        real::block_on(async {
            self.target.resolve().await?;
            let mut clerk = self.clerk(Probe::disabled());
            let perhaps = "perhaps done, or done later";
            match &self.command {
                PlainCommand::Get { key } => self.print(clerk.get(key), "nothing was read").await,
                PlainCommand::Put { key, value } => {
                    self.print(clerk.put(key, value).map(|()| "done".to_owned()), perhaps).await
                }
                PlainCommand::Append { key, value } => self.print(clerk.append(key, value), perhaps).await,
                PlainCommand::Load(load) => self.load(load).await,
            }
        })?
    }
}

impl Client {
    fn clerk(&self, probe: Probe) -> Clerk {
        Clerk::new(self.target.server.clone(), client::Config { probe, ..client::Config::default() })
    }

    /// Prints the result of an operation. `consequence` says what it means if there is none in time.
    async fn print(&self, operation: impl Future<Output = String>, consequence: &str) -> CommandResult {
        match timeout(self.target.timeout.patience, operation).await {
            Ok(text) => print_result(&text, 0),
            Err(_) => self.target.no_answer(consequence),
        }
    }

    async fn load(&self, command: &LoadCommand) -> CommandResult {
        let worker = |client, keys: &Rc<[String]>, probe: Probe| {
            let server = self.target.server.clone();
            let new_clerk = move || {
                let config = client::Config { probe: probe.clone(), ..client::Config::default() };
                Clerk::new(server.clone(), config)
            };
            let (clerk, keys) = (new_clerk(), keys.clone());
            KeyWorker { clerk, new_clerk, patience: self.target.timeout.patience, client, keys, written: 0 }
        };
        let (answered, probe) = command.run(worker).await?;
        command.load.write::<Kv>(MODEL, &spec::checkable(&probe.history()))?;
        if answered == 0 { self.target.no_answer("nothing was measured") } else { Ok(0) }
    }
}

/// A worker that gets, puts and appends.
struct KeyWorker<F> {
    clerk: Clerk,
    /// Creates the next clerk when one has given up: a clerk that continued would tell the server that it has received
    /// the answer.
    new_clerk: F,
    patience: Duration,
    client: u64,
    keys: Rc<[String]>,
    written: u64,
}

impl<F: Fn() -> Clerk + 'static> Worker for KeyWorker<F> {
    async fn work(&mut self) -> u64 {
        let key = &self.keys[below(self.keys.len() as u64) as usize];
        self.written += 1;
        let value = format!("{}.{},", self.client, self.written);
        let clerk = &mut self.clerk;
        let operation = async {
            match below(10) {
                0..4 => drop(clerk.get(key).await),
                4 => clerk.put(key, &value).await,
                _ => drop(clerk.append(key, &value).await),
            }
        };
        if timeout(self.patience, operation).await.is_err() {
            self.clerk = (self.new_clerk)();
            return 0;
        }
        1
    }
}
