//! Runs a closure with many seeds, in a plain `#[test]`.

mod call;
mod forked;
mod inputs;
mod rerun;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use stormglass_sim::trace::Output;
use stormglass_sim::{Config, Seed, Sim, World, guard};

use self::call::Call;
use crate::outcome::{Outcome, Verdict, Violation};
use crate::report::{headline, witness};
use crate::run;
use crate::run::fork;
use crate::run::way::{self, Attempt, Way};
use crate::support::terminal::printable;
use crate::testing::seeds::{Seeds, VARIABLE};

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
/// That process is used only if it arrives at this call with the same inputs: the values that
/// `test` has captured, the static variables of the functions and modules around it, and the
/// environment variables. If they differ, as under proptest, or own memory, as a `String` does, the
/// seeds run in forks of this process, whose addresses differ from one test run to the next. So do
/// those of a call on a thread that is neither the test's nor the main thread. Files and other
/// static variables are not compared, so let `test` capture an input that varies.
///
/// Nodes cannot change this machine, and the test only as [`guard`](guard#this-machine) says.
///
/// A failing seed is repeated in a fresh process before it is reported. The message says if the second run
/// differs. A call starts the test program at most once.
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
    let call = Call::begin(&test, std::any::type_name::<F>());
    let test = Arc::new(test);
    let run = move |seed: Seed, way: Way| {
        let test = test.clone();
        let ran = guard::on_watched_thread(seed.0, run::STACK, fork::STEP / 2, move || {
            run_once(seed, &way, |world| test(world))
        });
        ran.unwrap_or_else(|step| {
            let has_exited = step == guard::EXIT;
            let violation = Violation::new("hang", "every step ends", step);
            let outcome = Outcome::lost("", seed.0, None, Verdict::Liveness, violation);
            if has_exited { way::ask_for_threads(outcome) } else { outcome }.into()
        })
    };
    let result = rerun::follow_request(&call, &run)
        .unwrap_or_else(|| check_all(&call, seeds.or_from_environment(), &run));
    call.end(&result);
    if let Err(message) = result {
        panic!("{message}");
    }
}

/// Runs a seed in the calling process.
type Run<'a> = &'a (dyn Fn(Seed, Way) -> Attempt + Sync);

/// Runs the seeds until one fails. Returns the message of the failure.
fn check_all(call: &Call, seeds: Seeds, run: Run<'_>) -> Result<(), String> {
    for seed in seeds.iter() {
        let attempt = run(seed, Way::Tasks);
        if attempt.outcome.verdict != Verdict::Holds {
            return rerun::continue_after(call, seeds, attempt, run);
        }
    }
    // The replayed failure may have come from a fresh process.
    if std::env::var_os(VARIABLE).is_some() { rerun::confirm_pass(call, seeds) } else { Ok(()) }
}

fn run_once<T: Future<Output = ()> + 'static>(
    seed: Seed,
    way: &Way,
    test: impl FnOnce(World) -> T,
) -> Attempt {
    guard::refuse_files();
    let config =
        Config { max_time: Some(LIMIT), max_events: way.max_events(), buggify: true, ..Config::default() };
    let mut sim = Sim::with(seed, config);
    sim.output(Output::Labelled);
    let mut ran = way.run(&mut sim, test);
    crate::run::waits::add(&sim, &mut ran, false, true);
    Attempt::new(run::outcome("", seed.0, None, &ran), way)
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
