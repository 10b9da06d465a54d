//! Counts the runs for each setting, fault, action and operation that a story offers, so that the unused ones show.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::is_default;

/// The most fault sites that a campaign counts. Generated names that no rule masks would add sites endlessly.
const MAX_SITES: usize = 1000;

/// Counts by the name of a setting or dimension, and then by its value.
type CountsByValue = BTreeMap<String, BTreeMap<String, ValueCounts>>;

/// The number of runs that used each feature of a story. An unused feature has an entry with a count of zero.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct UsageCounts {
    /// The runs with each value of each setting.
    #[serde(skip_serializing_if = "is_default")]
    pub settings: CountsByValue,
    /// The runs with each value of each dimension of the conditions.
    #[serde(skip_serializing_if = "is_default")]
    pub conditions: CountsByValue,
    /// The runs in which each enabled kind of fault struck.
    #[serde(skip_serializing_if = "is_default")]
    pub faults: BTreeMap<String, u64>,
    /// The runs in which a fault struck each fault site that some run has reached.
    #[serde(skip_serializing_if = "is_default")]
    pub sites: BTreeMap<String, u64>,
    /// The runs in which each action succeeded.
    #[serde(skip_serializing_if = "is_default")]
    pub actions: BTreeMap<String, u64>,
    /// The runs in which each kind of operation was answered.
    #[serde(skip_serializing_if = "is_default")]
    pub operations: BTreeMap<String, u64>,
    /// Why some run could not draw a value, by the dimension and the value.
    #[serde(skip_serializing_if = "is_default")]
    pub excluded_conditions: BTreeMap<String, BTreeMap<String, String>>,
    /// Whether some run has passed without a fault, although its story has not asked for that.
    #[serde(skip_serializing_if = "is_default")]
    pub passed_without_faults: bool,
    /// The nodes that had tokio's multi-thread runtime in some run, but no tasks that could overlap.
    #[serde(skip_serializing_if = "is_default")]
    pub serial_nodes: BTreeSet<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ValueCounts {
    pub runs: u64,
    pub failed: u64,
}

/// Something that some runs of a story have and others lack.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RunFeature {
    Condition { dimension: String, value: String },
    Setting { name: String, value: String },
    Fault(String),
}

impl UsageCounts {
    /// Returns the number of runs with each feature, without the features that no run had.
    pub fn features(&self) -> BTreeMap<RunFeature, u64> {
        let mut all = BTreeMap::new();
        for (dimension, values) in &self.conditions {
            let feature =
                |value: &String| RunFeature::Condition { dimension: dimension.clone(), value: value.clone() };
            all.extend(values.iter().map(|(value, counts)| (feature(value), counts.runs)));
        }
        for (name, values) in &self.settings {
            let feature = |value: &String| RunFeature::Setting { name: name.clone(), value: value.clone() };
            all.extend(values.iter().map(|(value, counts)| (feature(value), counts.runs)));
        }
        all.extend(self.faults.iter().map(|(kind, runs)| (RunFeature::Fault(kind.clone()), *runs)));
        all.retain(|_, runs| *runs > 0);
        all
    }

    /// Marks the values of all settings and conditions as having failed. Call it on the counts of a single failed run.
    pub(crate) fn fail(&mut self) {
        let by_name = self.settings.values_mut().chain(self.conditions.values_mut());
        for counts in by_name.flat_map(BTreeMap::values_mut) {
            counts.failed = counts.runs;
        }
    }

    pub(crate) fn add(&mut self, other: &Self) {
        add_values(&mut self.settings, &other.settings);
        add_values(&mut self.conditions, &other.conditions);
        self.passed_without_faults |= other.passed_without_faults;
        self.serial_nodes.extend(other.serial_nodes.iter().cloned());
        for (dimension, values) in &other.excluded_conditions {
            let reasons = self.excluded_conditions.entry(dimension.clone()).or_default();
            for (value, reason) in values {
                // Keeping the least reason makes the sum independent of the order of the runs.
                let kept = reasons.entry(value.clone()).or_insert_with(|| reason.clone());
                if *reason < *kept {
                    kept.clone_from(reason);
                }
            }
        }
        for (sums, counts) in [
            (&mut self.faults, &other.faults),
            (&mut self.sites, &other.sites),
            (&mut self.actions, &other.actions),
            (&mut self.operations, &other.operations),
        ] {
            counts.iter().for_each(|(name, count)| *sums.entry(name.clone()).or_default() += count);
        }
        // Drop the names that sort last, so that the result does not depend on the order of the runs.
        while self.sites.len() > MAX_SITES {
            self.sites.pop_last();
        }
    }
}

fn add_values(sums: &mut CountsByValue, other: &CountsByValue) {
    for (name, values) in other {
        let all = sums.entry(name.clone()).or_default();
        for (value, ValueCounts { runs, failed }) in values {
            let own = all.entry(value.clone()).or_default();
            own.runs += runs;
            own.failed += failed;
        }
    }
}
