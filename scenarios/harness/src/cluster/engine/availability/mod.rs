//! The recovery rule: what worked before the faults works after them.
//!
//! A front end adds the outcome of each operation to an [`Availability`]. After the recovery it performs the
//! operations that [`Probes`] asks for, and then gets the remaining [`Outage`]s. This module has no world and no
//! clock, so simulated runs, Maelstrom tests and recordings all use it.

mod census;
mod probes;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use stormglass_checker::Sort;

use self::census::{Census, Record};
pub use self::probes::{Nature, Next, OperationKind, Probe, Probes, Task};
use crate::outcome::{Ability, Gap, Operations};
use crate::verdict::Evidence;

/// How long a simulated system may take to work again after its recovery time.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(60);

/// The number of keys that are written again after the recovery although their last write succeeded.
const SAMPLED_KEYS: usize = 8;

/// What a test does if only a part of the system has recovered, such as all keys but one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum PartialOutages {
    /// The run passes with a warning if a correct system could look the same, and is undecided otherwise.
    #[default]
    Auto,
    /// The run does not pass.
    Fail,
    /// The run passes with a warning.
    Warn,
}

/// How an operation has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The system has answered.
    Answered,
    /// The system has answered that the write changed nothing, as it does for a failed compare-and-set.
    Declined,
    /// It has certainly had no effect.
    Failed,
    /// It may take effect, now or later.
    Unknown,
}

impl Ending {
    /// Returns whether the system has answered.
    pub fn is_answer(self) -> bool {
        matches!(self, Ending::Answered | Ending::Declined)
    }
}

/// What an operation does to the data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Access {
    /// It changes nothing.
    Read,
    /// It writes these keys. There are none if the workload has a single object.
    Write(Vec<String>),
}

/// An operation that has ended, or one request of it.
#[derive(Clone, Debug)]
pub struct Attempt {
    /// The name of the operation, such as `put`.
    pub name: String,
    /// Whether it reads or writes.
    pub access: Access,
    /// The times of its call and its end.
    pub during: Range<Duration>,
    /// How it has ended.
    pub ending: Ending,
}

/// Something that worked before the faults and does not work after them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outage {
    /// What does not work.
    pub gap: Gap,
    /// Whether it prevents a pass. Otherwise it is a [warning](Gap::warning).
    pub prevents_pass: bool,
}

impl Outage {
    /// Adds it to the evidence of a run. The `hint` follows a warning.
    pub fn record(self, evidence: &mut Evidence, hint: &str) {
        match self.prevents_pass {
            true => evidence.add_gap(self.gap),
            false => evidence.note(format!("{}{hint}", self.gap.warning())),
        }
    }
}

/// Which clients, servers and keys have worked at which times.
#[derive(Debug, Default)]
pub struct Availability {
    policy: PartialOutages,
    /// All writes, as if one client had made them.
    writes: Record,
    keys: BTreeMap<String, Record>,
    censuses: BTreeMap<Ability, Census>,
    outcomes: BTreeMap<String, Operations>,
    has_had_fault: bool,
    /// The time from which operations show whether the system has recovered.
    recovered_from: Option<Duration>,
    /// The keys that must be written again, with those that were written most often first.
    due_keys: Vec<String>,
    latest: Duration,
    /// Whether something may have removed a member from the cluster on purpose.
    pub may_have_shrunk: bool,
    /// Whether a disk has failed or lost data, after which many databases refuse work on purpose.
    pub may_refuse: bool,
}

impl Availability {
    /// Creates the record of a run that has not had a fault yet.
    pub fn new(policy: PartialOutages) -> Availability {
        Availability { policy, ..Availability::default() }
    }

    /// Notes that the first fault has struck. What was added until now is known to work without faults.
    pub fn begin_faults(&mut self) {
        if !std::mem::replace(&mut self.has_had_fault, true) {
            self.censuses.values_mut().for_each(Census::take_baseline);
        }
    }

    /// Notes that operations that begin from the time `from` on must work. Call it again after further faults.
    pub fn begin_recovered(&mut self, from: Duration) {
        self.begin_faults();
        self.recovered_from = Some(from);
        self.censuses.values_mut().for_each(Census::begin_recovered);
        self.keys.values_mut().chain([&mut self.writes]).for_each(Record::forget_recovery);
        // No write may have met the outage of a key yet, if the last fault has caused it.
        let mut keys = Vec::from_iter(&self.keys);
        keys.order_by_key(|(_, key)| std::cmp::Reverse(key.successes));
        let is_due = |rank, key: &Record| !key.works() || rank < SAMPLED_KEYS && key.successes > 1;
        let due = keys.into_iter().enumerate().filter(|(rank, (_, key))| is_due(*rank, key));
        self.due_keys = due.map(|(_, (name, _))| name.clone()).collect();
    }

    /// Adds an operation of a client.
    pub fn add_operation(&mut self, client: &str, operation: &Attempt) {
        self.latest = self.latest.max(operation.during.end);
        let Access::Write(keys) = &operation.access else { return };
        self.writes.add(operation, self.recovered_from);
        for key in keys {
            self.keys.entry(key.clone()).or_default().add(operation, self.recovered_from);
        }
        self.count(Ability::ClientWrites, client, operation);
    }

    /// Adds a request of which only the network shows that it went to this server. The operation may have
    /// succeeded on another one.
    pub fn add_contact(&mut self, server: &str, request: &Attempt, has_replied: bool) {
        let outcomes = self.outcomes.entry(server.to_owned()).or_default();
        match request.ending {
            Ending::Answered | Ending::Declined if has_replied => outcomes.ok += 1,
            Ending::Failed => outcomes.failed += 1,
            _ => outcomes.unknown += 1,
        }
        let ending = if has_replied { Ending::Answered } else { Ending::Unknown };
        let contact = Attempt { access: Access::Read, ending, ..request.clone() };
        self.count(Ability::ServerAnswers, server, &contact);
    }

    /// Adds a request that the front end has sent to this server. An error message counts as a reply.
    pub fn add_request(&mut self, server: &str, request: &Attempt, has_replied: bool) {
        self.add_contact(server, request, has_replied || request.ending.is_answer());
        let ability =
            if request.access == Access::Read { Ability::ServerReads } else { Ability::ServerWrites };
        self.count(ability, server, request);
    }

    fn count(&mut self, ability: Ability, member: &str, attempt: &Attempt) {
        let record = self.censuses.entry(ability).or_default().members.entry(member.to_owned()).or_default();
        record.add(attempt, self.recovered_from);
    }

    /// Returns the outcomes of the requests to each server.
    pub fn outcomes(&self) -> &BTreeMap<String, Operations> {
        &self.outcomes
    }

    /// Returns whether the latest write has succeeded.
    pub fn is_writable(&self) -> bool {
        self.writes.works()
    }

    /// Returns whether writes have worked, and none has since the recovery.
    pub fn lacks_write(&self) -> bool {
        self.writes.successes > 0 && !self.writes.has_recovered
    }

    /// Returns what has been tried since the recovery and does not work, without the effects of other outages.
    pub fn outages(&self) -> Vec<Outage> {
        let Some(from) = self.recovered_from else { return Vec::new() };
        if self.lacks_write() && self.writes.is_fruitless() {
            let prevents_pass = !self.may_refuse || self.policy == PartialOutages::Fail;
            return vec![Outage { gap: Gap::NoWriteAfterRecovery, prevents_pass }];
        }
        // A server that failed only soon after the recovery, and was not tried again, may just have been slow.
        let late = from + self.latest.saturating_sub(from) / 2;
        let of_members = self.censuses.iter().filter_map(|(ability, census)| {
            let shortfall = census.shortfall(late)?;
            let gap = Gap::FewerWork { ability: *ability, names: shortfall.names };
            Some(self.partial_outage(gap, shortfall.is_certain && !self.may_have_shrunk))
        });
        // A key that was never overwritten may be one that can be written only once.
        let of_keys = self.due_keys.iter().filter(|name| self.keys[*name].is_down()).map(|name| {
            let is_certain = self.keys[name].successes > 1 && self.keys[name].has_failed_since(late);
            self.partial_outage(Gap::KeyNotWritable { key: name.clone() }, is_certain)
        });
        let is_mild = |outage: &Outage| !outage.prevents_pass;
        of_members.min_by_key(is_mild).into_iter().chain(of_keys.min_by_key(is_mild)).collect()
    }

    /// Applies the test's policy to an outage. It `is_certain` if no correct system is known to look the same.
    pub(super) fn partial_outage(&self, gap: Gap, is_certain: bool) -> Outage {
        let prevents_pass = match self.policy {
            PartialOutages::Auto => is_certain && !self.may_refuse,
            PartialOutages::Fail => true,
            PartialOutages::Warn => false,
        };
        Outage { gap, prevents_pass }
    }
}
