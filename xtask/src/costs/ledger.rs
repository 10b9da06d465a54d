//! The ledger of costs: what each phase of fixed seeds costs, in counts that need no clock.
//!
//! Every campaign pays for whatever a seed does, so `cargo xtask ci size` fails if a count grows by a tenth.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use serde::Deserialize;

use crate::bench::target_directory;
use crate::program::{self, stdout};
use crate::root;

const LEDGER: &str = "xtask/ledger.tsv";

const HEADER: &str =
    "# Format 1, written by `cargo xtask costs --ledger`. Each count is the sum over a story's seeds.\n";

const PHASES: [&str; 3] = ["start", "storm", "ending"];

/// The keys of a phase in the JSON of a campaign.
const COLUMNS: [&str; 5] = ["events", "system_calls", "restarts", "operations", "simulated_ns"];

/// A story of `scenarios/external/search`.
struct LedgerStory {
    /// The name of a Rust story, or the folder of a story file.
    name: &'static str,
    /// The source of a story file's program, within that folder.
    c_source: Option<&'static str>,
    seeds: u32,
}

const STORIES: [LedgerStory; 7] = [
    LedgerStory { name: "paxos/three", c_source: None, seeds: 48 },
    LedgerStory { name: "files/linked", c_source: None, seeds: 16 },
    LedgerStory { name: "files/embedded", c_source: None, seeds: 16 },
    LedgerStory { name: "tcp/native", c_source: None, seeds: 16 },
    LedgerStory { name: "tcp/linked", c_source: None, seeds: 24 },
    LedgerStory { name: "raft", c_source: Some("src/kv.c"), seeds: 16 },
    LedgerStory { name: "followers", c_source: Some("store.c"), seeds: 16 },
];

/// The parts of `fuzz --json` that the ledger needs.
#[derive(Deserialize)]
struct Campaign {
    stories: [Tally; 1],
}

#[derive(Deserialize)]
struct Tally {
    costs: BTreeMap<String, BTreeMap<String, u64>>,
}

/// Measures the stories with the program `stormglass-search`, and compares them with the ledger.
pub(crate) fn check(program: &Path) -> Result<(), String> {
    let measured = measure(program)?;
    print!("{measured}");
    let problems = growth(&recorded()?, &measured)?;
    if problems.is_empty() {
        return Ok(());
    }
    Err(format!(
        "seeds cost more than {LEDGER} allows:\n{}\nIf that is intended, run `cargo xtask costs --ledger`, and say in \
         the commit what it buys.",
        problems.join("\n")
    ))
}

pub(super) fn rewrite(program: &Path) -> Result<(), String> {
    let measured = measure(program)?;
    print!("{measured}");
    for problem in growth(&recorded()?, &measured)? {
        println!("{problem}");
    }
    program::write(&root().join(LEDGER), &measured)
}

fn recorded() -> Result<String, String> {
    fs::read_to_string(root().join(LEDGER)).map_err(|error| format!("{LEDGER}: {error}"))
}

/// Returns the text of a ledger with the present costs.
fn measure(program: &Path) -> Result<String, String> {
    let mut text = format!("{HEADER}# story\tphase\t{}\n", COLUMNS.join("\t"));
    for story in &STORIES {
        let costs = story.run(program).map_err(|error| format!("{}: {error}", story.name))?.costs;
        for phase in PHASES {
            // A story without a storm has only a start.
            let Some(counts) = costs.get(phase) else { continue };
            let counts = COLUMNS.map(|column| counts[column].to_string()).join("\t");
            text += &format!("{}\t{phase}\t{counts}\n", story.name);
        }
    }
    Ok(text)
}

impl LedgerStory {
    fn run(&self, program: &Path) -> Result<Tally, Box<dyn std::error::Error>> {
        let folder = target_directory().join("ledger");
        _ = fs::remove_dir_all(&folder);
        fs::create_dir_all(&folder)?;
        let mut story = self.name;
        if let Some(source) = self.c_source.map(Path::new) {
            let sources = root().join("scenarios/external/search").join(self.name);
            story = "story.toml";
            fs::copy(sources.join(story), folder.join(story))?;
            let mut compiler = Command::new("cc");
            compiler.args(["-O1", "-w", "-static", "-pthread", "-o"]).args(source.file_stem());
            stdout(compiler.arg(sources.join(source)).current_dir(&folder))?;
        }
        let mut fuzz = Command::new(fs::canonicalize(program)?);
        fuzz.args(["fuzz", story, "--from=1", &format!("--seeds={}", self.seeds), "--json=-"]);
        let Campaign { stories: [tally] } = serde_json::from_str(&stdout(fuzz.current_dir(&folder))?)?;
        Ok(tally)
    }
}

/// Describes each count that has grown by a tenth or more, or that only one side has.
fn growth(recorded: &str, measured: &str) -> Result<Vec<String>, String> {
    let mut recorded = parse(recorded)?;
    let mut problems = Vec::new();
    for (name, count) in parse(measured)? {
        match recorded.remove(&name) {
            Some(old) if count <= old || (count - old) * 10 < old => {}
            Some(old) => problems.push(format!("{name} grew from {old} to {count}")),
            None => problems.push(format!("{name} was not recorded")),
        }
    }
    problems.extend(recorded.keys().map(|name| format!("{name} was not measured")));
    Ok(problems)
}

fn parse(ledger: &str) -> Result<BTreeMap<String, u64>, String> {
    let mut counts = BTreeMap::new();
    for line in ledger.lines().filter(|line| !line.starts_with('#')) {
        let invalid = || format!("{LEDGER}: invalid line: {line}");
        let fields: Vec<&str> = line.split('\t').collect();
        let [story, phase, values @ ..] = &fields[..] else { return Err(invalid()) };
        for (column, value) in COLUMNS.iter().zip(values) {
            counts.insert(format!("{story}, {phase}: {column}"), value.parse().map_err(|_| invalid())?);
        }
    }
    Ok(counts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tenth_more_fails_and_so_does_a_missing_count() {
        let problems = |counts: &str| growth("a\tstorm\t100\t0", &format!("a\tstorm\t{counts}")).unwrap();
        assert!(problems("109\t0").is_empty() && problems("7\t0").is_empty());
        assert_eq!(problems("110\t0"), ["a, storm: events grew from 100 to 110"]);
        assert_eq!(problems("100\t1"), ["a, storm: system_calls grew from 0 to 1"]);
        assert_eq!(problems("100"), ["a, storm: system_calls was not measured"]);
        assert_eq!(problems("100\t0\t0"), ["a, storm: restarts was not recorded"]);
    }
}
