//! The settings of a history's check: its model, its consistency level, and the anomalies that are allowed.

use stormglass_checker::workloads::{Kind, Operation, Settings, Workload};

use super::{BuiltIn, Level, ModelName, changes};

/// The rules of a check, in the form that Rust tests, story files, Maelstrom tests, recordings and exports share.
#[derive(Clone)]
pub struct CheckRules {
    pub producer: Producer,
    /// `None` stands for a model or a check of the user's own.
    pub checker: Option<BuiltIn>,
    pub level: Level,
    /// The anomalies that are tolerated or rejected, contrary to the checker's default.
    pub allow: Vec<Kind>,
    pub forbid: Vec<Kind>,
    pub scans: Vec<ScanRule>,
    /// The further arguments of `stormglass check`, which only its checkers understand.
    pub options: Vec<String>,
    /// What the user's own function checks, if it replaces the checker.
    pub own_claim: Option<String>,
    /// The most states that a search may explore, if that is not the checker's default.
    pub budget: Option<u64>,
    /// Whether `Workload::kv`, `list` or `new` has recorded it. Users have stored results that name its check by the level
    /// alone, and ids for which even unfinished final reads show a loss.
    pub is_basic: bool,
}

/// Where a history comes from, which decides how its user spells an option.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Producer {
    RustTest,
    StoryFile,
    /// As in Maelstrom, its checkers see all failed operations.
    Maelstrom,
    /// A recording or an export.
    File,
}

/// A requirement on the scans of a key/value store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
#[non_exhaustive]
pub enum ScanRule {
    /// A scan reads all its keys at one instant
    Atomic,
    /// A scan returns its keys in ascending order
    Sorted,
}

impl CheckRules {
    pub fn new(producer: Producer, checker: Option<BuiltIn>, level: Level) -> CheckRules {
        CheckRules {
            producer,
            checker,
            level,
            allow: Vec::new(),
            forbid: Vec::new(),
            scans: Vec::new(),
            options: Vec::new(),
            own_claim: None,
            budget: None,
            is_basic: false,
        }
    }

    pub fn model(&self) -> Option<ModelName> {
        self.checker?.model()
    }

    /// Returns whether a Rust test checks the history against a model in its own types.
    pub(crate) fn has_own_model(&self) -> bool {
        self.producer == Producer::RustTest && self.checker.is_none() && self.own_claim.is_none()
    }

    /// Returns the workload, unless it is checked as a model, as `lin-kv` is checked as `cas-register`.
    pub fn own_workload(&self) -> Option<Workload> {
        match self.checker? {
            BuiltIn::Workload(workload) if self.model().is_none() => Some(workload),
            _ => None,
        }
    }

    /// Returns whether the workload's checker can report an anomaly.
    pub fn has_anomaly(&self, kind: Kind) -> bool {
        let Some(workload) = self.own_workload() else { return false };
        workload.forbids().contains(&kind) || workload.allows().contains(&kind)
    }

    /// Returns whether `allow` may name an anomaly: one of the checker's, or `Lost` or `Diverged` from the final reads.
    pub fn can_allow(&self, kind: Kind) -> bool {
        // `due_writes` is `Some` for any history if these rules compare the final reads with the writes.
        let has_final_reads = self.own_workload().is_some() || self.due_writes(&[]).is_some();
        self.has_anomaly(kind) || matches!(kind, Kind::Lost | Kind::Diverged) && has_final_reads
    }

    /// Returns whether the check takes the end of a history for the final state, and so could reject a valid prefix.
    pub fn needs_complete_history(&self) -> bool {
        match self.own_workload() {
            None => self.level == Level::Convergence || self.own_claim.is_some(),
            Some(Workload::Bank | Workload::Counter | Workload::LongFork | Workload::UniqueIds) => false,
            Some(Workload::Echo) => self.forbid.contains(&Kind::Unanswered),
            Some(_) => true,
        }
    }

    /// Returns whether an operation is passed to the checker. Failed operations go only to checkers that use them, for
    /// example to detect a read of an aborted write.
    pub(crate) fn is_for_checker(&self, operation: &Operation) -> bool {
        !operation.has_failed()
            || operation.f == "txn"
            || self.producer == Producer::Maelstrom
            || self.producer == Producer::RustTest && self.checker.is_none()
            || self.has_anomaly(Kind::AbortedRead) && changes(operation)
    }

    /// Returns the settings for the checker.
    pub fn settings(&self) -> Settings {
        let mut settings = Settings::default();
        settings.budget.states = self.budget.unwrap_or(settings.budget.states);
        settings.allowed.clone_from(&self.allow);
        settings.forbidden.clone_from(&self.forbid);
        settings.level = self.level.isolation().unwrap_or(settings.level);
        // Reading a refused write is no worse than reading what no client wrote.
        if self.allow.contains(&Kind::Unexpected) && !self.forbid.contains(&Kind::AbortedRead) {
            settings.allowed.push(Kind::AbortedRead);
        }
        // These histories repeat their final reads until a replica has caught up, and `read_back` examines the last.
        if self.producer != Producer::Maelstrom && !self.forbid.contains(&Kind::Diverged) {
            settings.allowed.push(Kind::Diverged);
        }
        settings
    }

    /// Returns the arguments of `stormglass check` for all rules but `allow`, which files store under a key of its own.
    pub fn arguments(&self) -> Vec<String> {
        let mut arguments = match self.checker {
            Some(checker) => vec![format!("--{}", checker.option()), checker.name()],
            None => vec!["--model-program".to_owned(), "PROGRAM".to_owned()],
        };
        let mut add = |flag: &str, values: Vec<&str>| {
            if !values.is_empty() {
                arguments.extend([flag.to_owned(), values.join(",")]);
            }
        };
        if self.level != Level::Linearizable {
            add("--level", vec![&self.level.name()]);
        }
        add("--forbid", self.forbid.iter().map(|kind| kind.name()).collect());
        let name_of = |rule: &ScanRule| if *rule == ScanRule::Atomic { "atomic" } else { "sorted" };
        add("--scans", self.scans.iter().map(name_of).collect());
        arguments.extend_from_slice(&self.options);
        arguments.extend(self.budget.map(|states| format!("--budget={states}")));
        arguments
    }

    /// Returns the names of the anomalies that are tolerated.
    pub fn allowed(&self) -> Vec<String> {
        self.allow.iter().map(ToString::to_string).collect()
    }
}
