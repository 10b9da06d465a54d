//! Loads the known bugs in `scenarios/external/cases/clusters/`, and generates a story file for
//! each.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde::Deserialize;

use crate::root;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Case {
    pub(super) link: String,
    pub(super) what: String,
    /// Whether it is a mistake in the code, and no documented limit.
    pub(super) mistake: bool,
    /// The path from the repository's root.
    pub(super) story: String,
    /// The keys that replace those of the story's `[faults]`.
    pub(super) faults: String,
    /// Those for a diagnosis, with the faults spelled out.
    pub(super) sequence: Option<String>,
    /// Texts that the report or the logs of a failure must all have. Other failures are skipped.
    pub(super) expect: Vec<String>,
    pub(super) server: Package,
    /// The version whose `bin` the story has as `UPGRADE`.
    pub(super) upgrade: Option<Package>,
    /// Texts of the story, and what replaces each.
    #[serde(default)]
    pub(super) replace: BTreeMap<String, String>,
    pub(super) control: Option<Control>,
}

/// A fixed version or a safe setting: what differs from the case.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Control {
    pub(super) label: String,
    pub(super) server: Option<Package>,
    pub(super) upgrade: Option<Package>,
    #[serde(default)]
    replace: BTreeMap<String, String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Package {
    pub(super) name: String,
    pub(super) version: String,
    /// Whether it is an installed package of Debian, and not one of conda-forge.
    #[serde(default)]
    pub(super) debian: bool,
}

fn read(path: &Path) -> Result<String, String> {
    fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))
}

/// Reads all cases, by their names.
pub(super) fn read_all() -> Result<BTreeMap<String, Case>, String> {
    let mut cases = BTreeMap::new();
    for file in
        fs::read_dir(root().join("scenarios/external/cases/clusters")).map_err(|error| error.to_string())?
    {
        let path = file.map_err(|error| error.to_string())?.path();
        let more = toml::from_str(&read(&path)?);
        cases.append(&mut more.map_err(|error| format!("{}: {error}", path.display()))?);
    }
    Ok(cases)
}

impl Case {
    /// Returns the story file with these keys in `[faults]`, and without its comments, which may no longer hold.
    pub(super) fn story_text(&self, faults: &str, control: Option<&Control>) -> Result<String, String> {
        let mut text = String::new();
        let mut in_faults = false;
        for line in read(&root().join(&self.story))?.lines() {
            if line.starts_with('[') {
                in_faults = line == "[faults]";
            }
            if !in_faults && !line.starts_with('#') {
                text.extend([line, "\n"]);
            }
        }
        text.extend(["\n[faults]\n", faults, "\n"]);
        for (old, new) in self.replace.iter().chain(control.iter().flat_map(|control| &control.replace)) {
            if !text.contains(old) {
                return Err(format!("{} does not have the text {old:?}", self.story));
            }
            text = text.replace(old, new);
        }
        Ok(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_case_fits_its_story_and_names_only_kinds_of_faults() {
        let cases = read_all().unwrap();
        assert!(!cases.is_empty());
        for (name, case) in cases {
            let has_sequence = |faults: &str, control| {
                let text = case.story_text(faults, control).expect(&name);
                toml::from_str::<toml::Table>(&text).expect(&name)["faults"].get("sequence").is_some()
            };
            assert!(!has_sequence(&case.faults, case.control.as_ref()), "{name}");
            assert!(case.sequence.iter().all(|faults| has_sequence(faults, None)), "{name}");
            assert!(!case.expect.is_empty(), "{name}");
        }
    }
}
