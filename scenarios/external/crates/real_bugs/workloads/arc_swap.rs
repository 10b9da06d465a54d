//! Threads replace and read two settings, and keep some of what they have read.

use std::sync::Arc;

use arc_swap::ArcSwap;
use real_bugs::*;

fn program() {
    let settings = [0, 1].map(ArcSwap::from_pointee);
    in_parallel(3, |_| {
        let mut kept = Vec::new();
        for _ in 0..30 {
            let which = below(2);
            if below(2) == 0 {
                settings[which].store(Arc::new(which));
                continue;
            }
            let read = settings[which].load();
            assert_eq!(**read, which, "a value is one that was stored there");
            kept.extend(Some(read).filter(|_| below(2) == 0));
        }
    });
}

fn main() -> std::process::ExitCode {
    threads("A load returns what was stored", program)
}
