//! Runs a closure with many seeds, in a plain `#[test]`.

mod call;
mod rerun;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use stormglass_sim::trace::Output;
use stormglass_sim::{Config, Seed, Sim, World, guard, process};

use self::call::Call;
use crate::fork;
use crate::outcome::{Outcome, Verdict, Violation};
use crate::report::{headline, witness};
use crate::run;
use crate::seeds::{Seeds, VARIABLE};
use crate::terminal::printable;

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
/// The test function must therefore make the same calls in the same order each time. On a thread that is neither the test's nor
/// the main thread, the seeds run in forks of this program instead, whose addresses differ from run to run.
///
/// Nodes cannot change this machine, and the test only as [`guard`](guard#this-machine) says.
///
/// A failing seed is repeated in a fresh process before it is reported. The message says if the second run
/// differs.
///
/// # Panics
/// At the first seed for which a node or the test itself panics, a property or an invariant is violated, or
/// nothing can happen any more. The message says how to repeat that run: with the variable `STORMGLASS_SEED`,
/// or with [`Seeds::one`].
#[track_caller]
pub fn check<F, T>(seeds: Seeds, test: F)
where
    F: Fn(World) -> T + Send + Sync + 'static,
    T: Future<Output = ()> + 'static,
{
    let test = Arc::new(test);
    let run = move |seed: Seed, on_threads: bool| {
        let test = test.clone();
        let ran = guard::on_watched_thread(seed.0, run::STACK, fork::STEP / 2, move || {
            run_once(seed, on_threads, |world| test(world))
        });
        ran.unwrap_or_else(|step| {
            let oracle = if process::needs_threads(&step) { "refused" } else { "hang" };
            let violation = Violation::new(oracle, "every step ends", step);
            Outcome::lost("", seed.0, None, Verdict::Liveness, violation)
        })
    };
    let call = Call::begin::<F>();
    let result = rerun::follow_request(&call, &run)
        .unwrap_or_else(|| check_all(&call, seeds.or_from_environment(), &run));
    call.end(&result);
    if let Err(message) = result {
        panic!("{message}");
    }
}

/// Runs a seed, on threads if the second argument is set.
type Run<'a> = &'a dyn Fn(Seed, bool) -> Outcome;

/// Runs the seeds until one fails. Returns the message of the failure.
fn check_all(call: &Call, seeds: Seeds, run: Run<'_>) -> Result<(), String> {
    if rerun::needs_forks() {
        return rerun::check_again(call, seeds, false, run);
    }
    for seed in seeds.iter() {
        let outcome = run(seed, false);
        if fork::is_needed(&outcome) {
            return rerun::check_again(call, seeds.starting_with(seed), fork::needs_threads(&outcome), run);
        }
        if outcome.verdict != Verdict::Holds {
            return rerun::confirm(call, seeds, seed, failure_message(&outcome));
        }
    }
    // The replayed failure may have come from a fresh process.
    if std::env::var_os(VARIABLE).is_some() { rerun::confirm_pass(call, seeds) } else { Ok(()) }
}

fn run_once<T: Future<Output = ()> + 'static>(
    seed: Seed,
    on_threads: bool,
    test: impl FnOnce(World) -> T,
) -> Outcome {
    guard::refuse_files();
    let config = Config { max_time: Some(LIMIT), buggify: true, ..Config::default() };
    let mut sim = Sim::with(seed, config);
    sim.output(Output::Labelled);
    let mut ran = if on_threads { sim.run(|world| process::on_threads(test(world))) } else { sim.run(test) };
    crate::waits::add(&sim, &mut ran, false, true);
    run::outcome("", seed.0, None, &ran)
}

fn failure_message(outcome: &Outcome) -> String {
    let name = std::thread::current().name().map_or_else(String::new, |name| format!(" cargo test {name}"));
    let witness = printable(&outcome.fall.iter().flat_map(witness).collect::<Vec<_>>().join("\n  "));
    let seed = outcome.seed;
    format!(
        "seed {seed}: {}\n  {witness}\n  replay:  {VARIABLE}={seed}{name}    or Seeds::one({seed:#x})",
        headline(outcome)
    )
}
