//! Messages of the level `DEBUG`: a run skips most of them unless something reads them, and a trace does not change the run.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{fmt, thread};

use stormglass_sim::activity::{Action, Event, LogLevel, next_event_down_to};
use stormglass_sim::{Config, Seed, Sim, rand, time};

use crate::{in_fork, run};

const SECOND: Duration = Duration::from_secs(1);
const HITS: u32 = 100;

/// Counts how often it is formatted.
#[derive(Clone, Default)]
struct Counted(Arc<AtomicU32>);

impl fmt::Display for Counted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fetch_add(1, Relaxed);
        f.write_str("counted")
    }
}

#[derive(serde::Serialize, serde::Deserialize)]
struct Ran {
    digest: u64,
    formatted: u32,
    trace: String,
}

/// Runs a process that calls `log` with the numbers below [`HITS`], and then sleeps for a random time.
fn run_logging(trace: bool, log: fn(u32, &Counted)) -> Ran {
    let json = in_fork(60 * SECOND, || {
        let counted = Counted::default();
        let formatted = counted.0.clone();
        let outcome = Sim::with(Seed(1), Config { trace, ..Config::default() }).run(|world| async move {
            world.process("node", move || {
                (0..HITS).for_each(|hit| log(hit, &counted));
                thread::sleep(Duration::from_nanos(rand::below(1_000_000)));
            });
            time::sleep(SECOND).await;
        });
        assert!(outcome.holds());
        let trace = String::from_utf8(outcome.trace.unwrap_or_default()).unwrap();
        serde_json::to_vec(&Ran { digest: outcome.digest, formatted: formatted.load(Relaxed), trace })
            .unwrap()
    });
    serde_json::from_slice(&json.unwrap()).unwrap()
}

#[test]
fn a_run_formats_a_sample_and_a_trace_has_all() {
    let statements: [fn(u32, &Counted); 2] =
        [|_, counted| tracing::debug!("{counted}"), |_, counted| log::debug!("{counted}")];
    for log in statements {
        let (plain, traced) = (run_logging(false, log), run_logging(true, log));
        assert_eq!(plain.formatted, 4);
        assert_eq!(traced.trace.matches("counted").count(), HITS as usize);
        assert_eq!(plain.digest, traced.digest);
    }
}

fn return_from_argument(counted: &Counted) -> Option<()> {
    tracing::debug!(text = counted.to_string().strip_prefix('?')?);
    Some(())
}

#[test]
fn statements_with_effects_are_formatted_in_every_run() {
    let statements: [fn(u32, &Counted); 6] = [
        |_, counted| tracing::info!("{counted}"),
        |_, counted| tracing::debug!(id = rand::random_u64(), "{counted}"),
        |_, counted| tracing::debug!(slept = ?thread::sleep(SECOND / 1000), "{counted}"),
        |_, counted| tracing::debug!(logged = ?tracing::info!("inner"), "{counted}"),
        |_, counted| _ = return_from_argument(counted),
        |_, counted| _ = tracing::event_enabled!(tracing::Level::DEBUG).then(|| counted.to_string()),
    ];
    for (index, log) in statements.into_iter().enumerate() {
        let (plain, traced) = (run_logging(false, log), run_logging(true, log));
        assert_eq!(plain.formatted, HITS, "statement {index}");
        assert_eq!(plain.digest, traced.digest, "statement {index}");
    }
}

#[test]
fn clock_readings_for_the_trace_do_not_count_as_spinning() {
    let log = |_, _: &Counted| tracing::debug!(last = ?(0..100).map(|_| Instant::now()).max());
    assert_eq!(run_logging(false, log).digest, run_logging(true, log).digest);
}

#[test]
fn the_trace_names_a_statement_whose_effect_the_sample_has_missed() {
    let traced = run_logging(true, |hit, _| tracing::debug!(id = ?(hit == 50).then(rand::random_u64)));
    let notes = Vec::from_iter(traced.trace.lines().filter(|line| line.contains("has a side effect")));
    assert!(notes.len() == 1 && notes[0].contains(file!()), "{notes:?}");
}

#[test]
fn a_waiter_sees_all_lines_of_its_level_and_no_others() {
    let result = run(1, |world| async move {
        let listen = |level| {
            let lines = Arc::new(Mutex::new(Vec::new()));
            let seen = lines.clone();
            let record = move |event: &Event| {
                if let Action::Printed(line) = &event.action {
                    seen.lock().unwrap().push(line.clone());
                }
                false
            };
            (next_event_down_to(level, Box::new(record)), lines)
        };
        let counted = Counted::default();
        let formatted = counted.0.clone();
        let node = world.process("node", move || {
            for _ in 0..HITS {
                tracing::debug!("{counted}");
                log::debug!("logged");
            }
            tracing::info!("done");
        });
        let (_waiter, info) = listen(LogLevel::Info);
        time::sleep(SECOND).await;
        assert_eq!(formatted.load(Relaxed), 4);
        let (_waiter, debug) = listen(LogLevel::Debug);
        world.restart(node);
        time::sleep(SECOND).await;
        assert_eq!(*info.lock().unwrap(), ["done", "done"]);
        assert_eq!(debug.lock().unwrap().len(), 2 * HITS as usize + 1);
    });
    assert!(result.is_ok(), "{result:?}");
}
