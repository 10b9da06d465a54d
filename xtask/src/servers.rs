//! `cargo xtask servers` runs the stories in `scenarios/external/servers`, which test packaged
//! third-party servers.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::{program, root};

/// Run the stories of packaged servers, with faults. The first line of each names the packages that it needs
#[derive(clap::Args)]
pub(crate) struct Servers {
    /// Only the stories with these names
    names: Vec<String>,
    /// The number of seeds of each
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,
    /// This build of the command, instead of a new one
    #[arg(long)]
    program: Option<PathBuf>,
}

fn entries(folder: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<PathBuf> =
        fs::read_dir(folder).into_iter().flatten().flatten().map(|it| it.path()).collect();
    paths.sort();
    paths
}

impl Servers {
    pub(crate) fn run(&self) -> Result<(), String> {
        let files = entries(&root().join("scenarios/external/servers"))
            .into_iter()
            .flat_map(|folder| entries(&folder));
        let mut stories: Vec<PathBuf> =
            files.filter(|path| path.extension().is_some_and(|it| it == "toml")).collect();
        let name = |story: &Path| story.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        if let Some(unknown) =
            self.names.iter().find(|wanted| stories.iter().all(|story| name(story) != **wanted))
        {
            return Err(format!("scenarios/external/servers has no story `{unknown}`"));
        }
        stories.retain(|story| self.names.is_empty() || self.names.contains(&name(story)));
        let (program, mut failed) = (program::small(self.program.as_deref())?, Vec::new());
        for story in &stories {
            for seed in 1..=self.seeds {
                let status =
                    Command::new(&program).arg("run").arg(story).arg(format!("--seed={seed}")).status();
                if !status.map_err(|error| format!("{}: {error}", program.display()))?.success() {
                    failed.push(format!("{}:{seed}", name(story)));
                }
            }
        }
        if failed.is_empty() {
            Ok(())
        } else {
            Err(format!("these runs did not hold, or could not start: {}", failed.join(", ")))
        }
    }
}
