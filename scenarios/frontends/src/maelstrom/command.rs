//! `stormglass maelstrom`: tests of nodes that are written for Maelstrom. This file parses and prints; the test itself is
//! [`crate::maelstrom`].

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Arg, Args, CommandFactory, Parser, Subcommand};
use stormglass_harness::internal::{
    Catalog, CommandError, CommandResult, FailureSignature, FileKind, FuzzCommand, Harness, HtmlReport,
    Limits, Recipe, ReportOptions, Workers, describe, output_file, parse_seed, print_line, print_note,
    printable, run_one, run_with_trace, set_prefix, write_page,
};
use stormglass_harness::{Story, Verdict};
use stormglass_sim::Seed;

use super::settings::Settings;
use super::store::Store;
use super::story::story;

const INVALID: u8 = 1;
const UNKNOWN: u8 = 2;
const USAGE: u8 = 254;
const CRASHED: u8 = 255;

const EXIT_CODES: &str = "Exit codes of `test` are Maelstrom's: 0 valid, 1 invalid, 2 unknown, 254 invalid arguments, 255 a \
                          node that ended or did not answer init, or an error of Stormglass itself.";

/// The words after `maelstrom`. They are parsed apart, because their errors have another exit code.
#[derive(Args)]
#[command(disable_help_flag = true)]
pub(crate) struct Maelstrom {
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    words: Vec<OsString>,
}

/// Test nodes that are written for Maelstrom, in virtual time
#[derive(Parser)]
#[command(no_binary_name = true, bin_name = "stormglass maelstrom", after_help = EXIT_CODES)]
struct Line {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Run a workload against the nodes, and check its history
    #[command(after_help = EXIT_CODES, args_override_self = true, mut_args = with_long_timeout)]
    Test(Box<Test>),
    /// Run replay, shrink, explain, determinism or fuzz on an earlier test
    With {
        /// The folder of the test, such as store/latest
        folder: PathBuf,
        /// The command and its arguments
        #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
        command: Vec<OsString>,
    },
}

#[derive(Args)]
struct Test {
    #[command(flatten)]
    settings: Settings,
    /// Seed, or the first of --seeds [default: random]
    #[arg(long, alias = "from", value_parser = parse_seed)]
    seed: Option<u64>,
    /// Number of runs, on all cores. The first one leaves its files, and -v prints its figures
    #[arg(long, visible_alias = "test-count", value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    seeds: Option<u64>,
    /// Number of worker processes [default: number of cores]
    #[arg(long, short, value_name = "J", requires = "seeds", value_parser = clap::value_parser!(u64).range(1..))]
    #[arg(help_heading = "Resources")]
    jobs: Option<u64>,
    /// Write an HTML report of the run to FILE
    #[arg(long, value_name = "FILE", conflicts_with = "seeds", value_parser = output_file(FileKind::Html), help_heading = "Output")]
    #[arg(conflicts_with_all = ReportOptions::FILES)]
    html: Option<PathBuf>,
    /// Folder in which each test gets a subfolder for its files
    #[arg(long, value_name = "DIR", default_value = "store", help_heading = "Output")]
    store: PathBuf,
    /// Print each node's standard error after the run
    #[arg(long, help_heading = "Output")]
    log_stderr: bool,
    /// Print the messages that were sent
    #[arg(long, help_heading = "Output", hide_short_help = true)]
    log_net_send: bool,
    /// Print the messages that were received
    #[arg(long, help_heading = "Output", hide_short_help = true)]
    log_net_recv: bool,
    #[command(flatten)]
    reports: ReportOptions,
    #[command(flatten)]
    limits: Limits,
}

impl Maelstrom {
    pub(crate) fn execute(self) -> CommandResult {
        if let Some(word) = mistyped_flag(&self.words) {
            print_note(format!(
                "{word:?} begins with a typographic dash or a space: type flags with plain hyphens. Arguments of the \
                 program may follow after --"
            ));
            return Ok(USAGE);
        }
        let command = match Line::try_parse_from(self.words) {
            Ok(line) => line.command,
            Err(error) => {
                // A closed stream cannot take the message.
                _ = error.print();
                return Ok(if error.use_stderr() { USAGE } else { 0 });
            }
        };
        match command {
            Command::With { folder, command } => {
                harness(&enter(Store::open(&folder).map_err(CommandError::Usage)?), command)
            }
            Command::Test(test) => {
                let (code, text) = match test.execute() {
                    Err(CommandError::Usage(text)) => (USAGE, text),
                    Err(CommandError::Internal(text)) => (CRASHED, text),
                    other => return other,
                };
                print_note(text);
                Ok(code)
            }
        }
    }
}

/// Returns a word that looks like a flag, and would be taken for an argument of the program.
fn mistyped_flag(words: &[OsString]) -> Option<&str> {
    let is_dash =
        |c| matches!(c, '-' | '\u{2010}'..='\u{2015}' | '\u{2212}' | '\u{fe58}' | '\u{fe63}' | '\u{ff0d}');
    let is_blank = |c: char| c.is_whitespace() || matches!(c, '\u{ad}' | '\u{200b}' | '\u{feff}');
    let mut own = words.iter().filter_map(|word| word.to_str()).take_while(|word| *word != "--");
    own.find(|word| !word.starts_with('-') && word.trim_start_matches(is_blank).starts_with(is_dash))
}

/// Raises the default of `--cpu-limit`: 25 interpreters may need minutes. A node that hangs is noticed without it.
fn with_long_timeout(argument: Arg) -> Arg {
    if argument.get_id() == "timeout" { Limits::with_default_timeout(argument, "1h") } else { argument }
}

/// Returns the story of a test, and makes worker processes and printed commands refer to it.
fn enter(store: Store) -> Story {
    set_prefix(vec!["maelstrom".into(), "with".into(), store.folder.clone().into()]);
    story(store)
}

/// Runs a command of the harness on the story.
fn harness(story: &Story, words: Vec<OsString>) -> CommandResult {
    let command = Harness::command().mut_subcommands(|command| command.mut_args(with_long_timeout));
    match command.no_binary_name(true).try_get_matches_from(words) {
        Ok(matches) => Harness::execute(
            &matches,
            &Catalog::new(vec![story.clone()]).with_debug_server(crate::debug::serve),
        ),
        Err(error) if error.use_stderr() => Err(CommandError::usage(error.to_string())),
        Err(help) => Ok(help.print().map(|()| 0)?),
    }
}

impl Test {
    fn execute(&self) -> CommandResult {
        let settings =
            self.settings.clone().inheriting().and_then(Settings::resolved).map_err(CommandError::Usage)?;
        if !settings.args.is_empty() {
            // In `--nemesis partition crash` the second word is one of these.
            print_line(&format!("arguments of the program: {:?}", settings.args))?;
        }
        let seed = self.seed.unwrap_or_else(|| Seed::fresh().0);
        let store = Store::create(&self.store, settings, seed)
            .map_err(|error| CommandError::usage(format!("--store {}: {error}", self.store.display())))?;
        let story = enter(store.clone());
        match self.seeds.or(self.reports.has_files().then_some(1)) {
            Some(seeds) => self.campaign(&store, &story, seed, seeds),
            None => self.once(&store, &story, seed),
        }
    }

    fn once(&self, store: &Store, story: &Story, seed: u64) -> CommandResult {
        let recipe = Recipe::of_seed(story.name(), seed, None);
        let (outcome, trace) = match &self.html {
            Some(_) => run_with_trace(recipe.request(), self.limits, None)?,
            None => (run_one(recipe, self.limits)?, None),
        };
        self.show(store, seed)?;
        print_line(describe(&outcome, &outcome.reference()).trim_end())?;
        if let Some(path) = &self.html {
            let page = HtmlReport { outcome: Some(&outcome), ..Default::default() };
            write_page(path, std::slice::from_ref(story), &outcome.reference(), trace.as_deref(), page)?;
        }
        let has_crashed = outcome.failures.iter().any(|failure| {
            matches!(
                failure.identity,
                FailureSignature::Exit { .. }
                    | FailureSignature::Signal { .. }
                    | FailureSignature::NotInitialized
            )
        });
        Ok(match outcome.verdict {
            Verdict::Holds => 0,
            Verdict::Undecided | Verdict::Excused => UNKNOWN,
            Verdict::Safety | Verdict::Liveness if !has_crashed => INVALID,
            _ => CRASHED,
        })
    }

    fn campaign(&self, store: &Store, story: &Story, seed: u64, seeds: u64) -> CommandResult {
        let workers = Workers::new(self.jobs.map(|jobs| jobs as usize), self.limits);
        let fuzz =
            FuzzCommand::of_seeds(seed, seeds, store.folder.join("findings"), self.reports.clone(), workers);
        let code = fuzz.execute(&Catalog::new(vec![story.clone()]))?;
        self.show(store, seed)?;
        Ok(match code {
            0 => 0,
            1 | 2 => INVALID,
            3 => UNKNOWN,
            _ => CRASHED,
        })
    }

    /// Prints the logs that were asked for, and the figures.
    fn show(&self, store: &Store, seed: u64) -> Result<(), CommandError> {
        for node in store.nodes().iter().filter(|_| self.log_stderr) {
            for line in store.read(&format!("node-logs/{node}.log")).unwrap_or_default().lines() {
                print_line(&format!("{node}: {}", printable(line)))?;
            }
        }
        let messages = (self.log_net_send || self.log_net_recv).then(|| store.read("messages.log")).flatten();
        for line in messages.unwrap_or_default().lines() {
            if if line.starts_with("send") { self.log_net_send } else { self.log_net_recv } {
                print_line(&printable(line))?;
            }
        }
        if let Some(figures) =
            store.read("figures.txt").filter(|_| self.seeds.is_none() || self.reports.verbose)
        {
            let folder = store.folder.join("");
            print_line(&format!("seed {seed}; history, messages and node-logs are in {}", folder.display()))?;
            print_line(figures.trim_end())?;
        }
        Ok(())
    }
}
