//! `cargo xtask real-bugs`: the benchmark of bugs in published crates and servers.

mod build;
mod clusters;
mod measure;
mod servers;
mod table;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use crate::root;
use clusters::Clusters;

/// The format of `cases.json`.
const FORMAT: u32 = 1;

/// Search for published bugs in old versions of crates, servers and clusters. Takes over an hour
#[derive(clap::Args)]
pub(crate) struct RealBugs {
    /// Only cases whose names contain one of these
    names: Vec<String>,

    /// The CPU time budget in seconds for each faulty version [default: 60, for a cluster 120]
    #[arg(long, visible_alias = "cpu")]
    seconds: Option<f64>,

    /// The CPU time budget in seconds for each fixed version and each stress loop [default: same as
    /// --seconds; for a cluster as long as the search took, at least 20]
    #[arg(long, value_name = "SECONDS")]
    compare: Option<f64>,

    /// Give clusters the faults that their cases spell out, to diagnose a miss
    #[arg(long, conflicts_with = "write")]
    sequence: bool,

    /// Only download and build
    #[arg(long, conflicts_with = "write")]
    build: bool,

    /// Write the results to docs/evaluation/known-bugs.md, keeping the rows of all other cases
    #[arg(long)]
    write: bool,

    /// The command `stormglass` [default: it is built]
    #[arg(long)]
    program: Option<PathBuf>,
}

#[derive(Deserialize)]
struct Cases {
    format: u32,
    cases: Vec<Case>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Case {
    name: String,
    kind: String,
    link: String,
    what: String,
    package: String,
    faulty: String,
    /// `None` if no release has the fix.
    fixed: Option<String>,
    /// A program in `workloads/`, or for a server a story file in `servers/`.
    workload: String,
    /// A finding counts as this bug if its JSON file contains one of these strings. If the list is empty, any failure counts.
    #[serde(default)]
    symptoms: Vec<String>,
    /// More keys of the dependency on the crate, and lines for other dependencies.
    options: Option<String>,
    #[serde(default)]
    dependencies: Vec<String>,
    /// Whether the workload gets the feature `faults`.
    #[serde(default)]
    faults: bool,
    /// For a server: by version, the packages that come from Debian, and not from conda-forge.
    #[serde(default)]
    debian: BTreeMap<String, String>,
    /// For a server whose story needs no faults: the arguments of the `stress.sh` next to the story.
    stress: Option<Vec<String>>,
}

fn folder() -> PathBuf {
    root().join("scenarios/external/crates/real_bugs")
}

fn read_cases(file: &str) -> Result<Vec<Case>, String> {
    let text = fs::read(root().join("scenarios/external/cases").join(file))
        .map_err(|error| format!("{file}: {error}"))?;
    let Cases { format, cases } =
        serde_json::from_slice(&text).map_err(|error| format!("{file}: {error}"))?;
    (format == FORMAT).then_some(cases).ok_or(format!("{file} has the format {format}, not {FORMAT}"))
}

impl Case {
    fn first_cells(&self) -> String {
        let Case { name, package, faulty, link, kind, what, .. } = self;
        format!("| [{name}]({link}) | {package} {faulty} | {kind}: {what} |")
    }
}

impl RealBugs {
    pub(crate) fn run(&self) -> Result<(), String> {
        let mut cases = read_cases("crates.json")?;
        cases.extend(read_cases("servers.json")?);
        let clusters = Clusters::read()?;
        let mut names: Vec<&String> = cases.iter().map(|case| &case.name).chain(clusters.names()).collect();
        names.retain(|name| self.names.is_empty() || self.names.iter().any(|part| name.contains(part)));
        if names.is_empty() {
            return Err("no case of scenarios/external/cases has such a name".to_owned());
        }
        let stormglass = self.program.clone().map_or_else(build::stormglass, Ok)?;
        let stormglass =
            fs::canonicalize(&stormglass).map_err(|error| format!("{}: {error}", stormglass.display()))?;
        let mut errors = Vec::new();
        for name in names {
            let result = match cases.iter().find(|case| case.name == *name) {
                Some(_) if self.sequence => Err("it has no sequence".to_owned()),
                Some(case) => self.measure(case, &stormglass),
                None => clusters.measure(name, self, &stormglass),
            };
            let result = result.and_then(|row| match row {
                Some(row) if self.write => {
                    table::update(cases.iter().map(Case::first_cells).chain(clusters.first_cells()), &row)
                }
                _ => Ok(()),
            });
            errors.extend(result.err().map(|error| format!("{name}: {error}")));
        }
        if errors.is_empty() { Ok(()) } else { Err(errors.join("\n")) }
    }

    /// Searches for a case's bug, and returns the result as a Markdown table row. With `--build`, it only prepares the
    /// programs and returns `None`.
    fn measure(&self, case: &Case, stormglass: &Path) -> Result<Option<String>, String> {
        let subject = if case.workload.ends_with(".toml") { servers::subject } else { build::subject };
        let faulty = subject(case, &case.faulty, stormglass)?;
        let fixed = case.fixed.as_ref().map(|version| subject(case, version, stormglass)).transpose()?;
        if self.build {
            return Ok(None);
        }
        let seconds = self.seconds.unwrap_or(60.0);
        let compare = self.compare.unwrap_or(seconds);
        let search = faulty.campaign(seconds, &case.symptoms)?;
        let control = fixed.map(|fixed| fixed.campaign(compare, &case.symptoms)).transpose()?;
        let row = format!(
            "{} {} | {} | {} |",
            case.first_cells(),
            search.cell("**missed**"),
            control.as_ref().zip(case.fixed.as_ref()).map_or("no fix yet".to_owned(), |(search, version)| {
                format!("{version}: {}", search.as_control())
            }),
            faulty.stress(compare)?.map_or("needs faults".to_owned(), |stress| stress.cell("missed")),
        );
        println!("{row}");
        for failure in search.failure.into_iter().chain(control.and_then(|control| control.failure)) {
            println!("    {failure}");
        }
        Ok(Some(row))
    }
}
