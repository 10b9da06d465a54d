//! The fault sites that a command has reached in a run without faults, from which a sweep plans its trials.

use serde::{Deserialize, Serialize};
use stormglass_sim::activity::DiskOperation;

/// The sites of one command, in the order of their first visits.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Survey {
    pub(crate) sites: Vec<SurveyedSite>,
}

/// One kind of disk change, to paths of one shape, from one stack.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct SurveyedSite {
    /// The operation and the shape of the path, which sites with other stacks share.
    pub(crate) name: String,
    pub(crate) operation: DiskOperation,
    /// The number of all its visits.
    pub(crate) count: u64,
    /// The first few visits, and the last.
    pub(crate) visits: Vec<SiteVisit>,
}

/// The place of a disk change among all those of its command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct SiteVisit {
    /// The number of earlier changes with the same name. A trial finds the visit by it, and so needs no stack.
    pub(crate) nth: u64,
    /// The number of earlier changes other than syncs.
    pub(crate) changes: u64,
    pub(crate) syncs: u64,
    /// The whole seconds since the command began. Within one, a file system rarely writes back by itself.
    pub(crate) second: u64,
}
