//! Parses the `[timing]` table of a story file.

use serde::Deserialize;
use stormglass_sim::process::Timing;

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with `throttle` or `workarounds`")]
pub(super) struct TimingTable {
    /// Whether system calls take more virtual time on a node that polls or is never idle.
    throttle: Option<bool>,
    /// Whether to apply the timing workarounds for language runtimes, or a list such as `["go"]`.
    workarounds: Option<Workarounds>,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected true, false, or a list of \"go\", \"jvm\" and \"python\"")]
enum Workarounds {
    All(bool),
    Only(Vec<Runtime>),
}

#[derive(PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Runtime {
    Go,
    #[serde(alias = "java")]
    Jvm,
    Python,
}

impl TimingTable {
    pub(super) fn switches(&self) -> Timing {
        let is_on = |runtime| match &self.workarounds {
            None => true,
            Some(Workarounds::All(are_on)) => *are_on,
            Some(Workarounds::Only(runtimes)) => runtimes.contains(&runtime),
        };
        let mut timing = Timing::default();
        timing.throttle = self.throttle.unwrap_or(true);
        timing.go_workarounds = is_on(Runtime::Go);
        timing.jvm_workarounds = is_on(Runtime::Jvm);
        timing.python_workarounds = is_on(Runtime::Python);
        timing
    }
}
