//! A message is sent or not, and received in each possible way or not at all.

use std::sync::Arc;
use std::time::Duration;

use real_bugs::futures::FutureExt;
use real_bugs::*;

fn program() {
    for _ in 0..12 {
        let (message, sends) = (Arc::new(()), below(4) > 0);
        let (sender, mut receiver) = oneshot::channel();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                dawdle();
                let sender = Some(sender).filter(|_| sends);
                sender.map(|sender| sender.send(message.clone()).is_ok())
            });
            dawdle();
            match below(5) {
                0 => assert_eq!(receiver.recv().is_ok(), sends, "what was sent arrives"),
                1 => assert_eq!(block_on(receiver).is_ok(), sends, "what was sent arrives"),
                way => {
                    match way {
                        2 => drop(receiver.recv_timeout(Duration::from_micros(below(60) as u64))),
                        3 => drop((&mut receiver).now_or_never()),
                        _ => drop(receiver.try_recv()),
                    }
                    dawdle();
                    drop(receiver);
                }
            }
        });
        assert_eq!(Arc::strong_count(&message), 1, "the message is dropped once");
    }
}

fn main() -> std::process::ExitCode {
    threads("A message arrives, and is dropped once", program)
}
