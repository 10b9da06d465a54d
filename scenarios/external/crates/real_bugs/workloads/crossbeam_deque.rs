//! A worker pushes and pops jobs in bursts, while two others steal.

use std::sync::atomic::{AtomicBool, Ordering};

use crossbeam_deque::Worker;
use real_bugs::*;

fn program() {
    let worker = if below(2) == 0 { Worker::new_lifo() } else { Worker::new_fifo() };
    let (stealer, is_over) = (worker.stealer(), AtomicBool::new(false));
    let steal = || {
        let (own, mut done) = (Worker::new_lifo(), Vec::new());
        while !is_over.load(Ordering::SeqCst) {
            let stolen = if below(2) == 0 { stealer.steal() } else { stealer.steal_batch_and_pop(&own) };
            done.extend(stolen.success().into_iter().chain(std::iter::from_fn(|| own.pop())));
            std::thread::yield_now();
        }
        done
    };
    let (mut done, mut jobs) = (Vec::new(), 0..);
    std::thread::scope(|scope| {
        let thieves = [scope.spawn(steal), scope.spawn(steal)];
        for _ in 0..8 {
            jobs.by_ref().take(1 << below(9)).for_each(|job: usize| worker.push(job));
            dawdle();
            done.extend(std::iter::from_fn(|| worker.pop()).take(1 << below(9)));
        }
        done.extend(std::iter::from_fn(|| worker.pop()));
        is_over.store(true, Ordering::SeqCst);
        done.extend(thieves.into_iter().flat_map(|thief| thief.join().expect("no thief panics")));
    });
    done.sort_unstable();
    assert!(done.into_iter().eq(0..jobs.start), "each job is done once");
}

fn main() -> std::process::ExitCode {
    threads("Each job is done once", program)
}
