//! The life of processes, and what happens to those that never wait.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use stormglass_sim::{Seed, Sim, World, time};

use crate::{in_fork, run, run_within};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_process_ends_with_its_main_function_or_by_exit() {
    let result = run(1, |world| async move {
        let returns = world.process("returns", || async {
            tokio::spawn(std::future::pending::<()>());
        });
        let fails = world.process("fails", || async { Err::<(), _>("no configuration") });
        let exits = world.process("exits", || async {
            tokio::time::sleep(SECOND).await;
            std::process::exit(3)
        });
        time::sleep(2 * SECOND).await;
        assert!([returns, fails, exits].iter().all(|node| !world.is_up(*node)));
        let errors = world.errors().join("\n");
        assert!(errors.contains("no configuration") && errors.contains("exit code 3"), "{errors}");
        assert!(!errors.contains("returns"), "{errors}");
        world.restart(returns);
        assert_eq!(world.starts(returns), 2);
    });
    assert!(result.is_ok(), "{result:?}");
}

#[test]
fn a_panic_is_a_finding_unless_it_is_caught_and_supervised() {
    let result = run(1, |world| async move {
        let node = world.process("node", || async {
            assert!(tokio::spawn(async { panic!("expected") }).await.unwrap_err().is_panic());
        });
        time::sleep(SECOND).await;
        assert!(!world.is_up(node));
    });
    assert!(result.is_ok(), "{result:?}");
    let result = run(1, |world| async move {
        world.process("node", || async { _ = tokio::spawn(async { panic!("of a task") }).await });
        time::sleep(SECOND).await;
    });
    assert!(result.unwrap_err().contains("of a task"));
    let result = run(1, |world| async move {
        world.process("node", || async { panic!("of main") });
        time::sleep(SECOND).await;
    });
    let message = result.unwrap_err();
    assert!(message.contains("node 'node'") && message.contains("of main (sim/tests"), "{message}");
}

#[test]
fn a_process_that_never_waits_is_named() {
    let result = run_within(SECOND, 1, |world| async move {
        world.process("spins", || while std::hint::black_box(true) {});
        time::sleep(SECOND).await;
    });
    let message = result.unwrap_err();
    assert!(message.contains("process 'spins' (started at sim/tests/processes/life.rs:"), "{message}");
}

/// Calls `f` while another thread repeats `work`.
fn beside<R>(work: impl Fn() + Sync, f: impl FnOnce() -> R) -> R {
    let has_ended = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !has_ended.load(Ordering::Relaxed) {
                work();
            }
        });
        let result = f();
        has_ended.store(true, Ordering::Relaxed);
        result
    })
}

#[test]
fn a_panic_in_a_fork_does_not_wait_for_a_backtrace_of_another_thread() {
    let panics = || Sim::new(Seed(1)).run(|_| async { panic!("expected") }).findings.len() as u8;
    let fork = |_| in_fork(10 * SECOND, || vec![panics()]).map_err(|error| error.to_string());
    let results: Vec<_> = beside(|| _ = panics(), || (0..10).map(fork).collect());
    assert_eq!(results, vec![Ok(vec![1]); 10]);
}

/// Runs `main` as a simulated process for 300 seeds, each in its own fork. Returns the error of the first that hangs or fails.
fn first_failure(main: fn()) -> Option<String> {
    let story = |world: World| async move {
        let node = world.process("node", main);
        time::sleep(SECOND).await;
        assert!(!world.is_up(node));
    };
    (0..300).find_map(|seed| run_within(10 * SECOND, seed, story).err())
}

#[test]
fn a_fork_works_while_other_threads_start_and_end() {
    // A long name widens the race: std frees it while holding its lock, and freeing a large block waits while `fork` runs.
    let start = || std::thread::Builder::new().name("n".repeat(2000)).spawn(|| ()).unwrap().join().unwrap();
    assert_eq!(beside(start, || first_failure(|| ())), None);
}

#[test]
fn a_fork_works_while_other_threads_read_the_environment() {
    let read = || {
        std::hint::black_box(std::env::vars_os());
        std::thread::sleep(SECOND / 1000);
    };
    // SAFETY: the process has one thread, and an environment of its own.
    let write = || unsafe { std::env::set_var("NAME", "value") };
    assert_eq!(beside(read, || first_failure(write)), None);
}

#[test]
fn a_deadlock_of_threads_is_a_finding() {
    let result = run(1, |world| async move {
        let (_sender, receiver) = std::sync::mpsc::channel::<()>();
        let receiver = std::sync::Mutex::new(receiver);
        world.process("waits", move || {
            let _ = receiver.lock().unwrap().recv();
        });
        std::future::pending::<()>().await;
    });
    let message = result.unwrap_err();
    assert!(message.contains("deadlock") && message.contains("of node 'waits'"), "{message}");
}

#[test]
fn outside_of_a_fork_processes_are_refused() {
    let outcome = stormglass_sim::Sim::new(stormglass_sim::Seed(1)).run(|world| async move {
        world.process("node", || ());
    });
    assert!(outcome.findings[0].message.contains(stormglass_sim::process::NEEDS_FORK));
}

/// Counts its calls in a static variable, as loggers and registries do.
fn calls() -> u32 {
    static CALLS: std::sync::atomic::AtomicU32 = std::sync::atomic::AtomicU32::new(0);
    CALLS.fetch_add(1, std::sync::atomic::Ordering::Relaxed) + 1
}

#[test]
fn each_start_of_a_process_has_new_static_variables() {
    let result = run(1, |world| async move {
        assert_eq!(calls(), 1);
        let nodes = ["a", "b"].map(|name| {
            world.process(name, || async {
                assert_eq!(calls(), 2, "the test has called it once before");
                tokio::time::sleep(SECOND).await;
                assert_eq!(calls(), 3);
            })
        });
        time::sleep(SECOND / 2).await;
        assert_eq!(calls(), 2);
        time::sleep(SECOND).await;
        nodes.into_iter().for_each(|node| world.restart(node));
        time::sleep(2 * SECOND).await;
        assert!(nodes.into_iter().all(|node| world.starts(node) == 2 && !world.is_up(node)));
    });
    assert!(result.is_ok(), "{result:?}");
}

/// Returns the value of a variable, also by the list of all variables.
fn variable(name: &str) -> Option<String> {
    let value = std::env::var(name).ok();
    assert_eq!(std::env::vars().find(|(other, _)| other == name).map(|(_, value)| value), value);
    value
}

#[test]
fn each_start_of_a_process_has_the_environment_of_the_test() {
    let result = run(1, |world| async move {
        let paths = variable("PATH");
        assert!(paths.is_some());
        let expected = paths.clone();
        let main = move || {
            for round in 0..3 {
                assert_eq!((variable("NAME"), variable("PATH")), (None, expected.clone()));
                // SAFETY: threads of processes take turns.
                unsafe {
                    std::env::set_var("NAME", format!("first {round}"));
                    std::env::set_var("NAME", format!("{round}"));
                    std::env::remove_var("PATH");
                }
                std::thread::sleep(SECOND);
                assert_eq!((variable("NAME"), variable("PATH")), (Some(format!("{round}")), None));
                // SAFETY: as above.
                unsafe {
                    std::env::remove_var("NAME");
                    std::env::set_var("PATH", expected.as_ref().unwrap());
                }
            }
            std::thread::sleep(SECOND);
        };
        let nodes = [world.process("a", main.clone()), world.process("b", main)];
        for _ in 0..3 {
            time::sleep(SECOND / 2).await;
            assert_eq!((variable("NAME"), variable("PATH")), (None, paths.clone()));
            world.crash(nodes[0]);
            world.restart(nodes[0]);
        }
        time::sleep(9 * SECOND).await;
        assert_eq!(world.errors(), [""; 0]);
    });
    assert!(result.is_ok(), "{result:?}");
}

#[test]
fn each_signal_is_handled_once_and_ends_a_process_without_a_handler() {
    let result = run(1, |world| async move {
        let handles = world.process("handles", || async {
            let mut signals = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())?;
            for _ in 0..2 {
                signals.recv().await;
            }
            std::io::Result::Ok(())
        });
        let ends = world.process("ends", || std::thread::sleep(60 * SECOND));
        time::sleep(SECOND).await;
        world.terminate(handles);
        world.terminate(ends);
        time::sleep(SECOND).await;
        assert!(world.is_up(handles) && !world.is_up(ends), "{:?}", world.errors());
        world.terminate(handles);
        time::sleep(SECOND).await;
        assert!(!world.is_up(handles));
        assert_eq!(world.errors().len(), 1);
    });
    assert!(result.is_ok(), "{result:?}");
}

#[test]
fn a_process_cannot_become_another_program() {
    let result = run(1, |world| async move {
        world.process("node", || {
            use std::os::unix::process::CommandExt;
            Err::<(), _>(std::process::Command::new("sleep").arg("100").exec())
        });
        time::sleep(SECOND).await;
    });
    assert!(result.as_ref().is_err_and(|message| message.contains("std::process::Command")), "{result:?}");
}

#[test]
fn a_panic_in_a_fork_is_reported_with_its_text() {
    let result = in_fork(SECOND, || panic!("number {}", 7));
    assert!(result.unwrap_err().to_string().contains("number 7"));
}

#[test]
fn a_fork_that_ends_without_a_result_is_reported_with_its_exit_code() {
    let result = in_fork(SECOND, || std::process::exit(0));
    assert!(result.unwrap_err().to_string().contains("exit code 0"));
}

/// Waits until a thread of the same process calls it with `true`.
fn meet(wakes: bool) {
    static MEETING: (std::sync::Mutex<bool>, std::sync::Condvar) =
        (std::sync::Mutex::new(false), std::sync::Condvar::new());
    let mut woken = MEETING.0.lock().unwrap();
    if wakes {
        *woken = true;
        MEETING.1.notify_one();
    }
    drop(MEETING.1.wait_while(woken, |woken| !*woken).unwrap());
}

#[test]
fn a_thread_wakes_only_those_of_its_own_process() {
    let result = run(1, |world| async move {
        let nodes = ["a", "b", "c"].map(|name| {
            world.process(name, move || {
                let waiting = std::thread::spawn(|| meet(false));
                std::thread::sleep(if name == "a" { 60 * SECOND } else { SECOND });
                meet(true);
                waiting.join().unwrap();
            })
        });
        time::sleep(SECOND / 2).await;
        world.crash(nodes[2]);
        world.restart(nodes[2]);
        time::sleep(5 * SECOND).await;
        assert_eq!(nodes.map(|node| world.is_up(node)), [true, false, false]);
    });
    assert!(result.is_ok(), "{result:?}");
}
