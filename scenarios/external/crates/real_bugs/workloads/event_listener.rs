//! Threads wait for a counter, with the protocol from the crate's documentation: check, listen, check, wait.

use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use real_bugs::*;

fn program() {
    for _ in 0..4 {
        let (event, turn) = (event_listener::Event::new(), AtomicUsize::new(0));
        in_parallel(3, |thread| {
            for own in [thread, thread + 3] {
                while turn.load(SeqCst) != own {
                    let listener = event.listen();
                    if turn.load(SeqCst) != own {
                        block_on(listener);
                    }
                }
                turn.store(own + 1, SeqCst);
                event.notify(usize::MAX);
            }
        });
    }
}

fn main() -> std::process::ExitCode {
    threads("Each thread gets its turn", program)
}
