//! Counts what a run has tested, such as its faults, operations and checks. A campaign adds the counts up.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use stormglass_checker::CollectByInsert;
use stormglass_sim::activity::{Activity, Phase};
use stormglass_sim::fs::FileSystem;

use super::{ErrorCounts, ErrorSource, QuotedError};
use crate::faults::actions::ActionCounts;
use crate::support::is_default;

/// What a run or a campaign has tested: the key `tested` of its JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Tested {
    /// The faults that struck, by kind.
    pub faults: BTreeMap<String, u64>,
    /// The restarts of nodes.
    pub restarts: u64,
    /// The operations before the storm, or of a run without one.
    pub before_storm: Operations,
    /// The operations during the storm.
    pub during_storm: Operations,
    /// The operations after the storm.
    pub after_storm: Operations,
    /// The outcomes of the generated requests to each server. A request that the server did not answer is not `ok`,
    /// even if the operation then succeeded on another server.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub servers: BTreeMap<String, Operations>,
    /// The administrative actions, by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub actions: BTreeMap<String, ActionCounts>,
    /// The errors of each operation, action and query of a replica's `state`, and how often each occurred.
    #[serde(flatten)]
    #[doc(hidden)]
    pub errors: ErrorCounts,
    /// The number of runs that met each feature of Linux that is not simulated.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub absent: BTreeMap<String, u64>,
    /// The number of runs that tested nothing, by the reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub nothing: BTreeMap<String, u64>,
    /// The number of runs that each check has examined.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub checks: BTreeMap<String, u64>,
    /// The number of runs in which an executable or a linked process lost unsynced changes or had a
    /// failed sync, by the name of the file system model.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub file_systems: BTreeMap<String, u64>,
    /// The number of tolerated process exits, keyed by a description of the process, its exit
    /// status, why the exit was tolerated, and its error message.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub exits: BTreeMap<String, u64>,
    /// The part of `exits` that no injected fault or action explains. Reports warn of these.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub unexplained_exits: BTreeMap<String, u64>,
    /// The part of `exits` that a failing or damaged disk excuses. Reports list these even without `--verbose`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub excused_exits: BTreeMap<String, u64>,
    /// The number of runs that produced each note, such as a warning about an allowed anomaly.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub notes: BTreeMap<String, u64>,
    /// The number of runs that lacked each event which some run of a campaign must have.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub missed: BTreeMap<String, u64>,
    /// The number of runs under each fault strategy.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub strategies: BTreeMap<String, u64>,
    /// The number of runs in which each task had a thread of its own, which is slower, by what needed that.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub threads: BTreeMap<String, u64>,
    /// The number of acknowledged writes whose key was not read afterwards.
    #[serde(skip_serializing_if = "is_default")]
    pub unread_writes: u64,
    /// The longest stall of a thread under `stormglass exec`, in nanoseconds.
    #[serde(skip_serializing_if = "is_default")]
    pub longest_stall_ns: u64,
    /// The seeds of the startup phases that several runs shared; at most 64 are listed. They are
    /// strings because many JSON readers round large numbers.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub shared_starts: BTreeSet<String>,
    #[serde(skip_serializing_if = "super::is_default")]
    #[doc(hidden)]
    pub exercised: super::UsageCounts,
}

/// The clients' operations in one phase, by their outcomes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Operations {
    /// Those that were answered.
    pub ok: u64,
    /// Those that have certainly had no effect.
    pub failed: u64,
    /// Those that were called and never ended.
    pub unknown: u64,
}

impl Tested {
    /// The maximum number of seeds in `shared_starts`.
    #[doc(hidden)]
    pub const MAX_STARTS: usize = 64;

    /// The maximum number of texts in `exits` and in `notes`, which quote what programs have printed.
    const MAX_TEXTS: usize = 1000;

    /// Returns the number of runs that tested nothing.
    pub fn untested_runs(&self) -> u64 {
        self.nothing.values().sum()
    }

    /// Returns the file system model under which these runs lost unsynced changes or had a failed
    /// sync, if any did. One that allows more takes precedence.
    #[doc(hidden)]
    pub fn file_system(&self) -> Option<FileSystem> {
        let has_struck = |model: &FileSystem| self.file_systems.contains_key(model.name());
        [FileSystem::Posix, FileSystem::Xfs, FileSystem::Ext4].into_iter().find(has_struck)
    }

    pub(crate) fn of(activity: &Activity) -> Tested {
        let [before_storm, during_storm, after_storm] = [Phase::Before, Phase::Storm, Phase::Calm]
            .map(|phase| activity.operations(phase))
            .map(|counts| Operations { ok: counts.ok, failed: counts.failed, unknown: counts.unknown });
        let faults =
            activity.faults.iter().map(|(kind, count)| ((*kind).to_owned(), *count)).collect_by_insert();
        let restarts = activity.restarts;
        Tested { faults, restarts, before_storm, during_storm, after_storm, ..Tested::default() }
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Tested) {
        other.for_each(|group, name, count| self.count(group, name, count));
        self.exercised.add(&other.exercised);
        // Drop the texts that sort last, so that the result does not depend on the order of the runs.
        for texts in [&mut self.exits, &mut self.unexplained_exits, &mut self.excused_exits, &mut self.notes]
        {
            while texts.len() > Tested::MAX_TEXTS {
                texts.pop_last();
            }
        }
    }

    /// Adds the exits that only another execution of the same seed has had.
    pub(crate) fn keep_exits_of(&mut self, other: &Tested) {
        for (own, others) in [
            (&mut self.exits, &other.exits),
            (&mut self.unexplained_exits, &other.unexplained_exits),
            (&mut self.excused_exits, &other.excused_exits),
        ] {
            for (exit, count) in others {
                own.entry(exit.clone()).or_insert(*count);
            }
        }
    }

    #[doc(hidden)]
    pub fn is_empty(&self) -> bool {
        *self == Tested::default()
    }

    /// Calls `visit` with the group, the name and the value of each count. `count` reads this flat form back.
    pub(crate) fn for_each(&self, mut visit: impl FnMut(&str, &str, u64)) {
        for (group, counts) in [
            ("faults", &self.faults),
            ("absent", &self.absent),
            ("nothing", &self.nothing),
            ("checks", &self.checks),
            ("exits", &self.exits),
            ("unexplained exits", &self.unexplained_exits),
            ("excused exits", &self.excused_exits),
            ("file systems", &self.file_systems),
            ("notes", &self.notes),
            ("missed", &self.missed),
            ("strategies", &self.strategies),
            ("threads", &self.threads),
        ] {
            counts.iter().for_each(|(name, count)| visit(group, name, *count));
        }
        for (group, counts) in
            [("before", self.before_storm), ("during", self.during_storm), ("after", self.after_storm)]
        {
            visit(group, "ok", counts.ok);
            visit(group, "failed", counts.failed);
            visit(group, "unknown", counts.unknown);
        }
        for (server, counts) in &self.servers {
            visit("server ok", server, counts.ok);
            visit("server failed", server, counts.failed);
            visit("server unknown", server, counts.unknown);
        }
        for (action, counts) in &self.actions {
            visit("action ok", action, counts.ok);
            visit("action failed", action, counts.failed);
            visit("action unknown", action, counts.unknown);
            visit("action struck", action, counts.struck);
        }
        for QuotedError { subject, text, count, source } in self.errors.all() {
            let group = match source {
                ErrorSource::Program => "errors",
                ErrorSource::ProgramWithoutFaults => "errors without faults",
                ErrorSource::Simulator => "simulator errors",
            };
            visit(group, &format!("{subject}\n{text}"), count);
        }
        visit("restarts", "", self.restarts);
        visit("stall", "", self.longest_stall_ns);
        visit("unread", "", self.unread_writes);
        self.shared_starts.iter().for_each(|seed| visit("starts", seed, 1));
    }

    fn add_error(&mut self, name: &str, count: u64, source: ErrorSource) {
        let (subject, text) = name.rsplit_once('\n').unwrap_or_default();
        self.errors.add(QuotedError { subject, text, count, source });
    }

    fn add_start(&mut self, seed: &str) {
        self.shared_starts.insert(seed.to_owned());
        if self.shared_starts.len() > Tested::MAX_STARTS {
            self.shared_starts.pop_last();
        }
    }

    /// Adds to the count with this group and name, as `for_each` lists them.
    pub(crate) fn count(&mut self, group: &str, name: &str, count: u64) {
        let counter = match group {
            "faults" => self.faults.entry(name.to_owned()).or_default(),
            "absent" => self.absent.entry(name.to_owned()).or_default(),
            "nothing" => self.nothing.entry(name.to_owned()).or_default(),
            "checks" => self.checks.entry(name.to_owned()).or_default(),
            "file systems" => self.file_systems.entry(name.to_owned()).or_default(),
            "exits" => self.exits.entry(name.to_owned()).or_default(),
            "unexplained exits" => self.unexplained_exits.entry(name.to_owned()).or_default(),
            "excused exits" => self.excused_exits.entry(name.to_owned()).or_default(),
            "missed" => self.missed.entry(name.to_owned()).or_default(),
            "notes" => self.notes.entry(name.to_owned()).or_default(),
            "strategies" => self.strategies.entry(name.to_owned()).or_default(),
            "threads" => self.threads.entry(name.to_owned()).or_default(),
            "server ok" => &mut self.servers.entry(name.to_owned()).or_default().ok,
            "server failed" => &mut self.servers.entry(name.to_owned()).or_default().failed,
            "server unknown" => &mut self.servers.entry(name.to_owned()).or_default().unknown,
            "action ok" => &mut self.actions.entry(name.to_owned()).or_default().ok,
            "action failed" => &mut self.actions.entry(name.to_owned()).or_default().failed,
            "action unknown" => &mut self.actions.entry(name.to_owned()).or_default().unknown,
            "action struck" => &mut self.actions.entry(name.to_owned()).or_default().struck,
            "unread" => &mut self.unread_writes,
            "stall" => return self.longest_stall_ns = self.longest_stall_ns.max(count),
            "errors" => return self.add_error(name, count, ErrorSource::Program),
            "errors without faults" => return self.add_error(name, count, ErrorSource::ProgramWithoutFaults),
            "simulator errors" => return self.add_error(name, count, ErrorSource::Simulator),
            "starts" => return self.add_start(name),
            "before" => self.before_storm.field(name),
            "during" => self.during_storm.field(name),
            "after" => self.after_storm.field(name),
            _ => &mut self.restarts,
        };
        *counter += count;
    }
}

impl Operations {
    fn field(&mut self, name: &str) -> &mut u64 {
        match name {
            "ok" => &mut self.ok,
            "failed" => &mut self.failed,
            _ => &mut self.unknown,
        }
    }
}
