//! Checks histories, both for the `stormglass check` command and for simulated runs.
//!
//! A [`CheckSpec`] is built from command-line flags, from a story file's `[check]` table (`table`)
//! or from the header of an export. It reads a history (`source`) and passes it to one of these
//! modules: `objects` checks operations against a model, `transactions` checks isolation,
//! `workloads` has Maelstrom's and Jepsen's checks, `program` queries an external model program,
//! and `follow` checks a history that is still being written.
//!
//! For the command, `store` finds the history files, `join` merges them, `recording` adds the evidence in a file of
//! `record`, `supervisor` stops a check that runs out of time or memory, and `result` formats the output.
//! `run` checks the operations that Stormglass has recorded. Verdicts and their sentences come from the checker's
//! `decide`. `printed` parses the JSON lines in which client programs report their operations.

#![expect(missing_docs, reason = "only the front ends use this crate, and clap would print some comments")]

mod announcement;
mod any_model;
mod earlier_state;
mod earlier_values;
mod error;
mod failed_write;
mod follow;
mod help;
mod hints;
mod initial;
mod initial_reads;
mod join;
mod line_process;
mod objects;
mod page;
pub mod printed;
mod program;
pub mod recording;
mod rendered;
mod result;
mod run;
mod source;
mod spec;
mod stage;
mod store;
mod subject;
mod suggestion;
mod supervisor;
mod table;
mod transactions;
mod weakness;
mod workloads;

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use stormglass_checker::workloads::Kind;
use stormglass_harness::Verdict;
use stormglass_harness::internal::history::{BuiltIn, Level, ModelName};
use stormglass_harness::internal::{
    CommandError, CommandResult, FileKind, Stopwatch, USAGE, duration, input_name, is_stdout, junit_xml,
    output_file, print_json_text, print_line, print_note, printable, save, write_output,
};

use self::any_model::AnyModel;

pub use self::error::{CheckError, SpecError, Spelling};

pub use self::line_process::{Deadline, LineProcess};

use self::recording::Opened;
use self::rendered::Rendered;
use self::result::{FileResult, Outcome};
use self::source::Source;
pub use self::spec::CheckSpec;
use self::spec::FailedCas;
use self::stage::Shortage;
use self::store::{History, Test};
use self::supervisor::{Message, supervise};

pub use self::table::CheckTable;

#[derive(Args, Clone)]
#[command(after_help = help::EXAMPLES, after_long_help = help::LINES)]
pub struct Check {
    /// Histories, or store folders of Jepsen or Maelstrom; - reads standard input
    #[arg(value_name = "FILE", required = true, value_parser = input_name)]
    files: Vec<String>,
    #[command(flatten)]
    spec: CheckSpec,
    /// Check the files as parts of one history, which share a clock
    #[arg(long, conflicts_with = "follow", help_heading = help::INPUT)]
    join: bool,
    /// Check each file by itself, even if they look like parts of one history
    #[arg(long, conflicts_with = "join", help_heading = help::INPUT, hide_short_help = true)]
    separately: bool,
    /// Check standard input as it grows, up to the first violation
    #[arg(long, help_heading = help::INPUT)]
    follow: bool,
    /// Real time for each history before the result is "undecided", such as 30s. It lifts the default --budget
    /// for linearizability
    #[arg(long, alias = "timeout", value_name = "DURATION", value_parser = duration, help_heading = help::LIMITS)]
    time: Option<Duration>,
    /// Write the results to FILE as JUnit XML, with one case for each history
    #[arg(long, value_name = "FILE", value_parser = output_file(FileKind::Junit), help_heading = help::OUTPUT)]
    junit: Option<PathBuf>,
    /// Write an HTML report of one history
    #[arg(long, value_name = "FILE", value_parser = output_file(FileKind::Html), help_heading = help::OUTPUT)]
    html: Option<PathBuf>,
    /// Print the results as JSON
    #[arg(long, help_heading = help::OUTPUT)]
    json: bool,
    /// Also name the algorithms that have decided
    #[arg(short, long, help_heading = help::OUTPUT)]
    verbose: bool,
}

impl Check {
    pub fn execute(self) -> CommandResult {
        self.validate()?;
        let histories = self.files.iter().flat_map(|file| store::histories(file, self.spec.subject.workload));
        let histories: Vec<History> = histories.collect();
        let are_separate = !self.join && histories.len() > 1;
        if self.html.is_some() && are_separate {
            return Err(CommandError::usage(
                "--html shows one history; give one FILE, or one run of a store, or add --join",
            ));
        }
        if are_separate && !self.separately && self.spec.look_like_parts(&histories) {
            return Err(CommandError::usage(
                "these files seem to be parts of one history; add --join, or --separately if they are not",
            ));
        }
        let mut worst = Outcome::Checked(Verdict::Holds);
        let mut json = Vec::new();
        let mut cases = Vec::new();
        let mut page = None;
        for files in histories.chunks(if self.join { usize::MAX } else { 1 }) {
            let start = Stopwatch::start();
            let mut result = self.supervised(files, &mut page)?;
            if result.outcome == Outcome::Unreadable {
                print_note(&result.text);
            } else if !self.json {
                print_line(&result.text)?;
            }
            worst = worst.max(result.outcome);
            json.extend(result.json.take());
            cases.push(result.into_case(start.elapsed()));
        }
        if self.json {
            print_json_text(&format!("[{}]", json.join(",")))?;
        }
        if let Some(path) = &self.junit {
            write_output(path, junit_xml(&cases, &[]).as_bytes())
                .map_err(|error| CommandError::of_output("--junit", path, &error))?;
        }
        if let Some((path, page)) = self.html.as_ref().zip(page) {
            save(path, &page)?;
        }
        Ok(worst.exit_code())
    }

    /// Checks one history within the limits of time and memory. `page` receives its HTML report.
    fn supervised(&self, files: &[History], page: &mut Option<String>) -> Result<Rendered, CommandError> {
        let name =
            if files.len() == 1 { source::name_of(&files[0].file).to_owned() } else { join::name(files) };
        let check = |deliver: &mut dyn FnMut(Message)| {
            let result = self.history(files);
            deliver(Message::Result(Rendered::of(&result, self.json)));
            if let Some(page) = &result.page {
                deliver(Message::Page(page.html(&result)));
            }
        };
        let delivery = supervise(self.time, &check).map_err(|error| {
            CommandError::Internal(format!("the check of {} cannot run: {error}", printable(&name)))
        })?;
        *page = delivery.page;
        if self.html.is_some() && page.is_none() && delivery.shortage.is_some() {
            print_note(
                "there is no HTML report, because the check was stopped\n  A check without --html needs less time and memory.",
            );
        }
        let stopped = || {
            let shortage = delivery.shortage.unwrap_or(Shortage::Crash);
            let result = delivery.partial.stopped(&name, self.spec.level(), shortage);
            Rendered::of(&self.spec.with_workload(result), self.json)
        };
        Ok(delivery.result.unwrap_or_else(stopped))
    }

    /// Checks one history. A history that does not fit the arguments is reported as unreadable, so
    /// that the other histories are still checked.
    fn history(&self, files: &[History]) -> FileResult {
        let History { file, error, test } = &files[0];
        let name = source::name_of(file);
        let unreadable = |error| FileResult::unreadable(name, self.spec.level(), error);
        if let Some(error) = error {
            return unreadable(error.clone());
        }
        // Joining reads each file itself, and a pipe can be read only once.
        let is_opened = files.len() == 1 || !self.spec.subject.is_given() && join::is_regular(&files[0]);
        let opened = match is_opened.then(|| Opened::of(file, self.follow)).transpose() {
            Ok(opened) => opened,
            Err(error) => return unreadable(error.in_file(name)),
        };
        let stored = opened.as_ref().and_then(|opened| opened.stored.clone());
        let spec = match self.spec_for(test, stored.as_ref()) {
            Ok(spec) => spec,
            Err(error) => {
                let opened = opened.filter(|_| matches!(error, SpecError::NoSubject) && !self.follow);
                let remarks = opened.and_then(|opened| self.spec.suggestion(name, opened));
                return unreadable(format!("{name}: {}", error.message(Spelling::Flags)))
                    .with_remarks(remarks);
            }
        };
        let result = match opened.filter(|_| files.len() == 1) {
            None => spec
                .check_joined(files)
                .unwrap_or_else(|error| FileResult::unreadable(&join::name(files), spec.level(), error)),
            Some(opened) => spec.check_file(name, opened, test).unwrap_or_else(|error| {
                let may_fit_another =
                    matches!(error, CheckError::Invalid { .. }) && join::is_regular(&files[0]);
                let suggestion =
                    may_fit_another.then(|| spec.suggestion(name, Opened::of(file, false).ok()?));
                FileResult::unreadable(name, spec.level(), error.in_file(name))
                    .with_remarks(suggestion.flatten())
            }),
        };
        let mut result = spec.with_workload(result);
        if !spec.rules.allow.contains(&Kind::NoRead) {
            result.require_evidence();
        }
        let is_default = spec.level() == Level::StrictSerializable
            && self.spec.level.is_none()
            && test.levels.is_empty()
            && stored.is_none();
        if is_default && result.outcome == Outcome::Checked(Verdict::Safety) {
            result.remarks.push("this is Maelstrom's default level; --level gives another".to_owned());
        }
        result
    }

    /// Returns the check options for one history. Missing options are filled in from those that the file has
    /// `stored`, and from `test`, the settings of the Jepsen or Maelstrom run that produced the history.
    fn spec_for(&self, test: &Test, stored: Option<&CheckSpec>) -> Result<CheckSpec, SpecError> {
        let spec = CheckSpec {
            follow: self.follow,
            has_deadline: self.time.is_some(),
            wants_page: self.html.is_some(),
            announces: !self.json,
            is_verbose: self.verbose,
            ..self.spec.clone()
        };
        spec.with_stored(stored).completed(test)
    }

    fn validate(&self) -> Result<(), CommandError> {
        // A file may still supply what is missing.
        match self.spec_for(&Test::default(), None) {
            Ok(_)
            | Err(
                SpecError::NoSubject | SpecError::MissingLevel(_) | SpecError::RulesWithoutWorkload { .. },
            ) => {}
            Err(error) => return Err(CommandError::usage(error.message(Spelling::Flags))),
        }
        if self.json && self.junit.as_deref().is_some_and(is_stdout) {
            return Err(CommandError::usage("--json and --junit cannot both go to stdout"));
        }
        if self.join && !self.spec.rules.scans.is_empty() {
            return Err(CommandError::usage("--scans does not go with --join"));
        }
        if self.files.iter().filter(|file| *file == STDIN).count() > 1 {
            return Err(CommandError::usage("- is given twice, but stdin can be read only once"));
        }
        if self.follow && self.files != [STDIN] {
            return Err(CommandError::usage(
                "--follow reads standard input: give - as the only FILE, as in tail -f FILE | stormglass check - --follow",
            ));
        }
        Ok(())
    }
}

/// The argument that stands for standard input.
const STDIN: &str = "-";
