//! Several threads on each end of a short queue.

use real_bugs::*;

fn program() {
    let (sender, receiver) = async_channel::bounded(1 + below(3));
    let (senders, items) = (2 + below(2), 12);
    let received: usize = std::thread::scope(|scope| {
        for sender in vec![sender; senders] {
            scope.spawn(move || {
                (0..items).inspect(|_| dawdle()).all(|item| block_on(sender.send(item)).is_ok())
            });
        }
        let receive = |_| std::iter::from_fn(|| block_on(receiver.recv()).ok()).inspect(|_| dawdle()).count();
        in_parallel(2 + below(2), receive).into_iter().sum()
    });
    assert_eq!(received, senders * items, "each item arrives");
}

fn main() -> std::process::ExitCode {
    threads("Each item arrives", program)
}
