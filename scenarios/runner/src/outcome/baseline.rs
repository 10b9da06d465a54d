//! Describes which operations work through which servers and clients. A *rehearsal*, a run without faults, measures
//! that as the *baseline*, and a seed is compared with it.

use serde::{Deserialize, Serialize};

use super::LoadSample;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum RequestKind {
    /// A plain read.
    Read,
    /// A plain write.
    Write,
    /// Any other kind of operation, by its name.
    Operation(String),
}

/// Something that a system can do. Losing a capability may explain the loss of those that are declared later.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Capability {
    /// Servers reply, if only with an error.
    Replies,
    /// Servers perform a request that is directed to them.
    Servers(RequestKind),
    /// The requests of clients succeed, through any server.
    Clients(RequestKind),
    /// This administrative action succeeds repeatedly.
    Action(String),
}

/// How many servers or clients have a capability.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum WorkingShare {
    /// Only this number of them, such as one leader. Their names are not stored, because leadership can move.
    Only(usize),
    /// All servers or all clients.
    All,
}

/// A capability, and how much of the system has it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Measurement {
    pub(crate) capability: Capability,
    pub(crate) share: WorkingShare,
}

/// The record of what works without faults, and so must work again after them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Baseline {
    pub(crate) measurements: Vec<Measurement>,
    /// Whether the system works as well after the administrative actions as before, so no action removes a server.
    pub(crate) survives_actions: bool,
    /// The errors of those classes of requests for which a seed has asked.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) load: Vec<LoadSample>,
    #[serde(skip_serializing_if = "super::is_default")]
    pub(crate) disk_use: DiskUse,
}

/// How several servers use their disks. It suggests whether their data survives when all of them are down.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum DiskUse {
    /// They write nothing, or there is only one server.
    #[default]
    None,
    /// They write something, which may be their data or a log of events.
    Writes,
    /// They sync about as often as clients write.
    Syncs,
}

impl Baseline {
    pub(crate) fn share_of(&self, capability: &Capability) -> Option<WorkingShare> {
        share_of(&self.measurements, capability)
    }

    /// Adds the measurements of those capabilities that the baseline does not have yet.
    pub(crate) fn extend(&mut self, measurements: &[Measurement]) {
        for new in measurements {
            if self.share_of(&new.capability).is_none() {
                self.measurements.push(new.clone());
            }
        }
    }

    /// Returns whether some capability in `found` works on more servers or clients in the baseline.
    pub(crate) fn exceeds(&self, found: &[Measurement]) -> bool {
        found.iter().any(|found| self.share_of(&found.capability) > Some(found.share))
    }

    pub(crate) fn is_repeatable(&self, action: &str) -> bool {
        self.share_of(&Capability::Action(action.into())).is_some()
    }

    /// Returns the capabilities that only some have.
    pub(crate) fn roles(&self) -> RoleCounts {
        // An operation other than a plain read or write must work for at least one.
        let is_role = |found: &&Measurement| match found.capability {
            Capability::Replies
            | Capability::Servers(RequestKind::Read | RequestKind::Write)
            | Capability::Clients(RequestKind::Read | RequestKind::Write) => found.share != WorkingShare::All,
            Capability::Servers(_) | Capability::Clients(_) => matches!(found.share, WorkingShare::Only(1..)),
            Capability::Action(_) => false,
        };
        RoleCounts(self.measurements.iter().filter(is_role).cloned().collect())
    }
}

/// The part of a [`Baseline`] that says what only some servers or clients can do, such as a leader's writes.
/// Once a run has found that number working, it probes the others only once, with a short timeout.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct RoleCounts(Vec<Measurement>);

impl RoleCounts {
    pub(crate) fn share_of(&self, capability: &Capability) -> Option<WorkingShare> {
        share_of(&self.0, capability)
    }
}

fn share_of(measurements: &[Measurement], capability: &Capability) -> Option<WorkingShare> {
    measurements.iter().find(|found| found.capability == *capability).map(|found| found.share)
}
