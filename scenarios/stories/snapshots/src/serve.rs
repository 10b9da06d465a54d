//! `stormglass serve snapshots`: a branch.

use clap::Args;
use stormglass_harness::internal::{CommandError, CommandResult};
use stormglass_kit::addresses::address;
use stormglass_kit::{Execute, durable_server};
use stormglass_snapshots::branch;

#[derive(Args)]
pub(crate) struct Branch {
    /// Address to listen on
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:7000", value_parser = address)]
    listen: String,
    /// Index of this branch in --branches, from 0
    #[arg(long, value_name = "N")]
    index: u32,
    /// Addresses of all branches, in the same order for each
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = address)]
    branches: Vec<String>,
    /// Money with which this branch begins
    #[arg(long, value_name = "AMOUNT", default_value_t = 1000, value_parser = clap::value_parser!(u64).range(..1 << 32))]
    opening: u64,
}

impl Execute for Branch {
    fn execute(self) -> CommandResult {
        let Branch { listen, index, branches, opening } = self;
        if index as usize >= branches.len() {
            let text = format!(
                "--index {index}: --branches names {}, the first of which has index 0",
                branches.len()
            );
            return Err(CommandError::usage(text));
        }
        durable_server::ensure_free(&listen)?;
        let config = branch::Config {
            address: listen.clone(),
            branch: index,
            branches,
            opening,
            ..Default::default()
        };
        durable_server::run("snapshots", &listen, "in memory", branch::run(config))
    }
}
