//! `stormglass check`: checks histories that were recorded elsewhere.
//!
//! This file has the command line, and which of its arguments go together. `store` finds the histories, and
//! `subject` what each is checked against. `objects` checks histories of operations, `transactions` those of
//! transactions, `workloads` those of Maelstrom and Jepsen, `program` those with a model in another language,
//! `follow` a stream that still grows. `result` shows the result of a file.

mod any_model;
mod convergence;
mod earlier_state;
mod earlier_values;
mod follow;
mod help;
mod hints;
mod initial;
mod initial_reads;
mod level;
mod models;
mod objects;
mod page;
mod program;
mod result;
mod sessions;
mod store;
mod story;
mod subject;
mod transactions;
mod workloads;

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use stormglass_checker::Budget;
use stormglass_checker::format::{self, Format, Options};
use stormglass_harness::Verdict;
use stormglass_harness::internal::{
    CommandError, CommandResult, USAGE, bytes, duration, print_json, print_line, print_note, printable, save,
};

pub(crate) use self::any_model::AnyModel;
use self::initial::Initial;
use self::level::Level;
use self::models::Against;
use self::result::{FileResult, Outcome};
use self::store::{History, Test};
pub(crate) use self::story::StoryCheck;
use self::subject::Subject;
use self::workloads::{Rules, Summary};

#[derive(Args, Clone)]
#[command(after_long_help = help::LINES)]
pub(crate) struct Check {
    /// Histories, or store folders of Jepsen or Maelstrom; - reads standard input
    #[arg(value_name = "FILE", required = true)]
    files: Vec<String>,
    #[command(flatten)]
    subject: Subject,
    /// The model of one history, which [`Check::completed`] sets
    #[arg(skip = Against::Register)]
    model: Against,
    /// The consistency level to check. Objects: linearizable by default, or a weaker one. Transactions: an
    /// isolation level, required with --model
    #[arg(long, value_enum)]
    level: Option<Level>,
    /// The format of the histories
    #[arg(long, value_enum, default_value = "auto")]
    format: Written,
    /// Treat a missing key and an empty value as the same, as the labs of MIT 6.5840 do (model kv)
    #[arg(long)]
    missing_is_empty: bool,
    /// State before the first operation: a value for every key, key=value,…, @FILE with JSON, or first-read
    /// for what the first read of each key returned. The default is missing, empty, zero or free
    #[arg(long, value_name = "STATE", value_parser = Initial::parse, alias = "opening")]
    initial: Option<Initial>,
    /// Meaning of a compare-and-set that ends with :fail in an event log
    #[arg(long, value_enum, default_value = "not-executed", value_name = "MEANING")]
    failed_cas: FailedCas,
    /// Read a pair [1 2] in an event as one value, not as the value 2 of the key 1
    #[arg(long)]
    pairs_are_values: bool,
    /// Treat values of events that are spelled alike as the same: 4, "4" and 4.0
    #[arg(long)]
    loose_types: bool,
    #[command(flatten)]
    rules: Rules,
    /// Time that a model program has for one answer
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "30s")]
    model_timeout: Duration,
    /// Skip these fields of JSON lines. Any other unknown field is an error
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    ignore_fields: Vec<String>,
    /// Check standard input while it grows, and stop at the first violation
    #[arg(long)]
    follow: bool,
    /// Write a page for a browser that shows the history and the result (one history)
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Print the results as JSON
    #[arg(long)]
    json: bool,
    /// States to explore at most before the result is "undecided"
    #[arg(long, value_name = "N")]
    budget: Option<u64>,
    /// Memory for the search before the result is "undecided", such as 500M or 4G. Default: 200M, and 1G for
    /// the level sequential
    #[arg(long, value_name = "SIZE", value_parser = bytes)]
    memory: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Written {
    /// Recognise the format by the content
    Auto,
    /// JSON lines, one operation or transaction per line
    Jsonl,
    /// Events as EDN: Jepsen, Maelstrom, Porcupine's kv logs
    #[value(aliases = ["jepsen", "maelstrom", "porcupine"])]
    Edn,
    /// The same events as JSON
    Json,
    /// Jepsen's text logs
    #[value(alias = "jepsen-log")]
    Log,
}

impl Written {
    fn format(self) -> Option<Format> {
        Some(match self {
            Written::Auto => return None,
            Written::Jsonl => Format::Jsonl,
            Written::Edn => Format::Edn,
            Written::Json => Format::Json,
            Written::Log => Format::Log,
        })
    }
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum FailedCas {
    /// It did not take place, and says nothing
    NotExecuted,
    /// It found another value, unless it has an :error other than precondition-failed
    Compared,
}

impl Check {
    pub(crate) fn execute(self) -> CommandResult {
        if self.subject.is_given() {
            self.completed(&Test::default())?.validated()?;
        }
        let histories = self.files.iter().flat_map(|file| store::histories(file, self.subject.workload));
        let histories: Vec<History> = histories.collect();
        if self.html.is_some() && histories.len() > 1 {
            return Err(CommandError::usage(
                "--html shows one history; give one FILE, or one run of a store",
            ));
        }
        let mut results = Vec::new();
        for history in &histories {
            let result = self.history(history)?;
            if result.outcome == Outcome::Unreadable {
                // A text of the file in the message cannot begin a line.
                print_note(result::safe(
                    &result.sentence.as_deref().unwrap_or_default().replace('\n', "\\n"),
                ));
            } else if !self.json {
                print_line(&result.text())?;
            }
            results.push(result);
        }
        if self.json {
            print_json(&results)?;
        }
        if let Some((path, page)) =
            self.html.as_ref().zip(results.iter().find_map(|result| result.page.as_ref()))
        {
            save(path, page)?;
        }
        Ok(results.iter().map(|result| result.outcome).max().map_or(0, Outcome::exit_code))
    }

    /// Checks one history. Arguments that do not go with its run make only this one unreadable.
    fn history(&self, History { file, error, test }: &History) -> Result<FileResult, CommandError> {
        let unreadable =
            |error| Ok(FileResult::unreadable(file, self.level.unwrap_or(Level::Linearizable), error));
        let (level, check) =
            match (error, self.completed(test).and_then(|check| Ok((check.validated()?, check)))) {
                (Some(error), _) => return unreadable(error.clone()),
                (_, Err(CommandError::Usage(error))) => return unreadable(format!("{file}: {error}")),
                (_, completed) => completed?,
            };
        let mut result = match (check.own_workload(), &self.subject.model_program) {
            (Some(workload), _) => check.workload(workload, file, test),
            (_, Some(command)) => check.program(command, level, file)?,
            _ => check.check(level, file)?,
        };
        result.summary = result.summary.or(check.subject.workload.map(Summary::of));
        let is_default = level == Level::StrictSerializable && self.level.is_none() && test.levels.is_empty();
        if is_default && result.outcome == Outcome::Checked(Verdict::Safety) {
            result.remarks.push("this is Maelstrom's default level; --level gives another".to_owned());
        }
        Ok(result)
    }

    /// Returns the level, if all arguments go together.
    fn validated(&self) -> Result<Level, CommandError> {
        self.suits_workload()?;
        self.suits_program()?;
        let model = self.model.name();
        let level = match (self.level, self.model.keys()) {
            (Some(level), _) => level,
            (None, None) => Level::Linearizable,
            (None, Some(_)) => {
                let levels = Level::of_transactions();
                return Err(CommandError::usage(format!(
                    "--model {model} needs --level, the isolation level that the database promises: {levels}"
                )));
            }
        };
        level.suits(self.model).map_err(CommandError::Usage)?;
        let keeps_time = level == Level::Linearizable || level == Level::Convergence;
        let is_stdin = |file: &&String| *file == STDIN;
        let complaint = if self.missing_is_empty && self.model != Against::Kv {
            "--missing-is-empty goes with --model kv only"
        } else if self.initial.is_some()
            && level.isolation().is_none()
            && !keeps_time
            && !self.model.has_own_state()
        {
            "--initial goes with the levels linearizable and convergence, and with transactions; at other levels, the order \
             of clients cannot put it first"
        } else if self.files.iter().filter(is_stdin).count() > 1 {
            "- is given twice, but stdin can be read only once"
        } else if self.follow && self.files != [STDIN] {
            "--follow reads standard input: give - as the only FILE, as in tail -f FILE | stormglass check - --follow"
        } else if self.follow && (level != Level::Linearizable || self.initial.is_some()) {
            "--follow checks linearizability from an empty state; leave out --level and --initial"
        } else {
            return Ok(level);
        };
        Err(CommandError::usage(complaint))
    }

    fn check(&self, level: Level, file: &str) -> Result<FileResult, CommandError> {
        if let Some(keys) = self.model.keys() {
            return Ok(self.transactions(keys, level, file));
        }
        let model = self.model.object(self.missing_is_empty);
        self.object(level, file, model.unwrap_or_else(|| AnyModel::Bank(Default::default())))
    }

    fn options(&self) -> Options {
        let mut options = Options::default();
        options.format = self.format.format();
        options.ignored_fields.clone_from(&self.ignore_fields);
        options.pairs_are_values = self.pairs_are_values;
        options.loose_types = self.loose_types;
        options.failed_cas = match self.failed_cas {
            FailedCas::NotExecuted => format::FailedCas::NotExecuted,
            FailedCas::Compared => format::FailedCas::Compared,
        };
        options
    }

    fn budget(&self) -> Budget {
        let mut budget = Budget::default();
        budget.states = self.budget.unwrap_or(budget.states);
        let entries = self.memory.map(|bytes| usize::try_from(bytes / Budget::ENTRY).unwrap_or(usize::MAX));
        budget.memo = entries.unwrap_or(budget.memo);
        budget
    }
}

/// The argument that stands for standard input.
const STDIN: &str = "-";

/// Opens a file. Returns the name that errors show, too.
fn open(file: &str) -> (&str, Result<Box<dyn BufRead>, String>) {
    if file == STDIN {
        return ("stdin", Ok(Box::new(std::io::stdin().lock())));
    }
    let input = File::open(file).map_err(|error| format!("{file}: {error}"));
    let input = input.map(|input| Box::new(BufReader::with_capacity(1 << 18, input)) as Box<dyn BufRead>);
    (file, input)
}
