//! The settings of a Rust story that say how its programs run and end.

use stormglass_sim::Sim;

use super::Story;

pub(crate) const NO_WORKERS: &str = "a runtime needs at least one worker";

#[derive(Clone, Debug, Default)]
pub(crate) struct StoryRules {
    /// Whether the story is a `#[story]` or runs under `check`.
    pub(crate) is_test: bool,
    /// Whether the test is a closure for `check`, which gets no stage on which to declare the roles of its nodes.
    pub(crate) has_no_stage: bool,
    /// Whether Stormglass has built the story, so that the user cannot act on advice about its faults.
    pub(crate) is_built_in: bool,
    /// Whether the run ends with the story's function, instead of waiting for its programs.
    pub(crate) ends_at_return: bool,
    /// A caught panic is allowed if its message or source location contains one of these texts.
    pub(crate) supervised_panics: Vec<&'static str>,
    /// The number of tokio's worker threads in linked processes, if the story sets it.
    pub(crate) workers: Option<usize>,
}

impl StoryRules {
    pub(crate) fn configure(&self, sim: &mut Sim) {
        sim.supervised_panics(self.supervised_panics.clone());
        // The default faults include disk errors, after which a program may give up.
        sim.excuse_panics_after_disk_errors();
        if let Some(count) = self.workers {
            sim.set_workers(count);
        }
    }
}

impl Story {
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
        self.rules.ends_at_return = true;
        self
    }

    /// Marks a story that the user cannot edit.
    #[doc(hidden)]
    pub fn built_in(mut self) -> Story {
        self.rules.is_built_in = true;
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
        self.rules.workers = Some(count);
        self
    }

    /// Allows the panics whose message or source location contains one of these texts, as long as
    /// the program or its runtime catches them. The empty text allows all such panics.
    pub fn supervised_panics(mut self, texts: impl IntoIterator<Item = &'static str>) -> Story {
        self.rules.supervised_panics.extend(texts);
        self
    }
}
