//! Where the tasks of a run execute, and what an [`RunAttempt`] lacks to have a result.
//!
//! Threads let a task block or call tokio, but are slower, and linked processes need a fork of the program. The *guard*,
//! the simulator's layer that intercepts libc, notices what code needs. `runner/attempts.rs` then tries again.

use std::future::Future;
use std::sync::OnceLock;

use serde::{Deserialize, Serialize};
use stormglass_sim::guard::{self, Needs};
use stormglass_sim::process::{self, EndlessLoop};
use stormglass_sim::{Sim, World};
use tokio::runtime::{Builder, Runtime};

use super::costs::CpuCosts;
use crate::outcome::{RunResult, ViolationKind};

/// The idle runtime of a fork that makes a [`Mode::Probe`].
static RUNTIME: OnceLock<Option<Runtime>> = OnceLock::new();

/// Where tasks execute. All modes but the first need a fork.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub enum Mode {
    /// On the thread of the world.
    #[default]
    Here,
    /// The same, in a fork.
    Fork,
    /// The same, in a fork that ends as soon as a task needs a thread of its own.
    Trial,
    /// A trial that ends after one step.
    FirstStep,
    /// Like `Fork`, perhaps within a runtime of tokio. This tests whether a panic is due to the lack of one.
    Probe { has_runtime: bool },
    /// Each on a thread of its own: see [`process::on_threads`].
    Threads,
}

impl Mode {
    /// Returns the nearest mode that has a fork.
    pub(crate) fn in_fork(self) -> Self {
        if self == Self::Here { Self::Fork } else { self }
    }

    /// Prepares a fork, before its world begins.
    pub(crate) fn prepare(self) {
        // Both probes build the runtime, since that changes static variables, which linked processes inherit.
        if let Self::Probe { .. } = self {
            RUNTIME.get_or_init(|| Builder::new_current_thread().enable_all().build().ok());
        }
    }

    /// Runs `test` as the main task of the world.
    pub(super) fn run<F>(self, sim: &mut Sim, test: impl FnOnce(World) -> F) -> stormglass_sim::Outcome<()>
    where
        F: Future<Output = ()> + 'static,
    {
        match self {
            Self::Here | Self::Fork | Self::Probe { .. } => {
                let runtime = RUNTIME.get().into_iter().flatten().next();
                let _entered =
                    runtime.filter(|_| self == Self::Probe { has_runtime: true }).map(Runtime::enter);
                sim.run(test)
            }
            Self::Threads => sim.run(|world| process::on_threads(test(world))),
            Self::Trial | Self::FirstStep => guard::as_trial(|end_if_thread_is_needed| {
                let has_one_step = self == Self::FirstStep;
                sim.run(|world| {
                    // A watcher is called after each step.
                    world.watch("tasks can share a thread", move || {
                        end_if_thread_is_needed();
                        if has_one_step {
                            guard::end_trial();
                        }
                        Ok(())
                    });
                    test(world)
                })
            }),
        }
    }

    /// Returns what the code on this thread has asked for in the run that has just ended, and did not get.
    pub(super) fn take_need(self, result: &RunResult) -> Option<Need> {
        let needs = Needs::take();
        match result.violation_kind() {
            _ if !guard::COVERED || self == Self::Threads => None,
            _ if needs.fork => Some(Need::Fork),
            Some(ViolationKind::Refused) if needs.kernel => Some(Need::Threads),
            Some(ViolationKind::Panic) if needs.has_panicked => Some(Need::MaybeRuntime),
            _ => None,
        }
    }
}

/// Why an attempt must be made again.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Need {
    Fork,
    Threads,
    /// The world's thread has panicked, as tokio does without a runtime.
    MaybeRuntime,
    /// The story has turned out to be a cluster test, and the request has no controls.
    Controls,
    /// An executable spins, which stops virtual time unless that is told to pass in this loop.
    TimeIn(EndlessLoop),
}

/// One try at a run. Its result is that of the run only if it needs nothing.
#[derive(Serialize, Deserialize)]
pub struct RunAttempt {
    pub(crate) result: RunResult,
    pub(crate) need: Option<Need>,
    /// Whether the run may have a deadlock, which only an attempt that [locates futures](super::request::AttemptOptions) can describe.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) lacks_places: bool,
    /// The static variables that had changed when a native node restarted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) survivors: Vec<String>,
    /// Whether the initialiser of a `Once` or a lazy value has panicked. Only a run with backtraces can tell.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_panic_in_initialiser: bool,
    #[serde(default, skip_serializing_if = "CpuCosts::is_empty")]
    pub(crate) costs: CpuCosts,
}

impl From<RunResult> for RunAttempt {
    fn from(result: RunResult) -> Self {
        Self {
            result,
            need: None,
            lacks_places: false,
            survivors: Vec::new(),
            has_panic_in_initialiser: false,
            costs: CpuCosts::default(),
        }
    }
}
