//! Finds the outages: operations that work without faults, in the *baseline*, and fail after them.

use std::collections::BTreeMap;

use stormglass_checker::Sort;

use super::attempts::MIN_TRIES;
use super::{Availability, OpCategory, Participant};
use crate::outcome::{Ability, Capability, Measurement, MissingEvidence, RequestKind, WorkingShare};

/// What a test does if only a part of the system has recovered, such as all keys but one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum PartialOutages {
    /// The run passes with a warning if a correct system could look the same, unless the test is strict. Otherwise
    /// it is undecided.
    #[default]
    Auto,
    /// The run does not pass.
    Fail,
    /// The run passes with a warning, even if the test is strict.
    Warn,
}

/// Something that works without faults and does not work after them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outage {
    /// What does not work.
    pub gap: MissingEvidence,
    /// Whether it prevents a pass. Otherwise it is a [warning](MissingEvidence::warning).
    pub prevents_pass: bool,
    /// What the system has last answered.
    pub error: Option<String>,
}

impl Availability {
    /// Returns what has kept failing since the recovery. Since one outage often causes others, the result is either the
    /// failure of all writes, or at most one outage of clients or servers and one of a key.
    pub fn outages(&self) -> Vec<Outage> {
        if self.lacks_write() && self.writes.tries >= MIN_TRIES {
            // After a disk has failed, a correct system may refuse writes.
            let prevents_pass = !self.may_refuse_writes || self.policy == PartialOutages::Fail;
            let error = self.writes.last_error.clone();
            return vec![Outage { gap: MissingEvidence::NoWriteAfterRecovery, prevents_pass, error }];
        }
        // Capabilities are ordered from causes to effects. The first outage wins, preferably one that prevents a pass.
        let mut shortfalls = self.shortfalls();
        shortfalls.order_by_key(|found| found.capability.clone());
        let of_participants = shortfalls.iter().filter_map(|found| self.outage(found));
        // A key that was never overwritten may be one that can be written only once.
        let of_keys = self.due_keys.iter().filter(|name| self.keys[*name].is_down()).map(|name| {
            let key = &self.keys[name];
            let gap = MissingEvidence::KeyNotWritable { key: name.clone() };
            let outage = self.partial_outage(gap, key.successes > 1, key.last_error.clone());
            Outage { prevents_pass: outage.prevents_pass && !key.is_unconfirmed, ..outage }
        });
        let is_mild = |outage: &Outage| !outage.prevents_pass;
        of_participants.min_by_key(is_mild).into_iter().chain(of_keys.min_by_key(is_mild)).collect()
    }

    /// Measures how many participants work, for each kind of request at which one of them keeps failing.
    pub(crate) fn shortfalls(&self) -> Vec<Measurement> {
        let failing =
            self.scope.capabilities().into_iter().filter(|capability| !self.failing(capability).is_empty());
        let measure = |capability| {
            let share = self.share(&capability, |attempts| {
                !attempts.is_down() && (attempts.tries > 0 || attempts.works())
            });
            Measurement { capability, share }
        };
        failing.map(measure).collect()
    }

    /// Measures the kinds of requests for which only some participants have recovered, but as many as work in the
    /// rehearsal. For example, only a leader may accept writes.
    pub(crate) fn filled_roles(&self) -> Vec<Measurement> {
        let filled =
            self.scope.capabilities().into_iter().filter(|capability| self.are_roles_filled(capability));
        let measure = |capability| {
            let share = self.share(&capability, |attempts| attempts.has_recovered);
            Measurement { capability, share }
        };
        filled.map(measure).filter(|found| found.share != WorkingShare::All).collect()
    }

    /// Counts the earlier successes of each kind of operation at which a client keeps failing.
    pub(crate) fn successes_of_failing_operations(&self) -> BTreeMap<String, u64> {
        let mut counts = BTreeMap::new();
        for row in self.by_capability.iter().filter(|row| !self.failing(&row.capability).is_empty()) {
            if let Capability::Clients(RequestKind::Operation(name)) = &row.capability {
                let successes = row.participants.values().map(|attempts| attempts.successes).sum();
                counts.insert(name.clone(), successes);
            }
        }
        counts
    }

    /// Returns whether a server that replies without faults no longer does.
    pub fn has_lost_server(&self) -> bool {
        let is_lost =
            |found: &Measurement| found.capability == Capability::Replies && self.outage(found).is_some();
        self.shortfalls().iter().any(is_lost)
    }

    /// Returns the error of a participant that keeps failing at a capability.
    pub(crate) fn last_error_of(&self, capability: &Capability) -> Option<String> {
        self.attempts(capability, self.failing(capability).first()?).last_error.clone()
    }

    fn failing(&self, capability: &Capability) -> Vec<&Participant> {
        let mut all = self.scope.asked_for(capability);
        all.retain(|participant| {
            !participant.is_optional && self.attempts(capability, participant).is_down()
        });
        all
    }

    /// Returns an outage if fewer participants have the capability than in the baseline.
    fn outage(&self, Measurement { capability, share }: &Measurement) -> Option<Outage> {
        let expected = self.baseline.share_of(capability).filter(|expected| expected > share)?;
        let failing = self.failing(capability);
        let names = failing.iter().map(|participant| participant.name.clone()).collect();
        // If only some participants work without faults, they have roles such as leader. Fewer may then work in a
        // correct system, because one of them has taken over a second role.
        let mut is_certain = expected == WorkingShare::All && !self.may_have_shrunk;
        let fewer = |ability, names| MissingEvidence::FewerWork { ability, names };
        let gap = match capability {
            Capability::Replies => fewer(Ability::ServerAnswers, names),
            Capability::Servers(RequestKind::Read) => fewer(Ability::ServerReads, names),
            Capability::Servers(RequestKind::Write) => fewer(Ability::ServerWrites, names),
            Capability::Clients(RequestKind::Read) => fewer(Ability::ClientReads, names),
            Capability::Clients(RequestKind::Write) => fewer(Ability::ClientWrites, names),
            Capability::Servers(RequestKind::Operation(name))
            | Capability::Clients(RequestKind::Operation(name)) => {
                // Roles cannot explain that it fails for every client. But a user's own operation may fail by design.
                is_certain |= *share == WorkingShare::Only(0) && matches!(capability, Capability::Clients(_));
                is_certain &= self.scope.category_of(name) != Some(OpCategory::Custom);
                MissingEvidence::OperationStaysBroken { name: name.clone(), names }
            }
            Capability::Action(_) => return None,
        };
        Some(self.partial_outage(gap, is_certain, self.last_error_of(capability)))
    }

    /// Applies the test's policy to an outage. It `is_certain` if no correct system is known to look the same.
    pub(crate) fn partial_outage(
        &self,
        gap: MissingEvidence,
        is_certain: bool,
        error: Option<String>,
    ) -> Outage {
        let prevents_pass = match self.policy {
            PartialOutages::Auto => is_certain && !self.may_refuse_writes,
            PartialOutages::Fail => true,
            PartialOutages::Warn => false,
        };
        Outage { gap, prevents_pass, error }
    }
}
