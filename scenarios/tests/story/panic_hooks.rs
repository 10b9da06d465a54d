//! Tests that a panic counts whatever hook the program has set, and that this hook still works.
#![expect(clippy::disallowed_methods, reason = "code that does not know the simulator")]

use std::panic::{catch_unwind, resume_unwind, set_hook, take_hook};
use std::sync::mpsc;
use std::time::Duration;

use stormglass::{Stage, story};

fn check_balance() {
    panic!("the balance is negative");
}

#[story(seeds = 1, shrink = "1ms")]
#[should_panic(expected = "the balance is negative (")]
async fn a_hook_that_logs_hides_no_panic_of_a_task(stage: Stage) {
    stage.world().process("server", async || {
        set_hook(Box::new(|panic| tracing::error!("{panic}")));
        _ = tokio::spawn(async { check_balance() }).await;
    });
}

#[story(seeds = 1, shrink = "1ms")]
#[should_panic(expected = "the balance is negative (")]
async fn a_hook_that_writes_a_file_hides_no_panic_of_the_blocking_pool(stage: Stage) {
    stage.world().process("server", async || {
        set_hook(Box::new(|panic| std::fs::write("panic.log", panic.to_string()).unwrap()));
        _ = tokio::task::spawn_blocking(check_balance).await;
    });
}

#[story(seeds = 1, shrink = "1ms")]
#[should_panic(expected = "the balance is negative (")]
async fn a_hook_that_is_set_for_a_moment_hides_no_panic(stage: Stage) {
    stage.world().process("server", || {
        let previous = take_hook();
        set_hook(Box::new(|_| ()));
        _ = catch_unwind(check_balance);
        set_hook(previous);
    });
}

#[story(seeds = 1, shrink = "1ms")]
#[should_panic(expected = "the balance is negative (")]
async fn a_hook_of_the_test_hides_no_panic_of_a_process(stage: Stage) {
    let prefix = String::from("panic");
    set_hook(Box::new(move |panic| tracing::error!("{prefix}: {panic}")));
    stage.world().process("server", || _ = std::thread::spawn(check_balance).join());
}

#[story(seeds = 1, shrink = "1ms", native = true)]
#[should_panic(expected = "the balance is negative (")]
async fn a_hook_hides_no_panic_of_a_native_node(stage: Stage) {
    set_hook(Box::new(|_| ()));
    stage.client("client", async { _ = catch_unwind(check_balance) });
}

/// Sends panics to a logging thread, which ends when the hook is dropped.
fn log_a_panic_on_a_thread() {
    let (sender, receiver) = mpsc::channel();
    let logger = std::thread::spawn(move || Vec::from_iter(receiver));
    set_hook(Box::new(move |panic| sender.send(panic.to_string()).unwrap()));
    _ = std::thread::spawn(check_balance).join();
    drop(take_hook());
    let lines = logger.join().unwrap();
    // A panic would be supervised.
    if lines.len() != 1 || !lines[0].contains("the balance is negative") {
        std::process::exit(1);
    }
}

#[story(seeds = 1, shrink = "1ms")]
#[should_panic(expected = "the balance is negative (")]
async fn a_logging_thread_hides_no_panic(stage: Stage) {
    stage.world().process("server", log_a_panic_on_a_thread);
}

#[story(seeds = 8, supervised_panics = ["balance"])]
async fn a_message_is_supervised_under_a_hook(stage: Stage) {
    stage.world().wait(stage.world().process("server", log_a_panic_on_a_thread)).await;
}

#[story(seeds = 2, supervised_panics = ["panic_hooks.rs"])]
async fn a_location_is_supervised_under_a_hook(stage: Stage) {
    stage.world().wait(stage.world().process("server", log_a_panic_on_a_thread)).await;
}

#[story(seeds = 2)]
async fn unwinding_without_a_panic_passes(stage: Stage) {
    struct Goodbye;
    impl Drop for Goodbye {
        fn drop(&mut self) {
            eprintln!("goodbye");
        }
    }
    stage.world().process("server", async || {
        set_hook(Box::new(|_| ()));
        let cancelled = tokio::spawn(tokio::time::sleep(Duration::from_secs(1)));
        cancelled.abort();
        assert!(cancelled.await.unwrap_err().is_cancelled());
        let unwound = tokio::spawn(async {
            let _goodbye = Goodbye;
            resume_unwind(Box::new("cancelled"));
        });
        assert!(unwound.await.is_err());
    });
}
