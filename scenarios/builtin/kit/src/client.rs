//! What the clients of all systems have in common.

use std::fmt;
use std::time::Duration;

use clap::Args;
use stormglass_base::retry::Retry;
use stormglass_harness::internal::{CommandError, CommandResult, duration, print_data, span};
use stormglass_sim::net::lookup_host;

use crate::addresses::address;

/// Exit code for a negative answer.
pub const NO: u8 = 1;

/// Exit code for an unknown outcome.
pub const UNKNOWN: u8 = 3;

/// Prints the result of an operation, and returns its exit code.
pub fn print_result(text: &str, code: u8) -> CommandResult {
    print_data(text)?;
    Ok(code)
}

/// The timeout of a client's operations. It is displayed as that time.
#[derive(Args, Clone, Copy)]
#[group(skip)]
pub struct Timeout {
    /// Timeout for each operation
    #[arg(long = "timeout", value_name = "TIME", default_value = "10s", value_parser = duration)]
    pub patience: Duration,
}

impl Timeout {
    /// Returns the default retries, which end at this timeout.
    pub fn retry(self) -> Retry {
        Retry { patience: Some(self.patience), ..Retry::default() }
    }
}

impl fmt::Display for Timeout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", span(self.patience))
    }
}

/// The options of a client of one server.
#[derive(Args)]
#[group(skip)]
pub struct OneServer {
    /// Address of the server
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:7000", value_parser = address)]
    pub server: String,
    /// The timeout of an operation.
    #[command(flatten)]
    pub timeout: Timeout,
}

impl OneServer {
    /// Fails if the name in the address does not exist.
    pub async fn resolve(&self) -> Result<(), CommandError> {
        let wrong = |error| CommandError::usage(format!("--server {}: {error}", self.server));
        lookup_host(&self.server).await.map(drop).map_err(wrong)
    }

    /// Reports that no answer came in time; `consequence` says what that means for the operation.
    pub fn no_answer(&self, consequence: &str) -> CommandResult {
        let OneServer { server, timeout } = self;
        let text =
            format!("unknown: no answer from {server} in {timeout} (--server, --timeout); {consequence}");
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
    /// The timeout of an operation.
    #[command(flatten)]
    pub timeout: Timeout,
}

impl Replicas {
    /// Reports that no leader answered in time; `consequence` says what that means for the operation.
    pub fn no_answer(&self, consequence: &str, code: u8) -> CommandResult {
        let (servers, timeout) = (self.servers.join(","), self.timeout);
        let text =
            format!("no leader of {servers} answered in {timeout} (--servers, --timeout); {consequence}");
        print_result(&text, code)
    }
}
