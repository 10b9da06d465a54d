//! [`Outcome`], the public view of a run's result.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value};
use stormglass_sim::Schedule;

use crate::outcome::{RunOptions, RunResult, Tested, Verdict, Violation, ViolationKind, hex, is_default};

/// The outcome of one run, as in the output of `--json` and in findings.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Outcome {
    /// The story's name.
    pub story: String,
    /// The seed of the run.
    pub seed: u64,
    /// The name of the planted bug, if there was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bug: Option<String>,
    /// The schedule; left out of JSON if it is the default.
    #[serde(default, skip_serializing_if = "is_default")]
    pub schedule: Schedule,
    /// The verdict on the run.
    pub verdict: Verdict,
    /// The main violation, if the verdict is a failure or undecided.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fall: Option<Violation>,
    /// Why the run is inconclusive, if it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub excuse: Option<String>,
    /// Virtual time at the end of the run, in nanoseconds; 0 when the process died.
    pub at_ns: u64,
    /// The digest of all events of the run; `None` when the process died.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "hex")]
    pub digest: Option<u64>,
    /// The number of events of the run.
    #[serde(default)]
    pub events: u64,
    /// The number of times that each `sometimes!` and `reachable!` event occurred.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub seen: BTreeMap<String, u64>,
    /// The random faults of this seed, one line per kind.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub weather: Vec<String>,
    /// Virtual time from the end of the faults until the system had recovered, in nanoseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub converged_ns: Option<u64>,
    /// The finding to replay, if story, seed, bug and schedule do not determine the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    #[serde(default, skip_serializing_if = "Tested::is_empty")]
    tested: Tested,
    /// The keys without a field, so that a program that loads and saves a finding loses nothing.
    #[serde(flatten, deserialize_with = "keys_of_run")]
    others: Map<String, Value>,
}

fn keys_of_run<'de, D: Deserializer<'de>>(from: D) -> Result<Map<String, Value>, D::Error> {
    let mut keys = Map::deserialize(from)?;
    // `replay --json` prints this key next to those of the run.
    keys.remove("verification");
    Ok(keys)
}

/// The options of a run for which [`Outcome`] has no field.
#[derive(Default, Deserialize)]
#[serde(default)]
struct ExtraOptions {
    explicit_schedule: bool,
    rules: RunOptions,
}

impl Outcome {
    /// Creates the outcome of a run whose process ended before it answered.
    pub fn lost(
        story: &str,
        seed: u64,
        bug: Option<&str>,
        verdict: Verdict,
        violation: Violation,
    ) -> Outcome {
        Outcome {
            story: story.into(),
            seed,
            bug: bug.map(str::to_owned),
            schedule: Schedule::default(),
            verdict,
            fall: Some(violation),
            excuse: None,
            at_ns: 0,
            digest: None,
            events: 0,
            seen: BTreeMap::new(),
            weather: Vec::new(),
            converged_ns: None,
            file: None,
            tested: Tested::default(),
            others: Map::new(),
        }
    }

    /// Returns the [signature](Violation::signature) of the violation, if there is one.
    pub fn signature(&self) -> Option<String> {
        self.fall.as_ref().map(Violation::signature)
    }

    /// Returns the [portable signature](Violation::portable_signature) of the violation, if there is one.
    pub fn portable_signature(&self) -> Option<String> {
        self.fall.as_ref().map(Violation::portable_signature)
    }

    /// Returns what the run has tested.
    pub fn tested(&self) -> Tested {
        self.tested.clone()
    }

    /// Returns the kind of the violation, if there is one.
    pub fn violation_kind(&self) -> Option<ViolationKind> {
        self.fall.as_ref().map(Violation::kind)
    }

    /// Returns the virtual time at the end of the run.
    pub fn at(&self) -> Duration {
        Duration::from_nanos(self.at_ns)
    }

    /// Returns the arguments with which `replay` repeats the run: `STORY:SEED[:BUG]` with its options, or a file.
    pub fn reference(&self) -> String {
        // Build a placeholder result, only to call its `reference`.
        let no_violation = Violation::new("", "", "");
        let run = RunResult::lost(&self.story, self.seed, self.bug.as_deref(), self.verdict, no_violation);
        let ExtraOptions { explicit_schedule, rules } =
            ExtraOptions::deserialize(&self.others).unwrap_or_default();
        RunResult {
            schedule: self.schedule,
            // A program may have set the schedule itself.
            has_explicit_schedule: explicit_schedule || !is_default(&self.schedule),
            rules,
            file: self.file.clone(),
            ..run
        }
        .reference()
    }
}
