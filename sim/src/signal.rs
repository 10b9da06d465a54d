//! Termination signals. Each is received once, so a program can drain at the first and exit at the second.

use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;

use tokio::sync::Mutex;

use self::host::Signal;
use crate::engine::executor::Wait;
use crate::engine::{CONTEXT, is_simulated};

/// Completes when the process is asked to end: by SIGTERM, on Windows by Ctrl-Break, or in a world by
/// `World::terminate`.
///
/// # Errors
/// Outside of a world, if the signal's handler cannot be installed.
pub async fn terminate() -> std::io::Result<()> {
    if is_simulated() {
        asked().await;
        return Ok(());
    }
    static SIGNAL: Listener = Listener::new(host::terminate);
    SIGNAL.wait().await
}

/// Completes when the process is interrupted: by Ctrl-C, or in a world by `World::terminate`.
///
/// # Errors
/// Outside of a world, if the signal's handler cannot be installed.
pub async fn ctrl_c() -> std::io::Result<()> {
    if is_simulated() {
        asked().await;
        return Ok(());
    }
    static SIGNAL: Listener = Listener::new(host::interrupt);
    SIGNAL.wait().await
}

/// Listens for a signal outside of a world, from the first call until the process ends, so that none is lost
/// between two waits.
struct Listener {
    listen: fn() -> std::io::Result<Signal>,
    signal: Mutex<Option<Signal>>,
    received: AtomicU64,
}

impl Listener {
    const fn new(listen: fn() -> std::io::Result<Signal>) -> Listener {
        Listener { listen, signal: Mutex::const_new(None), received: AtomicU64::new(0) }
    }

    async fn wait(&self) -> std::io::Result<()> {
        let before = self.received.load(Ordering::Relaxed);
        let mut kept = self.signal.lock().await;
        // A concurrent call may already have received the signal.
        if self.received.load(Ordering::Relaxed) == before {
            let signal = match &mut *kept {
                Some(signal) => signal,
                none => none.insert((self.listen)()?),
            };
            signal.recv().await;
            self.received.fetch_add(1, Ordering::Relaxed);
        }
        Ok(())
    }
}

/// Waits for a termination signal that no earlier call has received. Concurrent calls all receive it.
async fn asked() {
    let mut before = None;
    std::future::poll_fn(|cx| {
        CONTEXT.with(|context| {
            let world = &mut *context.world.borrow_mut();
            let node = &mut world.nodes[context.node.get().index()];
            if node.terminations > *before.get_or_insert(node.terminations_received) {
                node.terminations_received = node.terminations;
                return Poll::Ready(());
            }
            node.signal.add(cx.waker());
            context.wait.set(Wait::Signal);
            Poll::Pending
        })
    })
    .await;
}

#[cfg(unix)]
mod host {
    pub(super) use tokio::signal::unix::Signal;
    use tokio::signal::unix::{SignalKind, signal};

    pub(super) fn terminate() -> std::io::Result<Signal> {
        signal(SignalKind::terminate())
    }

    pub(super) fn interrupt() -> std::io::Result<Signal> {
        signal(SignalKind::interrupt())
    }
}

#[cfg(windows)]
mod host {
    use tokio::signal::windows::{CtrlBreak, CtrlC, ctrl_break, ctrl_c};

    pub(super) enum Signal {
        Break(CtrlBreak),
        Interrupt(CtrlC),
    }

    impl Signal {
        pub(super) async fn recv(&mut self) -> Option<()> {
            match self {
                Signal::Break(events) => events.recv().await,
                Signal::Interrupt(events) => events.recv().await,
            }
        }
    }

    pub(super) fn terminate() -> std::io::Result<Signal> {
        ctrl_break().map(Signal::Break)
    }

    pub(super) fn interrupt() -> std::io::Result<Signal> {
        ctrl_c().map(Signal::Interrupt)
    }
}
