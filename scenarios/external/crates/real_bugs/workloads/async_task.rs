//! Tasks on a thread that yield, and then end or panic, are awaited or cancelled.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, mpsc};

use real_bugs::*;

fn program() {
    let (queue, runnables) = mpsc::channel::<async_task::Runnable>();
    let runner = std::thread::spawn(move || {
        for runnable in runnables {
            _ = catch_unwind(AssertUnwindSafe(|| runnable.run()));
        }
    });
    for _ in 0..12 {
        let (state, queue) = (Arc::new(()), queue.clone());
        let owned = state.clone();
        let future = async move {
            let _owned = owned;
            for _ in 0..below(3) {
                tokio::task::yield_now().await;
            }
            if below(3) == 0 {
                resume_unwind(Box::new("the task fails"));
            }
        };
        let (runnable, task) = async_task::spawn(future, move |runnable| drop(queue.send(runnable)));
        runnable.schedule();
        dawdle();
        if below(2) == 0 {
            block_on(task.cancel())
        } else {
            block_on(task.fallible())
        };
        assert_eq!(Arc::strong_count(&state), 1, "the future of a task that has stopped is dropped");
    }
    drop(queue);
    runner.join().expect("the runner catches panics");
}

fn main() -> std::process::ExitCode {
    threads("A task that is awaited or cancelled stops", program)
}
