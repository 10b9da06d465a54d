//! `cargo xtask costs`: measures the cost stories, and rewrites the tables with which they compare.

pub(crate) mod ledger;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::{program, root};

/// Rewrite `costs.tsv` next to the stories of a system: raise the limits that runs exceed, and add new ones
///
/// A new limit is the highest value of all runs plus the difference between the highest and the lowest, so a cost that
/// never varies has no margin. Other limits stay, since rare runs may need them.
#[derive(clap::Args)]
pub(crate) struct Costs {
    /// Only these systems; by default all that have a table
    system: Vec<String>,
    /// Seeds per story, shared among the schedules of a campaign
    #[arg(long, value_name = "N", default_value_t = 2000, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,
    /// Forget the stored table: also lower limits, and remove rows that no run has
    #[arg(long)]
    reset: bool,
    /// Instead, rewrite xtask/ledger.tsv, which records what fixed seeds of cluster tests cost
    #[arg(long, conflicts_with_all = ["system", "seeds", "reset"])]
    ledger: bool,
    /// The built command `stormglass`, or `stormglass-search` for --ledger; without it, it is built with the profile `work`, or for --ledger as in CI
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

const HEADER: &str = "# Format 1, written by `cargo xtask costs`: name, setup, limits. See `Costs` in scenarios/builtin/kit.\n";

/// For each row, by its name and setup, the values of each quantity: one in a table, those of all runs in a measurement.
type Rows = BTreeMap<String, BTreeMap<String, Vec<u64>>>;

impl Costs {
    pub(crate) fn run(&self) -> Result<(), String> {
        if self.ledger {
            return ledger::rewrite(&self.program.clone().map_or_else(crate::ci::build_for_ledger, Ok)?);
        }
        let folder = crate::bench::target_directory().join("costs.program");
        let (program, _) = program::copy(self.program.as_deref(), &folder)?;
        let systems = if self.system.is_empty() { systems_with_table()? } else { self.system.clone() };
        for system in &systems {
            let path = table(system);
            let text =
                std::fs::read_to_string(&path).map_err(|error| format!("{}: {error}", path.display()))?;
            // One run of each story shows those that measure costs.
            let stories: Vec<String> = campaign(&program, &[format!("{system}/")], 1)?.into_keys().collect();
            if stories.is_empty() {
                return Err(format!("no story of {system} measures costs"));
            }
            let runs = campaign(&program, &stories, self.seeds)?;
            let measured = parse(runs.values().flatten().map(String::as_str))?;
            let stored = parse(text.lines().filter(|line| !self.reset && !line.starts_with('#')))?;
            let new = rewrite(stored, &measured);
            // The table is compiled in, so writing it causes a build.
            if new != text {
                program::write(&path, &new)?;
            }
            let changed = new.lines().filter(|line| !text.lines().any(|old| old == *line)).count();
            println!(
                "{system}: {} rows measured with {} seeds, {changed} changed",
                measured.len(),
                self.seeds
            );
        }
        Ok(())
    }
}

fn table(system: &str) -> PathBuf {
    root().join(format!("scenarios/builtin/stories/{system}/src/stories/costs.tsv"))
}

fn systems_with_table() -> Result<Vec<String>, String> {
    let folders = root().join("scenarios/builtin/stories").read_dir().map_err(|error| error.to_string())?;
    let names = folders.flatten().map(|folder| folder.file_name().to_string_lossy().into_owned());
    let mut systems: Vec<String> = names.filter(|name| table(name).is_file()).collect();
    systems.sort();
    Ok(systems)
}

/// Runs stories without their limits. Returns the measurements of each story that has some, written as rows of a table.
fn campaign(program: &Path, stories: &[String], seeds: u64) -> Result<BTreeMap<String, Vec<String>>, String> {
    let mut command = Command::new(program);
    command.arg("fuzz").args(stories).args([
        "--from=0",
        &format!("--seeds={seeds}"),
        "--json=-",
        "--findings",
    ]);
    command.arg(program.with_file_name("findings")).env("STORMGLASS_MEASURE_COSTS", "1");
    let output = command.output().map_err(|error| format!("{}: {error}", program.display()))?;
    if !output.status.success() {
        return Err(format!(
            "the stories fail even without limits:\n{}",
            String::from_utf8_lossy(&output.stderr)
        ));
    }
    let result: Value = serde_json::from_slice(&output.stdout).map_err(|error| error.to_string())?;
    let measurements = |story: &Value| {
        let events = story["seen"].as_object()?.keys();
        let rows: Vec<String> =
            events.filter_map(|event| event.strip_prefix("cost\t")).map(Into::into).collect();
        Some((story["story"].as_str()?.to_owned(), rows)).filter(|(_, rows)| !rows.is_empty())
    };
    Ok(result["stories"].as_array().into_iter().flatten().filter_map(measurements).collect())
}

fn parse<'a>(lines: impl Iterator<Item = &'a str>) -> Result<Rows, String> {
    let mut rows = Rows::new();
    for line in lines {
        let invalid = || format!("invalid row of costs: {line}");
        let (key, values) = line.rsplit_once('\t').ok_or_else(invalid)?;
        let row = rows.entry(key.to_owned()).or_default();
        for value in values.split(", ").filter(|value| *value != "nothing") {
            let (quantity, number) = value.rsplit_once(' ').ok_or_else(invalid)?;
            row.entry(quantity.to_owned()).or_default().push(number.parse().map_err(|_| invalid())?);
        }
    }
    Ok(rows)
}

/// Returns the text of the table in which no measured value is above its limit.
fn rewrite(mut table: Rows, measured: &Rows) -> String {
    for (key, quantities) in measured {
        let row = table.entry(key.clone()).or_default();
        for (quantity, values) in quantities {
            let highest = values.iter().copied().max().unwrap_or(0);
            let lowest = values.iter().copied().min().unwrap_or(0);
            if highest > row.get(quantity).map_or(0, |limit| limit[0]) {
                row.insert(quantity.clone(), vec![highest + (highest - lowest)]);
            }
        }
    }
    let mut text = HEADER.to_owned();
    for (key, row) in table {
        let mut limits: Vec<String> =
            row.iter().map(|(quantity, limit)| format!("{quantity} {}", limit[0])).collect();
        // The types of requests come last.
        limits.sort_by_key(|limit| limit.starts_with(char::is_uppercase));
        let limits = if limits.is_empty() { "nothing".to_owned() } else { limits.join(", ") };
        text.push_str(&format!("{key}\t{limits}\n"));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_limits_that_were_exceeded_change() {
        let stored = parse(["a\t\tsteps 4, writes 90, Get 10", "rare\t\tms 5"].into_iter()).unwrap();
        let runs = [
            "a\t\tsteps 6, Get 9, Put 0, writes 30",
            "a\t\tsteps 6, Get 12, writes 30",
            "idle\t\tmessages 0",
        ];
        let text = rewrite(stored, &parse(runs.into_iter()).unwrap());
        assert_eq!(text, format!("{HEADER}a\t\tsteps 6, writes 90, Get 15\nidle\t\tnothing\nrare\t\tms 5\n"));
    }
}
