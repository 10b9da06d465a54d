//! The kinds of stories, which differ in how their runs are limited, shrunk and reported. Used throughout the harness.

use std::path::Path;

use serde::{Deserialize, Serialize};

use super::EXEC;

/// The kind of story, by what it runs. The front end sets it, and each result stores it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StoryKind {
    /// A Rust story whose nodes are linked into the test program.
    #[default]
    Linked,
    /// A Rust story that starts executables. This is only known once it has run.
    Executables,
    /// A story file or a Compose file.
    #[serde(rename = "cluster")]
    StoryFile,
    /// A command that is run by `stormglass exec`.
    Command,
    /// A test that is run by `stormglass maelstrom`.
    Maelstrom,
}

/// The suffix of a file in which `stormglass exec` has saved a command.
pub const COMMAND_SUFFIX: &str = ".exec.toml";

/// Returns whether a story name is the path of a TOML or YAML file, judging by its extension. For a
/// story that is already loaded, check its [`StoryKind`] instead.
pub fn names_story_file(name: &str) -> bool {
    let extension = Path::new(name).extension().unwrap_or_default();
    ["toml", "yaml", "yml"].iter().any(|known| extension.eq_ignore_ascii_case(known))
}

impl StoryKind {
    /// Infers the kind from the story's name. This is the fallback when no kind was stored, as in files written by an
    /// earlier version or the outcome of a crashed worker.
    pub fn of_stored_name(name: &str) -> Self {
        if name == EXEC || name.ends_with(COMMAND_SUFFIX) {
            Self::Command
        } else if names_story_file(name) {
            Self::StoryFile
        } else if name.starts_with("maelstrom/") {
            Self::Maelstrom
        } else {
            Self::Linked
        }
    }

    /// Returns the kind to record for a run: `Linked` becomes `Executables` if the run started any executables.
    pub fn of_run(self, has_executables: bool) -> Self {
        if self == Self::Linked && has_executables { Self::Executables } else { self }
    }

    /// Returns whether the story is defined by a file rather than in Rust. The findings of such a
    /// story record the inputs that it reads from the host.
    pub fn is_loaded_from_file(self) -> bool {
        matches!(self, Self::StoryFile | Self::Command)
    }

    /// Returns whether any code under test runs inside the worker process.
    pub fn has_code_in_worker(self) -> bool {
        matches!(self, Self::Linked | Self::Executables)
    }

    /// Returns whether the claims are worded by Stormglass and not by the user.
    pub fn has_built_in_claims(self) -> bool {
        matches!(self, Self::StoryFile | Self::Command | Self::Maelstrom)
    }

    /// Returns whether the programs' logs explain a run better than their network messages, which are just raw bytes.
    pub fn is_explained_by_logs(self) -> bool {
        matches!(self, Self::Executables | Self::StoryFile | Self::Command)
    }

    /// Returns whether exceeding the CPU time or memory limit fails the run, rather than leaving it
    /// undecided. A test must terminate, but a cluster may just be expensive to simulate.
    pub(crate) fn fails_at_resource_limit(self) -> bool {
        matches!(self, Self::Linked | Self::Command)
    }
}
