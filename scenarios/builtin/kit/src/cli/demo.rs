//! `stormglass demo`: tests the main systems, then finds, shrinks and replays a planted bug.

use std::process::Command;

use clap::Args;
use owo_colors::OwoColorize;
use stormglass_harness::Story;
use stormglass_harness::internal::{
    CommandError, CommandResult, Stopwatch, command_line, failure_headline, os, print_line, search,
    shell_word, span,
};

/// The stories that the demo runs before it plants a bug. Those not in this build are skipped.
const CAMPAIGNS: [&str; 3] = ["mapreduce/swarm", "raft/swarm", "shardkv/swarm"];

struct PlantedBug {
    story: &'static str,
    name: &'static str,
    description: &'static str,
}

/// The demo plants the first of these bugs whose story is in the build.
const BUGS: [PlantedBug; 2] = [
    PlantedBug {
        story: "raft/old_leader_returns",
        name: "reads-without-quorum",
        description: "With this bug, a Raft leader answers reads without confirming that it is still the leader.",
    },
    PlantedBug {
        story: "kv/two_lock_holders",
        name: "maybe-takes-lock",
        description: "With this bug, a client assumes that it holds a lock after a write whose outcome is unknown.",
    },
];

/// The number of seeds after which the search for the planted bug gives up.
const SEARCH_SEEDS: u64 = 2000;

#[derive(Args)]
pub(crate) struct Demo {
    /// Number of seeds to run for each system before the bug is planted
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,
    /// Folder for the finding, its trace and the HTML report
    #[arg(long, value_name = "DIR", default_value = "findings")]
    findings: String,
}

impl Demo {
    pub(crate) fn execute(self, stories: &[Story]) -> CommandResult {
        let named = |name: &str| stories.iter().find(|story| story.name() == name);
        let bug = BUGS.iter().find_map(|bug| Some((bug, named(bug.story)?)));
        let (bug, story) =
            bug.ok_or_else(|| CommandError::usage("the demo needs the built-in system `raft` or `kv`"))?;
        let mut campaigns: Vec<&Story> = CAMPAIGNS.into_iter().filter_map(named).collect();
        if campaigns.is_empty() {
            campaigns.push(story);
        }

        heading(
            "1. Test the systems",
            "Each seed injects different faults, and the result of every run is checked.",
        )?;
        let seeds = self.seeds.to_string();
        for story in campaigns {
            print_line(&format!("\nClaim: {}.", story.claim()))?;
            let code = show(&[
                "fuzz",
                story.name(),
                "--from",
                "0",
                "--seeds",
                &seeds,
                "--findings",
                &self.findings,
            ])?;
            if code != 0 {
                return Ok(code);
            }
        }
        self.investigate(story, bug)
    }

    fn investigate(&self, story: &Story, bug: &PlantedBug) -> CommandResult {
        heading("2. Plant a bug and find it", bug.description)?;
        let clock = Stopwatch::start();
        let failure = search(story, Some(bug.name), SEARCH_SEEDS)?.failure.ok_or_else(|| {
            CommandError::Internal(format!("{SEARCH_SEEDS} seeds did not find the bug {}", bug.name))
        })?;
        let took = span(clock.elapsed());
        print_line(&format!("Seed {} fails, found in {took}: {}", failure.seed, failure_headline(&failure)))?;

        let finding = format!("{}/demo.json", self.findings);
        let report = format!("{}/demo.html", self.findings);
        let reproduce = |arguments: &[&str]| match show(arguments)? {
            code if code == failure.verdict.exit_code() => Ok(()),
            code => Err(CommandError::Internal(format!("`{}` ended with exit code {code}", arguments[0]))),
        };
        heading(
            "3. Shrink the failure",
            "Shrinking removes every fault and operation that the failure does not need.",
        )?;
        std::fs::create_dir_all(&self.findings)?;
        let run = format!("{}:{}:{}", bug.story, failure.seed, bug.name);
        reproduce(&["shrink", &run, "--output", &finding])?;
        heading("4. Replay it", "The saved finding repeats exactly the same run in a new process.")?;
        reproduce(&["replay", &finding, "--html", &report])?;

        print_line(&format!(
            "\nThe planted bug was found, shrunk and replayed. Open {} in a browser to see how it happened.\n\
             To list the other stories and their planted bugs, run: {}",
            report.bold(),
            command_line("list")
        ))?;
        Ok(0)
    }
}

fn heading(title: &str, explanation: &str) -> std::io::Result<()> {
    print_line(&format!("\n{}\n{explanation}", title.bold()))
}

/// Prints a command line of this program, runs it as a user would, and returns its exit code.
fn show(arguments: &[&str]) -> CommandResult {
    let words = Vec::from_iter(arguments.iter().map(|word| shell_word(word)));
    print_line(&format!("$ {}", command_line(&words.join(" "))).cyan().to_string())?;
    let mut command = Command::new(std::env::current_exe()?);
    os::pass_program_name(&mut command);
    let status = command.args(arguments).status()?;
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    code.ok_or_else(|| CommandError::Internal(format!("`{}` ended with {status}", arguments[0])))
}
