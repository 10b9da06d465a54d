//! An executor is dropped while other threads still send to its tasks.

use real_bugs::futures::channel::oneshot;
use real_bugs::*;

fn program() {
    for _ in 0..6 {
        let executor = async_executor::Executor::new();
        let start = |_| {
            let (sender, receiver) = oneshot::channel();
            executor.spawn(receiver).detach();
            sender
        };
        let senders: Vec<oneshot::Sender<()>> = (0..=below(3)).map(start).collect();
        std::thread::scope(|scope| {
            for sender in senders {
                scope.spawn(move || {
                    dawdle();
                    sender.send(())
                });
            }
            for _ in 0..below(6) {
                executor.try_tick();
            }
            dawdle();
            drop(executor);
        });
    }
}

fn main() -> std::process::ExitCode {
    threads("An executor shuts down", program)
}
