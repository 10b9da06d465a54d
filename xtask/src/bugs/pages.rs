//! `cargo xtask bugs`: how many seeds it takes to catch each planted bug.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::{median_cost, run_campaign};
use crate::{page, program};

/// Write the planted bugs that are hard to catch into `docs/systems/NAME.md`
#[derive(clap::Args)]
pub(crate) struct Bugs {
    /// Only these systems; all by default
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    system: Vec<String>,
    /// Number of campaigns, each with another first seed
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
    campaigns: u32,
    /// Seeds after which a bug counts as missed; a harmless variant must pass all of them
    #[arg(long, value_name = "N", default_value_t = 2000, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,
    /// Worker processes; one per core by default
    #[arg(long, short, value_name = "J")]
    jobs: Option<u32>,
    /// The built command `stormglass`; without it, it is built with the profile `work`
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

/// A bug that every campaign catches within this many seeds is only counted.
const EASY: u64 = 3;

/// The results of all campaigns for one bug or harmless variant in one story.
#[derive(Default)]
struct Row {
    bug: String,
    story: String,
    harmless: bool,
    /// Seeds that each campaign needed, or for a harmless variant passed. `None`: missed, or wrongly reported.
    seeds: Vec<Option<u64>>,
    /// How often each check failed.
    oracles: BTreeMap<String, u32>,
}

impl Bugs {
    pub(crate) fn run(&self) -> Result<(), String> {
        let folder = crate::bench::target_directory().join("bugs.program");
        let (program, _) = program::copy(self.program.as_deref(), &folder)?;
        let systems = if self.system.is_empty() { systems(&program)? } else { self.system.clone() };
        for system in &systems {
            let rows = self.campaigns(&program, system)?;
            page::rewrite(&format!("systems/{system}"), "bugs", &[&self.page(system, &rows)])?;
        }
        Ok(())
    }

    /// Returns a row for every bug and story, in the order of the command.
    fn campaigns(&self, program: &Path, system: &str) -> Result<Vec<Row>, String> {
        let mut rows: Vec<Row> = Vec::new();
        for campaign in 0..u64::from(self.campaigns) {
            for result in self.campaign(program, system, campaign)? {
                let text = |name: &str| result[name].as_str().unwrap_or_default().to_owned();
                let (bug, story) = (text("bug"), text("story"));
                let position = rows.iter().position(|row| row.bug == bug && row.story == story);
                let position = position.unwrap_or_else(|| {
                    rows.push(Row { bug, story, ..Row::default() });
                    rows.len() - 1
                });
                let row = &mut rows[position];
                row.harmless = result["harmless"].as_bool().unwrap_or_default();
                let caught = result["caught"].as_bool().unwrap_or_default();
                row.seeds.push(result["seeds"].as_u64().filter(|_| caught != row.harmless));
                if caught {
                    *row.oracles.entry(text("oracle")).or_default() += 1;
                }
            }
        }
        Ok(rows)
    }

    fn campaign(&self, program: &Path, system: &str, number: u64) -> Result<Vec<Value>, String> {
        let seeds = self.seeds.to_string();
        let jobs = self.jobs.map(|jobs| format!("--jobs={jobs}"));
        let mut arguments = vec![system, "--seeds", &seeds, "--schedule", "random"];
        arguments.extend(jobs.as_deref());
        run_campaign(program, number, &arguments)
    }

    fn page(&self, system: &str, rows: &[Row]) -> String {
        let Bugs { campaigns, seeds, .. } = self;
        let bugs = Vec::from_iter(rows.iter().filter(|row| !row.harmless));
        let hard = Vec::from_iter(bugs.iter().filter(|row| row.worst().is_none_or(|worst| worst > EASY)));
        let caught = bugs.iter().filter(|row| row.worst().is_some()).count();
        let mut page = format!(
            "`cargo xtask bugs --system {system} --seeds {seeds} --campaigns {campaigns}` caught \
             {caught} of {} bugs in each campaign.\n",
            bugs.len()
        );
        page.push_str(&match hard.is_empty() {
            true => format!("No bug needed more than {EASY} seeds.\n"),
            false => format!(
                "The table lists those that needed more than {EASY} seeds, with the median and the worst number.\n\
                 \n| bug | story | check | median | worst | caught |\n| --- | --- | --- | ---: | ---: | ---: |\n"
            ),
        });
        for row in hard {
            let Row { bug, story, .. } = row;
            let oracle = row.oracles.iter().max_by_key(|(_, times)| **times).map_or("", |(oracle, _)| oracle);
            let oracle = oracle.replace('|', "\\|");
            let (median, worst) = (shown(row.median()), shown(row.worst()));
            let caught = row.seeds.iter().flatten().count();
            page.push_str(&format!(
                "| `{bug}` | `{story}` | {oracle} | {median} | {worst} | {caught}/{campaigns} |\n"
            ));
        }
        if rows.iter().any(|row| row.harmless) {
            page.push_str(
                "\n| harmless variant | story | seeds passed | reported |\n| --- | --- | ---: | ---: |\n",
            );
        }
        for row in rows.iter().filter(|row| row.harmless) {
            let Row { bug, story, .. } = row;
            let passed: u64 = row.seeds.iter().flatten().sum();
            let reported = row.seeds.iter().filter(|seeds| seeds.is_none()).count();
            page.push_str(&format!("| `{bug}` | `{story}` | {passed} | {reported} |\n"));
        }
        page
    }
}

/// Returns the names of the systems that have planted bugs.
fn systems(program: &Path) -> Result<Vec<String>, String> {
    let stories = program::json(program, &["list", "--json"])?;
    let mut systems: Vec<String> = Vec::new();
    for story in stories.as_array().into_iter().flatten() {
        let system = story["system"].as_str().unwrap_or_default();
        let has_bugs = story["bugs"].as_array().is_some_and(|bugs| !bugs.is_empty());
        if has_bugs && !systems.iter().any(|known| known == system) {
            systems.push(system.to_owned());
        }
    }
    Ok(systems)
}

impl Row {
    /// Returns the median; `None` when at least half of the campaigns missed the bug.
    fn median(&self) -> Option<u64> {
        median_cost(self.seeds.iter().map(|seeds| seeds.map(|seeds| seeds as f64)))
            .map(|median| median as u64)
    }

    /// Returns the largest number of seeds; `None` when a campaign missed the bug.
    fn worst(&self) -> Option<u64> {
        self.seeds.iter().copied().collect::<Option<Vec<u64>>>()?.into_iter().max()
    }
}

fn shown(seeds: Option<u64>) -> String {
    seeds.map_or_else(|| "missed".to_owned(), |seeds| seeds.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_bugs_that_are_hard_to_catch_have_a_row() {
        let row = |bug: &str, worst| Row { bug: bug.into(), seeds: vec![Some(1), worst], ..Row::default() };
        let bugs = Bugs { system: Vec::new(), campaigns: 2, seeds: 9, jobs: None, program: None };
        let page = bugs.page("kv", &[row("easy", Some(3)), row("hard", Some(4)), row("missed", None)]);
        assert!(page.contains("caught 2 of 3 bugs"), "{page}");
        assert_eq!(["`easy`", "`hard`", "`missed`"].map(|bug| page.contains(bug)), [false, true, true]);
    }

    #[test]
    fn a_median_counts_misses() {
        let row = |seeds: &[Option<u64>]| Row { seeds: seeds.to_vec(), ..Row::default() };
        assert_eq!(row(&[Some(3), Some(1), Some(9)]).median(), Some(3));
        assert_eq!(row(&[Some(3), Some(1), Some(9), Some(6)]).median(), Some(4));
        assert_eq!(row(&[Some(3), None, None]).median(), None);
        assert_eq!(row(&[Some(3), None]).median(), None);
        assert_eq!(row(&[Some(3), Some(4), None]).worst(), None);
        assert_eq!(row(&[Some(3), Some(4)]).worst(), Some(4));
    }
}
