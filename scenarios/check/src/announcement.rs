//! Prints the verdict of a refuted history while its counterexample is still being minimized.

use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use stormglass_harness::internal::print_line;

use crate::supervisor::{Message, tell};

/// How long a verdict waits for its explanation. Minimizing asks a model program about unknown outcomes, often
/// for the first time, and a program that crashes on those should give only an error.
const DELAY: Duration = Duration::from_millis(200);

/// The result of some work, and whether its headline has been printed.
pub(super) struct Announced<T> {
    pub(super) value: T,
    pub(super) is_printed: bool,
}

/// Runs `work`, which may pass a headline to its argument. That is printed unless the work ends soon after.
pub(super) fn announcing<T>(work: impl FnOnce(&dyn Fn(String)) -> T) -> Announced<T> {
    let (sender, receiver) = channel::<String>();
    std::thread::scope(|scope| {
        let printer = scope.spawn(move || {
            receiver.recv().is_ok_and(|headline| {
                let is_printed = receiver.recv_timeout(DELAY) == Err(RecvTimeoutError::Timeout)
                    && print_line(&headline).is_ok();
                if is_printed {
                    tell(&Message::Announced);
                }
                is_printed
            })
        });
        let value = work(&move |headline| _ = sender.send(headline));
        Announced { value, is_printed: printer.join().unwrap_or(false) }
    })
}
