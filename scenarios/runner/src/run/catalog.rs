//! The stories of a program: those that are compiled in, and those that a front end makes from a file or a command.

use std::ops::Deref;
use std::path::{Path, PathBuf};

use super::DebugRequest;
use super::source_coverage::LineReader;
use super::{RunRequest, inputs};
use crate::outcome::{RunResult, StoryKind, names_story_file};
use crate::story::StoryDefinition;
use crate::support::CommandError;
use crate::support::inputs::{Hashes, hash_text};

/// Makes stories that are not compiled in.
pub trait StoryLoader: Sync {
    /// Returns the story of a file, or what is wrong with the file.
    fn file(&self, path: &str) -> Result<&'static StoryDefinition, String>;

    /// Returns the hashes of a story file, its programs and their files.
    fn hashes(&self, path: &str) -> Option<&'static Hashes>;

    /// Returns the keys in `hashes` that belong to programs installed by the host's packages.
    fn installed(&self, path: &str) -> Vec<String>;

    /// Returns a warning to show the user before replaying the story at `path`, if there is one.
    fn advice(&self, path: &str) -> Option<String>;

    /// Unpacks a bundle into an empty folder, and returns the path of its finding.
    fn unpack(&self, bundle: &Path, folder: &Path) -> Result<PathBuf, String>;

    /// Returns the function that reads the debug information of executables.
    fn line_reader(&self) -> LineReader;

    /// Returns the story that a worker runs for a request; `None` if it is one that is compiled in.
    fn story_of(&self, request: &RunRequest) -> Option<Result<StoryDefinition, String>>;
}

/// Lets a debugger follow an executable, and returns the result of the run.
type DebugServer = fn(DebugRequest<'_>) -> Result<RunResult, CommandError>;

/// The stories of a program. Dereferences to those that are compiled in.
#[derive(Clone, Default)]
pub struct Catalog {
    stories: Vec<StoryDefinition>,
    front_end: Option<&'static dyn StoryLoader>,
    pub debug_server: Option<DebugServer>,
}

impl Catalog {
    /// Creates a catalog without story files.
    pub fn new(stories: impl IntoIterator<Item: Into<StoryDefinition>>) -> Catalog {
        Catalog {
            stories: stories.into_iter().map(Into::into).collect(),
            front_end: None,
            debug_server: None,
        }
    }

    /// Adds the stories of a front end.
    pub fn with(self, front_end: &'static dyn StoryLoader) -> Catalog {
        Catalog { front_end: Some(front_end), ..self }
    }

    /// Lets `debug` step through executables.
    pub fn with_debug_server(self, server: DebugServer) -> Catalog {
        Catalog { debug_server: Some(server), ..self }
    }

    pub fn file(&self, path: &str) -> Result<&'static StoryDefinition, String> {
        let missing =
            || format!("{path}: this program does not read story files: use the command `stormglass`");
        let story = self.begin_reading(path).ok_or_else(missing)?.file(path)?;
        // Fail if an output of this command would overwrite a file that defines the story.
        inputs::claim_definition().map(|()| story)
    }

    /// Returns the kind of the named story, loading its file if necessary.
    pub fn profile(&self, name: &str) -> StoryKind {
        let story = self.stories.iter().find(|story| story.name() == name).or_else(|| self.file(name).ok());
        story.map_or_else(|| StoryKind::of_stored_name(name), StoryDefinition::profile)
    }

    pub fn unpack(&self, bundle: &Path, folder: &Path) -> Result<PathBuf, String> {
        let missing = "this program does not read bundles: use the command `stormglass`";
        self.front_end.ok_or(missing)?.unpack(bundle, folder)
    }

    /// Returns the front end if `name` is a story file. Further reads from the host then count as that story's inputs.
    fn begin_reading(&self, name: &str) -> Option<&'static dyn StoryLoader> {
        let front_end = self.front_end?;
        if !names_story_file(name) {
            return None;
        }
        inputs::read_for(name);
        Some(front_end)
    }

    pub fn line_reader(&self) -> Option<LineReader> {
        self.front_end.map(StoryLoader::line_reader)
    }

    pub fn replay_warning(&self, name: &str) -> Option<String> {
        self.begin_reading(name)?.advice(name)
    }

    pub fn installed_programs(&self, name: &str) -> Vec<String> {
        self.begin_reading(name).map(|front_end| front_end.installed(name)).unwrap_or_default()
    }

    /// Returns the hashes of what a story runs; `None` unless it is a file.
    pub fn hashes(&self, name: &str) -> Option<&'static Hashes> {
        self.begin_reading(name)?.hashes(name)
    }

    /// Returns one hash of what all these stories run; `None` unless one of them is a file.
    pub fn common_hash(&self, names: &[String]) -> Option<String> {
        let all: Vec<&Hashes> = names.iter().filter_map(|name| self.hashes(name)).collect();
        let values = all.iter().flat_map(|hashes| hashes.values().map(String::as_str));
        (!all.is_empty()).then(|| hash_text(values.collect::<String>().as_bytes()))
    }

    /// Returns the story that a worker runs for a request.
    pub fn story_of(&self, request: &RunRequest) -> Result<StoryDefinition, String> {
        let compiled = self.stories.iter().find(|story| story.name() == request.recipe.story);
        // Reads from the host are noted only for the stories of front ends, which have no linked processes.
        let is_of_maelstrom = compiled.is_some_and(|story| story.profile() == StoryKind::Maelstrom);
        if names_story_file(&request.recipe.story) || request.recipe.command.is_some() || is_of_maelstrom {
            inputs::read_for(&request.recipe.story);
        } else {
            stormglass_sim::inputs::read_for(None);
        }
        self.front_end.and_then(|front_end| front_end.story_of(request)).unwrap_or_else(|| {
            compiled
                .cloned()
                .ok_or_else(|| format!("no story is called `{}` in this process", request.recipe.story))
        })
    }
}

impl Deref for Catalog {
    type Target = [StoryDefinition];

    fn deref(&self) -> &[StoryDefinition] {
        &self.stories
    }
}
