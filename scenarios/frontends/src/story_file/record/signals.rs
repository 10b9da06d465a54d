//! Lets the first Ctrl-C, SIGTERM or SIGHUP end only the workload. The second ends the command.

use std::{io, thread};

use stormglass_harness::internal::{interrupt, print_note};

pub(super) fn is_interrupted() -> bool {
    interrupt::accept()
}

/// Handles the signals from now on, and says what follows the first.
pub(super) fn listen() -> io::Result<()> {
    interrupt::listen();
    let announce = || {
        while !is_interrupted() {
            thread::park_timeout(interrupt::POLL);
        }
        print_note(
            "interrupted: continuing with the recovery and the final reads; another Ctrl-C stops at once",
        );
    };
    thread::Builder::new().spawn(announce).map(drop)
}
