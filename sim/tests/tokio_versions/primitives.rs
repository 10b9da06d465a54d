//! Tests that races are found whatever synchronises the program, with default settings.

use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex, RwLock};
use std::time::Duration;

use stormglass_sim::{Config, World};
use tokio::sync::{Notify, watch};

use super::{alone, finds_only_the_race, run};

/// Two tasks add 50 to a counter, in steps of one.
async fn count<T: Default + Send + Sync + 'static>(add: fn(&T), read: fn(&T) -> u64) {
    let counter = Arc::new(T::default());
    let adder = |counter: Arc<T>| tokio::spawn(async move { (0..50).for_each(|_| add(&counter)) });
    for task in [(); 2].map(|()| adder(counter.clone())) {
        task.await.unwrap();
    }
    assert_eq!(read(&counter), 100, "RACE");
}

/// The race reads and writes in two steps, and its fix in one.
fn finds_lost_update<T: Default + Send + Sync + 'static>(racy: fn(&T), fixed: fn(&T), read: fn(&T) -> u64) {
    let test = |add| {
        async move |world: World| _ = world.wait(world.process("server", move || count(add, read))).await
    };
    finds_only_the_race(test(racy), test(fixed));
}

#[test]
fn an_update_is_lost_under_an_rwlock_of_std() {
    let read = |lock: &RwLock<u64>| *lock.read().unwrap();
    let racy = |lock: &RwLock<u64>| {
        let seen = *lock.read().unwrap();
        *lock.write().unwrap() = seen + 1;
    };
    finds_lost_update(racy, |lock| *lock.write().unwrap() += 1, read);
}

#[test]
fn an_update_is_lost_under_a_mutex_of_parking_lot() {
    let racy = |lock: &parking_lot::Mutex<u64>| {
        let seen = *lock.lock();
        *lock.lock() = seen + 1;
    };
    finds_lost_update(racy, |lock| *lock.lock() += 1, |lock| *lock.lock());
}

#[test]
fn an_update_is_lost_in_a_watch_channel() {
    struct Channel(watch::Sender<u64>);
    impl Default for Channel {
        fn default() -> Channel {
            Channel(watch::Sender::new(0))
        }
    }
    let racy = |Channel(sender): &Channel| {
        let seen = *sender.borrow();
        sender.send_replace(seen + 1);
    };
    finds_lost_update(
        racy,
        |channel| channel.0.send_modify(|count| *count += 1),
        |channel| *channel.0.borrow(),
    );
}

/// Both operations are ordinary `mov`s on x86-64.
#[test]
fn an_update_is_lost_between_a_relaxed_load_and_store() {
    let racy = |count: &AtomicU64| count.store(std::hint::black_box(count.load(Relaxed)) + 1, Relaxed);
    finds_lost_update(racy, |count| _ = count.fetch_add(1, Relaxed), |count| count.load(Relaxed));
}

/// The optimiser makes one instruction of both.
#[test]
fn an_update_is_lost_in_an_increment_without_a_lock() {
    let racy = |count: &AtomicU64| count.store(count.load(Relaxed).wrapping_add(1), Relaxed);
    finds_lost_update(racy, |count| _ = count.fetch_add(1, Relaxed), |count| count.load(Relaxed));
}

#[test]
fn an_update_is_lost_between_threads_without_a_runtime() {
    fn main<const FIXED: bool>() {
        let count = Mutex::new(0);
        let add = || {
            for _ in 0..50 {
                let mut guard = count.lock().unwrap();
                let seen = *guard;
                if !FIXED {
                    drop(guard);
                    guard = count.lock().unwrap();
                }
                *guard = seen + 1;
            }
        };
        std::thread::scope(|scope| _ = [scope.spawn(add), scope.spawn(add)]);
        assert_eq!(count.into_inner().unwrap(), 100, "RACE");
    }
    let test = |main: fn()| async move |world: World| _ = world.wait(world.process("server", main)).await;
    finds_only_the_race(test(main::<false>), test(main::<true>));
}

/// Between the two loads of this race there is no locked instruction.
#[test]
fn a_wake_up_is_lost_between_a_check_and_a_wait() {
    async fn main<const FIXED: bool>() {
        for _ in 0..20 {
            let shared = Arc::new((AtomicUsize::new(1), Notify::new()));
            let other = shared.clone();
            let waiter = tokio::spawn(async move {
                let (pending, notify) = &*other;
                let early = FIXED.then(|| notify.notified());
                if pending.load(SeqCst) > 0 {
                    early.unwrap_or_else(|| notify.notified()).await;
                }
            });
            tokio::spawn(async move {
                shared.0.fetch_sub(1, SeqCst);
                shared.1.notify_waiters();
            });
            assert!(tokio::time::timeout(Duration::from_secs(60), waiter).await.is_ok(), "RACE");
        }
    }
    finds_only_the_race(alone(main::<false>), alone(main::<true>));
}

#[test]
fn seeds_draw_the_number_of_workers_and_of_cpus() {
    let main = || async {
        let workers = tokio::runtime::Handle::current().metrics().num_workers();
        assert_eq!(std::thread::available_parallelism().unwrap().get(), workers);
        panic!("{workers} workers");
    };
    let results = Vec::from_iter((1..=40).map(|seed| run(seed, Config::default(), None, alone(main))));
    for count in 1..=4 {
        assert!(results.iter().any(|result| result.contains(&format!("{count} workers"))), "{results:?}");
    }
}

#[test]
fn a_fault_in_an_atomic_operation_has_its_place() {
    #[inline(never)]
    fn clones_a_dangling_pointer() {
        // SAFETY: none, on purpose. The first page is never mapped, so the process faults at once.
        let dangling = unsafe { Arc::from_raw(std::hint::black_box(64 as *const u64)) };
        std::mem::forget([dangling.clone(), dangling]);
    }
    let test = async |world: World| _ = world.wait(world.process("server", clones_a_dangling_pointer)).await;
    let result = run(1, Config::default(), None, test);
    // Without debug information the place is the function.
    assert!(result.contains("primitives.rs:") || result.contains("clones_a_dangling_pointer"), "{result}");
}
