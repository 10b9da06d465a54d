//! The specification of a check: what a history is checked against, at which level, and how it is read.

use std::time::Duration;

use clap::{Args, ValueEnum};
use stormglass_checker::decide::Decider;
use stormglass_checker::format::{self, Format, Options};
use stormglass_checker::{Budget, ClientNames};
use stormglass_harness::internal::history::{CheckRules, Producer};
use stormglass_harness::internal::{bytes, duration};

use super::failed_write::CommentedFailure;
use super::help::{INPUT, LIMITS, RULES};
use super::initial::Initial;
use super::stage::HistorySize;
use super::subject::Subject;
use super::supervisor::{Message, tell};
use super::workloads::RuleFlags;
use super::{AnyModel, CheckError, FileResult, Level, ModelName, Source, SpecError, Test};

/// The bytes that the search for a sequential order may remember, if `--memory` is not given.
const SEQUENTIAL_MEMORY: u64 = 1 << 30;

// This struct has no doc comment, because clap would show it as the command's description.
#[derive(Args, Clone)]
pub struct CheckSpec {
    #[command(flatten)]
    pub(super) subject: Subject,
    /// The model in effect, which [`CheckSpec::completed`] derives from `--model` or the workload
    #[arg(skip = ModelName::Register)]
    pub(super) model: ModelName,
    /// The consistency level to check. Objects: linearizable by default, or a weaker one. Transactions: an
    /// isolation level, required with --model
    #[arg(long, value_enum, help_heading = RULES)]
    pub(super) level: Option<Level>,
    /// The format of the histories
    #[arg(long, value_enum, default_value = "auto", help_heading = INPUT, hide_short_help = true)]
    pub(super) format: Written,
    /// Treat a missing key and an empty value as the same, as the labs of MIT 6.5840 do (model kv)
    #[arg(long, help_heading = RULES, hide_short_help = true)]
    pub(super) missing_is_empty: bool,
    /// The most elements of a queue. A full queue refuses an enqueue, with "ok":false (model queue)
    #[arg(long, value_name = "N", help_heading = RULES, hide_short_help = true)]
    pub(super) capacity: Option<usize>,
    /// State before the first operation: a value for every key, key=value,…, @FILE with JSON, or first-read
    /// for what the first read of each key returned. The default is missing, empty, zero or free
    #[arg(long, value_name = "STATE", value_parser = Initial::parse, help_heading = RULES)]
    pub(super) initial: Option<Initial>,
    /// Meaning of a compare-and-set that ends with :fail in an event log
    #[arg(long, value_enum, default_value = "not-executed", value_name = "MEANING", help_heading = INPUT, hide_short_help = true)]
    pub(super) failed_cas: FailedCas,
    /// Read a pair [1 2] in an event as one value, not as the value 2 of the key 1
    #[arg(long, help_heading = INPUT, hide_short_help = true)]
    pub(super) pairs_are_values: bool,
    /// Treat values of events that are spelled alike as the same: 4, "4" and 4.0
    #[arg(long, help_heading = INPUT, hide_short_help = true)]
    pub(super) loose_types: bool,
    #[command(flatten)]
    pub(super) rules: RuleFlags,
    /// Time that a model program has for one answer
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "30s", help_heading = LIMITS, hide_short_help = true)]
    pub(super) model_timeout: Duration,
    /// Skip these fields of JSON lines. Any other unknown field is an error, or is passed to a model program
    #[arg(long, value_name = "NAMES", value_delimiter = ',', help_heading = INPUT, hide_short_help = true)]
    pub(super) ignore_fields: Vec<String>,
    /// Maximum number of states to explore before the result is "undecided"
    #[arg(long, value_name = "N", help_heading = LIMITS)]
    pub(super) budget: Option<u64>,
    /// Memory for the search before the result is "undecided", such as 500M or 4G. Default: 200M, and 1G for
    /// the level sequential
    #[arg(long, value_name = "SIZE", value_parser = bytes, help_heading = LIMITS, hide_short_help = true)]
    pub(super) memory: Option<u64>,
    /// Whether the history is checked while it is still being written (`--follow`)
    #[arg(skip)]
    pub(super) follow: bool,
    /// Whether `--time` ends the check
    #[arg(skip)]
    pub(super) has_deadline: bool,
    /// The failed operations of a recording or an export
    #[arg(skip)]
    pub(super) commented_failures: Vec<CommentedFailure>,
    /// Whether the result includes an HTML report
    #[arg(skip)]
    pub(super) wants_page: bool,
    /// Whether the first line of a violation may be printed before the check returns
    #[arg(skip)]
    pub(super) announces: bool,
    /// Whether the headline names the algorithms
    #[arg(skip)]
    pub(super) is_verbose: bool,
    /// Whether Stormglass has recorded the history, so that its final reads are known
    #[arg(skip)]
    pub(super) has_final_reads: bool,
    /// The format of the history, if it was joined from several files
    #[arg(skip)]
    pub(super) joined_format: Option<Format>,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Written {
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
pub(super) enum FailedCas {
    /// It was not executed, so it says nothing about the value
    NotExecuted,
    /// It found another value, unless it has an :error other than precondition-failed
    Compared,
}

impl CheckSpec {
    /// Returns the default options for the history of a simulated run. The caller still has to set the model
    /// or workload.
    pub(super) fn of_run() -> CheckSpec {
        CheckSpec {
            subject: Subject::default(),
            model: ModelName::Register,
            level: None,
            format: Written::Jsonl,
            missing_is_empty: false,
            capacity: None,
            initial: None,
            failed_cas: FailedCas::NotExecuted,
            pairs_are_values: false,
            loose_types: false,
            rules: RuleFlags::default(),
            model_timeout: Duration::from_secs(30),
            ignore_fields: Vec::new(),
            budget: None,
            memory: None,
            follow: false,
            has_deadline: false,
            commented_failures: Vec::new(),
            wants_page: false,
            announces: false,
            is_verbose: false,
            has_final_reads: true,
            joined_format: None,
        }
    }

    /// Returns the rules for the harness.
    pub fn rules(&self, producer: Producer) -> CheckRules {
        let RuleFlags { allow, forbid, scans, total } = self.rules.clone();
        let options = [
            self.missing_is_empty.then(|| "--missing-is-empty".to_owned()),
            self.capacity.map(|capacity| format!("--capacity={capacity}")),
            self.loose_types.then(|| "--loose-types".to_owned()),
            self.initial.as_ref().map(|initial| format!("--initial={}", initial.to_argument())),
            total.map(|total| format!("--total={total}")),
            (!self.ignore_fields.is_empty())
                .then(|| format!("--ignore-fields={}", self.ignore_fields.join(","))),
            self.memory.map(|bytes| format!("--memory={bytes}")),
        ];
        let options = options.into_iter().flatten().collect();
        CheckRules {
            allow,
            forbid,
            scans,
            options,
            budget: self.budget,
            ..CheckRules::new(producer, self.built_in(), self.level())
        }
    }

    /// Fills in the options that a file has stored, unless the command line asks for another model or workload.
    pub(super) fn with_stored(mut self, stored: Option<&CheckSpec>) -> CheckSpec {
        let Some(stored) = stored.cloned() else { return self };
        if !self.subject.is_given() {
            self.subject = stored.subject.clone();
        }
        self.has_final_reads = true;
        if self.built_in() != stored.built_in() {
            return self;
        }
        self.missing_is_empty |= stored.missing_is_empty;
        self.loose_types |= stored.loose_types;
        self.ignore_fields.extend(stored.ignore_fields);
        self.capacity = self.capacity.or(stored.capacity);
        self.budget = self.budget.or(stored.budget);
        self.memory = self.memory.or(stored.memory);
        self.level = self.level.or(stored.level);
        if self.initial.is_none() && self.rules.total.is_none() {
            self.initial = stored.initial;
            self.rules.total = stored.rules.total;
        }
        if self.level() == Level::Linearizable && self.rules.scans.is_empty() {
            self.rules.scans = stored.rules.scans;
        }
        let RuleFlags { allow, forbid, .. } = &mut self.rules;
        forbid.extend(stored.rules.forbid.iter().filter(|kind| !allow.contains(kind)));
        self
    }

    pub(super) fn level(&self) -> Level {
        self.level.unwrap_or(Level::Linearizable)
    }

    /// Checks that the options do not conflict.
    pub(super) fn validate(&self) -> Result<(), SpecError> {
        self.suits_workload()?;
        self.suits_program()?;
        let level = self.level();
        let takes_initial = matches!(level, Level::Linearizable | Level::Convergence)
            || level.isolation().is_some()
            || self.model.has_own_state();
        if self.level.is_none() && self.model.keys().is_some() {
            Err(SpecError::MissingLevel(self.model))
        } else if !level.suits(self.model) {
            Err(SpecError::LevelOfOtherModel { level, model: self.model })
        } else if self.missing_is_empty && self.model != ModelName::Kv {
            Err(SpecError::MissingIsEmptyWithoutKv)
        } else if self.capacity.is_some() && self.model != ModelName::Queue {
            Err(SpecError::CapacityWithoutQueue)
        } else if !self.rules.scans.is_empty()
            && (self.model != ModelName::Kv
                || level != Level::Linearizable
                || self.initial.is_some()
                || self.missing_is_empty)
        {
            Err(SpecError::ScansOfOtherCheck)
        } else if self.initial.is_some() && !takes_initial {
            Err(SpecError::InitialAtWeakLevel)
        } else if self.follow && (level != Level::Linearizable || self.initial.is_some()) {
            Err(SpecError::FollowWithLevelOrInitial)
        } else {
            Ok(())
        }
    }

    /// Returns the built-in data type model, or `None` if the check uses transactions, a workload's
    /// own checker or a model program. The caller still has to set a bank's initial balances.
    pub(super) fn object_model(&self) -> Option<AnyModel> {
        let is_built_in = self.own_workload().is_none() && !self.has_program();
        AnyModel::of(self.model, self.missing_is_empty, self.capacity).filter(|_| is_built_in)
    }

    /// Reads a history and checks it.
    pub(super) fn check_source(&self, source: Source<'_>, test: &Test) -> Result<FileResult, CheckError> {
        if let Some(workload) = self.own_workload() {
            self.workload(workload, source, test)
        } else if let Some(command) = &self.subject.model_program {
            self.program(command, source)
        } else if let Some(keys) = self.model.keys() {
            self.transactions(keys, source)
        } else {
            self.object(source, self.object_model().expect("all other models are objects"))
        }
    }

    /// Tells the supervisor that the history has been read. `text` has its counts in words.
    pub(super) fn report_read(&self, operations: usize, unknown_outcomes: usize, text: &str) {
        let level = self.own_workload().map_or_else(|| self.level().name(), |workload| workload.to_string());
        tell(&Message::Read(HistorySize { level, operations, unknown_outcomes, text: text.to_owned() }));
    }

    pub(super) fn options(&self) -> Options {
        let mut options = Options::default();
        options.format = self.joined_format.or(self.format.format());
        options.orders_by_time = self.joined_format.is_some();
        options.ignored_fields.clone_from(&self.ignore_fields);
        options.pairs_are_values = self.pairs_are_values;
        options.loose_types = self.loose_types;
        options.failed_cas = match self.failed_cas {
            FailedCas::NotExecuted => format::FailedCas::NotExecuted,
            FailedCas::Compared => format::FailedCas::Compared,
        };
        options
    }

    pub(super) fn decider<'a>(
        &self,
        clients: &'a ClientNames,
        lines: &'a [u64],
        is_timed: bool,
    ) -> Decider<'a> {
        Decider { lines, is_timed, ..Decider::new(clients, self.budget()) }
    }

    pub(super) fn budget(&self) -> Budget {
        let mut budget = Budget::default();
        budget.states = self.budget.unwrap_or(budget.states);
        let memory = self.memory.or((self.level() == Level::Sequential).then_some(SEQUENTIAL_MEMORY));
        let entries = memory.map(|bytes| usize::try_from(bytes / Budget::ENTRY).unwrap_or(usize::MAX));
        budget.memo = entries.unwrap_or(budget.memo);
        budget
    }
}
