//! Counts the work done in each phase of a run or a campaign. The counts do not depend on the speed of the host.

use serde::{Deserialize, Serialize};
use stormglass_sim::activity::Cost;

use super::is_default;

/// The costs before, during and after the storm (`costs` in JSON). Without a storm, the whole run counts as `start`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PhaseCosts {
    pub start: Cost,
    #[serde(skip_serializing_if = "is_default")]
    pub storm: Cost,
    #[serde(skip_serializing_if = "is_default")]
    pub ending: Cost,
}

impl PhaseCosts {
    pub(crate) fn new([start, storm, ending]: [Cost; 3]) -> PhaseCosts {
        PhaseCosts { start, storm, ending }
    }

    pub fn add(&mut self, other: &PhaseCosts) {
        self.start = self.start.combine(other.start, u64::saturating_add);
        self.storm = self.storm.combine(other.storm, u64::saturating_add);
        self.ending = self.ending.combine(other.ending, u64::saturating_add);
    }
}
