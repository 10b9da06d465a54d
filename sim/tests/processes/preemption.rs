//! Threads that are preempted or spin. The tests pass the points themselves that `stormglass cargo` would insert.

use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Condvar, Mutex};
use std::thread;
use std::time::Duration;

use stormglass_sim::process::point;
use stormglass_sim::{Config, Schedule, Seed, Sim, World, time};

use crate::{in_fork, run};

const SECOND: Duration = Duration::from_secs(1);

/// Two threads add to a counter without a lock.
async fn lost_update(world: World) {
    world.process("node", || {
        let counter = AtomicU64::new(0);
        let add = || {
            for _ in 0..200 {
                let before = counter.load(SeqCst);
                point();
                counter.store(before + 1, SeqCst);
            }
        };
        thread::scope(|scope| _ = [scope.spawn(add), scope.spawn(add)]);
        assert!(counter.into_inner() == 400, "an update is lost");
    });
    time::sleep(SECOND).await;
}

/// Returns whether the run fails, its digest and its trace.
fn lost_update_with(seed: u64, config: Config) -> String {
    let text = in_fork(60 * SECOND, || {
        let outcome = Sim::with(Seed(seed), config).run(lost_update);
        let head = format!("{} {}\n", if outcome.holds() { "holds" } else { "fails" }, outcome.digest);
        [head.into_bytes(), outcome.trace.unwrap_or_default()].concat()
    });
    String::from_utf8(text.unwrap()).unwrap()
}

#[test]
fn a_race_is_found_repeats_with_a_trace_and_needs_its_switches() {
    let fails = |seed: &u64| lost_update_with(*seed, Config::default()).starts_with("fails");
    let seed = (0..20).find(fails).expect("a seed that loses an update");
    let traced = lost_update_with(seed, Config { trace: true, ..Config::default() });
    assert!(traced.starts_with(&lost_update_with(seed, Config::default())));
    assert!(!traced.contains("is preempted"), "only a shrunk run pays for the places");
    let mut shrunk = Config { trace: true, ..Config::default() };
    shrunk.overrides.set("switches/node/2", 3, 1000);
    let traced = lost_update_with(seed, shrunk);
    let preempted = Vec::from_iter(traced.lines().filter(|line| line.contains("is preempted")));
    // Without debug information the place is the function.
    let is_own = |line: &&str| line.contains("preemption.rs:") || line.contains("preemption::lost_update");
    assert!(preempted.iter().any(is_own), "{preempted:#?}");
    assert!(traced.contains(r#""what":"continues""#));

    let mut calm = Config::default();
    calm.overrides.calm("switches");
    assert!(lost_update_with(seed, calm).starts_with("holds"));
    assert!(
        lost_update_with(seed, Config { schedule: Schedule::Fifo, ..Config::default() }).starts_with("holds")
    );
}

/// Runs a process whose main thread sleeps, while `wait` runs on two others until the flag is set.
fn ends(wait: fn(&AtomicBool)) {
    for seed in 0..4 {
        let result = run(seed, |world| async move {
            let has_ended = Arc::new(AtomicBool::new(false));
            let own = has_ended.clone();
            world.process("node", move || {
                let flag = AtomicBool::new(false);
                thread::scope(|scope| {
                    (0..2).for_each(|_| _ = scope.spawn(|| wait(&flag)));
                    thread::sleep(Duration::from_millis(5));
                    flag.store(true, SeqCst);
                });
                own.store(true, SeqCst);
            });
            time::sleep(SECOND).await;
            assert!(has_ended.load(SeqCst));
        });
        assert!(result.is_ok(), "{seed}: {result:?}");
    }
}

#[test]
fn time_passes_while_threads_spin_on_points() {
    ends(|flag| {
        while !flag.load(SeqCst) {
            point();
        }
    });
}

#[test]
fn a_livelock_takes_ever_more_time_for_its_points() {
    let result = run(1, |world| async move {
        let points = Arc::new(AtomicU64::new(0));
        let own = points.clone();
        world.process("node", move || -> () {
            loop {
                own.fetch_add(1, SeqCst);
                point();
            }
        });
        time::sleep(4 * SECOND).await;
        // At the first rate they would be 160 million.
        assert!(points.load(SeqCst) < 20_000_000, "{points:?}");
    });
    assert!(result.is_ok(), "{result:?}");
}

#[test]
fn time_passes_while_threads_wake_each_other() {
    static LOCK: Mutex<()> = Mutex::new(());
    static WOKEN: Condvar = Condvar::new();
    ends(|flag| {
        let mut lock = LOCK.lock().unwrap();
        while !flag.load(SeqCst) {
            WOKEN.notify_all();
            lock = WOKEN.wait(lock).unwrap();
        }
        WOKEN.notify_all();
    });
}

#[test]
fn a_lock_that_the_test_shares_is_released_for_it_and_by_a_crash() {
    for seed in 0..8 {
        let result = run(seed, |world| async move {
            let shared = Arc::new(Mutex::new(0));
            let own = shared.clone();
            let count = move || {
                loop {
                    let mut count = own.lock().unwrap();
                    (0..200).for_each(|_| point());
                    *count += 1;
                    drop(count);
                    thread::sleep(Duration::from_micros(50));
                }
            };
            let node = world.process("node", move || -> () { count() });
            for round in 0..40 {
                time::sleep(Duration::from_micros(300)).await;
                if round % 4 == 0 {
                    world.crash(node);
                    world.restart(node);
                }
                drop(shared.lock().unwrap());
            }
            assert!(*shared.lock().unwrap() > 0);
        });
        assert!(result.is_ok(), "{seed}: {result:?}");
    }
}
