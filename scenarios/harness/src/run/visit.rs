//! Makes a run in the command's own process instead of a worker, so that `debug` and `inspect` can look into its world.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use stormglass_sim::process::debugger::{Observer, observe_with};
use stormglass_sim::{Seed, Sim, guard};

use super::mode::ExecutionMode;
use super::passes::RehearsalCache;
use super::start::boot_seed;
use super::{CompletedRun, RunRequest, STACK, perform};
use crate::outcome::RunResult;
use crate::story::Story;

/// Makes a run, after calling `prepare`. Whenever an executable's endless loop ends it, adds that loop to `request` and
/// starts again.
pub(crate) fn run_with_retries(
    story: &Story,
    request: &mut RunRequest,
    prepare: impl FnOnce(&mut Sim) + Clone + Send,
) -> RunResult {
    loop {
        let ran = run_once(story, request, prepare.clone());
        match ran.retry_with(&request.loops) {
            Some(loops) => request.loops = loops,
            None => return ran.attempt.outcome,
        }
    }
}

fn run_once(story: &Story, request: &RunRequest, prepare: impl FnOnce(&mut Sim) + Send) -> CompletedRun {
    let seed = boot_seed(story, request);
    let (story, request) = (story.clone(), request.clone());
    guard::on_fresh_thread(seed, STACK, move || {
        perform(&story, &request, &ExecutionMode::Tasks, |config| {
            let mut sim = Sim::with(Seed(seed), config);
            prepare(&mut sim);
            sim
        })
    })
}

/// What `debug` asks of the front end that serves debuggers. Most fields are the options of that command.
#[doc(hidden)]
pub struct DebugRequest<'a> {
    pub run: ObservedRun,
    /// Returns the story for a rehearsal of the run.
    pub story_of: &'a dyn Fn(&RunRequest) -> Option<Story>,
    pub node: Option<String>,
    pub at: Duration,
    pub process: Option<String>,
    pub listen: Option<SocketAddr>,
    pub gdb_arguments: &'a [OsString],
    /// The folder with the recorded libraries, if those of the host differ.
    pub libraries: Option<PathBuf>,
}

/// A run whose executables a debugger follows.
#[derive(Clone)]
pub struct ObservedRun {
    pub(crate) story: Story,
    pub(crate) request: RunRequest,
}

impl ObservedRun {
    /// Runs the request as a worker would, which may take several runs: rehearsals without faults, a second pass (see
    /// `passes/`), and retries after endless loops. Each run but a rehearsal gets a new observer. Keeps the request of
    /// the last observed run, so that `repeat` gives the same run.
    pub fn settle(
        &mut self,
        story_of: &dyn Fn(&RunRequest) -> Option<Story>,
        new_observer: &(dyn Fn() -> Box<dyn Observer> + Sync),
    ) -> RunResult {
        let mut request = self.request.clone();
        let mut run_pass = |request: &RunRequest| {
            if request.is_rehearsal() {
                let rehearsed = story_of(request);
                return run_with_retries(
                    rehearsed.as_ref().unwrap_or(&self.story),
                    &mut request.clone(),
                    |_| {},
                );
            }
            self.request = request.clone();
            run_with_retries(&self.story, &mut self.request, |_| observe_with(new_observer()))
        };
        let mut rehearsals = RehearsalCache::default();
        rehearsals.add_role_counts(&self.story, &mut request, &mut run_pass);
        let outcome = rehearsals.run(&request, &mut run_pass);
        // Breakpoints and steps take any amount of CPU time.
        self.request.timeout = None;
        outcome
    }

    /// Makes the run once more.
    pub fn repeat(&self, observer: impl Observer + Send + 'static) -> RunResult {
        run_once(&self.story, &self.request, |_| observe_with(Box::new(observer))).attempt.outcome
    }
}
