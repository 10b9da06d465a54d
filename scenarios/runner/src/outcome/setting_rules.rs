//! The settings that `--setting` or a finding fixes, instead of leaving them to the seed. Used throughout the harness.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::is_default;
use crate::support::shell_word;

/// The values that a run's settings get in place of those of its seed, by name.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct SettingRules {
    /// The values that the user has chosen.
    #[serde(skip_serializing_if = "is_default")]
    pub pinned: BTreeMap<String, String>,
    /// The values stored in a finding. If the story no longer lists a value, the seed chooses another.
    #[serde(skip_serializing_if = "is_default")]
    pub recalled: BTreeMap<String, String>,
    /// Like `recalled`, but these values take precedence over overrides, so `shrink` cannot change them.
    #[serde(skip_serializing_if = "is_default")]
    pub kept: BTreeMap<String, String>,
}

/// Returns the options that pin these values, each after a space.
pub fn pinning_options(values: &BTreeMap<String, String>) -> String {
    let settings = values.iter().map(|(name, value)| format!("{name}={value}"));
    settings.map(|setting| format!(" --setting {}", shell_word(&setting))).collect()
}
