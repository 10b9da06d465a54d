//! Keeps the first run of each story file, so that checking its determinism (`cli/second_run.rs`) takes only one more.

use super::{Campaign, RunRequest};
use crate::outcome::{RunResult, names_story_file};

/// A run with which a second run of its seed is compared.
pub(crate) struct FirstRun {
    pub(crate) request: RunRequest,
    pub(crate) outcome: RunResult,
}

impl Campaign {
    /// Keeps a story file's run if it is the earliest so far. A request's tag is its index in the campaign.
    pub(super) fn keep_if_first(&mut self, request: &RunRequest, outcome: &RunResult) {
        if names_story_file(&request.story)
            && self.first_run(&request.story).is_none_or(|first| request.tag < first.request.tag)
        {
            let request = RunRequest { coverage: None, ..request.clone() };
            self.first_runs.insert(request.story.clone(), FirstRun { request, outcome: outcome.clone() });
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
