//! Tests that preemption fails no correct program.

use std::hint::{black_box, spin_loop};
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use stormglass_sim::{Config, World, time};

use super::races::MS;
use super::{alone, first_race, run};

fn holds(test: impl AsyncFn(World) + Copy) {
    assert_eq!(first_race(20, None, test), None);
}

async fn twice<F: Future<Output = ()> + Send + 'static>(task: impl Fn() -> F) {
    for task in [(); 2].map(|()| tokio::spawn(task())) {
        task.await.unwrap();
    }
}

#[derive(Default)]
struct SpinLock {
    is_taken: AtomicBool,
    count: AtomicU64,
}

impl SpinLock {
    fn add(&self) {
        while self.is_taken.swap(true, Acquire) {
            while self.is_taken.load(Relaxed) {
                spin_loop();
            }
        }
        self.count.store(self.count.load(Relaxed) + 1, Relaxed);
        self.is_taken.store(false, Release);
    }
}

#[test]
fn tasks_share_a_spin_lock() {
    holds(alone(|| async {
        let lock = Arc::new(SpinLock::default());
        let add = async |lock: Arc<SpinLock>| (0..20).for_each(|_| lock.add());
        twice(|| add(lock.clone())).await;
        assert_eq!(lock.count.load(Relaxed), 40, "RACE");
    }));
}

#[test]
fn a_thread_spins_until_another_has_run_even_with_one_worker() {
    let main = || {
        let is_done = AtomicBool::new(false);
        std::thread::scope(|scope| {
            scope.spawn(|| is_done.store(true, Release));
            #[expect(clippy::missing_spin_loop, reason = "the loads must suffice")]
            while !is_done.load(Acquire) {}
        });
    };
    let test = async |world: World| _ = world.wait(world.process("server", main)).await;
    assert_eq!(first_race(2, Some(1), test), None);
}

#[test]
fn a_livelock_soon_reaches_a_timeout() {
    let main = || {
        while !black_box(&AtomicBool::new(false)).load(Relaxed) {
            spin_loop();
        }
    };
    let test = async |world: World| {
        assert!(time::timeout(10_000 * MS, world.wait(world.process("server", main))).await.is_err());
    };
    assert!(run(1, Config::default(), None, test).starts_with("holds"));
}

#[test]
fn long_work_takes_no_more_time_than_on_linux() {
    let main = || {
        let (count, start) = (AtomicU64::new(0), Instant::now());
        while black_box(&count).fetch_add(1, Relaxed) < 20_000_000 {}
        assert!(start.elapsed() < 1000 * MS, "RACE: {:?}", start.elapsed());
    };
    let test = async |world: World| _ = world.wait(world.process("server", main)).await;
    assert_eq!(first_race(1, None, test), None);
}

#[test]
fn short_work_meets_a_timeout_of_50_ms() {
    holds(alone(|| async {
        let count = Arc::new(tokio::sync::Mutex::new(0));
        let add = async |count: Arc<tokio::sync::Mutex<u64>>| {
            for _ in 0..10 {
                let start = Instant::now();
                for _ in 0..200 {
                    *count.lock().await += 1;
                }
                assert!(start.elapsed() < 50 * MS, "RACE: {:?}", start.elapsed());
            }
        };
        twice(|| add(count.clone())).await;
    }));
}

#[test]
fn registers_and_flags_survive_a_switch() {
    fn sum(start: f64) -> (f64, u64) {
        let (count, mut sum, mut failures) = (AtomicU64::new(0), start, 0);
        for step in 0..2000 {
            sum = sum * 0.999 + step as f64;
            failures += u64::from(
                black_box(&count).compare_exchange(step / 2, step / 2 + 1, Relaxed, Relaxed).is_err(),
            );
        }
        (sum, failures)
    }
    let expected = [sum(1.0), sum(2.0)];
    holds(async move |world: World| {
        let main = move || {
            let sums = [1.0, 2.0].map(|start| std::thread::spawn(move || sum(start)));
            assert_eq!(sums.map(|thread| thread.join().unwrap()), expected, "RACE");
        };
        world.wait(world.process("server", main)).await;
    });
}

/// Without preemption a step ends only where a task waits, and invariants may rely on that.
#[test]
fn an_invariant_takes_locks_and_sees_no_half_of_a_step() {
    holds(async |world: World| {
        let accounts = Arc::new([Mutex::new(100), Mutex::new(0)]);
        let (seen, checks) = (accounts.clone(), std::rc::Rc::new(std::cell::Cell::new(0)));
        let count = checks.clone();
        world.watch("total", move || {
            count.update(|count| count + 1);
            let total: i32 = seen.iter().map(|account| *account.lock().unwrap()).sum();
            if total == 100 { Ok(()) } else { Err(format!("RACE: {total}")) }
        });
        let transfer = async |accounts: Arc<[Mutex<i32>; 2]>| {
            for _ in 0..20 {
                *accounts[0].lock().unwrap() -= 1;
                *accounts[1].lock().unwrap() += 1;
                tokio::time::sleep(10 * MS).await;
            }
        };
        let main = move || {
            let accounts = accounts.clone();
            twice(move || transfer(accounts.clone()))
        };
        world.wait(world.process("server", main)).await;
        assert!(checks.get() >= 20, "the invariant was checked {} times", checks.get());
    });
}

/// If the test blocked on one of these locks, the whole world would stop. So the simulator must let the preempted
/// holder continue until it has released the lock.
#[test]
fn the_test_gets_any_lock_that_a_stalled_thread_holds() {
    holds(async |world: World| {
        let locks = Arc::new((parking_lot::Mutex::new(0), SpinLock::default(), Mutex::new(0)));
        let shared = locks.clone();
        let server = world.process("server", move || {
            let work = || {
                for _ in 0..50 {
                    *shared.0.lock() += 1;
                    shared.1.add();
                    let _held = shared.2.lock().unwrap();
                    black_box(std::collections::hash_map::RandomState::new());
                    *shared.0.lock() += 1;
                    drop(_held);
                    std::thread::sleep(MS);
                }
            };
            std::thread::scope(|scope| _ = [scope.spawn(work), scope.spawn(work)]);
        });
        while world.exit_of(server).is_none() {
            *locks.0.lock() += 1;
            drop(locks.2.lock().unwrap());
            locks.1.add();
            time::sleep(MS / 2).await;
        }
    });
}

/// The channel has a lock of `parking_lot`, in the version that tokio uses.
#[test]
fn processes_share_a_channel_of_tokio() {
    holds(async |world: World| {
        let (sender, receiver) = tokio::sync::mpsc::channel(1);
        let receiver = Arc::new(tokio::sync::Mutex::new(receiver));
        let nodes = ["a", "b"].map(|name| {
            let (sender, receiver) = (sender.clone(), receiver.clone());
            let exchange = move || {
                let (sender, receiver) = (sender.clone(), receiver.clone());
                async move {
                    for _ in 0..20 {
                        sender.send(()).await.unwrap();
                        receiver.lock().await.recv().await.unwrap();
                    }
                }
            };
            world.process(name, move || twice(exchange.clone()))
        });
        for node in nodes {
            assert!(world.wait(node).await.is_success());
        }
    });
}
