//! Tests how the output of a worker process is read.

use std::process::Command;

use super::*;
use crate::outcome::{Verdict, Violation};
use crate::run::Recipe;

/// Returns the witness of the second of two runs, after these events and the end of the process.
fn witness(events: Vec<WorkerEvent>) -> String {
    let child = Command::new("sh").args(["-c", "exit 3"]).spawn().unwrap();
    let mut worker = WorkerProcess {
        passed: None,
        _scratch: None,
        costs: Default::default(),
        child,
        stdin: None,
        requests: [1, 2].map(|seed| Recipe::of_seed("some/story", seed, None).request()).into(),
        answered: 0,
        clock: WorkerClock::default(),
        ready: true,
        hung: None,
        hung_in: None,
        timeout: Duration::from_secs(1),
        limits: Limits { timeout: Some(Duration::from_secs(1)), memory: 0, any_addresses: false },
        stdout_closed: None,
        stderr_closed: false,
        output: VecDeque::new(),
        begun: 0,
        cpu_seconds: Rc::new(Cell::new(0.0)),
    };
    for event in events {
        worker.handle(event).unwrap();
    }
    let Some((_, ExitCause::Run(outcome))) = worker.finish(false).unwrap().0 else {
        panic!("a run was in progress")
    };
    outcome.violation().unwrap().witness.clone()
}

#[test]
fn the_last_output_is_of_the_run_that_ended_the_process() {
    let answer = || {
        let holds =
            Recipe::of_seed("some/story", 1, None).request().lost(Verdict::Holds, Violation::new("", "", ""));
        WorkerEvent::Stdout(0, format!("{MARK}{}", serde_json::to_string(&(0.1, holds)).unwrap()))
    };
    let error = |text: &str| WorkerEvent::Stderr(0, text.into());
    let begins = || error(&format!("half a line, {RUN_BEGINS}"));
    let answer_first = witness(vec![begins(), error("first run"), answer(), begins(), error("second run")]);
    assert!(answer_first.ends_with("its last output: second run"), "{answer_first}");
    let answer_last = witness(vec![begins(), error("first run"), begins(), error("second run"), answer()]);
    assert!(answer_last.ends_with("its last output: second run"), "{answer_last}");
    for without_output in [
        vec![begins(), error("first run"), answer(), begins()],
        // The second run cannot mark its beginning: the first one has closed stderr.
        vec![begins(), error("first run"), answer()],
    ] {
        let witness = witness(without_output);
        assert!(!witness.contains("last output"), "{witness}");
    }
}

#[test]
fn output_does_not_include_messages_to_the_parent() {
    let output = |text: &str| WorkerEvent::Stdout(0, text.into()).output().map(str::to_owned);
    assert_eq!(output("some words"), Some("some words".into()));
    assert_eq!(output(&format!("half a line, {MARK}ready")), Some("half a line, ".into()));
    assert_eq!(output(&format!("half a line, {RUN_BEGINS}")), Some("half a line, ".into()));
    assert_eq!((output(&format!("{MARK}ready")), output(RUN_BEGINS)), (None, None));
    assert_eq!(WorkerEvent::StderrClosed(0).output(), None);
}
