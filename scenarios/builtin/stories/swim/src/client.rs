//! `stormglass client swim`: asks members what they know.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use stormglass_harness::internal::{CommandResult, print_line};
use stormglass_kit::Execute;
use stormglass_kit::client::{Replicas, Timeout, UNKNOWN, print_result};
use stormglass_sim::real;
use stormglass_sim::time::{Instant, sleep};
use stormglass_swim::client;
use stormglass_swim::message::Update;

use crate::views::Views;

/// The time between two questions to all members.
const POLL: Duration = Duration::from_millis(200);

/// After this time of agreement the members are no longer watched. One that was killed before it had counted its start does not
/// seem to have restarted.
const CALM: Duration = Duration::from_secs(10);

#[derive(Args)]
pub(crate) struct Client {
    #[command(flatten)]
    members: Replicas,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Print what the first of the members that answers knows of all
    Members,
    /// Let these members leave, one after the other
    Leave,
    /// Record what these members know of each other, until each has restarted and all agree, or all have agreed for ten seconds
    Watch {
        /// File for the records; those of an earlier call are continued
        #[arg(long, value_name = "FILE")]
        output: PathBuf,
    },
}

impl Execute for Client {
    fn execute(self) -> CommandResult {
        real::block_on(async {
            match &self.command {
                Command::Members => self.print_members().await,
                Command::Leave => self.leave().await,
                Command::Watch { output } => self.watch(Views::open(output)?).await,
            }
        })?
    }
}

impl Client {
    async fn print_members(&self) -> CommandResult {
        let Replicas { servers, timeout: Timeout { patience } } = &self.members;
        for server in servers {
            if let Ok(members) = client::members(server, *patience).await {
                members.iter().try_for_each(|update| print_line(&line(update)))?;
                return Ok(0);
            }
        }
        print_result("no member answered (--servers, --timeout)", UNKNOWN)
    }

    async fn leave(&self) -> CommandResult {
        let Replicas { servers, timeout: Timeout { patience } } = &self.members;
        let mut code = 0;
        for server in servers {
            match client::leave(server, *patience).await {
                Ok(()) => print_line(&format!("{server} has left"))?,
                Err(error) => code = print_result(&format!("{server}: {error}"), UNKNOWN)?,
            }
        }
        Ok(code)
    }

    async fn watch(&self, mut views: Views) -> CommandResult {
        let servers = &self.members.servers;
        let mut agreed = None;
        loop {
            for server in servers {
                match client::members(server, POLL).await {
                    Ok(known) => views.add(server, known)?,
                    Err(_) => views.is_silent(server),
                }
            }
            agreed = views.agree(servers).then(|| agreed.unwrap_or_else(Instant::now));
            if agreed.is_some_and(|since| views.all_have_restarted(servers) || since.elapsed() > CALM) {
                return print_result("all members agree", 0);
            }
            sleep(POLL).await;
        }
    }
}

fn line(update: &Update) -> String {
    let state = format!("{:?}", update.status.state).to_lowercase();
    format!("{} {state}", update.member)
}
