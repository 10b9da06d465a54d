//! The settings that `--setting` or a finding fixes, instead of leaving them to the seed. Used throughout the harness.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::is_default;
use crate::support::shell_word;

/// The values that a run's settings get in place of those of its seed, by name.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct SettingRules {
    /// The values that the user has chosen.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) pinned: BTreeMap<String, String>,
    /// The values stored in a finding. If the story no longer lists a value, the seed chooses another.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) recalled: BTreeMap<String, String>,
    /// Like `recalled`, but these values take precedence over overrides, so `shrink` cannot change them.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) kept: BTreeMap<String, String>,
}

/// The option that pins settings.
#[derive(clap::Args, Clone, Default)]
pub(crate) struct PinnedSettings {
    /// Give one of the story's settings this value, whatever the seed. May be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = pin, hide_short_help = true)]
    setting: Vec<[String; 2]>,
}

fn pin(text: &str) -> Result<[String; 2], &'static str> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE, such as codec=zstd")?;
    Ok([name.into(), value.into()])
}

impl PinnedSettings {
    pub(crate) fn values(&self) -> BTreeMap<String, String> {
        self.setting.iter().cloned().map(Into::into).collect()
    }

    /// Returns the options that pin these values, each after a space.
    pub(crate) fn arguments(values: &BTreeMap<String, String>) -> String {
        let settings = values.iter().map(|(name, value)| format!("{name}={value}"));
        settings.map(|setting| format!(" --setting {}", shell_word(&setting))).collect()
    }
}
