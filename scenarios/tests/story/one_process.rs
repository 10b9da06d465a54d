//! Tests of functions without a stage, which are the main function of one process.
#![expect(clippy::disallowed_methods, reason = "code that does not know the simulator")]

use std::io;
use std::time::Duration;

use stormglass::{sim, story};
use tokio::net::{TcpListener, TcpStream};

use super::run;

#[story(seeds = 2, workers = 2, sometimes = ["it connects"])]
async fn a_process_talks_to_itself() -> io::Result<()> {
    assert_eq!(tokio::runtime::Handle::current().metrics().num_workers(), 2);
    assert!(TcpStream::connect("localhost:81").await.is_err());
    let listener = TcpListener::bind("0.0.0.0:80").await?;
    tokio::spawn(TcpStream::connect("localhost:80"));
    listener.accept().await?;
    sim::reachable!("it connects");
    Ok(())
}

#[test]
fn a_pass_has_no_warning() {
    let folder = tempfile::tempdir().unwrap();
    let words = ["stormglass", "fuzz", "story/one_process/a_process_talks_to_itself", "--seeds", "2"];
    let ran = run(folder.path(), &words).has(0, &[]);
    assert!(!ran.text.contains("warning") && !ran.text.contains("never"), "{}", ran.text);
}

#[story(seeds = 2)]
fn threads_need_no_runtime() {
    assert!(sim::node::is_simulated() && tokio::runtime::Handle::try_current().is_err());
    assert_eq!(std::thread::spawn(|| 7).join().unwrap(), 7);
}

#[story(seeds = 2)]
#[tokio::main(flavor = "current_thread")]
async fn a_process_may_choose_its_runtime() {
    let flavor = tokio::runtime::Handle::current().runtime_flavor();
    assert_eq!(flavor, tokio::runtime::RuntimeFlavor::CurrentThread);
}

/// A story waits only for a minute for a process that it has not awaited.
#[story(seeds = 1)]
#[should_panic(expected = "at the very end")]
async fn the_test_waits_for_the_process() {
    tokio::time::sleep(Duration::from_secs(600)).await;
    panic!("at the very end");
}

#[story(seeds = 1, native = true)]
#[should_panic(expected = "at the very end")]
async fn the_test_waits_for_a_native_node() {
    sim::time::sleep(Duration::from_secs(600)).await;
    panic!("at the very end");
}

#[story(seeds = 1)]
#[should_panic(expected = "the story returned an error: [7]")]
fn an_error_fails() -> Result<(), [u8; 1]> {
    Err([7])
}

#[story(seeds = 1)]
#[should_panic(expected = "exit code 3")]
async fn an_exit_fails() {
    std::process::exit(3);
}

#[story(seeds = 1)]
#[ignore = "part of another test"]
fn aborts() {
    std::process::abort();
}

#[test]
fn an_abort_fails_and_is_no_fault() {
    let folder = tempfile::tempdir().unwrap();
    run(folder.path(), &["stormglass", "fuzz", "story/one_process/aborts", "--seeds", "1"])
        .has(1, &["FAILED. 1 run\n"]);
}

#[story(seeds = 1)]
#[should_panic(expected = "DEADLOCK")]
async fn a_deadlock_fails() {
    std::future::pending::<()>().await;
}

#[story(seeds = 1, catches = ["bug"])]
#[ignore = "another test runs it"]
#[should_panic]
fn a_bug_cannot_be_planted() {}
