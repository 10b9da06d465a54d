//! The kinds of stories, which differ in how their runs are limited, shrunk and reported.

use std::path::Path;

use serde::{Deserialize, Serialize};

use super::{EXEC, EventCounts, Outcome};

/// The kind of story, by what it runs. The front end sets it when it loads the story, and it is
/// stored in every outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Profile {
    /// A Rust story whose nodes are linked into the test program.
    #[default]
    Linked,
    /// A Rust story that starts executables. This is only known once it has run.
    Executables,
    /// A story file or a Compose file.
    Cluster,
    /// A command that is run by `stormglass exec`.
    Command,
    /// A test that is run by `stormglass maelstrom`.
    Maelstrom,
}

/// The key that represents each profile in [`Outcome::seen`]. The profile is stored there because a
/// new field would break code that constructs an `Outcome`.
const KEYS: [(Profile, &str); 4] = [
    (Profile::Executables, "stormglass/profile/executables"),
    (Profile::Cluster, "stormglass/profile/cluster"),
    (Profile::Command, "stormglass/profile/command"),
    (Profile::Maelstrom, "stormglass/profile/maelstrom"),
];

/// The suffix of a file in which `stormglass exec` has saved a command.
pub const COMMAND_SUFFIX: &str = ".exec.toml";

/// Returns whether a story name is the path of a TOML or YAML file, judging by its extension. For a
/// story that is already loaded, check its [`Profile`] instead.
pub fn names_story_file(name: &str) -> bool {
    let extension = Path::new(name).extension().unwrap_or_default();
    ["toml", "yaml", "yml"].iter().any(|known| extension.eq_ignore_ascii_case(known))
}

impl Profile {
    /// Infers the profile from the story's name. This is the fallback when no profile was stored,
    /// as in files written by an earlier version or the outcome of a crashed worker.
    pub(crate) fn of_stored_name(name: &str) -> Profile {
        if name == EXEC || name.ends_with(COMMAND_SUFFIX) {
            Profile::Command
        } else if names_story_file(name) {
            Profile::Cluster
        } else if name.starts_with("maelstrom/") {
            Profile::Maelstrom
        } else {
            Profile::Linked
        }
    }

    /// Returns the profile to record for a run: `Linked` becomes `Executables` if the run started
    /// any executables, and other profiles are unchanged.
    pub(crate) fn of_run(self, has_executables: bool) -> Profile {
        if self == Profile::Linked && has_executables { Profile::Executables } else { self }
    }

    /// Returns whether the story is defined by a file rather than in Rust. The findings of such a
    /// story record the inputs that it reads from the host.
    pub fn is_loaded_from_file(self) -> bool {
        matches!(self, Profile::Cluster | Profile::Command)
    }

    /// Returns whether any code under test runs inside the worker process.
    pub(crate) fn has_code_in_worker(self) -> bool {
        matches!(self, Profile::Linked | Profile::Executables)
    }

    /// Returns whether the claims are worded by Stormglass and not by the user.
    pub(crate) fn has_built_in_claims(self) -> bool {
        matches!(self, Profile::Cluster | Profile::Command | Profile::Maelstrom)
    }

    /// Returns whether a run is better explained by the programs' logs than by their network
    /// messages, which for these profiles are just raw bytes.
    pub(crate) fn is_explained_by_logs(self) -> bool {
        matches!(self, Profile::Executables | Profile::Cluster | Profile::Command)
    }

    /// Returns whether exceeding the CPU time or memory limit fails the run, rather than leaving it
    /// undecided. A test must terminate, but a cluster may just be expensive to simulate.
    pub(crate) fn fails_at_resource_limit(self) -> bool {
        matches!(self, Profile::Linked | Profile::Command)
    }

    /// Stores the profile as a special key in an outcome's event counts.
    pub(crate) fn store(self, seen: &mut EventCounts) {
        seen.extend(
            KEYS.iter().filter(|(profile, _)| *profile == self).map(|(_, key)| ((*key).to_owned(), 1)),
        );
    }

    /// Removes the stored profile from an outcome's event counts and returns it.
    pub(crate) fn take(seen: &mut EventCounts) -> Option<Profile> {
        KEYS.iter().find_map(|(profile, key)| seen.remove(*key).map(|_| *profile))
    }
}

impl Outcome {
    pub(crate) fn profile(&self) -> Profile {
        let marked = KEYS.iter().find(|(_, key)| self.seen.contains_key(*key));
        marked.map_or_else(|| Profile::of_stored_name(&self.story), |(profile, _)| *profile)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outcome::{Verdict, Violation};

    #[test]
    fn the_profile_survives_json_and_is_not_an_event() {
        let mut outcome = Outcome::lost("a.toml", 1, None, Verdict::Safety, Violation::new("claim", "", ""));
        assert_eq!(outcome.profile(), Profile::Cluster);
        Profile::Linked.of_run(true).store(&mut outcome.seen);
        let json = serde_json::to_value(&outcome).unwrap();
        assert!(json["profile"] == "executables" && json["seen"].is_null(), "{json}");
        assert_eq!(serde_json::from_value::<Outcome>(json).unwrap().profile(), Profile::Executables);
    }
}
