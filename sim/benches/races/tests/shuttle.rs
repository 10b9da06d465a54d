//! The races on shuttle's own locks, tasks and threads, under its random scheduler.

mod races;

use shuttle::scheduler::RandomScheduler;
use shuttle::{Config, FailurePersistence, Runner, sync, thread};
use {shuttle_parking_lot as parking_lot, shuttle_tokio as tokio};

/// Prints how many of the seeds fail that the environment variable `SEEDS` counts.
fn count_failures<F: Future<Output = ()> + 'static>(race: fn(bool) -> F) {
    let fails = |seed: &u64| {
        let mut config = Config::new();
        config.failure_persistence = FailurePersistence::None;
        let runner = Runner::new(RandomScheduler::new_from_seed(*seed, 1), config);
        let run = || runner.run(move || shuttle::future::block_on(race(false)));
        std::panic::catch_unwind(std::panic::AssertUnwindSafe(run)).is_err()
    };
    let seeds: u64 = std::env::var("SEEDS").map_or(100, |text| text.parse().unwrap());
    println!("{} failed", (0..seeds).filter(fails).count());
}

macro_rules! tests {
    ($($name:ident)*) => {
        mod racy {
            $(#[test] fn $name() { crate::count_failures(crate::races::$name) })*
        }
    };
}

tests!(rwlock watch notify parking_lot atomics threads once);
