//! Threads insert, look up and remove keys of their own in one tree.

use std::collections::BTreeSet;

use real_bugs::*;

fn program() {
    let tree = scc::TreeIndex::<usize, ()>::new();
    let kept = in_parallel(3, |thread| {
        let mut own = BTreeSet::new();
        for _ in 0..40 {
            let key = 3 * below(30) + thread;
            match below(5) {
                0 => assert_eq!(tree.remove(&key), own.remove(&key), "a key is removed if it is there"),
                1 => assert_eq!(tree.contains(&key), own.contains(&key), "a key is found if it is there"),
                _ => assert_eq!(tree.insert(key, ()).is_ok(), own.insert(key), "a key is inserted once"),
            }
        }
        own
    });
    assert!(kept.iter().flatten().all(|key| tree.contains(key)), "no key is lost");
    assert_eq!(tree.len(), kept.iter().flatten().count(), "no key returns");
}

fn main() -> std::process::ExitCode {
    threads("The tree is a set", program)
}
