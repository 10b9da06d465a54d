//! Tests that a deadlock fails a story, names its lines, and has an id that follows from them.
#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "code that does not know the simulator"
)]

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use serde_json::Value;
use stormglass::{Seeds, Stage, check, story};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{Mutex, Notify, RwLock, mpsc};
use tokio::time::{sleep, timeout};

use super::run;

const SECOND: Duration = Duration::from_secs(1);

/// Returns whether this program has debug information. Without it, a report names functions instead of lines.
fn has_lines() -> bool {
    static ANSWER: std::sync::OnceLock<bool> = std::sync::OnceLock::new();
    *ANSWER.get_or_init(|| std::backtrace::Backtrace::force_capture().to_string().contains("deadlocks.rs:"))
}

/// Returns the start of how a report names the line of this file that ends with a comment.
fn line(comment: &str) -> String {
    if !has_lines() {
        return "story::deadlocks::".to_owned();
    }
    let index =
        include_str!("deadlocks.rs").lines().position(|line| line.ends_with(&format!("// {comment}")));
    format!("tests/story/deadlocks.rs:{}", index.unwrap() + 1)
}

/// Returns the witness and the place of a seed's deadlock.
fn deadlock_of(story: &str, seed: u64) -> (String, String) {
    let folder = tempfile::tempdir().unwrap();
    let (story, seed) = (format!("story/deadlocks/{story}"), format!("--seed={seed}"));
    let ran = run(folder.path(), &["stormglass", "run", &story, &seed, "--json"]).has(2, &[]);
    let result: Value = serde_json::from_str(&ran.stdout).unwrap();
    assert_eq!(result["fall"]["oracle"], "deadlock", "{result}");
    ["witness", "place"].map(|key| result["fall"][key].as_str().unwrap_or_default().to_owned()).into()
}

/// Asserts that the witness has a line for each pair of a text and a comment, and that the place has the `decisive` comments.
#[track_caller]
fn assert_deadlock(story: &str, waits: &[(&str, &str)], decisive: &[&str]) -> String {
    let (witness, place) = deadlock_of(story, 1);
    for (text, comment) in waits {
        let at = line(comment) + if has_lines() { ":" } else { "" };
        assert!(
            witness.lines().any(|wait| wait.contains(text) && wait.contains(&at)),
            "{text} at {at}:\n{witness}"
        );
    }
    if has_lines() {
        assert_eq!(place, Vec::from_iter(decisive.iter().map(|it| line(it))).join("; "), "{witness}");
    } else {
        assert!(place.split("; ").all(|function| function.starts_with(&line(decisive[0]))), "{place}");
    }
    witness
}

async fn lock_twice() {
    let count = Mutex::new(1);
    let first = count.lock().await;
    assert_eq!(*first + *count.lock().await, 2); // second lock
}

#[story]
#[ignore = "part of another test"]
async fn relocks(stage: Stage) {
    stage.world().process("app", lock_twice);
}

#[story]
#[ignore = "part of another test"]
async fn relocks_in_own_runtime(stage: Stage) {
    stage.world().process("app", || tokio::runtime::Runtime::new().unwrap().block_on(lock_twice()));
}

#[story]
#[ignore = "part of another test"]
async fn relocks_on_current_thread(stage: Stage) {
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    stage.world().process("app", move || runtime().block_on(lock_twice()));
}

#[story]
#[ignore = "part of another test"]
async fn relocks_in_the_background(stage: Stage) {
    stage.world().process("app", async || {
        tokio::spawn(lock_twice());
        pending::<()>().await;
    });
}

#[test]
fn a_process_that_the_story_does_not_wait_for_may_not_deadlock() {
    for story in ["relocks", "relocks_in_own_runtime", "relocks_on_current_thread"] {
        assert_deadlock(
            story,
            &[("thread 'main' of node 'app' waits for a mutex", "second lock")],
            &["second lock"],
        );
    }
    let waits = [("a tokio task of node 'app' waits for a mutex", "second lock")];
    assert_deadlock("relocks_in_the_background", &waits, &["second lock"]);
}

#[story]
#[ignore = "part of another test"]
async fn threads_cross(stage: Stage) {
    let locks = Arc::new([0, 0].map(std::sync::Mutex::new));
    stage.world().process("app", move || {
        let _first = locks[0].lock();
        let locks_of_thread = locks.clone();
        std::thread::spawn(move || {
            let _second = locks_of_thread[1].lock();
            drop(locks_of_thread[0].lock()); // thread
        });
        std::thread::sleep(SECOND);
        drop(locks[1].lock()); // main thread
    });
}

#[story]
#[ignore = "part of another test"]
async fn joins_a_receiver(stage: Stage) {
    stage.world().process("app", || {
        let (_sender, receiver) = std::sync::mpsc::channel::<()>();
        let thread = std::thread::spawn(move || {
            _ = receiver.recv(); // receiving thread
        });
        thread.join().unwrap(); // joining thread
    });
}

#[test]
fn threads_may_not_deadlock() {
    let waits = [("waits for a mutex", "thread"), ("waits for a mutex", "main thread")];
    assert_deadlock("threads_cross", &waits, &["thread", "main thread"]);
    let waits =
        [("waits on a channel", "receiving thread"), ("waits for the end of a thread", "joining thread")];
    assert_deadlock("joins_a_receiver", &waits, &["receiving thread"]);
}

#[story]
#[ignore = "part of another test"]
async fn overfills_a_channel(stage: Stage) {
    stage.world().process("app", async || {
        let (sender, _receiver) = mpsc::channel(1);
        for number in 0..2 {
            sender.send(number).await.unwrap(); // full channel
        }
    });
}

/// Has a number of readers that depends on the seed, and tasks whose wakers do not show where they are.
#[story(workers = 2)]
#[ignore = "part of another test"]
async fn readers_queue_up(stage: Stage) {
    let readers = stage.seed().0 + 1;
    let app = stage.world().process("app", move || async move {
        let table = Arc::new(RwLock::new(0));
        let _writing = table.write().await;
        let (_sender, receiver) = mpsc::channel::<()>(1);
        let receiver = Arc::new(Mutex::new(receiver));
        let ended = receiver.clone();
        tokio::spawn(async move { timeout(SECOND, ended.lock().await.recv()).await })
            .await
            .unwrap()
            .unwrap_err();
        let read = |table: Arc<RwLock<u8>>| async move {
            let (_sender, mut receiver) = mpsc::channel::<()>(1);
            _ = timeout(SECOND, receiver.recv()).await;
            let reading = async {
                drop(table.read().await); // reader
            };
            tokio::join!(reading, sleep(SECOND));
        };
        let tasks = Vec::from_iter((0..readers).map(|_| tokio::spawn(read(table.clone()))));
        for task in tasks {
            task.await.unwrap(); // joining task
        }
    });
    stage.world().wait(app).await;
}

#[test]
fn each_task_is_named_with_the_line_at_which_it_waits_now() {
    assert_deadlock("overfills_a_channel", &[("waits on a channel", "full channel")], &["full channel"]);
    let waits = [
        ("2 tokio tasks of node 'app' wait for a read-write lock", "reader"),
        ("thread 'main' of node 'app' waits for the end of a task", "joining task"),
    ];
    let witness = assert_deadlock("readers_queue_up", &waits, &["reader"]);
    assert!(!witness.contains("on a channel, in") && !witness.contains("timer"), "{witness}");
}

#[test]
fn the_signature_is_the_same_in_all_seeds() {
    let folder = tempfile::tempdir().unwrap();
    let story = "story/deadlocks/readers_queue_up";
    let words = ["stormglass", "fuzz", story, "--from=0", "--seeds=6", "--jobs=1", "--json"];
    let result: Value = serde_json::from_str(&run(folder.path(), &words).has(2, &[]).stdout).unwrap();
    let failures = result["stories"][0]["failures"].as_object().unwrap();
    let place = if has_lines() { "`drop(table.read().await)`" } else { " at story::deadlocks::" };
    let (found, failure) = failures.iter().next().unwrap();
    assert!(found.contains(place) && failures.len() == 1, "{failures:?}");
    assert_eq!(failure["count"], 6);
}

#[test]
#[should_panic(expected = "waits for a mutex, in")]
fn check_names_the_line() {
    check(Seeds::one(1), |world| async move { _ = world.wait(world.process("app", lock_twice)).await });
}

#[story(seeds = 2)]
async fn idle_servers_pass(stage: Stage) {
    let world = stage.world();
    world.process("parked", pending::<()>);
    world.process("sleeper", || -> () {
        loop {
            std::thread::park();
        }
    });
    world.process("listener", async || {
        let (_sender, mut receiver) = mpsc::channel::<()>(1);
        let listener = tokio::net::TcpListener::bind("0.0.0.0:80").await.unwrap();
        tokio::spawn(async move { listener.accept().await });
        receiver.recv().await;
    });
    world.process("daemon", async || _ = signal(SignalKind::terminate()).unwrap().recv().await);
    world.process("pool", async || {
        let (_sender, mut receiver) = mpsc::channel::<()>(1);
        tokio::spawn(async move { receiver.recv().await });
        pending::<()>().await;
    });
    world.process("ticker", async || {
        let (sender, mut receiver) = mpsc::channel(1);
        tokio::spawn(async move {
            sleep(1000 * SECOND).await;
            sender.send(()).await
        });
        receiver.recv().await;
    });
}

#[story(seeds = 2)]
async fn a_process_may_wait_for_the_test(stage: Stage) {
    let work = Arc::new((Mutex::new(()), Notify::new()));
    let shared = work.clone();
    stage.world().process("workers", move || {
        let worker = |work: Arc<(Mutex<()>, Notify)>| async move {
            loop {
                let _turn = work.0.lock().await;
                work.1.notified().await;
            }
        };
        futures::future::join(worker(shared.clone()), worker(shared.clone())).map(drop)
    });
    work.1.notify_one();
}

#[story(seeds = 2)]
async fn a_standby_may_wait_for_a_shared_lock(stage: Stage) {
    let lock = Arc::new(Mutex::new(()));
    for name in ["a", "b"] {
        let lock = lock.clone();
        stage.world().process(name, move || {
            let lock = lock.clone();
            async move {
                let _lease = lock.lock().await;
                pending::<()>().await;
            }
        });
    }
}

#[story(seeds = 1)]
async fn a_process_that_runs_indefinitely_may_stay_blocked(stage: Stage) {
    stage.runs_indefinitely(stage.world().process("app", lock_twice));
}
