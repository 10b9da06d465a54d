//! `stormglass demo`: tests the main systems, then finds, shrinks and replays a planted bug, and checks its history.

use std::process::Command;

use clap::Args;
use owo_colors::OwoColorize;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use stormglass_harness::internal::{
    CommandError, CommandResult, RunResult, Tested, command_line, failure_headline, os, print_line, search,
    shell_word,
};
use stormglass_harness::{Story, Verdict};

struct Campaign {
    story: &'static str,
    /// What its successful operations are.
    work: &'static str,
}

/// The stories that the demo runs before it plants a bug. Those not in this build are skipped.
const CAMPAIGNS: [Campaign; 3] = [
    Campaign { story: "mapreduce/swarm", work: "map and reduce tasks" },
    Campaign { story: "raft/swarm", work: "appends and reads" },
    Campaign { story: "shardkv/swarm", work: "reads and writes" },
];

struct PlantedBug {
    story: &'static str,
    name: &'static str,
    /// The model of the story's history.
    model: &'static str,
    description: &'static str,
}

/// The demo plants the first of these bugs whose story is in the build.
const BUGS: [PlantedBug; 2] = [
    PlantedBug {
        story: "raft/generic",
        name: "reads-without-quorum",
        model: "list",
        description: "a Raft leader answers reads without confirming that it is still the leader",
    },
    PlantedBug {
        story: "kv/full_queue",
        name: "refuses-when-full",
        model: "versioned-kv",
        description: "a server gives a wrong answer when its queue is full",
    },
];

/// The number of seeds after which the search for the planted bug gives up.
const SEARCH_SEEDS: u64 = 2000;

/// The number of columns of the output.
const WIDTH: usize = 100;

#[derive(Args)]
pub(crate) struct Demo {
    /// Number of seeds to run for each system before the bug is planted
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,
    /// Folder for the finding, its history and the HTML report
    #[arg(long, value_name = "DIR", default_value = "findings")]
    findings: String,
}

/// The parts of `fuzz --json` that the demo prints.
#[derive(Deserialize)]
struct Fuzzed {
    stories: [Tally; 1],
}

#[derive(Deserialize)]
struct Tally {
    holds: u64,
    tested: Tested,
}

/// The part of `replay --json` that identifies the run.
#[derive(Deserialize)]
struct Replayed {
    digest: String,
}

impl Demo {
    pub(crate) fn execute(self, stories: &[Story]) -> CommandResult {
        let named = |name: &str| stories.iter().find(|story| story.name() == name);
        let bug = BUGS.iter().find_map(|bug| Some((bug, named(bug.story)?)));
        let (bug, story) =
            bug.ok_or_else(|| CommandError::usage("the demo needs the built-in system `raft` or `kv`"))?;
        let mut campaigns = Vec::from_iter(CAMPAIGNS.into_iter().filter(|it| named(it.story).is_some()));
        if campaigns.is_empty() {
            campaigns.push(Campaign { story: "kv/swarm_durable", work: "reads and writes" });
        }
        std::fs::create_dir_all(&self.findings)
            .map_err(|error| CommandError::usage(format!("--findings {}: {error}", self.findings)))?;

        heading(
            "1. Test the systems. Each seed injects different faults of the network, machines and disks",
        )?;
        for campaign in campaigns {
            self.fuzz(&campaign, named(campaign.story).map_or("", Story::claim))?;
        }
        heading(&format!("\n2. Plant a bug: {}", bug.description))?;
        let failure = search(story, Some(bug.name), SEARCH_SEEDS)?.failure.ok_or_else(|| {
            CommandError::Internal(format!("{SEARCH_SEEDS} seeds did not find the bug {}", bug.name))
        })?;
        print_line(&format!("  Seed {} is the first to fail: {}", failure.seed, failure_headline(&failure)))?;
        self.investigate(bug, &failure)?;
        Ok(0)
    }

    fn fuzz(&self, Campaign { story, work }: &Campaign, claim: &str) -> Result<(), CommandError> {
        let command = ["fuzz", story, "--from", "0", "--seeds", &self.seeds.to_string()];
        // The environment of a CI job could select a shard.
        let printed =
            show(&command, &["--findings", &self.findings, "--json", "-", "--shard", "1/1"], Verdict::Holds)?;
        let Fuzzed { stories: [Tally { holds, tested }] } = parse(&printed)?;
        let (during, faults) = (tested.during_storm.ok, tested.faults.values().sum::<u64>());
        print_wrapped(&format!(
            "  {claim}.\n  That holds in {holds} runs. {during} {work} completed during {faults} faults, with {} restarts.",
            tested.restarts
        ))
    }

    fn investigate(&self, bug: &PlantedBug, failure: &RunResult) -> Result<(), CommandError> {
        let [finding, history, report, trace] =
            ["json", "jsonl", "html", "trace.jsonl"].map(|it| format!("{}/demo.{it}", self.findings));
        let (seed, verdict) = (format!("{}:{}:{}", bug.story, failure.seed, bug.name), failure.verdict);

        heading("\n3. Replay it by its seed")?;
        let Replayed { digest } = parse(&show(&["replay", &seed], &["--json", "--trace", &trace], verdict)?)?;
        if u64::from_str_radix(digest.trim_start_matches("0x"), 16).ok() != failure.digest {
            return Err(CommandError::Internal(format!("the replay of {seed} is another run")));
        }
        print_line(&format!(
            "  A new process repeats all {} events: the digest is {digest} again.",
            failure.events
        ))?;

        heading("\n4. Shrink it to the faults and operations that it needs")?;
        let shrunk = show(&["shrink", &seed, "-o", &finding], &[], verdict)?;
        // The next step prints the failure itself.
        print_wrapped(&shrunk[shrunk.find("  before:").unwrap_or(0)..])?;

        heading(
            "\n5. Export all that the clients saw, with their first reads, and check it without the simulator",
        )?;
        show(&["replay", &finding, "--history", &history], &["--html", &report, "--trace", &trace], verdict)?;
        print_wrapped(&show(&["check", &history, "--model", bug.model], &[], verdict)?)?;
        Ok(print_line(&format!(
            "\nThe bug was found, shrunk and replayed. Open {} to see the whole run.",
            report.bold()
        ))?)
    }
}

fn heading(title: &str) -> std::io::Result<()> {
    print_line(&title.bold().to_string())
}

/// Prints text wrapped to [`WIDTH`] columns. Events, which begin with their time in brackets, are truncated instead.
fn print_wrapped(text: &str) -> Result<(), CommandError> {
    for line in text.lines() {
        let mut row = String::new();
        for word in line.split_inclusive(' ') {
            if row.chars().count() + word.chars().count() >= WIDTH {
                if line.starts_with("    [") {
                    row.push('…');
                    break;
                }
                print_line(row.trim_end())?;
                row = " ".repeat(line.len() - line.trim_start().len() + 2);
            }
            row.push_str(word);
        }
        print_line(&row)?;
    }
    Ok(())
}

fn parse<T: DeserializeOwned>(json: &str) -> Result<T, CommandError> {
    serde_json::from_str(json)
        .map_err(|error| CommandError::Internal(format!("an unreadable result: {error}")))
}

/// Prints a command of this program, runs it with these further options for its output, and returns what it printed.
fn show(arguments: &[&str], output_options: &[&str], expected: Verdict) -> Result<String, CommandError> {
    let line = command_line(&Vec::from_iter(arguments.iter().map(|word| shell_word(word))).join(" "));
    print_line(&format!("$ {line}").cyan().to_string())?;
    let mut command = Command::new(std::env::current_exe()?);
    os::pass_program_name(&mut command);
    let output = command.args(arguments).args(output_options).output()?;
    if output.status.code() != Some(expected.exit_code().into()) {
        let printed = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
        return Err(CommandError::Internal(format!("`{line}` ended with {}\n{printed}", output.status)));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
