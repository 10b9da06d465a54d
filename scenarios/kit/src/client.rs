//! What the clients of all systems have in common.

use std::time::Duration;

use clap::Args;
use stormglass_harness::internal::{CommandError, CommandResult, duration, print_line, span};
use stormglass_sim::net::lookup_host;

use crate::addresses::address;

/// Exit code for a negative answer.
pub const NO: u8 = 1;

/// Exit code for an unknown outcome.
pub const UNKNOWN: u8 = 3;

/// Prints the result of an operation, and returns its exit code.
pub fn print_result(text: &str, code: u8) -> CommandResult {
    print_line(text)?;
    Ok(code)
}

/// The options of a client of one server.
#[derive(Args)]
#[group(skip)]
pub struct OneServer {
    /// Address of the server
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:7000", value_parser = address)]
    pub server: String,
    /// Time after which an operation is given up
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = duration)]
    pub patience: Duration,
}

impl OneServer {
    /// Fails if the name in the address does not exist.
    pub async fn resolve(&self) -> Result<(), CommandError> {
        let wrong = |error| CommandError::usage(format!("--server {}: {error}", self.server));
        lookup_host(&self.server).await.map(drop).map_err(wrong)
    }

    /// Reports that no answer came in time; `consequence` says what that means for the operation.
    pub fn no_answer(&self, consequence: &str) -> CommandResult {
        let (server, patience) = (&self.server, span(self.patience));
        let text =
            format!("unknown: no answer from {server} in {patience} (--server, --patience); {consequence}");
        print_result(&text, UNKNOWN)
    }
}

/// The options of a client of replicated servers.
#[derive(Args)]
#[group(skip)]
pub struct Replicas {
    /// Addresses of the servers
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
    pub servers: Vec<String>,
    /// Time after which an operation is given up
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = duration)]
    pub patience: Duration,
}

impl Replicas {
    /// Reports that no leader answered in time; `consequence` says what that means for the operation.
    pub fn no_answer(&self, consequence: &str, code: u8) -> CommandResult {
        let (servers, patience) = (self.servers.join(","), span(self.patience));
        let text =
            format!("no leader of {servers} answered in {patience} (--servers, --patience); {consequence}");
        print_result(&text, code)
    }
}
