//! Runs a closure with many seeds, in a plain `#[test]`.
//!
//! The seeds run in this process until one fails or needs a process of its own. Then `rerun.rs` starts the test program
//! again if it can, and `forked.rs` runs the remaining seeds, each in a fork.

mod call;
mod forked;
mod inputs;
mod rerun;

use std::future::Future;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_sim::{Seed, World};

use self::call::CheckCall;
use super::seeds::{SEED_VARIABLE, Seeds, is_replay};
use super::tally;
use crate::Story;
use crate::campaign::{KnownFailures, StoryTally};
use crate::outcome::RunResult;
use crate::report::{headline, witness};
use crate::run::Recipe;
use crate::runner::{Runner, TestHost};
use crate::support::cargo_build::CargoBuild;
use crate::support::printable;
use crate::support::test_program::{CARGO, test_command};

/// The environment variables that tell a re-executed test program which `check` call to run, and how.
const CALL_VARIABLE: &str = "STORMGLASS_CHECK_CALL";
const REQUEST_VARIABLE: &str = "STORMGLASS_CHECK_REQUEST";

/// Virtual time after which a test that has not ended has failed.
const LIMIT: Duration = Duration::from_secs(3600);

/// Runs `test` once for each seed, each time in a new world on a new thread.
///
/// ```
/// # use stormglass_harness as stormglass;
/// use stormglass::{Seeds, check};
///
/// check(Seeds::range(0..20), |world| async move {
///     let stream = world.stream("test");
///     assert!(stream.below(6) < 6);
/// });
/// ```
///
/// If the test creates processes ([`World::process`]), each seed gets an operating system process of its own.
/// The test function then runs again in another process, up to this call; what `test` changes in memory
/// outside of the world is lost after each seed. The same happens if code of the test or of a node calls
/// tokio, blocks, or uses threads, files or sockets of std: it then does so in the world.
///
/// The other process is used only if it arrives at this call with the same inputs: the values that `test` has captured,
/// the static variables of the functions and modules around it, and the environment variables. If these inputs differ,
/// as under proptest, or point to the heap, as a `String` does, the seeds run in forks of this process, whose addresses
/// differ from one test run to the next. They also do if `check` is called on a thread that is neither the test's nor
/// the main thread. Files and other static variables are not compared, so let `test` capture an input that varies.
///
/// Nodes cannot change the host. [`guard`](stormglass_sim::guard#the-host) says what the test itself may change.
///
/// The rules are those of any [`Story`]: a caught panic, an error of a main function or an unfinished client fails the
/// seed. A native node on which `test` calls [`World::spawn_on`] need not finish. To declare another exception,
/// create a story and call [`Story::check`].
///
/// A failing seed is repeated in the other process before it is reported. The message says if the second run differs. A
/// call starts the test program at most once.
///
/// # Panics
/// At the first seed for which a node or the test itself panics, a property or an invariant is violated, or
/// nothing can happen any more. The message says how to repeat that run: with the environment variable `STORMGLASS_SEED`,
/// or with [`Seeds::one`].
#[track_caller]
pub fn check<F, T>(seeds: Seeds, test: F)
where
    F: Fn(World) -> T + Send + Sync + 'static,
    T: Future<Output = ()> + 'static,
{
    let mut story = Story::new("check", "the test passes", move |stage| test(stage.world())).limit(LIMIT);
    story.function_path = std::any::type_name::<F>();
    story.rules.has_no_stage = true;
    story.built_in().check(seeds);
}

impl Story {
    /// Runs the story in a plain test, as [`check`](crate::check()) runs its closure. This gives such
    /// a test settings, clients, storms and histories.
    ///
    /// # Panics
    /// At the first seed that fails, and if most seeds have tested nothing.
    #[track_caller]
    pub fn check(&self, seeds: Seeds) {
        let call = CheckCall::begin(self);
        let mut story = self.clone();
        story.rules.is_test = true;
        let host = TestHost::new(&story);
        // A re-executed test program does what its parent asks for. Otherwise the seeds run here.
        let result = rerun::follow_request(&call, host).unwrap_or_else(|| {
            let progress = CheckProgress { seeds: seeds.or_from_environment(), tally: StoryTally::new(self) };
            check_all(&call, progress, host)
        });
        call.end(&result);
        if let Err(message) = result {
            panic!("{}", crate::support::ci_log::inert(&message));
        }
    }
}

fn run_seed(runner: &mut Runner<TestHost<'_>>, Seed(seed): Seed) -> RunResult {
    runner.run(Recipe::of_seed(runner.host.story.name(), seed, None).request()).result
}

/// The seeds of one `check` call, and a tally of the runs that have completed without failing.
#[derive(Clone, Serialize, Deserialize)]
struct CheckProgress {
    seeds: Seeds,
    tally: StoryTally,
}

impl CheckProgress {
    /// Runs the seeds until one fails, and returns that run.
    fn run(&mut self, runner: &mut Runner<TestHost<'_>>) -> Option<RunResult> {
        for seed in self.seeds.iter() {
            let outcome = run_seed(runner, seed);
            if tally::fails_test(&outcome) {
                return Some(outcome);
            }
            self.tally.count(&outcome);
        }
        None
    }

    /// Returns the result of a `check` call in which no seed failed: an error if the runs tested
    /// too little.
    fn finish(self) -> Result<(), String> {
        let result = tally::conclude(self.tally, &KnownFailures::default());
        tally::why_undecided(&result).map_or(Ok(()), |why| Err(format!("UNDECIDED: {why}")))
    }
}

/// Runs the seeds until one fails. Returns the message of the failure.
fn check_all(call: &CheckCall, mut progress: CheckProgress, host: TestHost<'_>) -> Result<(), String> {
    let start = progress.clone();
    if let Some(failed) = progress.run(&mut Runner::new(host)) {
        return rerun::continue_after(call, &progress, &failed, host);
    }
    progress.finish()?;
    // The user is replaying a seed whose failure may occur only in a fresh process, so try it there too.
    if is_replay() { rerun::confirm_pass(call, start) } else { Ok(()) }
}

fn failure_message(outcome: &RunResult) -> String {
    let cargo = CargoBuild::of_this_program().map(|build| format!("{CARGO} test{}", build.all_options()));
    let thread = std::thread::current();
    // Only a test's thread is named after the test. A name such as `main` or `tokio-rt-worker` would select none.
    let command =
        test_command(cargo, thread.name().filter(|name| *name != "main" && !name.contains([' ', '-'])));
    let witness = printable(&outcome.violation().map(witness).unwrap_or_default().join("\n  "));
    let seed = outcome.seed;
    format!(
        "seed {seed}: {}\n  {witness}\n  replay:  {SEED_VARIABLE}={seed} {command}    or Seeds::one({seed:#x})",
        headline(outcome)
    )
}
