//! The plain stress loop, with which the simulator is compared.

use std::sync::mpsc::channel;
use std::time::Duration;

/// The real time after which a round counts as hung.
const HANG: Duration = Duration::from_secs(8);

/// Repeats a workload until it panics or hangs.
pub fn repeat(round: fn()) {
    let (ended, rounds) = channel();
    std::thread::spawn(move || {
        loop {
            round();
            _ = ended.send(());
        }
    });
    let count = std::iter::from_fn(|| rounds.recv_timeout(HANG).ok()).count();
    println!("fails after {count} rounds");
}
