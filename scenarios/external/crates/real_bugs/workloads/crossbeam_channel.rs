//! Short-lived channels whose senders and receiver leave at any time.

use std::sync::Arc;

use real_bugs::*;

fn program() {
    for _ in 0..8 {
        let message = Arc::new(());
        let (sender, receiver) =
            if below(4) == 0 { crossbeam_channel::bounded(2) } else { crossbeam_channel::unbounded() };
        std::thread::scope(|scope| {
            for sender in vec![sender; 2 + below(2)] {
                let message = &message;
                scope.spawn(move || (0..=below(2)).try_for_each(|_| sender.send(message.clone())).is_ok());
            }
            dawdle();
            receiver.into_iter().take(below(3)).for_each(drop);
        });
        assert_eq!(Arc::strong_count(&message), 1, "each message is dropped once");
    }
}

fn main() -> std::process::ExitCode {
    threads("Each message is dropped once", program)
}
