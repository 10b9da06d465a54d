//! The command line: one file per subcommand.

pub(crate) mod args;
mod bugs;
mod campaign_pages;
pub(crate) mod confirm;
mod debug;
mod debug_files;
pub(crate) mod debug_info;
mod determinism;
mod explain;
mod explore;
pub(crate) mod failure;
mod fix;
pub(crate) mod fuzz;
mod guess;
mod help;
mod history;
pub(crate) mod html;
mod list;
mod merge;
mod missing_inputs;
mod mutants;
pub(crate) mod output;
mod pcap;
pub(crate) mod programs;
pub(crate) mod progress;
pub(crate) mod publish;
mod rehearse;
mod replay;
mod run;
mod run_name;
pub(crate) mod run_text;
pub(crate) mod search;
pub(crate) mod second_run;
mod select;
mod shrink;
pub(crate) mod single_run;
pub(crate) mod subject;
mod sweep;
mod synonyms;
mod trace_diff;

use std::ffi::OsString;

use clap::{ArgMatches, CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::Story;
use crate::campaign::{Limits, serve};
use crate::run::Catalog;
use crate::support::exit::USAGE;
use crate::support::{CommandError, CommandResult, print_note};

const EXIT_CODES: &str = "Exit codes: 0 passed, 1 safety violated, 2 liveness violated, 3 undecided, 64 invalid input,\n\
                          70 internal error. `COMMAND -h` shows the common options, and `COMMAND --help` all of them.";

const ABOUT: &str =
    "Runs distributed systems in a simulator, with faults chosen from a seed, and checks their behaviour";

/// A command line with one of the subcommands that work with any crate's stories.
#[derive(Parser)]
#[command(name = "stormglass", version, about = ABOUT, long_about = None, after_help = EXIT_CODES)]
pub struct Harness {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// List the stories and their planted bugs
    List(list::ListCommand),
    /// Try each part of a test without faults, and show what the system answers
    Rehearse(rehearse::RehearseCommand),
    /// Run a story once
    Run(run::RunCommand),
    /// Run many seeds on all cores, and save each failure as a finding
    Fuzz(Box<fuzz::FuzzCommand>),
    /// Merge the results of a campaign that ran in parts
    Merge(merge::MergeCommand),
    /// Repeat a seed or a finding; after a code change, verify the fix
    Replay(replay::ReplayCommand),
    /// Reduce a failed run to the smallest one that fails in the same way
    Shrink(shrink::ShrinkCommand),
    /// Find the random decision after which a failure became likely
    Explain(explain::ExplainCommand),
    /// Repeat a run under gdb, or write core files of its executables
    Debug(debug::DebugCommand),
    /// Run a small story in every order of its events
    Explore(explore::ExploreCommand),
    /// Switch on each planted bug, and count the seeds until its story catches it
    Bugs(bugs::BugsCommand),
    /// Mutate the code under test, and list the mutants that no story notices
    Mutants(mutants::MutantsCommand),
    /// Run each seed twice, in two processes, and show the first event that differs
    Determinism(determinism::DeterminismCommand),
    /// Run seeds for a parent process
    #[command(hide = true)]
    Worker(Limits),
}

impl Harness {
    /// Returns the definition of the subcommand `worker` alone.
    pub fn worker() -> clap::Command {
        <Limits as clap::Args>::augment_args(clap::Command::new("worker"))
    }

    /// Runs the subcommand that clap has parsed.
    pub fn execute(matches: &ArgMatches, stories: &Catalog) -> CommandResult {
        let harness =
            Harness::from_arg_matches(matches).map_err(|error| CommandError::usage(error.to_string()))?;
        match harness.command {
            Command::List(list) => list.execute(stories),
            Command::Run(run) => run.execute(stories),
            Command::Fuzz(fuzz) => fuzz.execute(stories),
            Command::Merge(merge) => merge.execute(stories),
            Command::Replay(replay) => replay.execute(stories),
            Command::Shrink(shrink) => shrink.execute(stories),
            Command::Explain(explain) => explain.execute(stories),
            Command::Debug(debug) => debug.execute(stories),
            Command::Explore(explore) => explore.execute(stories),
            Command::Rehearse(rehearse) => rehearse.execute(stories),
            Command::Bugs(bugs) => bugs.execute(stories),
            Command::Mutants(mutants) => mutants.execute(stories),
            Command::Determinism(determinism) => determinism.execute(stories),
            Command::Worker(limits) => serve(stories, limits),
        }
    }
}

/// Runs a command line of a test program that has no front ends.
pub fn test_command(stories: Vec<Story>, arguments: &[OsString]) -> CommandResult {
    match parse_words(Harness::command(), arguments) {
        Ok(matches) => Harness::execute(&matches, &Catalog::new(stories)),
        Err(exit_code) => Ok(exit_code),
    }
}

/// Parses these arguments, as [`parse`] does those of the process.
pub fn parse_words(command: clap::Command, arguments: &[OsString]) -> Result<ArgMatches, u8> {
    parse_all(command.no_binary_name(true), None, arguments.to_vec())
}

/// Parses the command line. If clap has printed a message instead, returns the exit code.
pub fn parse(command: clap::Command) -> Result<ArgMatches, u8> {
    let mut words = crate::support::os::arguments();
    let program = words.next();
    parse_all(command, program, words.collect())
}

/// Parses the command line with this one subcommand. Returns `None` if there is anything to print, for which
/// [`parse`] needs all subcommands.
pub fn parse_as(subcommand: clap::Command) -> Option<ArgMatches> {
    let words = Vec::from_iter(crate::support::os::arguments());
    guess::remember(words.get(1..)?);
    clap::Command::new("stormglass").subcommand(subcommand).try_get_matches_from(words).ok()
}

/// Parses the `words` after the program's name. For a likely mistake, suggests a correction in place of clap's error.
fn parse_all(root: clap::Command, program: Option<OsString>, words: Vec<OsString>) -> Result<ArgMatches, u8> {
    guess::remember(&words);
    let mut command = help::grouped(root);
    let error = match command.try_get_matches_from_mut(program.into_iter().chain(help::forwarded(words))) {
        Ok(matches) => {
            guess::warn_of_false_friends();
            return Ok(matches);
        }
        Err(error) => error,
    };
    if let Some(text) = guess::correction(&command, &error) {
        print_note(text);
        return Err(USAGE);
    }
    // The stream may be closed. For clap, `--help` and `--version` are errors too, but go to stdout.
    _ = error.print();
    Err(if error.use_stderr() { USAGE } else { 0 })
}
