//! `cargo xtask search`: compares two configurations by their failures per CPU second over many hard bugs.
//!
//! The time to a first failure is one draw from a wide distribution. So each campaign continues after its failures,
//! and the result is a mean over bugs, with an interval. `--write` measures one configuration, for the evaluation.

mod bug;
mod statistics;
mod table;

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use serde::Deserialize;

use self::bug::{Bug, Set};
use self::statistics::{Estimate, Pair, Sample};
use self::table::Group;
use crate::bench::target_directory;
use crate::{page, program};

/// Faults at random times only, as most other tools inject them.
const PLAIN_MIX: &str = "episodes";

/// Compare two mixes of fault strategies, or two builds, by their failures per CPU second
#[derive(clap::Args)]
pub(crate) struct Search {
    /// Only the bugs whose names begin like this, such as `zab` or `raft-5`
    #[arg(value_name = "BUG")]
    prefixes: Vec<String>,
    /// The bugs to use. Make decisions with `tuning`, and keep `held-out` for the final figure
    #[arg(long, default_value = "tuning")]
    set: Set,
    /// The --strategy of the baseline [default: episodes, or the mix of --baseline-program]
    #[arg(long, value_name = "NAMES")]
    baseline: Option<String>,
    /// Another program for the baseline. The ordinary command runs only the bugs of `raft` and `zab`
    #[arg(long, value_name = "PATH")]
    baseline_program: Option<PathBuf>,
    /// The --strategy of the candidate
    #[arg(long, value_name = "NAMES")]
    candidate: Option<String>,
    /// The program of the candidate [default: a new build of scenarios/external/search]
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
    /// CPU seconds for each bug and configuration. Native nodes get a fifth of that
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u32).range(1..))]
    cpu: u32,
    /// A text from which the seeds are derived
    #[arg(long, value_name = "TEXT", default_value = "search")]
    from: String,
    /// Instead of comparing, measure the default mix on all sets, and write the table of docs/evaluation/known-bugs.md
    #[arg(long, conflicts_with_all = ["prefixes", "set", "baseline", "baseline_program", "candidate"])]
    write: bool,
}

struct Configuration<'a> {
    name: &'static str,
    program: PathBuf,
    strategy: Option<&'a str>,
}

/// The parts of `fuzz --json` that the comparison needs.
#[derive(Deserialize)]
struct Campaign {
    cpu_ms: u64,
    stories: [Tally; 1],
}

#[derive(Deserialize)]
struct Tally {
    runs: u64,
    holds: u64,
    safety_violated: u64,
    liveness_violated: u64,
    broken: u64,
}

impl Tally {
    fn is_usable(&self, bug: &Bug) -> bool {
        self.broken == 0 || bug.set != Set::Controls && self.broken < self.runs
    }
}

impl Search {
    pub(crate) fn run(&self) -> Result<(), String> {
        if self.write { self.write_table() } else { self.compare() }
    }

    fn write_table(&self) -> Result<(), String> {
        let [_, candidate] = self.configurations()?;
        let mut bugs = Bug::all()?;
        // A program that lacks the native stories then fails at once.
        bugs.sort_by_key(|bug| !bug.is_native());
        let mut groups: BTreeMap<Group, Vec<Sample>> = BTreeMap::new();
        for bug in &bugs {
            let sample = self.measure(&candidate, bug)?;
            println!("{}: {sample} runs fail in {:.1} s", bug.name(), sample.seconds);
            groups.entry(Group { protocol: bug.protocol, set: bug.set }).or_default().push(sample);
        }
        let Search { cpu, from, .. } = self;
        let table = table::render(&groups);
        print!("\n{table}");
        let text = format!(
            "These are the results of `cargo xtask search --write --cpu {cpu} --from {from}`:\n\n{table}"
        );
        page::rewrite("evaluation/known-bugs", "planted bugs", &[&text])?;
        let controls = groups.iter().filter(|(group, _)| group.set == Set::Controls);
        match controls.flat_map(|(_, samples)| samples).any(|sample| sample.failures > 0) {
            true => {
                Err("a correct server has failed, so the other failures may not be the planted bugs"
                    .to_owned())
            }
            false => Ok(()),
        }
    }

    fn compare(&self) -> Result<(), String> {
        let mut bugs = Bug::all()?;
        let is_named = |bug: &Bug| self.prefixes.iter().any(|prefix| bug.name().starts_with(prefix));
        bugs.retain(|bug| bug.set == self.set && (self.prefixes.is_empty() || is_named(bug)));
        if bugs.is_empty() {
            return Err(
                "no bug of this --set has such a name: see scenarios/external/search/bugs.tsv".to_owned()
            );
        }
        let [baseline, candidate] = self.configurations()?;
        println!("| bug | baseline | candidate | ratio |\n| --- | ---: | ---: | ---: |");
        let mut in_c = Vec::new();
        let mut native = Vec::new();
        for bug in &bugs {
            let pair =
                Pair { baseline: self.measure(&baseline, bug)?, candidate: self.measure(&candidate, bug)? };
            let ratio = pair.ratio().map(|ratio| ratio.to_string()).unwrap_or_default();
            println!("| {} | {} | {} | {ratio} |", bug.name(), pair.baseline, pair.candidate);
            let ratios = if bug.is_native() { &mut native } else { &mut in_c };
            ratios.extend(pair.ratio());
        }
        let ratios = [&in_c[..], &native[..]].concat();
        println!("\nbugs that either configuration found: {} of {}", ratios.len(), bugs.len());
        println!(
            "clearly below half of the baseline: {}",
            ratios.iter().filter(|it| it.high() < 0.5).count()
        );
        println!("ratio of failures per CPU second, geometric mean with its 95 % interval:");
        for (label, ratios) in [("all servers", ratios), ("servers in C", in_c), ("native nodes", native)] {
            match Estimate::mean(&ratios) {
                Some(mean) => println!("  {label}: {mean}, over {} bugs", ratios.len()),
                None => println!("  {label}: fewer than two bugs were found"),
            }
        }
        Ok(())
    }

    fn configurations(&self) -> Result<[Configuration<'_>; 2], String> {
        let find =
            |path: &PathBuf| fs::canonicalize(path).map_err(|error| format!("{}: {error}", path.display()));
        let program = &self.program.clone().map_or_else(program::search, Ok)?;
        let plain = self.baseline_program.is_none().then_some(PLAIN_MIX);
        Ok([
            Configuration {
                name: "baseline",
                program: find(self.baseline_program.as_ref().unwrap_or(program))?,
                strategy: self.baseline.as_deref().or(plain),
            },
            Configuration { name: "candidate", program: find(program)?, strategy: self.candidate.as_deref() },
        ])
    }

    /// Runs one campaign. Its result and its findings stay in its folder.
    fn measure(
        &self,
        Configuration { name, program, strategy }: &Configuration<'_>,
        bug: &Bug,
    ) -> Result<Sample, String> {
        let folder = &folder(bug).join(name);
        let story = bug.prepare(folder)?;
        let millis = u64::from(self.cpu) * if bug.is_native() { 200 } else { 1000 };
        let result = format!("{name}.json");
        let mut fuzz = Command::new(program);
        fuzz.arg("fuzz").args(story).args(["--jobs=1", "--exit-zero", "--findings", name, "--json", &result]);
        fuzz.args([format!("--cpu={millis}ms"), format!("--from={}-{}", self.from, bug.name())]);
        fuzz.args(strategy.map(|names| format!("--strategy={names}"))).current_dir(folder);
        let output = fuzz.output().map_err(|error| format!("{}: {error}", program.display()))?;
        let campaign = fs::read(folder.join(result)).ok().and_then(|text| serde_json::from_slice(&text).ok());
        match campaign.filter(|_| output.status.success()) {
            Some(Campaign { stories: [Tally { holds: 0, .. }], .. }) if bug.set == Set::Controls => {
                Err(format!("{}: no run of this correct server has passed", bug.name()))
            }
            // A mutant may garble the answers of its adapter in some runs. Those count as no failure.
            Some(Campaign { cpu_ms, stories: [tally] }) if tally.is_usable(bug) => Ok(Sample {
                failures: tally.safety_violated + tally.liveness_violated,
                runs: tally.runs,
                seconds: cpu_ms as f64 / 1e3,
            }),
            _ => {
                let printed = [output.stdout, output.stderr].concat();
                Err(format!("{}: the {name} is broken\n{}", bug.name(), String::from_utf8_lossy(&printed)))
            }
        }
    }
}

fn folder(bug: &Bug) -> PathBuf {
    target_directory().join("search").join(bug.name().replace([':', '/'], "-"))
}
