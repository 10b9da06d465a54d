//! The command line: that of the harness, and one subcommand for each front end.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{ArgMatches, CommandFactory, FromArgMatches, Subcommand};
use serde::Deserialize;
use stormglass_harness::Story;
use stormglass_harness::internal::{
    Catalog, CommandError, CommandResult, EXEC, Harness, Hashes, Recipe, RunRequest, StoryDefinition,
    StoryLoader, exit_code, names_story_file, parse, parse_as, parse_words, print_json, printable, recording,
};

use crate::{bundle, cargo, confirm, exec, generate, init, inspect, maelstrom, story_file};

#[derive(Subcommand)]
enum Command {
    /// Write a first story for the application in a folder
    Init(init::Init),
    /// Print shell completions, the man page, or the JSON Schema of story files
    Generate(generate::Generate),
    /// Run one program under many seeds, in virtual time, and print the failing seeds
    Exec(Box<exec::Exec>),
    /// Check recorded histories, for linearizability or other consistency levels
    Check(Box<stormglass_check::Check>),
    /// Run a story's workload against a real cluster, write the history and check it
    Record(Box<story_file::Record>),
    /// Stop a run at a given time, and run a command on a node or copy its files
    Inspect(Box<inspect::Inspect>),
    /// Repeat a failure on the real kernel, and count how often it recurs
    Confirm(Box<confirm::Confirm>),
    /// Run a finding once on the real kernel, on behalf of `confirm`
    #[command(hide = true)]
    ConfirmRun,
    /// Pack a finding with its programs and files for another host, or list a bundle
    Bundle(Box<bundle::Bundle>),
    /// Print a Compose file as Stormglass reads it, or list its unsupported settings
    Compose {
        /// The Compose file, or a story file that names one. Its images are not needed
        file: PathBuf,
    },
    /// Test nodes that are written for Maelstrom, in virtual time
    Maelstrom(maelstrom::Maelstrom),
    /// Run cargo so that threads can be preempted at each atomic operation
    Cargo(cargo::Cargo),
    /// Run rustc for `cargo`
    #[command(hide = true)]
    Rustc(cargo::Rustc),
}

/// Makes the stories of files and of `exec`.
struct Executables;

impl StoryLoader for Executables {
    fn file(&self, path: &str) -> Result<&'static StoryDefinition, String> {
        if exec::saved::is_command(path) {
            return Ok(Box::leak(Box::new(
                exec::saved::story_of(&Recipe::of_seed(path, 0, None).request())?.into(),
            )));
        }
        Ok(story_file::story(path)?)
    }

    fn hashes(&self, path: &str) -> Option<&'static Hashes> {
        story_file::hashes(path)
    }

    fn installed(&self, path: &str) -> Vec<String> {
        story_file::installed(path)
    }

    fn advice(&self, path: &str) -> Option<String> {
        exec::saved::advice(path)
    }

    fn unpack(&self, bundle: &Path, folder: &Path) -> Result<PathBuf, String> {
        bundle::unpack(bundle, folder)
    }

    fn line_reader(&self) -> stormglass_harness::internal::coverage::LineReader {
        crate::stack::line_table::read
    }

    fn story_of(&self, request: &RunRequest) -> Option<Result<StoryDefinition, String>> {
        if let Some(command) = &request.recipe.command {
            let command = exec::story::Command::deserialize(command).map_err(|error| error.to_string());
            return Some(command.map(|command| command.story(EXEC, request).into()));
        }
        if exec::saved::is_command(&request.recipe.story) {
            return Some(exec::saved::story_of(request).map(Into::into));
        }
        names_story_file(&request.recipe.story).then(|| story_file::story_of(request).map(Into::into))
    }
}

/// Returns the definition of the command line.
pub fn command_line() -> clap::Command {
    Command::augment_subcommands(Harness::command())
}

/// Parses the command line if it is that of `check` or of a worker. They start often, and defining all other
/// subcommands would take longer than a small check.
pub fn parse_frequent(name: &str) -> Option<ArgMatches> {
    parse_as(match name {
        "check" => <stormglass_check::Check as clap::Args>::augment_args(clap::Command::new("check")),
        "worker" => Harness::worker(),
        _ => return None,
    })
}

/// Runs the subcommand that clap has parsed.
pub fn execute(matches: &ArgMatches, stories: Vec<Story>) -> CommandResult {
    let result =
        dispatch(matches, &Catalog::new(stories).with(&Executables).with_debug_server(crate::debug::serve));
    recording::end();
    result
}

fn dispatch(matches: &ArgMatches, stories: &Catalog) -> CommandResult {
    if !matches.subcommand_name().is_some_and(Command::has_subcommand) {
        return Harness::execute(matches, stories);
    }
    match Command::from_arg_matches(matches).map_err(|error| CommandError::usage(error.to_string()))? {
        Command::Init(init) => init.execute(),
        Command::Generate(generate) => generate.execute(command_line()),
        Command::Exec(exec) => exec.execute(stories),
        Command::Inspect(inspect) => inspect.execute(stories),
        Command::Confirm(confirm) => confirm.execute(stories),
        Command::ConfirmRun => confirm::serve(),
        Command::Bundle(bundle) => bundle.execute(stories),
        Command::Check(check) => check.execute(),
        Command::Record(record) => record.execute(),
        Command::Compose { file } => {
            print_json(
                &story_file::describe_compose(&file).map_err(|why| CommandError::usage(printable(&why)))?,
            )?;
            Ok(0)
        }
        Command::Maelstrom(maelstrom) => maelstrom.execute(),
        Command::Cargo(cargo) => cargo.execute(),
        Command::Rustc(rustc) => rustc.execute(),
    }
}

/// Runs the command line over a crate's own stories. It is the body of a `main`:
///
/// ```no_run
/// # mod stormglass { pub use {stormglass_harness::*, stormglass_frontends::cli}; }
/// use stormglass::{Stage, Story};
///
/// fn main() -> std::process::ExitCode {
///     let story = Story::new("mine/nothing_breaks", "nothing breaks", |_stage: Stage| async {});
///     stormglass::cli(vec![story])
/// }
/// ```
pub fn cli(stories: Vec<Story>) -> ExitCode {
    exit_code(parse(command_line()).map_or_else(Ok, |matches| execute(&matches, stories)))
}

/// Runs a command line of a test program.
pub fn test_command(stories: Vec<Story>, arguments: &[OsString]) -> CommandResult {
    parse_words(command_line(), arguments).map_or_else(Ok, |matches| execute(&matches, stories))
}
