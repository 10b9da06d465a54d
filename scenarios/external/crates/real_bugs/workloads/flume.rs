//! A pool of workers answers questions, each on a channel of its own. Clients ask several at once.

use real_bugs::*;

struct Question {
    number: usize,
    answer: flume::Sender<usize>,
}

fn program() {
    let (ask, questions) = flume::bounded::<Question>(1 + below(4));
    let answer_all = |questions: flume::Receiver<Question>| {
        while let Ok(Question { number, answer }) = questions.recv() {
            dawdle();
            answer.send(number + 1).expect("the client waits");
        }
    };
    let workers = [questions.clone(), questions].map(|own| std::thread::spawn(move || answer_all(own)));
    in_parallel(2, |_| {
        let one = async |number| {
            let (answer, answers) = flume::bounded(1);
            ask.send_async(Question { number, answer }).await.expect("the workers run");
            assert_eq!(answers.recv_async().await, Ok(number + 1), "an answer that was sent arrives");
        };
        for _ in 0..4 {
            block_on(futures::future::join_all((0..=below(4)).map(one)));
        }
    });
    drop(ask);
    workers.into_iter().for_each(|worker| worker.join().expect("no worker panics"));
}

fn main() -> std::process::ExitCode {
    threads("Each question gets its answer", program)
}
