//! `stormglass serve snapshots`: a branch.

use clap::Args;
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::serve::{Listen, check_index};
use stormglass_snapshots::branch;

#[derive(Args)]
pub(crate) struct Branch {
    #[command(flatten)]
    listen: Listen,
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
        check_index(index, "--branches", &branches)?;
        listen.run("snapshots", |address| {
            branch::run(branch::Config { address, branch: index, branches, opening, ..Default::default() })
        })
    }
}
