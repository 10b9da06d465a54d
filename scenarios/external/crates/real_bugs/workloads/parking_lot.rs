//! Threads take a lock in all its modes.

use parking_lot::{RwLock, RwLockUpgradableReadGuard, RwLockWriteGuard};
use real_bugs::*;

fn program() {
    let lock = RwLock::new([0, 0]);
    let check = |pair: &[usize; 2]| {
        dawdle();
        assert_eq!(pair[0], pair[1], "a reader sees no half of a write");
    };
    let change = |pair: &mut [usize; 2]| {
        pair[0] += 1;
        dawdle();
        pair[1] += 1;
    };
    in_parallel(3, |_| {
        for _ in 0..10 {
            match below(5) {
                0 => change(&mut lock.write()),
                1 => change(&mut RwLockUpgradableReadGuard::upgrade(lock.upgradable_read())),
                2 => check(&RwLockWriteGuard::downgrade(lock.write())),
                _ => check(&lock.read()),
            }
        }
    });
}

fn main() -> std::process::ExitCode {
    threads("Each thread gets the lock", program)
}
