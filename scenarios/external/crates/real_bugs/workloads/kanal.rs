//! Senders come and go, and receivers read until the channel is closed.

use real_bugs::*;

fn program() {
    let (sender, receiver) = kanal::bounded::<usize>(below(3));
    let received: usize = std::thread::scope(|scope| {
        for sender in [sender.clone(), sender] {
            scope.spawn(move || (0..10).inspect(|_| dawdle()).all(|item| sender.send(item).is_ok()));
        }
        let receive = |_| std::iter::from_fn(|| receiver.recv().ok()).inspect(|_| dawdle()).count();
        in_parallel(2, receive).into_iter().sum()
    });
    assert_eq!(received, 20, "each item arrives");
}

fn main() -> std::process::ExitCode {
    threads("Each item arrives", program)
}
