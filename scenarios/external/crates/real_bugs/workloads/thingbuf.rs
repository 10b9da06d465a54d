//! Senders that wait and senders that only try share a small buffer. The receiver reads in place.

use real_bugs::*;

fn program() {
    let (sender, receiver) = thingbuf::mpsc::blocking::channel::<usize>(2 + below(3));
    std::thread::scope(|scope| {
        let send = |sender: thingbuf::mpsc::blocking::Sender<usize>| {
            let is_sent = |item: &usize| match below(2) {
                0 => sender.send(*item).is_ok(),
                _ => sender.try_send(*item).is_ok(),
            };
            (0..15).inspect(|_| dawdle()).filter(is_sent).count()
        };
        let senders = [sender.clone(), sender].map(|sender| scope.spawn(move || send(sender)));
        let received = std::iter::from_fn(|| receiver.recv_ref()).inspect(|_| dawdle()).count();
        let sent: usize = senders.into_iter().map(|thread| thread.join().expect("no sender panics")).sum();
        assert_eq!(received, sent, "each item arrives");
    });
}

fn main() -> std::process::ExitCode {
    threads("Each item arrives", program)
}
