//! A story, a named test scenario, and what its code works with: the stage, clients and histories.

pub(crate) mod cancellation;
pub(crate) mod clients;
pub(crate) mod context;
mod faults;
pub(crate) mod history;
pub(crate) mod kv_history;
pub mod lies;
pub(crate) mod processes;
pub(crate) mod rules;
pub(crate) mod servers;
pub(crate) mod stage;
pub(crate) mod starts;

use std::fmt;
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

/// A test scenario: a claim about a system, and the function that tests it.
///
/// The function runs once per seed, in a new world, with whose streams it makes all random decisions.
#[derive(Clone)]
pub struct Story {
    name: &'static str,
    claim: &'static str,
    catches: Vec<&'static str>,
    tolerates: Vec<&'static str>,
    /// The bugs that can be planted although no story of its system must catch them.
    pub(crate) plantable: Vec<&'static str>,
    sometimes: Vec<&'static str>,
    /// The ids of the failures that do not fail its test or its campaigns.
    pub(crate) known: Vec<&'static str>,
    /// Whether a command that needs one story selects this one when it is given only the name of the system.
    #[doc(hidden)]
    pub is_main: bool,
    min_seeds: u64,
    limit: Option<Duration>,
    /// Whether it runs only under schedules that delay no task or message for long.
    requires_fair_schedule: bool,
    /// The schedule that the story's test has fixed. Without one, each seed chooses its schedule.
    pub(crate) own_schedule: Option<Schedule>,
    /// Whether preempted threads may stall for long.
    has_stalls: bool,
    epoch: Duration,
    threads: ThreadPolicy,
    /// The maximum CPU time for a run, unless `--cpu-limit` overrides it.
    pub(crate) timeout: Option<Duration>,
    /// Which seeds share a boot snapshot, if the story's runs can continue from one.
    pub(crate) starts: Option<SharedStarts>,
    pub(crate) setup_faults: SetupFaults,
    /// Whether a seed may inject faults while the servers boot, and then cannot use a boot snapshot.
    pub(crate) allows_early_faults: bool,
    kind: StoryKind,
    pub(crate) rules: StoryRules,
    /// The Rust path of the story's function.
    pub(crate) function_path: &'static str,
    pub(crate) run: StoryFn,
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

impl Story {
    /// Creates a story called `system/what_happens`, with its claim as one sentence.
    ///
    /// # Panics
    /// If the name has other characters than lower-case letters, digits, `_` and `/`: it is part of file
    /// names and of references (`STORY:SEED:BUG`).
    pub fn new<F, T>(name: &'static str, claim: &'static str, run: F) -> Story
    where
        F: Fn(Stage) -> T + Send + Sync + 'static,
        T: Future<Output = ()> + 'static,
    {
        stormglass_sim::race::compile_with::<F>();
        Story::boxed(name, claim, std::any::type_name::<F>(), Arc::new(move |stage| Box::pin(run(stage))))
    }

    /// The non-generic body of [`new`](Story::new), so that it is compiled once.
    fn boxed(name: &'static str, claim: &'static str, function_path: &'static str, run: StoryFn) -> Story {
        let is_valid = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_' || c == '/';
        assert!(
            !name.is_empty() && name.chars().all(is_valid),
            "`{name}` is not a valid name of a story: use lower-case letters, digits, `_` and `/`, as in \
             `system/what_happens`"
        );
        Story {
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

    /// Adds planted bugs of the system that this story must catch.
    pub fn catches(mut self, bugs: impl IntoIterator<Item = &'static str>) -> Story {
        self.catches.extend(bugs);
        self
    }

    /// Adds harmless variants of the system. The story must not report them, or its claims are too strong.
    pub fn tolerates(mut self, variants: impl IntoIterator<Item = &'static str>) -> Story {
        self.tolerates.extend(variants);
        self
    }

    /// Adds bugs that `--bug` accepts although the story need not catch them, such as those of an underlying system.
    #[doc(hidden)]
    pub fn may_plant(mut self, bugs: impl IntoIterator<Item = &'static str>) -> Story {
        self.plantable.extend(bugs);
        self
    }

    /// Adds an event that must occur in some run of a campaign, which otherwise warns that the story tests little.
    pub fn sometimes(mut self, event: &'static str) -> Story {
        self.sometimes.push(event);
        self
    }

    /// Sets the number of seeds after which a campaign warns about a [`sometimes`](Story::sometimes) event
    /// that never occurred. The default is 200.
    pub fn min_seeds(mut self, seeds: u64) -> Story {
        self.min_seeds = seeds;
        self
    }

    /// Sets the virtual time after which a run that has not ended is a liveness violation. The default is 40 minutes.
    pub fn limit(mut self, limit: Duration) -> Story {
        self.limit = Some(limit);
        self
    }

    /// Sets the time since the Unix epoch at which wall clocks start. The default is the first of January 2020.
    pub fn epoch(mut self, epoch: Duration) -> Story {
        self.epoch = epoch;
        self
    }

    /// Sets the maximum CPU time for each run. The `--cpu-limit` option overrides it.
    pub fn timeout(self, timeout: Duration) -> Story {
        Story { timeout: Some(timeout), ..self }
    }

    /// Declares that all nodes are executables, so that runs can continue from a snapshot. Seeds
    /// that `starts` groups together run identically until `RunContext::end_shared_start`.
    #[doc(hidden)]
    pub fn branches(self, starts: SharedStarts) -> Story {
        Story { starts: Some(starts), ..self }
    }

    #[doc(hidden)]
    pub fn setup_faults(self, setup_faults: SetupFaults) -> Story {
        Story { setup_faults, ..self }
    }

    #[doc(hidden)]
    pub fn allows_early_faults(self, allows_early_faults: bool) -> Story {
        Story { allows_early_faults, ..self }
    }

    /// Makes this the story of a `#[story]` test.
    pub(crate) fn of_test(self, is_native: bool) -> Story {
        // Threads need the interception of libc, which only `COVERED` platforms have.
        let threads =
            if guard::COVERED && !is_native { ThreadPolicy::AfterTrial } else { ThreadPolicy::Never };
        Story { threads, ..self }
    }

    /// Declares that the story measures time from its first step. It then runs only under fair schedules. A story with
    /// a storm does not need this, because the schedule becomes fair when the storm ends.
    pub fn requires_fair_schedule(mut self) -> Story {
        self.has_stalls = false;
        self.keeps_fair_schedule()
    }

    /// Restricts the story to fair schedules, but still lets preempted threads stall, since that is the purpose of a
    /// build with preemption points.
    pub(crate) fn keeps_fair_schedule(mut self) -> Story {
        self.requires_fair_schedule = true;
        self
    }

    /// Returns the name: `system/what_happens`.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Returns the claim, as a sentence.
    pub fn claim(&self) -> &'static str {
        self.claim
    }

    /// Returns the claim, unless it is only the name of a test function, which shows no check.
    pub(crate) fn stated_claim(&self) -> Option<&str> {
        (!self.rules.is_test).then(|| self.claim())
    }

    /// Returns the system that the story tests: its name up to the first `/`.
    pub fn system(&self) -> &'static str {
        self.name.split('/').next().unwrap_or(self.name)
    }

    /// Returns the names of the bugs that the story must catch.
    pub fn bugs(&self) -> &[&'static str] {
        &self.catches
    }

    /// Returns the names of the harmless variants that the story must not report.
    pub fn harmless(&self) -> &[&'static str] {
        &self.tolerates
    }

    /// Returns the events that must occur in a campaign.
    pub fn expected(&self) -> &[&'static str] {
        &self.sometimes
    }

    /// Gives the story a name that [`new`](Story::new) does not allow: the path of its file.
    #[doc(hidden)]
    pub fn named(self, name: &'static str) -> Story {
        Story { name, ..self }
    }

    /// Sets the kind of story, such as a story file or a `stormglass exec` command.
    #[doc(hidden)]
    pub fn with_profile(self, kind: StoryKind) -> Story {
        Story { kind, ..self }
    }

    pub(crate) fn profile(&self) -> StoryKind {
        self.kind
    }

    pub(crate) fn seeds_needed(&self) -> u64 {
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
    pub(crate) fn has_trials(&self) -> bool {
        self.threads == ThreadPolicy::AfterTrial
    }

    pub(crate) fn start_of_clocks(&self) -> Duration {
        self.epoch
    }

    pub(crate) fn time_limit(&self) -> Duration {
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

impl fmt::Debug for Story {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Story { name, catches, .. } = self;
        f.debug_struct("Story").field("name", name).field("catches", catches).finish_non_exhaustive()
    }
}
