//! The options that decide a run together with its seed and overrides, such as the fault strategy. Findings store them.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Failure, SettingRules, is_default};
use crate::faults::plan::repeat::TimeStretch;
use crate::faults::{AppliedFault, Script, StrategyMix};

/// The options of a run. The runs that shrink its failure or verify a fix inherit them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct RunOptions {
    /// Stored results may have this key. It is carried along, and never read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub format: Option<u32>,
    /// Whether all programs get the ext4 model, whatever the story says.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub forces_ext4: bool,
    /// The ids of the known failures. The run continues after one if the system can.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub known: BTreeSet<String>,
    /// The fault strategies from which the seed chooses.
    #[serde(skip_serializing_if = "is_default")]
    pub strategy: StrategyMix,
    /// The values of settings that do not come from the seed.
    #[serde(skip_serializing_if = "is_default")]
    pub settings: SettingRules,
    /// Recorded instructions for the fault injector. Storm `n` follows script `n`, if it exists, instead of a new plan.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub scripts: Vec<Script>,
    /// Faults copied from another run, which replace those of the strategy or the scripts. Faults that occur at a rate
    /// or periodically are not replaced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub steps: Option<Vec<AppliedFault>>,
    /// How the faults in `steps` are moved in time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stretch: Option<TimeStretch>,
}

impl RunOptions {
    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }

    pub fn knows(&self, failure: &Failure) -> bool {
        !self.known.is_empty() && failure.listable_id().is_some_and(|id| self.known.contains(&id))
    }

    /// Returns whether a run continues after a failure, which it does if the failure is known. A former id, which a
    /// stored finding may list, is enough to continue, although the failure is then still not accepted as known.
    pub(crate) fn continues_after(&self, failure: &Failure) -> bool {
        self.knows(failure)
            || !self.known.is_empty()
                && failure.listable_id().is_some()
                && failure.former_ids().any(|id| self.known.contains(&id))
    }
}
