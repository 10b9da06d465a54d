//! [`Story`], with which users set up a test. The runner executes the definition inside it.

use std::fmt;
use std::future::Future;
use std::ops::{Deref, DerefMut};
use std::time::Duration;

use crate::story::StoryDefinition;
use crate::story::rules::NO_WORKERS;
use crate::story::stage::Stage;

/// A test scenario: a claim about a system, and the function that tests it.
///
/// The function runs once per seed, in a new world, with whose streams it makes all random decisions.
// It is a type of this crate because `check` needs the tally and the reports.
#[derive(Clone)]
pub struct Story(StoryDefinition);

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
        Story(StoryDefinition::new(name, claim, run))
    }

    /// Adds planted bugs of the system that this story must catch.
    pub fn catches(mut self, bugs: impl IntoIterator<Item = &'static str>) -> Story {
        self.0.catches.extend(bugs);
        self
    }

    /// Adds harmless variants of the system. The story must not report them, or its claims are too strong.
    pub fn tolerates(mut self, variants: impl IntoIterator<Item = &'static str>) -> Story {
        self.0.tolerates.extend(variants);
        self
    }

    /// Adds bugs that `--bug` accepts although the story need not catch them, such as those of an underlying system.
    #[doc(hidden)]
    pub fn may_plant(mut self, bugs: impl IntoIterator<Item = &'static str>) -> Story {
        self.0.plantable.extend(bugs);
        self
    }

    /// Adds an event that must occur in some run of a campaign, which otherwise warns that the story tests little.
    pub fn sometimes(mut self, event: &'static str) -> Story {
        self.0.sometimes.push(event);
        self
    }

    /// Sets the number of seeds after which a campaign warns about a [`sometimes`](Story::sometimes) event
    /// that never occurred. The default is 200.
    pub fn min_seeds(mut self, seeds: u64) -> Story {
        self.0.min_seeds = seeds;
        self
    }

    /// Sets the virtual time after which a run that has not ended is a liveness violation. The default is 40 minutes.
    pub fn limit(mut self, limit: Duration) -> Story {
        self.0.limit = Some(limit);
        self
    }

    /// Sets the time since the Unix epoch at which wall clocks start. The default is the first of January 2020.
    pub fn epoch(mut self, epoch: Duration) -> Story {
        self.0.epoch = epoch;
        self
    }

    /// Sets the maximum CPU time for each run. The `--cpu-limit` option overrides it.
    pub fn timeout(mut self, timeout: Duration) -> Story {
        self.0.timeout = Some(timeout);
        self
    }

    /// Declares that the story measures time from its first step. It then runs only under fair schedules. A story with
    /// a storm does not need this, because the schedule becomes fair when the storm ends.
    pub fn requires_fair_schedule(mut self) -> Story {
        self.0.has_stalls = false;
        self.0.requires_fair_schedule = true;
        self
    }

    /// Does nothing. The released manual shows this call, and all stories have the same rules.
    #[doc(hidden)]
    pub fn edition(self, _ignored: u32) -> Story {
        self
    }

    /// Declares that the story manages its own nodes, so that the run ends as soon as its function returns.
    ///
    /// Without this setting, the run continues for up to a minute after the function returns, and fails unless the clients
    /// finish and the servers recover. With it, neither is checked, so the story may leave a client blocked on purpose.
    /// To wait for the clients, call [`Stage::clients_finish`](crate::Stage::clients_finish). Panics and exits still fail
    /// the run.
    pub fn ends_at_return(mut self) -> Story {
        self.0.rules.ends_at_return = true;
        self
    }

    /// Marks a story that the user cannot edit.
    #[doc(hidden)]
    pub fn built_in(mut self) -> Story {
        self.0.rules.is_built_in = true;
        self
    }

    /// Fixes the number of CPUs and of tokio's worker threads in each linked process.
    ///
    /// By default each seed draws from 1 to 4. With two or more, tasks and threads are preempted at their atomic operations.
    /// With 1 they are not, even in a runtime that the program builds with more workers.
    ///
    /// # Panics
    /// If `count` is 0.
    #[track_caller]
    pub fn workers(mut self, count: usize) -> Story {
        assert!(count > 0, "{NO_WORKERS}");
        self.0.rules.workers = Some(count);
        self
    }

    /// Allows the panics whose message or source location contains one of these texts, as long as
    /// the program or its runtime catches them. The empty text allows all such panics.
    pub fn supervised_panics(mut self, texts: impl IntoIterator<Item = &'static str>) -> Story {
        self.0.rules.supervised_panics.extend(texts);
        self
    }

    /// Returns the name: `system/what_happens`.
    pub fn name(&self) -> &'static str {
        self.0.name()
    }

    /// Returns the claim, as a sentence.
    pub fn claim(&self) -> &'static str {
        self.0.claim()
    }

    /// Returns the system that the story tests: its name up to the first `/`.
    pub fn system(&self) -> &'static str {
        self.0.system()
    }

    /// Returns the names of the bugs that the story must catch.
    pub fn bugs(&self) -> &[&'static str] {
        self.0.bugs()
    }

    /// Returns the names of the harmless variants that the story must not report.
    pub fn harmless(&self) -> &[&'static str] {
        self.0.harmless()
    }

    /// Returns the events that must occur in a campaign.
    pub fn expected(&self) -> &[&'static str] {
        self.0.expected()
    }
}

impl fmt::Debug for Story {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Story")
            .field("name", &self.name())
            .field("catches", &self.bugs())
            .finish_non_exhaustive()
    }
}

#[doc(hidden)]
impl From<Story> for StoryDefinition {
    fn from(story: Story) -> Self {
        story.0
    }
}

#[doc(hidden)]
impl Deref for Story {
    type Target = StoryDefinition;

    fn deref(&self) -> &StoryDefinition {
        &self.0
    }
}

#[doc(hidden)]
impl DerefMut for Story {
    fn deref_mut(&mut self) -> &mut StoryDefinition {
        &mut self.0
    }
}
