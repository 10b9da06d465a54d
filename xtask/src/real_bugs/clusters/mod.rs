//! The published bugs of clusters.

mod case;
mod search;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::{RealBugs, folder, servers};
use crate::root;
use case::{Case, Control, Package};
use search::Story;

/// The default CPU time budget, in seconds, for finding one bug.
const BUDGET: f64 = 120.0;
/// The minimum default budget, in CPU seconds, for the control run, which should not find the bug.
const CONTROL_BUDGET: f64 = 20.0;

pub(super) struct Clusters(BTreeMap<String, Case>);

impl Clusters {
    pub(super) fn read() -> Result<Self, String> {
        case::read_all().map(Self)
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &String> {
        self.0.keys()
    }

    pub(super) fn first_cells(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(name, case)| case.first_cells(name))
    }

    /// Searches for a case's bug, and returns the result as a Markdown table row. With `--build`, it only prepares the
    /// programs and returns `None`.
    pub(super) fn measure(
        &self,
        name: &str,
        options: &RealBugs,
        stormglass: &Path,
    ) -> Result<Option<String>, String> {
        let case = &self.0[name];
        let (faults, runs) = match &case.sequence {
            _ if !options.sequence => (&case.faults, name.to_owned()),
            Some(sequence) => (sequence, format!("{name}-sequence")),
            None => return Err("it has no sequence".to_owned()),
        };
        let faulty = case.prepare(&runs, faults, None, stormglass)?;
        let prepare = |control| case.prepare(&format!("{runs}-control"), faults, Some(control), stormglass);
        let safe = case.control.as_ref().filter(|_| !options.sequence).map(prepare).transpose()?;
        if options.build {
            return Ok(None);
        }
        let budget = options.seconds.unwrap_or(BUDGET);
        let search = faulty.search(0.., budget)?;
        let mut compared = String::new();
        if let (Some(seed), Some(safe), Some(control)) = (search.found, safe, &case.control) {
            let budget = options.compare.unwrap_or(search.seconds.max(CONTROL_BUDGET));
            let held = safe.search((0..=seed).rev().chain(seed + 1..), budget)?;
            compared = format!("{}: {}", control.label, held.as_control());
        }
        let time = match search.found {
            Some(_) if search.seconds <= budget => format!("{:.1} s", search.seconds),
            _ => format!("**missed** in {budget:.0} s"),
        };
        let row = format!("{} {time} (seeds: {}) | {compared} | |", case.first_cells(name), search.seeds());
        println!("{row}");
        Ok(Some(row))
    }
}

impl Case {
    fn first_cells(&self, name: &str) -> String {
        let upgrade = self.upgrade.as_ref().map(|to| format!(" to {}", to.version)).unwrap_or_default();
        let kind = if self.mistake { "mistake" } else { "limit" };
        format!("| [{name}]({}) | {}{upgrade} | {kind}: {} |", self.link, self.server.version, self.what)
    }

    /// Installs the servers, and writes the story to the folder with the name `runs`.
    fn prepare<'a>(
        &'a self,
        runs: &str,
        faults: &str,
        control: Option<&Control>,
        stormglass: &'a Path,
    ) -> Result<Story<'a>, String> {
        let mut text = self.story_text(faults, control)?;
        if let Some(upgrade) = control.and_then(|control| control.upgrade.as_ref()).or(self.upgrade.as_ref())
        {
            text = text.replace("UPGRADE", &upgrade.install()?.join("bin").to_string_lossy());
        }
        let server = control.and_then(|control| control.server.as_ref()).unwrap_or(&self.server);
        let path = servers::search_path(&server.install()?);
        let story =
            Story { stormglass, folder: folder().join("target/runs").join(runs), path, expect: &self.expect };
        story
            .write(&text, &root().join(&self.story).with_file_name(""))
            .map_err(|error| error.to_string())?;
        Ok(story)
    }
}

impl Package {
    fn install(&self) -> Result<PathBuf, String> {
        let install = if self.debian { servers::from_debian } else { servers::from_conda };
        install(&self.name, &self.version)
    }
}
