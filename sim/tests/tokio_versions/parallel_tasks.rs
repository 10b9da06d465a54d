//! Tests that parallel tasks find races, and leave correct programs alone.
#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

mod correct;
mod primitives;
mod races;

use std::backtrace::Backtrace;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Waker};
use std::time::Duration;

use races::{MS, claim_names, commits, counter, forwarder, registry, sessions};
use stormglass_sim::process::Options;
use stormglass_sim::{Config, Seed, Sim, World, guard};
use tokio::runtime::Builder;

const TWO_WORKERS: Option<usize> = Some(2);

/// Runs a world in a fork. Returns its first finding if it has one, and its digest.
fn run(seed: u64, config: Config, workers: Option<usize>, test: impl AsyncFnOnce(World)) -> String {
    // What another thread has locked would stay locked in the fork.
    static ONE_TEST: Mutex<()> = Mutex::new(());
    let _alone = ONE_TEST.lock().unwrap_or_else(PoisonError::into_inner);
    let text = guard::in_fork(Duration::from_secs(60), || {
        let mut sim = Sim::with(Seed(seed), config);
        sim.without_backtraces();
        if let Some(count) = workers {
            sim.set_workers(count);
        }
        let outcome = sim.run(|world| test(world));
        assert_eq!(sim.missing_points(), None);
        let verdict = outcome.findings.first().map_or("holds".to_owned(), ToString::to_string);
        format!("{verdict} {}", outcome.digest).into_bytes()
    });
    String::from_utf8(text.unwrap()).unwrap()
}

/// Returns the first of these many seeds that shows a race. No seed may fail in another way.
fn first_race(seeds: u64, workers: Option<usize>, test: impl AsyncFn(World) + Copy) -> Option<u64> {
    (1..=seeds).find(|seed| {
        let result = run(*seed, Config::default(), workers, test);
        assert!(result.starts_with("holds") || result.contains("RACE"), "seed {seed}: {result}");
        result.contains("RACE")
    })
}

fn alone<F: Future<Output = ()> + 'static>(main: fn() -> F) -> impl AsyncFn(World) + Copy {
    async move |world| _ = world.wait(world.process("server", main)).await
}

fn with_clients<F: Future<Output = ()> + 'static>(server: fn() -> F) -> impl AsyncFn(World) + Copy {
    async move |world| {
        world.process("server", server);
        for client in ["a", "b", "c"].map(|name| world.process(name, claim_names)) {
            world.wait(client).await;
        }
    }
}

fn finds_only_the_race(racy: impl AsyncFn(World) + Copy, fixed: impl AsyncFn(World) + Copy) {
    let seed = first_race(400, None, racy).expect("some seed has the race");
    let traced = run(seed, Config { trace: true, ..Config::default() }, None, racy);
    assert_eq!(traced, run(seed, Config::default(), None, racy));
    assert_eq!(first_race(20, None, fixed), None);
}

#[test]
fn an_update_is_lost_between_two_acquisitions() {
    finds_only_the_race(alone(counter::<false>), alone(counter::<true>));
}

#[test]
fn a_key_appears_between_a_read_lock_and_a_write_lock() {
    finds_only_the_race(alone(sessions::<false>), alone(sessions::<true>));
}

#[test]
fn requests_overlap_at_a_lock_of_tokio() {
    finds_only_the_race(with_clients(registry::<false, false>), with_clients(registry::<true, false>));
}

#[test]
fn requests_overlap_at_a_lock_of_std() {
    finds_only_the_race(with_clients(registry::<false, true>), with_clients(registry::<true, true>));
}

#[test]
fn tasks_that_wake_together_run_in_either_order() {
    finds_only_the_race(alone(commits::<false>), alone(commits::<true>));
}

#[test]
fn a_branch_of_select_is_cancelled_at_a_held_lock() {
    finds_only_the_race(alone(forwarder::<false>), alone(forwarder::<true>));
}

#[test]
fn a_ready_future_stays_ready() {
    let polls_once = || async {
        let task = tokio::spawn(async {
            let (sender, mut receiver) = tokio::sync::mpsc::channel(1);
            let lock = tokio::sync::Mutex::new(());
            let context = || Context::from_waker(Waker::noop());
            for _ in 0..10 {
                tokio::time::sleep(MS).await;
                sender.send(()).await.unwrap();
                assert!(receiver.poll_recv(&mut context()).is_ready(), "the channel is filled");
                assert!(std::pin::pin!(lock.lock()).poll(&mut context()).is_ready(), "the lock is free");
            }
        });
        task.await.unwrap();
    };
    assert_eq!(first_race(20, TWO_WORKERS, alone(polls_once)), None);
}

#[test]
fn only_one_worker_turns_preemption_off() {
    let own_runtime = |variable: Option<&'static str>| {
        async move |world: World| {
            let options =
                variable.into_iter().fold(Options::new(), |it, count| it.env("TOKIO_WORKER_THREADS", count));
            let runtime = || Builder::new_multi_thread().worker_threads(3).build().unwrap();
            world
                .wait(world.process_with("server", options, move || runtime().block_on(counter::<false>())))
                .await;
        }
    };
    assert_eq!(first_race(20, Some(1), alone(counter::<false>)), None);
    assert_eq!(first_race(20, Some(1), own_runtime(None)), None);
    assert_eq!(first_race(20, TWO_WORKERS, own_runtime(Some("1"))), None);
    assert!(first_race(20, None, own_runtime(Some("2"))).is_some());
    assert!(first_race(20, None, own_runtime(None)).is_some());
}

#[test]
fn capturing_a_backtrace_does_not_change_the_run() {
    let digests = [Backtrace::disabled, Backtrace::force_capture].map(|capture| {
        let main = move || async move {
            (0..50).for_each(|_| drop(capture()));
            counter::<true>().await;
        };
        run(1, Config::default(), TWO_WORKERS, async |world| {
            _ = world.wait(world.process("server", main)).await
        })
    });
    assert_eq!(digests[0], digests[1]);
}

/// The blocking pool of older versions of tokio has a lock of `parking_lot`, for which these tasks compete.
#[test]
fn addresses_do_not_change_the_run() {
    let main = || async {
        let block = async || {
            for _ in 0..50 {
                tokio::task::spawn_blocking(|| ()).await.unwrap();
            }
        };
        for task in [(); 4].map(|()| tokio::spawn(block())) {
            task.await.unwrap();
        }
    };
    // Few layouts of the heap put two locks into one bucket of `parking_lot`.
    for seed in 2..=7 {
        let results = [1, 17, 46, 80, 104, 133, 171, 215, 258, 300].map(|blocks| {
            let server = move || {
                (0..blocks).for_each(|size| _ = std::hint::black_box(vec![1_u8; 8 * size]).leak());
                Builder::new_multi_thread().build().unwrap().block_on(main());
            };
            run(seed, Config::default(), TWO_WORKERS, async |world| {
                _ = world.wait(world.process("server", server)).await
            })
        });
        assert!(results.iter().all(|result| *result == results[0]), "seed {seed}: {results:?}");
    }
}

#[test]
fn the_test_gets_a_lock_that_a_stalled_or_crashed_task_holds() {
    let test = async |world: World| {
        let count = Arc::new(Mutex::new(0));
        let shared = count.clone();
        let server = world.process("server", move || {
            let count = shared.clone();
            async move {
                for _ in 0..1000 {
                    *count.lock().unwrap() += 1;
                    tokio::time::sleep(MS).await;
                }
            }
        });
        for _ in 0..5 {
            stormglass_sim::time::sleep(5 * MS).await;
            drop(count.lock().unwrap());
            world.crash(server);
            world.restart(server);
        }
        assert!(*count.lock().unwrap() > 0);
    };
    assert_eq!(first_race(20, TWO_WORKERS, test), None);
}

#[test]
fn the_test_gets_a_lock_that_a_task_of_a_paused_node_holds() {
    let test = async |world: World| {
        let count = Arc::new(Mutex::new(0));
        let shared = count.clone();
        let server = world.process("server", move || {
            let count = shared.clone();
            async move {
                loop {
                    (0..20).for_each(|_| *count.lock().unwrap() += 1);
                    tokio::time::sleep(MS).await;
                }
            }
        });
        for _ in 0..50 {
            stormglass_sim::time::sleep(MS / 3).await;
            world.pause(server);
            assert!(count.try_lock().is_ok(), "the paused node holds the lock");
            world.resume(server);
        }
    };
    assert_eq!(first_race(20, TWO_WORKERS, test), None);
}
