//! Executes a seed as often as it needs, which is once if it passes. [`Runner::run`] is the only entry.
//!
//! A seed of a cluster test gets its [controls](crate::outcome::Controls) first, and has at most four executions:
//!
//! 1. The first waits for all that works in the controls.
//! 2. One repetition, if the controls do not fit this seed.
//! 3. Two that restart a server which is stuck after a disk error.
//!
//! `inquiry.rs` chooses the later ones, and `merge.rs` keeps the evidence of all. Each choice follows from the request
//! and the results so far, so caching rehearsals changes no result. An execution may itself take several
//! [attempts].

mod attempts;
mod controls;
mod forks;
mod held_output;
mod inquiry;
mod merge;
mod statics;
#[cfg(test)]
mod tests;
mod visit;

use std::collections::{BTreeMap, BTreeSet};

pub use self::attempts::{Host, TestHost, under_debugger};
pub use self::controls::REHEARSAL_SEED;
use self::controls::Rehearsed;
pub use self::forks::WorkerHost;
pub use self::statics::CRATES_UNDER_TEST;
use crate::outcome::{RunResult, StoryKind, Verdict, Violation};
use crate::run::RunRequest;

/// Runs requests on a host, and remembers their rehearsals.
pub struct Runner<H> {
    pub host: H,
    /// The rehearsals so far, by the JSON of their requests.
    rehearsals: BTreeMap<String, Rehearsed>,
    /// The stories in Rust that have turned out to be cluster tests.
    cluster_tests: BTreeSet<String>,
}

/// A result, and the request with which one attempt gives its run.
pub struct SeedRun {
    pub(crate) request: RunRequest,
    pub result: RunResult,
}

impl<H: Host> Runner<H> {
    pub fn new(host: H) -> Self {
        Self { host, rehearsals: BTreeMap::new(), cluster_tests: BTreeSet::new() }
    }

    /// Returns the result of a request. Its files are those of the execution that has the first failure.
    pub fn run(&mut self, request: RunRequest) -> SeedRun {
        if request.recipe.rehearsal.is_some() {
            return self.rehearse_with_experiments(request);
        }
        let mut first = self.execute(request);
        if first.result.examination.needs_inquiry(first.result.verdict) {
            return inquiry::settle_doubts(self, first);
        }
        first.result.put_first(&first.request.recipe.focus);
        first.result.examination = first.result.examination.for_caller();
        first
    }

    /// Makes one execution, with the controls that it needs.
    fn execute(&mut self, mut request: RunRequest) -> SeedRun {
        let story = match self.host.story(&request) {
            Ok(story) => story,
            Err(why) => {
                let result = request
                    .lost(Verdict::Broken, Violation::new("harness", "the worker knows the story", why));
                return SeedRun { request, result };
            }
        };
        loop {
            let is_cluster_test = matches!(story.profile(), StoryKind::StoryFile | StoryKind::Maelstrom)
                || self.cluster_tests.contains(&request.recipe.story);
            if is_cluster_test && request.recipe.rehearsal.is_none() {
                self.add_controls(&story, &mut request);
            }
            match attempts::execute(&mut self.host, &story, &mut request) {
                Some(result) => return SeedRun { request, result },
                None => _ = self.cluster_tests.insert(request.recipe.story.clone()),
            }
        }
    }
}
