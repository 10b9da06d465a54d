//! A story, a named test scenario, and what its code works with: the stage, clients and histories.

pub(crate) mod cancellation;
pub(crate) mod clients;
pub mod context;
mod faults;
pub mod history;
pub(crate) mod kv_history;
pub mod lies;
pub mod processes;
pub(crate) mod published;
pub mod rules;
pub mod servers;
pub mod stage;
pub mod starts;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_sim::{Config, Schedule, guard};

use self::rules::StoryRules;
use self::stage::Stage;
use self::starts::{SetupFaults, SharedStarts};
use crate::outcome::StoryKind;

type StoryFn = Arc<dyn Fn(Stage) -> LocalBoxFuture<'static, ()> + Send + Sync>;

/// The function and the settings of a story. Users build it as the harness's `Story`, which documents the settings.
#[derive(Clone)]
pub struct StoryDefinition {
    /// `system/what_happens`, or the path of a story file.
    pub name: &'static str,
    pub claim: &'static str,
    pub catches: Vec<&'static str>,
    pub tolerates: Vec<&'static str>,
    /// The bugs that can be planted although no story of its system must catch them.
    pub plantable: Vec<&'static str>,
    pub sometimes: Vec<&'static str>,
    /// The ids of the failures that do not fail its test or its campaigns.
    pub known: Vec<&'static str>,
    /// Whether a command that needs one story selects this one when it is given only the name of the system.
    pub is_main: bool,
    pub min_seeds: u64,
    pub limit: Option<Duration>,
    /// Whether it runs only under schedules that delay no task or message for long.
    pub requires_fair_schedule: bool,
    /// The schedule that the story's test has fixed. Without one, each seed chooses its schedule.
    pub own_schedule: Option<Schedule>,
    /// Whether preempted threads may stall for long.
    pub has_stalls: bool,
    pub epoch: Duration,
    threads: ThreadPolicy,
    /// The maximum CPU time for a run, unless `--cpu-limit` overrides it.
    pub timeout: Option<Duration>,
    /// Which seeds share a boot snapshot, if all nodes are executables. They run identically until
    /// `RunContext::end_shared_start`.
    pub starts: Option<SharedStarts>,
    pub setup_faults: SetupFaults,
    /// Whether a seed may inject faults while the servers boot, and then cannot use a boot snapshot.
    pub allows_early_faults: bool,
    pub kind: StoryKind,
    pub rules: StoryRules,
    /// The Rust path of the story's function.
    pub function_path: &'static str,
    pub run: StoryFn,
}

/// When a story's tasks get threads of their own in a forked process, so that they may block and call tokio.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ThreadPolicy {
    /// Only after an attempt without threads has failed because a task needed one.
    AsNeeded,
    /// Only after a forked trial run without threads has done something that would behave differently with threads.
    AfterTrial,
    Never,
}

impl StoryDefinition {
    /// Defines a story with the default settings. Panics if the name is not valid.
    pub fn new<F, T>(name: &'static str, claim: &'static str, run: F) -> StoryDefinition
    where
        F: Fn(Stage) -> T + Send + Sync + 'static,
        T: Future<Output = ()> + 'static,
    {
        stormglass_sim::race::compile_with::<F>();
        StoryDefinition::boxed(
            name,
            claim,
            std::any::type_name::<F>(),
            Arc::new(move |stage| Box::pin(run(stage))),
        )
    }

    /// The non-generic body of [`new`](Self::new), so that it is compiled once.
    fn boxed(
        name: &'static str,
        claim: &'static str,
        function_path: &'static str,
        run: StoryFn,
    ) -> StoryDefinition {
        let is_valid = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_' || c == '/';
        assert!(
            !name.is_empty() && name.chars().all(is_valid),
            "`{name}` is not a valid name of a story: use lower-case letters, digits, `_` and `/`, as in \
             `system/what_happens`"
        );
        StoryDefinition {
            name,
            claim,
            catches: Vec::new(),
            tolerates: Vec::new(),
            plantable: Vec::new(),
            is_main: false,
            sometimes: Vec::new(),
            known: Vec::new(),
            min_seeds: 200,
            limit: None,
            requires_fair_schedule: false,
            own_schedule: None,
            has_stalls: true,
            epoch: Config::default().epoch,
            threads: ThreadPolicy::AsNeeded,
            timeout: None,
            starts: None,
            setup_faults: SetupFaults::Never,
            allows_early_faults: false,
            kind: StoryKind::Linked,
            rules: StoryRules::default(),
            function_path,
            run,
        }
    }

    /// Makes this the story of a `#[story]` test.
    pub fn mark_as_test(&mut self, is_native: bool) {
        // Threads need the interception of libc, which only `COVERED` platforms have.
        self.threads =
            if guard::COVERED && !is_native { ThreadPolicy::AfterTrial } else { ThreadPolicy::Never };
    }

    pub fn name(&self) -> &'static str {
        self.name
    }

    pub fn claim(&self) -> &'static str {
        self.claim
    }

    /// Returns the claim, unless it is only the name of a test function, which shows no check.
    pub fn stated_claim(&self) -> Option<&str> {
        (!self.rules.is_test).then(|| self.claim())
    }

    /// Returns the system that the story tests: its name up to the first `/`.
    pub fn system(&self) -> &'static str {
        self.name.split('/').next().unwrap_or(self.name)
    }

    pub fn bugs(&self) -> &[&'static str] {
        &self.catches
    }

    pub fn harmless(&self) -> &[&'static str] {
        &self.tolerates
    }

    pub fn expected(&self) -> &[&'static str] {
        &self.sometimes
    }

    pub fn profile(&self) -> StoryKind {
        self.kind
    }

    pub fn seeds_needed(&self) -> u64 {
        self.min_seeds
    }

    /// Returns the schedule under which the story runs if this one is asked for.
    pub(crate) fn schedule(&self, requested: Schedule) -> Schedule {
        if self.requires_fair_schedule && !is_fair(requested) { Schedule::default() } else { requested }
    }

    pub(crate) fn may_have_threads(&self) -> bool {
        self.threads != ThreadPolicy::Never
    }

    /// Returns whether this is a test whose runs begin in a fork, since its tasks may need threads.
    pub fn has_trials(&self) -> bool {
        self.threads == ThreadPolicy::AfterTrial
    }

    pub fn start_of_clocks(&self) -> Duration {
        self.epoch
    }

    pub fn time_limit(&self) -> Duration {
        // The longest default storm lasts 1,000 s, and may take half of the limit.
        self.limit.unwrap_or(Duration::from_secs(2400))
    }

    /// Calls the story's function, and then waits for the clients that it has left running.
    pub(crate) fn run(&self, stage: Stage) -> LocalBoxFuture<'static, ()> {
        if !self.has_stalls {
            // This also switches off the stalls of preempted threads.
            stage.use_fair_schedule();
        }
        let function = (self.run)(stage.clone());
        // A front end waits for its processes itself.
        if self.rules.ends_at_return || stage.context.setup.has_front_end {
            return function;
        }
        let limit = self.time_limit();
        Box::pin(async move {
            function.await;
            stage.context.clients.finish(limit).await;
        })
    }
}

/// Returns whether a schedule soon runs every task that is ready.
pub(crate) fn is_fair(schedule: Schedule) -> bool {
    matches!(schedule, Schedule::Fifo | Schedule::Random)
}
