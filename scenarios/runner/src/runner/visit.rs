//! Makes a run in the command's own process instead of a worker, so that `debug` and `inspect` can look into its world.

use stormglass_sim::Sim;
use stormglass_sim::process::debugger::{Observer, observe_with};

use super::attempts::InProcess;
use super::{Runner, SeedRun};
use crate::outcome::RunResult;
use crate::run::{self, ObservedRun, RunRequest};
use crate::story::StoryDefinition;

impl ObservedRun {
    /// Runs the request as a worker would. `prepare` gets the simulator of each attempt that is no rehearsal.
    pub fn visit(
        &self,
        story_of: &dyn Fn(&RunRequest) -> Option<StoryDefinition>,
        prepare: &(dyn Fn(&mut Sim) + Sync),
    ) -> SeedRun {
        let story_of = &|request: &RunRequest| {
            request
                .recipe
                .rehearsal
                .as_ref()
                .and_then(|_| story_of(request))
                .unwrap_or_else(|| self.story.clone())
        };
        let attempt = &|story: &StoryDefinition, request: &RunRequest| {
            run::prepared(story, request, |sim| {
                if request.recipe.rehearsal.is_none() {
                    prepare(sim)
                }
            })
        };
        Runner::new(InProcess { story_of, attempt }).run(self.request.clone())
    }

    /// Runs the request with a new observer for each attempt, and prepares `repeat` to give the run of the result.
    pub fn settle(
        &mut self,
        story_of: &dyn Fn(&RunRequest) -> Option<StoryDefinition>,
        new_observer: &(dyn Fn() -> Box<dyn Observer> + Sync),
    ) -> RunResult {
        let SeedRun { request, result } = self.visit(story_of, &|_| observe_with(new_observer()));
        // Breakpoints and steps take any amount of CPU time.
        self.request = request;
        self.request.limits.timeout = None;
        result
    }

    /// Makes the run once more.
    pub fn repeat(&self, observer: impl Observer + Send + 'static) -> RunResult {
        run::prepared(&self.story, &self.request, |_| observe_with(Box::new(observer))).result
    }
}
