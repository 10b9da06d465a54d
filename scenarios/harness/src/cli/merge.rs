//! `stormglass merge`: merges the results of the parts of a campaign.

use std::path::PathBuf;

use clap::Args;

use super::output::input_file;
use super::publish::PublishOptions;
use crate::campaign::{ShardResult, Workers, merge};
use crate::report::Overview;
use crate::run::Catalog;
use crate::support::CommandResult;

#[derive(Args)]
pub(crate) struct MergeCommand {
    /// Results of `fuzz --json`, one file per part
    ///
    /// For a part that is still running or was killed, pass its file findings/campaign-….state. Without
    /// --known, the failures that the parts have accepted stay accepted.
    #[arg(value_name = "FILE", required = true, value_parser = input_file())]
    files: Vec<PathBuf>,
    /// Accept parts from different builds, although their seeds may give different runs
    #[arg(long)]
    mixed_builds: bool,
    #[command(flatten)]
    publish: PublishOptions,
}

impl MergeCommand {
    pub(crate) fn execute(self, stories: &Catalog) -> CommandResult {
        // Do not let `--json` overwrite the result of a shard.
        self.publish.json.as_deref().map_or(Ok(()), ShardResult::refuse_as_output)?;
        let shards =
            self.files.iter().map(|path| ShardResult::load(path)).collect::<Result<Vec<ShardResult>, _>>()?;
        // `with_unreached` adds what no run of any shard has reached.
        let mut result = merge(&shards, self.mixed_builds)?.with_unreached(stories);
        if let Some(known) = self.publish.reports.known_failures()? {
            result = result.accepting(&known);
        }
        self.publish.check_coverage(&result.plan)?;
        let earlier = self.publish.earlier_result()?;
        let mut overview = Overview::new(&result, stories, None);
        earlier.add_to(&mut overview);
        self.publish.publish(&overview, stories, Workers::default(), || {})
    }
}
