//! Lets the first Ctrl-C end only the workload. The second, or SIGTERM, ends the command, even if it is process 1
//! of a container, for which signals have no default action.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

pub(super) fn is_interrupted() -> bool {
    IS_INTERRUPTED.load(Ordering::Relaxed)
}

/// Handles the signals from now on.
#[cfg(unix)]
pub(super) fn listen() -> io::Result<()> {
    use std::process::exit;
    use std::time::Duration;

    use stormglass_check::Deadline;
    use stormglass_harness::internal::print_note;
    use tokio::signal::unix::{SignalKind, signal};

    /// The time within which interrupts count as one. `timeout` signals both the process and its group.
    const REPETITION: Duration = Duration::from_millis(50);

    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let context = runtime.enter();
    let mut interrupts = signal(SignalKind::interrupt())?;
    let mut terminations = signal(SignalKind::terminate())?;
    drop(context);
    runtime.spawn(async move {
        terminations.recv().await;
        exit(128 + libc::SIGTERM)
    });
    let interrupted = async move {
        interrupts.recv().await;
        IS_INTERRUPTED.store(true, Ordering::Relaxed);
        let repetition = Deadline::after(REPETITION);
        print_note(
            "interrupted: continuing with the recovery and the final reads; another Ctrl-C stops at once",
        );
        while interrupts.recv().await.is_some() && !repetition.has_passed() {}
        exit(128 + libc::SIGINT)
    };
    std::thread::Builder::new().spawn(move || runtime.block_on(interrupted)).map(drop)
}

/// Does nothing, since adapters run only on Unix.
#[cfg(not(unix))]
pub(super) fn listen() -> io::Result<()> {
    Ok(())
}
