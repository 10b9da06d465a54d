//! `cargo xtask bug-table`: how many seeds each schedule needs for each planted bug.

use std::path::PathBuf;

use serde_json::Value;

use super::journal::{Bug, Head, Journal, Measured, Task};
use super::{measure, median_cost};
use crate::{program, root};

/// Write a table of the seeds and CPU seconds until each planted bug is caught, by the portfolio and by each schedule
/// alone. An interrupted measurement continues. Fails unless the portfolio catches every bug, and 95 % of them within 60
/// CPU seconds
#[derive(clap::Args)]
pub(crate) struct BugTable {
    /// Only these systems; all by default
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    system: Vec<String>,
    /// Only these bugs; all by default
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    bug: Vec<String>,
    /// Campaigns per schedule, each with another first seed
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
    campaigns: u64,
    /// The schedules to measure in addition to the portfolio
    #[arg(long, value_name = "NAME", value_delimiter = ',', default_value = "fifo,random,pos,pctcp3")]
    schedule: Vec<String>,
    /// CPU seconds after which a campaign has missed its bug
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..))]
    budget: u64,
    /// Campaigns at the same time, one process each
    #[arg(long, short, value_name = "J", default_value_t = 2, value_parser = clap::value_parser!(u64).range(1..))]
    jobs: u64,
    /// The built command `stormglass`; without it, it is built with the profile `work`
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
    /// Finished campaigns, from which an interrupted measurement continues
    #[arg(long, value_name = "FILE", default_value = "target/bug-table.jsonl")]
    journal: PathBuf,
    /// The table
    #[arg(long, value_name = "FILE", default_value = "target/bug-table.md")]
    output: PathBuf,
}

/// The schedule that runs a share of the seeds under each of several others.
const PORTFOLIO: &str = "portfolio";

/// CPU seconds within which the portfolio must catch [`SHARE`] percent of the bugs.
const SOON: f64 = 60.0;
const SHARE: usize = 95;

/// A bug with its finished campaigns.
struct Row {
    bug: Bug,
    measured: Vec<Measured>,
}

impl BugTable {
    pub(crate) fn run(&self) -> Result<(), String> {
        let path = root().join(&self.journal);
        let (program, identity) = program::copy(self.program.as_deref(), &path.with_extension("program"))?;
        let mut journal = Journal::open(path, &Head { budget: self.budget, program: identity })?;
        let bugs = self.bugs(&program::json(&program, &["list", "--json"])?);
        if bugs.is_empty() {
            return Err("no planted bug has this name".to_owned());
        }
        let tasks = self.tasks(&bugs);
        let missing: Vec<Task> = tasks.iter().filter(|task| !journal.has(task)).cloned().collect();
        println!("{} bugs, {} campaigns, {} still to be measured", bugs.len(), tasks.len(), missing.len());
        let errors = measure::all(&program, &missing, self.jobs, &mut journal)?;
        let rows: Vec<Row> =
            bugs.into_iter().map(|bug| Row { measured: journal.of(&bug, &tasks), bug }).collect();
        program::write(&root().join(&self.output), &self.page(&rows))?;
        println!("{}", self.output.display());
        if !errors.is_empty() {
            return Err(format!("{} campaigns failed; run this again:\n{}", errors.len(), errors.join("\n")));
        }
        check(&rows)
    }

    /// Returns each bug once, with the first story that names it.
    fn bugs(&self, stories: &Value) -> Vec<Bug> {
        let mut bugs: Vec<Bug> = Vec::new();
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        for story in stories.as_array().into_iter().flatten() {
            let system = text(&story["system"]);
            if !self.system.is_empty() && !self.system.contains(&system) {
                continue;
            }
            for name in story["bugs"].as_array().into_iter().flatten().map(text) {
                let is_asked = self.bug.is_empty() || self.bug.contains(&name);
                let is_known =
                    |bug: &Bug| bug.name == name && bug.story.split('/').next() == Some(system.as_str());
                if is_asked && !bugs.iter().any(is_known) {
                    bugs.push(Bug { name, story: text(&story["story"]) });
                }
            }
        }
        bugs
    }

    /// Returns every campaign, the first of each kind before the second, so that an interrupted table covers all bugs.
    fn tasks(&self, bugs: &[Bug]) -> Vec<Task> {
        let schedules = || [PORTFOLIO].into_iter().chain(self.schedule.iter().map(String::as_str));
        let campaigns = (0..self.campaigns).flat_map(|campaign| bugs.iter().map(move |bug| (campaign, bug)));
        campaigns
            .flat_map(|(campaign, bug)| {
                schedules().map(move |schedule| Task {
                    bug: bug.clone(),
                    schedule: schedule.to_owned(),
                    campaign,
                    budget: self.budget,
                })
            })
            .collect()
    }

    fn page(&self, rows: &[Row]) -> String {
        let BugTable { campaigns, budget, schedule, .. } = self;
        let mut page = format!(
            "# Planted bugs by schedule\n\nMedian of seeds over {campaigns} campaigns of at most {budget} CPU seconds. `–`: at least half of them \
             missed the bug; in brackets how many caught it, where not all did.\n\n| bug | story | CPU s | {PORTFOLIO} |"
        );
        schedule.iter().for_each(|schedule| page.push_str(&format!(" {schedule} |")));
        page.push_str(&format!("\n| --- | --- |{}\n", " ---: |".repeat(schedule.len() + 2)));
        for Row { bug: Bug { name, story }, measured } in rows {
            let cpu = Cell::of(measured, PORTFOLIO).median(|one| one.cpu);
            let cpu = cpu.map_or_else(|| "–".to_owned(), |cpu| format!("{cpu:.2}"));
            page.push_str(&format!("| `{name}` | `{story}` | {cpu} |"));
            for schedule in [PORTFOLIO].into_iter().chain(schedule.iter().map(String::as_str)) {
                page.push_str(&format!(" {} |", Cell::of(measured, schedule).shown()));
            }
            page.push('\n');
        }
        page
    }
}

/// The campaigns of one bug under one schedule.
struct Cell<'a>(Vec<&'a Measured>);

impl<'a> Cell<'a> {
    fn of(measured: &'a [Measured], schedule: &str) -> Cell<'a> {
        Cell(measured.iter().filter(|one| one.schedule == schedule).collect())
    }

    fn caught(&self) -> usize {
        self.0.iter().filter(|one| one.seeds.is_some()).count()
    }

    /// Returns the median of a figure, with misses as the largest; `None` when the median is a miss.
    fn median(&self, figure: impl Fn(&Measured) -> f64) -> Option<f64> {
        median_cost(self.0.iter().map(|one| one.seeds.map(|_| figure(one))))
    }

    fn shown(&self) -> String {
        let (caught, all) = (self.caught(), self.0.len());
        let seeds = self.median(|one| one.seeds.unwrap_or_default() as f64);
        let seeds = seeds.map_or_else(|| "–".to_owned(), |seeds| seeds.to_string());
        if caught == all { seeds } else { format!("{seeds} ({caught}/{all})") }
    }
}

/// Returns an error unless the portfolio catches every bug, and [`SHARE`] percent of them within [`SOON`].
fn check(rows: &[Row]) -> Result<(), String> {
    let missed: Vec<String> = rows
        .iter()
        .filter(|row| Cell::of(&row.measured, PORTFOLIO).caught() == 0)
        .map(|Row { bug: Bug { name, story }, .. }| format!("{name} ({story})"))
        .collect();
    if !missed.is_empty() {
        return Err(format!("the portfolio never caught {}", missed.join(", ")));
    }
    let is_soon = |row: &&Row| {
        let cpu = Cell::of(&row.measured, PORTFOLIO).median(|one| one.cpu);
        cpu.is_some_and(|cpu| cpu <= SOON)
    };
    let soon = rows.iter().filter(is_soon).count();
    println!("the portfolio caught all {} bugs, {soon} of them within {SOON} CPU seconds", rows.len());
    match soon * 100 < rows.len() * SHARE {
        true => Err(format!("less than {SHARE} % are caught within {SOON} CPU seconds")),
        false => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use serde_json::json;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        table: BugTable,
    }

    fn one(schedule: &str, seeds: Option<u64>, cpu: f64) -> Measured {
        Measured { schedule: schedule.into(), seeds, cpu, ..Measured::default() }
    }

    #[test]
    fn each_bug_is_measured_in_its_first_story() {
        let stories = json!([
            { "story": "kv/x", "system": "kv", "bugs": ["a", "b"] },
            { "story": "kv/y", "system": "kv", "bugs": ["b", "c"] },
            { "story": "raft/z", "system": "raft", "bugs": ["b"] },
        ]);
        let table = |line: &str| Line::parse_from(line.split(' ')).table;
        let all = table("x --schedule pos,fifo --campaigns 3");
        let bugs = all.bugs(&stories);
        let named: Vec<(&str, &str)> = bugs.iter().map(|it| (it.name.as_str(), it.story.as_str())).collect();
        assert_eq!(named, [("a", "kv/x"), ("b", "kv/x"), ("c", "kv/y"), ("b", "raft/z")]);
        assert_eq!(all.tasks(&bugs).len(), 4 * 3 * 3);
        assert_eq!(table("x --system raft --bug b").bugs(&stories).len(), 1);
    }

    #[test]
    fn a_median_counts_misses() {
        let shown = |seeds: &[Option<u64>]| {
            let measured: Vec<Measured> = seeds.iter().map(|seeds| one("pos", *seeds, 1.0)).collect();
            Cell::of(&measured, "pos").shown()
        };
        assert_eq!(shown(&[Some(3), Some(1), Some(9), None]), "6 (3/4)");
        assert_eq!(shown(&[Some(3), Some(4)]), "3.5");
        assert_eq!(shown(&[Some(3), Some(4), None, None]), "– (2/4)");
    }

    #[test]
    fn missed_and_slow_bugs_fail_the_check() {
        let row = |name: &str, seeds, cpu| {
            let bug = Bug { name: name.into(), story: "kv/x".into() };
            Row { bug, measured: vec![one(PORTFOLIO, seeds, cpu)] }
        };
        let mut rows: Vec<Row> = (0..19).map(|_| row("quick", Some(1), 2.0)).collect();
        rows.push(row("slow", Some(900), 61.0));
        assert_eq!(check(&rows), Ok(()), "one of twenty may be slow");
        rows.push(row("slow too", Some(900), 61.0));
        assert!(check(&rows).unwrap_err().contains("less than 95 %"));
        rows.truncate(19);
        rows.push(row("unseen", None, 2.0));
        assert_eq!(check(&rows), Err("the portfolio never caught unseen (kv/x)".to_owned()));
    }
}
