//! Remembers the environment variables of a failed Rust test, to explain why the same program later passes.
//!
//! Findings are committed, so the list stays in the user's private cache.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;

use serde::{Deserialize, Serialize};
use stormglass_checker::CollectByInsert;

use crate::run::inputs::is_hash;
use crate::support::inputs::hash_text;
use crate::support::{cache, printable};

/// The variables that shells, test runners and Stormglass change from one start to the next.
const VOLATILE: [&str; 4] = ["_", "OLDPWD", "PWD", "SHLVL"];
const VOLATILE_PREFIXES: [&str; 4] = ["CARGO_", "NEXTEST", "__NEXTEST", "STORMGLASS_"];

/// The maximum number of variables that a message names.
const MAX_NAMED: usize = 20;

/// A hash of each variable's value, by name.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct EnvironmentHashes(BTreeMap<String, String>);

impl EnvironmentHashes {
    pub(crate) fn current() -> Self {
        let text = |raw: OsString| raw.to_string_lossy().into_owned();
        Self::of(std::env::vars_os().map(|(name, value)| (text(name), text(value))))
    }

    /// Stores the list, and returns its name in the cache. Without a cache, a finding merely lacks this explanation.
    pub(crate) fn keep(&self) -> Option<String> {
        cache::keep_private(&serde_json::to_vec(self).ok()?).ok()
    }

    /// Returns the list with this name, if it was kept on the host.
    pub(crate) fn kept(name: &str) -> Option<Self> {
        let path = is_hash(name).then(|| cache::private_path(name))?;
        serde_json::from_slice(&std::fs::read(path).ok()?).ok()
    }

    fn of(variables: impl Iterator<Item = (String, String)>) -> Self {
        let is_volatile = |name: &str| {
            VOLATILE.contains(&name) || VOLATILE_PREFIXES.iter().any(|start| name.starts_with(start))
        };
        let hashed = |(name, value): (String, String)| (name, hash_text(value.as_bytes()));
        Self(variables.filter(|(name, _)| !is_volatile(name)).map(hashed).collect_by_insert())
    }

    /// Lists the variables that differ `now`. Returns `None` if none does.
    pub(crate) fn differences(&self, now: &Self) -> Option<String> {
        let names = BTreeSet::from_iter(self.0.keys().chain(now.0.keys()));
        let describe = |name: &String| match (self.0.get(name), now.0.get(name)) {
            (Some(_), None) => Some(format!("{name} is no longer set")),
            (None, _) => Some(format!("{name} is set now")),
            (then, now) => (then != now).then(|| format!("{name} has another value")),
        };
        let mut all: Vec<_> = names.into_iter().filter_map(describe).collect();
        if all.len() > MAX_NAMED {
            let more = all.split_off(MAX_NAMED).len();
            all.push(format!("and {more} more"));
        }
        (!all.is_empty()).then(|| printable(&all.join(", ")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn environment(variables: &[&str]) -> EnvironmentHashes {
        let split = |it: &&str| it.split_once('=').map(|(name, value)| (name.into(), value.into()));
        EnvironmentHashes::of(variables.iter().filter_map(split))
    }

    #[test]
    fn differences_are_named_and_values_are_not_stored() {
        let then = environment(&["GONE=1", "MODE=secret-one", "SAME=1", "PWD=/a", "NEXTEST_RUN_ID=1"]);
        let now = environment(&["MODE=secret-two", "NEW=1", "SAME=1", "PWD=/b"]);
        assert_eq!(
            then.differences(&now).unwrap(),
            "GONE is no longer set, MODE has another value, NEW is set now"
        );
        assert_eq!(then.differences(&then), None);
        assert!(!format!("{then:?}").contains("secret"), "{then:?}");
    }
}
