//! The settings of a Rust story that say how its programs run and end.

use stormglass_sim::Sim;

pub const NO_WORKERS: &str = "a runtime needs at least one worker";

#[derive(Clone, Debug, Default)]
pub struct StoryRules {
    /// Whether the story is a `#[story]` or runs under `check`.
    pub is_test: bool,
    /// Whether the test is a closure for `check`, which gets no stage on which to declare the roles of its nodes.
    pub has_no_stage: bool,
    /// Whether Stormglass has built the story, so that the user cannot act on advice about its faults.
    pub is_built_in: bool,
    /// Whether the run ends with the story's function, instead of waiting for its programs.
    pub ends_at_return: bool,
    /// A caught panic is allowed if its message or source location contains one of these texts.
    pub supervised_panics: Vec<&'static str>,
    /// The number of tokio's worker threads in linked processes, if the story sets it.
    pub workers: Option<usize>,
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
