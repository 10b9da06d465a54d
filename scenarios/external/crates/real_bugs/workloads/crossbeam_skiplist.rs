//! Threads overwrite and read keys that are never removed.

use real_bugs::*;

fn program() {
    let map: crossbeam_skiplist::SkipMap<usize, usize> = (0..4).map(|key| (key, 0)).collect();
    in_parallel(3, |thread| {
        for _ in 0..10 {
            if below(2) == 0 {
                map.insert(below(4), thread);
            } else {
                assert!(map.contains_key(&below(4)), "a key that was never removed is there");
            }
            dawdle();
        }
    });
}

fn main() -> std::process::ExitCode {
    threads("Keys stay", program)
}
