//! Tests of `check`: the message of a failure, and its replay.

use std::panic::catch_unwind;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use stormglass::{Seeds, Stage, Story, check};

fn message(test: impl FnOnce() + std::panic::UnwindSafe) -> String {
    *catch_unwind(test).expect_err("a failure").downcast::<String>().expect("a text")
}

#[test]
fn each_seed_runs_once() {
    static SUM: AtomicU64 = AtomicU64::new(0);
    check(Seeds::range(3..7), |world| async move {
        stormglass::sim::time::sleep(Duration::from_secs(1)).await;
        SUM.fetch_add(u64::from(world.now() == Duration::from_secs(1)), Ordering::Relaxed);
    });
    assert_eq!(SUM.load(Ordering::Relaxed), 4);
}

#[test]
fn the_message_names_the_seed_and_how_to_replay_it() {
    let failing = |seeds| {
        message(move || {
            check(seeds, |world| async move {
                let drawn = world.stream("test").below(8);
                assert!(drawn != 3, "drew {drawn}");
            });
        })
    };
    let text = failing(Seeds::range(0..1000));
    assert!(text.contains("PANIC") && text.contains("drew 3"), "{text}");
    let (_, seed) = text.split_once("Seeds::one(").unwrap();
    let seed = u64::from_str_radix(seed.trim_end_matches(')').trim_start_matches("0x"), 16).unwrap();
    assert!(text.starts_with(&format!("seed {seed}: ")), "{text}");
    assert!(text.contains(&format!("STORMGLASS_SEED={seed}")), "{text}");
    assert_eq!(failing(Seeds::one(seed)), text, "the same run");
}

#[test]
fn a_stall_is_a_failure() {
    let text = message(|| check(Seeds::one(1), |_| std::future::pending()));
    assert!(text.contains("DEADLOCK") && !text.contains("ended with an error"), "{text}");
    let restarts = |stage: Stage| async move {
        let world = stage.world();
        let server = world.node("server", || async { Err::<(), _>(std::io::Error::other("no such disk")) });
        stage.allow_exits(server);
        stormglass_sim::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(world.errors().len(), 1);
        world.crash(server);
        world.restart(server);
        assert_eq!(world.errors().len(), 0);
        std::future::pending().await
    };
    let text = message(|| Story::new("restarts", "it ends", restarts).check(Seeds::one(1)));
    assert!(
        text.contains("server ended with an error at 1s and was not started again: no such disk"),
        "{text}"
    );
}

#[test]
#[expect(clippy::disallowed_methods, reason = "what code does that does not know the simulator")]
fn code_that_blocks_or_calls_tokio_runs_in_the_world() {
    check(Seeds::range(0..3), |world| async move {
        std::thread::sleep(Duration::from_secs(1));
        assert!(world.now() >= Duration::from_secs(1));
        assert_eq!(std::thread::spawn(|| 7).join().unwrap(), 7);
    });
}

/// Another program runs the seeds that this one has drawn.
#[test]
#[expect(clippy::disallowed_methods, reason = "code that needs a program of its own")]
fn fresh_seeds_stay_the_same_in_another_program() {
    let seeds = Seeds::fresh(3);
    let first = seeds.iter().next().unwrap();
    let text = message(move || {
        check(seeds, |_| async {
            std::thread::sleep(Duration::from_secs(1));
            panic!("after a second");
        });
    });
    assert!(text.starts_with(&format!("seed {first}: ")) && text.contains("after a second"), "{text}");
}

#[test]
fn a_failure_that_depends_on_earlier_runs_is_reported_as_such() {
    static RUNS: AtomicU64 = AtomicU64::new(0);
    let text = message(|| {
        check(Seeds::range(0..9), |_| async {
            assert!(RUNS.fetch_add(1, Ordering::Relaxed) < 5, "too many runs");
        });
    });
    assert!(text.contains("too many runs") && text.contains("This does not repeat"), "{text}");
}

#[test]
fn a_panic_that_mentions_std_is_a_failure() {
    let text = message(|| {
        check(Seeds::one(1), |_| async {
            // Holds in a world that is taken to need threads.
            assert!(std::thread::current().name() == Some("task"), "as in a backtrace: std::thread::spawn");
        });
    });
    assert!(text.contains("as in a backtrace"), "{text}");
}

#[test]
fn a_panic_with_the_text_of_tokio_is_a_failure() {
    let text = message(|| {
        check(Seeds::one(1), |_| async {
            let of_tokio =
                "there is no reactor running, must be called from the context of a Tokio 1.x runtime";
            assert!(std::thread::current().name() == Some("task"), "{of_tokio}");
        });
    });
    assert!(text.contains("PANIC") && text.contains("no reactor"), "{text}");
}

/// Tests whose worlds need forks.
#[cfg(all(target_os = "linux", not(target_feature = "crt-static")))]
#[expect(clippy::disallowed_methods, reason = "threads and sleeps outside of worlds")]
mod forks {
    use std::path::PathBuf;
    use std::process::Command;
    use std::thread;

    use stormglass::sim::time::sleep;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Runs the ignored tests with this name in a program of their own, and asserts that `count` have passed.
    fn alone(name: &str, count: usize) {
        let output = Command::new(std::env::current_exe().unwrap())
            .args([name, "--ignored", "--nocapture", "--test-threads=1"])
            .output()
            .unwrap();
        let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success() && text.contains(&format!(" {count} passed")), "{text}");
    }

    /// All calls have the same place and the same type of closure.
    fn check_process(holds: bool) {
        check(Seeds::one(1), move |world| async move {
            world.process("node", move || assert!(holds, "a bug"));
            sleep(SECOND).await;
        });
    }

    /// Returns `value` in the original test process and `!value` if `check` has re-executed the
    /// test. This imitates a random input, which would differ between the two processes.
    fn only_here(value: bool) -> bool {
        value == std::env::var_os("STORMGLASS_CHECK_CALL").is_none()
    }

    #[test]
    fn a_captured_value_is_the_one_that_is_tested() {
        check_process(only_here(true));
        assert!(message(|| check_process(only_here(false))).contains("a bug"));
    }

    #[test]
    fn a_captured_value_on_the_heap_is_the_one_that_is_tested() {
        let input = Box::new(only_here(false));
        let text = message(|| {
            check(Seeds::one(1), move |world| {
                let input = input.clone();
                world.process("node", move || assert!(*input, "a bug"));
                sleep(SECOND)
            });
        });
        assert!(text.contains("a bug"), "{text}");
    }

    #[test]
    fn an_input_in_a_static_variable_is_the_one_that_is_tested() {
        static INPUT: AtomicU64 = AtomicU64::new(0);
        INPUT.store(only_here(true).into(), Ordering::Relaxed);
        let text = message(|| {
            check(Seeds::one(1), |world| async move {
                world.process("node", || assert!(INPUT.load(Ordering::Relaxed) == 0, "a bug"));
                sleep(SECOND).await;
            });
        });
        assert!(text.contains("a bug"), "{text}");
    }

    #[test]
    fn a_call_that_a_second_start_does_not_make_is_tested() {
        if only_here(true) {
            check_process(true);
        }
    }

    #[test]
    fn equal_inputs_keep_their_fresh_process() {
        let variable = std::hint::black_box("STORMGLASS_CHECK_CALL");
        check(Seeds::one(1), move |world| async move {
            world.process("node", move || assert!(std::env::var_os(variable).is_some()));
            sleep(SECOND).await;
        });
    }

    #[test]
    #[ignore = "part of another test"]
    fn twins_first() {
        check_process(true);
    }

    #[test]
    #[ignore = "part of another test"]
    fn twins_second() {
        let own = thread::current().name().map(str::to_owned);
        for name in [None, Some("worker".to_owned()), own] {
            for holds in [true, false] {
                let builder = name.iter().cloned().fold(thread::Builder::new(), thread::Builder::name);
                let result = builder.spawn(move || check_process(holds)).unwrap().join();
                let message = result.err().map(|panic| *panic.downcast::<String>().unwrap());
                assert_eq!(message.map(|it| it.contains("a bug")), (!holds).then_some(true), "{name:?}");
            }
        }
    }

    #[test]
    fn a_call_on_another_thread_gets_its_own_result() {
        alone("twins_", 2);
    }

    #[test]
    fn another_call_does_not_answer_in_the_program_that_is_started_again() {
        if std::env::var_os("STORMGLASS_CHECK_CALL").is_some() {
            check(Seeds::one(1), |_| async {});
        }
        let text = message(|| {
            check(Seeds::one(1), |_| async {
                thread::sleep(SECOND);
                panic!("a bug");
            });
        });
        assert!(text.contains("a bug"), "{text}");
    }

    #[test]
    #[ignore = "part of another test"]
    fn exiting_nodes() {
        for has_process in [false, false, true] {
            check(Seeds::range(0..2), move |world| async move {
                if has_process {
                    world.process("other", || ());
                }
                let node =
                    world.node("node", || async { Ok::<_, String>(()).map(|()| std::process::exit(0)) });
                sleep(SECOND).await;
                assert!(!world.is_up(node));
            });
        }
    }

    #[test]
    fn the_test_program_ends_after_a_node_has_exited() {
        alone("exiting_nodes", 1);
    }

    #[test]
    fn calls_of_tokio_are_noticed() {
        for has_process in [false, true] {
            check(Seeds::range(0..3), move |world| async move {
                if has_process {
                    world.process("other", || ());
                }
                tokio::time::sleep(SECOND).await;
                assert!(world.now() >= SECOND);
            });
        }
        check(Seeds::one(1), |_| async { assert_eq!(tokio::spawn(async { 7 }).await.unwrap(), 7) });
        check(Seeds::one(1), |_| async {
            _ = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::hangup()).unwrap();
        });
    }

    #[test]
    fn calls_of_tokio_are_noticed_on_another_thread() {
        alone("tokio_on_a_thread", 1);
    }

    #[test]
    #[ignore = "part of another test"]
    fn tokio_on_a_thread() {
        thread::spawn(|| check(Seeds::range(0..2), |_| async { tokio::time::sleep(SECOND).await }))
            .join()
            .unwrap();
    }

    #[test]
    fn a_call_starts_the_program_at_most_once() {
        static RUNS: AtomicU64 = AtomicU64::new(0);
        let starts = PathBuf::from(concat!(env!("CARGO_TARGET_TMPDIR"), "/starts-of-a-check"));
        let is_first = std::env::var_os("STORMGLASS_CHECK_CALL").is_none();
        let earlier = if is_first { String::new() } else { std::fs::read_to_string(&starts).unwrap() };
        std::fs::write(&starts, earlier + "x").unwrap();
        let text = message(|| {
            check(Seeds::range(0..4), |_| async { assert!(RUNS.fetch_add(1, Ordering::Relaxed) < 2) });
        });
        assert!(text.contains("This does not repeat"), "{text}");
        assert_eq!(std::fs::read_to_string(starts).unwrap(), "xx");
    }

    #[test]
    fn an_attempt_that_is_discarded_leaves_real_files() {
        struct Removes(PathBuf);
        impl Drop for Removes {
            fn drop(&mut self) {
                _ = std::fs::remove_file(&self.0);
            }
        }
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().to_owned();
        check(Seeds::one(1), move |world| {
            let path = path.clone();
            async move {
                let node = world.node("node", std::future::pending::<()>);
                drop(world.spawn_on(node, async move {
                    let _removes = Removes(path);
                    // Only a node on threads may do this.
                    thread::sleep(SECOND);
                    std::future::pending::<()>().await;
                }));
                sleep(2 * SECOND).await;
            }
        });
        assert!(file.path().exists());
    }
}
