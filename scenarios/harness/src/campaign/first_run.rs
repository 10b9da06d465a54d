//! Keeps the first run of each story file, so that checking its determinism (`cli/second_run.rs`) takes only one more.

use super::{Campaign, Recipe, RunRequest};
use crate::outcome::{RunResult, names_story_file};

/// A run with which a second run of its seed is compared.
pub(crate) struct FirstRun {
    /// The index of the run in its campaign.
    tag: usize,
    pub(crate) recipe: Recipe,
    pub(crate) outcome: RunResult,
}

impl Campaign {
    /// Keeps a story file's run if it is the earliest so far.
    pub(super) fn keep_if_first(&mut self, request: &RunRequest, outcome: &RunResult) {
        let (tag, story) = (request.tag, &request.recipe.story);
        if names_story_file(story) && self.first_run(story).is_none_or(|first| tag < first.tag) {
            let first = FirstRun { tag, recipe: request.recipe.clone(), outcome: outcome.clone() };
            self.first_runs.insert(story.clone(), first);
        }
    }

    pub(crate) fn first_run(&self, story: &str) -> Option<&FirstRun> {
        self.first_runs.get(story)
    }

    /// Returns the names of the stories that have runs.
    pub(crate) fn tried_stories(&self) -> impl Iterator<Item = &str> {
        self.state.tallies.iter().filter(|tally| !tally.is_untried()).map(|tally| tally.story.as_str())
    }
}
