//! `stormglass merge`: merges the results of the shards of a campaign.

use std::path::{Path, PathBuf};

use clap::Args;

use super::CommandResult;
use super::output::input_file;
use super::publish::Publish;
use crate::campaign::{Known, Part, Workers, merge};
use crate::report;
use crate::story::Story;
use crate::support::terminal::print_line;

#[derive(Args)]
pub(crate) struct Merge {
    /// Results of `fuzz --json`, one file per shard. For a shard that is still running or was interrupted: its
    /// state, a file `campaign-….state` in its folder of findings. Shards may be missing
    #[arg(value_name = "FILE", required = true, value_parser = input_file())]
    files: Vec<PathBuf>,
    /// Also merge shards of different builds of the program, in which a seed may mean different runs
    #[arg(long)]
    mixed_builds: bool,
    /// File of known failures, as for `fuzz` [default: those that the shards have accepted]
    #[arg(long, value_name = "FILE")]
    known: Option<PathBuf>,
    #[command(flatten)]
    publish: Publish,
}

impl Merge {
    pub(crate) fn execute(self, stories: &[Story]) -> CommandResult {
        self.publish.json.as_deref().map_or(Ok(()), Part::refuse_as_output)?;
        let parts = self.files.iter().map(|path| Part::load(path)).collect::<Result<Vec<Part>, _>>()?;
        let mut result = merge(&parts, self.mixed_builds)?.with_unreached(stories);
        if let Some(path) = &self.known {
            result = result.accepting(&Known::load(path)?);
        }
        let earlier = self.publish.earlier()?;
        let overview = report::Overview::new(&result, Path::new(""), earlier.as_ref());
        let code = self.publish.publish(&overview, || print_line(&report::summary(&overview, None)))?;
        self.publish.write_pages(&overview, stories, Workers::default(), None)?;
        Ok(code)
    }
}
