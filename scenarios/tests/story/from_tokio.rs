//! Tests that were written for `#[tokio::test]`, and what seeds do to their tasks.
#![expect(clippy::disallowed_methods, reason = "code that does not know the simulator")]

use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use stormglass::story;
use tokio::sync::mpsc;
use tokio::time::{self, Instant, timeout};

use super::{Ran, run};

const HOUR: Duration = Duration::from_secs(3600);

fn test(words: &[&str]) -> Ran {
    run(tempfile::tempdir().unwrap().path(), words)
}

#[story(seeds = 8)]
async fn the_clock_can_be_paused() {
    time::pause();
    let began = Instant::now();
    time::advance(HOUR).await;
    assert_eq!(began.elapsed(), HOUR);
}

#[story(seeds = 8, flavor = "current_thread", start_paused = true, crate = "tokio")]
async fn the_clock_can_start_paused() {
    let began = Instant::now();
    time::advance(HOUR).await;
    assert_eq!(began.elapsed(), HOUR);
}

#[story(seeds = 8)]
async fn local_tasks_can_be_spawned() {
    let shared = Rc::new(7);
    assert_eq!(tokio::task::spawn_local(async move { *shared }).await.unwrap(), 7);
}

#[story(seeds = 8, flavor = "multi_thread", worker_threads = 3)]
async fn workers_can_be_counted() {
    assert_eq!(tokio::runtime::Handle::current().metrics().num_workers(), 3);
}

fn stop_the_clock() {
    time::pause();
}

#[story]
#[ignore = "another test runs it"]
async fn pauses_in_a_helper() {
    stop_the_clock();
}

#[test]
fn a_test_that_needs_one_thread_is_told_the_argument() {
    test(&["--ignored", "from_tokio::pauses_in_a_helper"])
        .has(101, &["the argument `flavor = \"current_thread\"`"]);
}

#[story]
#[ignore = "another test runs it"]
async fn expects_a_task_to_panic() {
    assert!(tokio::spawn(async { panic!("on purpose") }).await.is_err());
}

#[test]
fn a_test_that_catches_a_panic_is_told_the_argument() {
    test(&["--ignored", "from_tokio::expects_a_task_to_panic"])
        .has(101, &["the argument `supervised_panics"]);
}

/// Gives up a call after `limit`, and then takes its late reply for that of the next.
async fn call_ten_times(limit: Duration) {
    let ((requests, mut inbox), (outbox, mut replies)) =
        (mpsc::unbounded_channel(), mpsc::unbounded_channel());
    tokio::spawn(async move {
        while let Some(number) = inbox.recv().await {
            _ = outbox.send(number);
        }
    });
    for number in 0..10 {
        requests.send(number).unwrap();
        if let Ok(reply) = timeout(limit, replies.recv()).await {
            assert_eq!(reply, Some(number), "the reply to an earlier call");
        }
    }
}

#[story(from = 1, seeds = 400)]
#[ignore = "another test runs it"]
async fn waits_a_second() {
    call_ten_times(Duration::from_secs(1)).await;
}

#[story(seeds = 200)]
async fn a_generous_timeout_never_expires() {
    call_ten_times(Duration::from_secs(3)).await;
}

#[story(seeds = 200, max_delay = "0s")]
async fn delays_can_be_turned_off() {
    call_ten_times(Duration::from_millis(100)).await;
}

#[test]
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
fn a_delay_lets_a_timeout_expire_and_is_named() {
    let parts = ["an earlier call", "shrunk to: one delayed thread", "`max_delay = \"0s\"`"];
    test(&["--ignored", "from_tokio::waits_a_second"]).has(101, &parts);
}

/// Takes any second poll for its wake-up.
#[story(from = 1)]
#[ignore = "another test runs it"]
async fn trusts_its_second_poll() {
    let (began, mut timer, mut is_first) = (Instant::now(), Box::pin(time::sleep(HOUR / 60)), true);
    poll_fn(
        |context| if std::mem::take(&mut is_first) { timer.as_mut().poll(context) } else { Poll::Ready(()) },
    )
    .await;
    assert!(began.elapsed() >= HOUR / 60, "it has ended early");
}

#[test]
fn a_spurious_poll_is_made_and_named() {
    let parts = ["it has ended early", "shrunk to: spurious polls", "polled without a wake-up"];
    test(&["--ignored", "from_tokio::trusts_its_second_poll"]).has(101, &parts);
}

#[story(from = 1)]
#[ignore = "another test runs it"]
fn prints_and_fails_with_seed_two() {
    println!("a line of the test");
    assert!(std::env::var("STORMGLASS_SEED").unwrap() != "2", "a planted bug");
}

#[test]
fn one_seed_shows_its_log_and_is_shrunk_only_once() {
    let folder = tempfile::tempdir().unwrap();
    let with =
        |seed| run(folder.path(), &[seed, "--ignored", "--show-output", "prints_and_fails_with_seed_two"]);
    with("STORMGLASS_SEED=1").has(0, &["a line of the test"]);
    with("STORMGLASS_SEED=2").has(101, &["a planted bug", "shrunk to:"]);
    let again = with("STORMGLASS_SEED=2").has(101, &["a planted bug", "not shrunk again"]);
    assert!(!again.text.contains("shrunk to:") && !again.text.contains("shrinking"), "{}", again.text);
}
