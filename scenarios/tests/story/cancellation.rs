//! Tests of `maybe_cancel`.
#![expect(clippy::disallowed_methods, reason = "code that does not know the simulator")]

use std::time::Duration;

use futures::executor::block_on;
use stormglass::{maybe_cancel, sim, story};
use tokio::sync::{mpsc, oneshot};

use super::run;

const SECOND: Duration = Duration::from_secs(1);

#[story(seeds = 2, native = true)]
async fn a_future_is_dropped_at_each_moment() {
    let (mut is_early, mut is_woken, mut is_deep, mut is_complete) = (false, false, false, false);
    for _ in 0..300 {
        let (began, mut sleeps) = (sim::time::Instant::now(), 0);
        let output = maybe_cancel(async {
            while sleeps < 10 {
                sim::time::sleep(SECOND).await;
                sleeps += 1;
            }
        })
        .await;
        is_early |= began.elapsed() < SECOND;
        is_woken |= began.elapsed() >= SECOND && sleeps == 0;
        is_deep |= output.is_none() && sleeps > 4;
        is_complete |= output.is_some();
        assert_eq!(output.is_some(), sleeps == 10);
        assert_eq!(maybe_cancel(async { 7 }).await, Some(7));
    }
    assert!(is_early && is_woken && is_deep && is_complete);
}

#[story(seeds = 2)]
fn a_thread_cancels_in_block_on() {
    let is_cancelled = |_| {
        let (sender, receiver) = oneshot::channel();
        let waiter = std::thread::spawn(|| block_on(maybe_cancel(receiver)));
        std::thread::sleep(SECOND);
        _ = sender.send(());
        waiter.join().unwrap().is_none()
    };
    assert!((0..100).any(is_cancelled));
}

#[test]
fn nothing_is_cancelled_outside_of_a_simulation() {
    assert!((0..100).all(|_| block_on(maybe_cancel(sim::task::yield_now())).is_some()));
}

/// Loses the job 15 if it is cancelled at its second `await`.
async fn next_job(jobs: &mut mpsc::Receiver<u64>) -> Option<u64> {
    let job = jobs.recv().await;
    if job == Some(15) {
        tokio::time::sleep(SECOND).await;
    }
    job
}

/// The line of the call in the story below.
const CALL: u32 = line!() + 9;

#[story(from = 0, seeds = 300, workers = 1)]
#[ignore = "part of another test"]
async fn a_job_is_lost() {
    let (sender, mut jobs) = mpsc::channel(1);
    let worker = tokio::spawn(async move {
        let mut count = 0;
        loop {
            match maybe_cancel(next_job(&mut jobs)).await {
                Some(Some(_)) => count += 1,
                Some(None) => return count,
                None => {}
            }
        }
    });
    for job in 0..20 {
        tokio::time::sleep(2 * SECOND).await;
        sender.send(job).await.unwrap();
    }
    drop(sender);
    assert_eq!(worker.await.unwrap(), 20);
}

#[test]
fn only_the_needed_cancellation_remains_with_its_line() {
    let folder = tempfile::tempdir().unwrap();
    let place = format!("{}:{CALL}", file!());
    let ran = run(folder.path(), &["cancellation::a_job_is_lost", "--ignored"])
        .has(101, &["shrunk to: one cancellation", &place]);
    assert_eq!(ran.text.matches("cancels the future").count(), 1, "{}", ran.text);
}
