//! Checks histories, both for the `stormglass check` command and for simulated runs.
//!
//! A [`CheckSpec`] is built from command-line flags, from a story file's `[check]` table (`table`)
//! or by the Maelstrom front end. It reads a history (`source`) and passes it to one of these
//! modules: `objects` checks operations against a model, `transactions` checks isolation,
//! `workloads` has Maelstrom's and Jepsen's checks, `program` queries an external model program,
//! and `follow` checks a history that is still being written.
//!
//! For the command, `store` finds the history files, `join` merges them, `recording` adds the evidence in a file of
//! `record`, and `result` formats the output. For a simulated run, `report` builds the result and `read_back`
//! checks that the final reads include every acknowledged write.

#![expect(missing_docs, reason = "only the front ends use this crate, and clap would print some comments")]

mod announcement;
mod any_model;
mod class;
mod convergence;
mod earlier_state;
mod earlier_values;
mod error;
mod follow;
mod help;
mod hints;
mod initial;
mod initial_reads;
mod join;
mod level;
mod line_process;
mod models;
mod objects;
mod page;
mod program;
mod read_back;
pub mod recording;
mod report;
mod result;
mod sessions;
mod source;
mod spec;
mod store;
mod subject;
mod table;
mod transactions;
mod weakness;
mod workloads;

use std::path::PathBuf;

use clap::Args;
use stormglass_harness::Verdict;
use stormglass_harness::internal::{
    CommandError, CommandResult, FileKind, USAGE, input_name, output_file, print_json, print_line,
    print_note, printable, save,
};

use self::any_model::AnyModel;
pub use self::class::AnomalyClass;
pub use self::error::{CheckError, SpecError, Spelling};
pub use self::level::Level;
pub use self::line_process::{Deadline, LineProcess};
pub use self::models::Against;
pub use self::read_back::{
    Coverage, Ledger, READ_BACK_CLAIM, Replicas, attempt_of, changes, is_refusal, observes,
};
pub use self::report::{Conclusion, Report, edn};
use self::result::{FileResult, Outcome};
use self::source::Source;
pub use self::spec::CheckSpec;
use self::spec::FailedCas;
use self::store::{History, Test};
pub use self::subject::BuiltIn;
pub use self::table::CheckTable;

#[derive(Args, Clone)]
#[command(after_long_help = help::LINES)]
pub struct Check {
    /// Histories, or store folders of Jepsen or Maelstrom; - reads standard input
    #[arg(value_name = "FILE", required = true, value_parser = input_name)]
    files: Vec<String>,
    #[command(flatten)]
    spec: CheckSpec,
    /// Check the files as parts of one history, such as one file for each client. All must use the same clock
    #[arg(long, conflicts_with = "follow")]
    join: bool,
    /// Check standard input while it grows, and stop at the first violation
    #[arg(long)]
    follow: bool,
    /// Write an HTML report of the history and the result; only for a single history
    #[arg(long, value_name = "FILE", value_parser = output_file(FileKind::Html))]
    html: Option<PathBuf>,
    /// Print the results as JSON
    #[arg(long)]
    json: bool,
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
        let mut results = Vec::new();
        for files in histories.chunks(if self.join { usize::MAX } else { 1 }) {
            let result = self.history(files);
            if result.outcome == Outcome::Unreadable {
                // Escape line breaks, so that text quoted from the file cannot pose as a line of output.
                print_note(result::safe(
                    &result.sentence.as_deref().unwrap_or_default().replace('\n', "\\n"),
                ));
            } else if !self.json {
                print_line(&result.text())?;
            }
            results.push(result);
        }
        if are_separate && self.spec.look_like_parts(&histories) {
            print_note(
                "these files were checked separately, but their clients suggest that they are parts of one history; \
                 if so, the verdicts mean nothing: add --join",
            );
        }
        if self.json {
            print_json(&results)?;
        }
        if let Some((path, page)) =
            self.html.as_ref().zip(results.iter().find_map(|result| Some(result.page.as_ref()?.html(result))))
        {
            save(path, &page)?;
        }
        Ok(results.iter().map(|result| result.outcome).max().map_or(0, Outcome::exit_code))
    }

    /// Checks one history. A history that does not fit the arguments is reported as unreadable, so
    /// that the other histories are still checked.
    fn history(&self, files: &[History]) -> FileResult {
        let History { file, error, test } = &files[0];
        let unreadable = |error| FileResult::unreadable(file, self.spec.level(), error);
        let spec = match (error, self.spec_for(test)) {
            (Some(error), _) => return unreadable(error.clone()),
            (None, Err(error)) => return unreadable(format!("{file}: {}", error.message(Spelling::Flags))),
            (None, Ok(spec)) => spec,
        };
        let name = source::name_of(file);
        let result = if files.len() > 1 {
            spec.check_joined(files)
                .unwrap_or_else(|error| FileResult::unreadable(&join::name(files), spec.level(), error))
        } else {
            spec.check_file(file, test)
                .unwrap_or_else(|error| FileResult::unreadable(name, spec.level(), error.in_file(name)))
        };
        let mut result = spec.with_workload(result);
        let is_default =
            spec.level() == Level::StrictSerializable && self.spec.level.is_none() && test.levels.is_empty();
        if is_default && result.outcome == Outcome::Checked(Verdict::Safety) {
            result.remarks.push("this is Maelstrom's default level; --level gives another".to_owned());
        }
        result
    }

    /// Returns the check options for one history. Missing options are filled in from `test`, the
    /// settings of the Jepsen or Maelstrom run that produced the history.
    fn spec_for(&self, test: &Test) -> Result<CheckSpec, SpecError> {
        let spec = CheckSpec {
            follow: self.follow,
            wants_page: self.html.is_some(),
            announces: !self.json,
            ..self.spec.clone()
        };
        spec.completed(test)
    }

    fn validate(&self) -> Result<(), CommandError> {
        if self.spec.subject.is_given() {
            self.spec_for(&Test::default())
                .map_err(|error| CommandError::usage(error.message(Spelling::Flags)))?;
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
