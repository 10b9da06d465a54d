//! Linked processes in a world: real tokio runtimes, threads and sockets.
#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    unsafe_code,
    reason = "processes use std, tokio and libc directly"
)]

mod calls;
mod counter;
#[expect(dead_code, reason = "these tests use only a part")]
#[path = "../cpu/mod.rs"]
mod cpu;
mod debug_lines;
mod failed_syncs;
mod faults;
mod files;
mod life;
mod litmus;
mod machine;
mod memory;
mod network;
mod options;
mod output;
mod parked;
mod preemption;
mod same_code;
mod spare_threads;
mod statics;
mod statics_between_turns;
mod tcp_limits;
mod threads;
mod trap;

use std::sync::{Mutex, Once, PoisonError};
use std::time::Duration;

use stormglass_sim::guard::{self, ForkError};
use stormglass_sim::{Config, Seed, Sim, World};

/// Runs `f` in a fork, one test at a time: what another thread has locked would stay locked in the fork.
fn in_fork(limit: Duration, f: impl FnOnce() -> Vec<u8>) -> Result<Vec<u8>, ForkError> {
    static ONE_TEST: Mutex<()> = Mutex::new(());
    let _alone = ONE_TEST.lock().unwrap_or_else(PoisonError::into_inner);
    // Finish the simulator's one-time initialisation first. A test that does not fork could otherwise be in the middle of it.
    static FIRST_WORLD: Once = Once::new();
    FIRST_WORLD.call_once(|| _ = Sim::new(Seed(0)).run(|_| async {}));
    guard::in_fork(limit, f)
}

/// Runs a world in a fork. Returns its digest, or the first finding.
fn run<F: Future<Output = ()>>(seed: u64, test: impl FnOnce(World) -> F) -> Result<u64, String> {
    // Long enough for the busiest machine.
    run_within(Duration::from_secs(60), seed, test)
}

/// Does the same. `limit` is the real time for which code may run without waiting.
fn run_within<F: Future<Output = ()>>(
    limit: Duration,
    seed: u64,
    test: impl FnOnce(World) -> F,
) -> Result<u64, String> {
    let config = Config { max_time: Some(Duration::from_secs(3600)), ..Config::default() };
    let result = in_fork(limit, || {
        let mut sim = Sim::with(Seed(seed), config);
        sim.supervised_panics(["expected ("]);
        let outcome = sim.run(test);
        let result = match outcome.findings.first() {
            None => format!("{}", outcome.digest),
            Some(finding) => format!("{finding}"),
        };
        result.into_bytes()
    });
    let text =
        result.map(|bytes| String::from_utf8(bytes).expect("text")).map_err(|error| error.to_string())?;
    text.parse().map_err(|_| text)
}
