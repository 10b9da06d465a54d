//! The settings of a Rust story that say how strictly its programs are checked. Most follow from its *edition*, a
//! frozen set of defaults that `support/versions.rs` lists.

use stormglass_sim::Sim;
use stormglass_sim::activity::{WorkerSettings, workers_in_environment};
use stormglass_sim::fs::FileSystem;
use tokio::runtime::Builder;

use super::Story;
use crate::outcome::StoryKind;
use crate::support::printable;
use crate::support::versions::Edition;

pub(crate) const NO_WORKERS: &str = "a runtime needs at least one worker";

#[derive(Clone, Debug, Default)]
pub(crate) struct StoryRules {
    pub(crate) edition: Edition,
    /// Whether the story is a `#[story]` or runs under `check`.
    pub(crate) is_test: bool,
    /// Whether Stormglass has built the story, so that the user cannot act on advice about its edition or its faults.
    pub(crate) is_built_in: bool,
    /// A caught panic is allowed if its message or source location contains one of these texts.
    pub(crate) supervised_panics: Vec<&'static str>,
    /// The number of tokio's worker threads in linked processes, if the story sets it.
    pub(crate) workers: Option<usize>,
}

impl StoryRules {
    /// Returns whether the harness waits for native nodes and records their state. This is off for
    /// a plain `Story` in edition 1, which manages its own nodes and would only be slowed down.
    pub(crate) fn tracks_native_nodes(&self) -> bool {
        self.is_test || self.edition.awaits_programs
    }

    pub(crate) fn configure(&self, sim: &mut Sim) {
        let caught_panics_fail = self.edition.fails_on_errors;
        sim.watch_panics(caught_panics_fail, self.supervised_panics.clone());
        // These faults include disk errors, after which a program may give up.
        if self.edition.has_all_faults {
            sim.excuse_panics_after_disk_errors();
        }
        if self.edition.has_realistic_defaults {
            sim.set_file_system(FileSystem::Ext4);
        }
        let is_multi_thread = self.edition.has_realistic_defaults || self.workers.is_some();
        sim.main_runtime(if is_multi_thread { Builder::new_multi_thread } else { runtime_of_edition_1 });
        sim.set_workers(WorkerSettings {
            count: self.workers,
            follows_runtime: self.edition.preempts_own_runtimes,
        });
    }
}

/// Chooses the runtime for an async main function in edition 1. It is called inside the simulated process.
///
/// The default is tokio's current-thread runtime, which ignores `TOKIO_WORKER_THREADS`. If that variable is 2 or more, the
/// process gets the multi-thread runtime instead. Otherwise a test that asks for parallel tasks would pass without them.
fn runtime_of_edition_1() -> Builder {
    match workers_in_environment() {
        Some(2..) => Builder::new_multi_thread(),
        _ => Builder::new_current_thread(),
    }
}

impl Story {
    /// Sets the edition of the rules. New stories should use 3. A story without one has edition 1, and gets a warning.
    ///
    /// In edition 2 a run fails if any task or thread panics, a main function returns an error or
    /// exits with a code other than 0, or a client does not finish. An async main function gets the
    /// runtime of `#[tokio::main]`. Edition 3 is also strict, has more default faults, and lets each seed
    /// draw its conditions. The manual has the details in `docs/reference/editions.md`.
    ///
    /// # Panics
    /// If there is no such edition.
    #[track_caller]
    pub fn edition(mut self, edition: u32) -> Story {
        match Edition::numbered(edition) {
            Ok(edition) => self.rules.edition = edition,
            Err(why) => panic!("{why}"),
        }
        self
    }

    /// Sets the edition of a story that a front end has built.
    #[doc(hidden)]
    pub fn with_edition(mut self, edition: Edition) -> Story {
        self.rules.edition = edition;
        self
    }

    /// Marks a story that the user cannot edit.
    #[doc(hidden)]
    pub fn built_in(mut self) -> Story {
        self.rules.is_built_in = true;
        self
    }

    /// Returns whether the user has written the story. `exec` and `maelstrom` build theirs from options.
    pub(crate) fn is_of_user(&self) -> bool {
        !self.rules.is_built_in && matches!(self.profile(), StoryKind::Linked | StoryKind::StoryFile)
    }

    /// Gives tokio this many worker threads in each linked process, by setting `TOKIO_WORKER_THREADS` there.
    ///
    /// With two or more, tasks run in parallel: a worker may stall for up to 4 ms at a lock or between two polls, while
    /// the others continue. This finds races between tasks, which stay hidden with the default of one worker. With 1, the
    /// tasks do not overlap even in a runtime that the program builds with more workers.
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

/// Returns one line about the stories that name no edition, if there are any.
pub(crate) fn edition_warning(stories: &[&Story]) -> Option<String> {
    let mut lacking = stories.iter().filter(|story| story.is_of_user() && !story.rules.edition.is_named);
    let first = printable(lacking.next()?.name());
    let subject = match lacking.count() {
        0 => format!("{first} sets"),
        others => format!("{first} and {others} more set"),
    };
    Some(format!("{subject} no `edition`; the default is 1, which tests far less than 3"))
}
