//! One seed, one result: two programs run the same seeds and get the same digests. `cargo xtask services --seeds 200`
//! takes more seeds.

use std::fs;
use std::future::Future;
use std::io::Write;
use std::path::PathBuf;

use services::Mistake;
use services::bank::{OnFjall, OnRedb, OnSqlite};
use stormglass::sim::World;
use stormglass::{Seeds, check};

/// Returns the number of seeds to compare.
fn seeds() -> u64 {
    std::env::var("SERVICES_SEEDS").map_or(20, |number| number.parse().expect("a number"))
}

/// Runs a world with these seeds in a program of its own. Returns a line with the digest of each run.
fn digests<F, T>(name: &'static str, seeds: Seeds, test: F) -> Vec<String>
where
    F: Fn(World) -> T + Send + Sync + 'static,
    T: Future<Output = ()> + 'static,
{
    // The test function runs in this program and in those that it starts. All use the same file.
    // The closure captures only constants, so that `check` can use a program with fixed addresses.
    let file = move || PathBuf::from_iter([env!("CARGO_TARGET_TMPDIR"), name]);
    if std::env::var_os("STORMGLASS_CHECK_CALL").is_none() {
        fs::write(file(), "").unwrap();
    }
    check(seeds, move |world| {
        let (run, file) = (test(world), file());
        async move {
            run.await;
            let mut file = fs::OpenOptions::new().append(true).open(file).unwrap();
            writeln!(file, "{:016x} after {} events", world.digest(), world.events()).unwrap();
        }
    });
    fs::read_to_string(file()).unwrap().lines().map(str::to_owned).collect()
}

/// Checks that a seed gives the same run in each program, whatever ran before it.
fn repeats<F, T>(name: &'static str, test: F)
where
    F: Fn(World) -> T + Clone + Send + Sync + 'static,
    T: Future<Output = ()> + 'static,
{
    let first = digests(name, Seeds::range(0..seeds()), test.clone());
    let second = digests(name, Seeds::range(0..seeds()), test.clone());
    let alone = [7, 13].map(|seed| (seed, digests(name, Seeds::one(seed), test.clone())));
    if std::env::var_os("STORMGLASS_CHECK_CALL").is_some() {
        return;
    }
    assert_eq!(first.len() as u64, seeds());
    for (seed, (first, second)) in first.iter().zip(&second).enumerate() {
        assert_eq!(first, second, "seed {seed}");
    }
    for (seed, alone) in alone {
        assert_eq!(alone, first[seed as usize..=seed as usize], "seed {seed} alone");
    }
}

#[test]
fn axum_and_reqwest_repeat() {
    repeats("notes", |world| crate::notes::every_note_is_stored_once(world, Mistake::None));
}

#[test]
fn grpc_repeats() {
    repeats("health", |world| crate::health::a_watcher_sees_the_last_state(world, false));
}

#[test]
fn a_program_with_its_own_runtime_repeats() {
    repeats("visitors", |world| crate::visitors::the_count_goes_on(world, services::visitors::main));
}

#[test]
fn databases_repeat() {
    repeats("redb", |world| crate::bank::keeps_transfers::<OnRedb>(world, Mistake::None));
    repeats("sqlite", |world| crate::bank::keeps_transfers::<OnSqlite>(world, Mistake::None));
    repeats("fjall", |world| crate::bank::keeps_transfers::<OnFjall>(world, Mistake::None));
}

#[test]
fn mini_redis_repeats() {
    repeats("redis", |world| crate::redis::reads_are_linearizable(world, false));
}

#[test]
fn openraft_repeats() {
    repeats("words", |world| crate::words::acknowledged_words_stay(world, Mistake::None));
}

#[test]
fn chitchat_repeats() {
    repeats("members", |world| crate::members::all_know_all(world, Mistake::None));
}
