//! Records whether a run is that of a seed, or was shrunk or altered. Reports name a seed only if it reproduces the
//! failure. Used throughout the harness.

use serde::{Deserialize, Serialize};
use stormglass_sim::Schedule;

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum RunOrigin {
    /// An unmodified run, which its seed reproduces.
    #[default]
    Seed,
    /// The result of shrinking the run of `seed`. The shrunk run itself may use a different seed.
    Shrunk {
        seed: u64,
        /// The schedule of the original run, unless `seed` implies it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        schedule: Option<Schedule>,
    },
    /// A run with changed decisions, which only its file reproduces.
    Altered,
}
