//! Static variables that std, the simulator or the test have filled before the first process: no copy of them owns memory.

use std::io::Write;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, LazyLock, Mutex, Once, OnceLock, Weak};
use std::time::Duration;

use stormglass_sim::{process, time};

use crate::run;

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn each_process_may_replace_the_panic_hook() {
    let result = run(1, |world| async move {
        let node = world.process("server", || {
            let hook = std::panic::take_hook();
            assert_eq!(size_of_val(&*hook), 0, "the hook owns memory");
            drop(hook);
            std::panic::set_hook(Box::new(|_| ()));
            std::thread::sleep(60 * SECOND);
        });
        for _ in 0..3 {
            time::sleep(SECOND).await;
            world.crash(node);
            world.restart(node);
        }
        world.process("client", || panic!("expected"));
        time::sleep(SECOND).await;
    });
    assert!(result.as_ref().is_err_and(|message| message.contains("expected (sim/tests")), "{result:?}");
}

#[test]
fn an_exit_frees_nothing_that_others_use() {
    let result = run(1, |world| async move {
        let node = world.process("tool", || {
            // Fills the allocator's cache of this thread, so that what it frees next is there for all.
            drop((0..8).map(|_| vec![1_u8; 1024]).collect::<Vec<_>>());
            std::process::exit(0)
        });
        time::sleep(SECOND).await;
        let blocks: Vec<_> = (0..4096).map(|_| vec![0_u8; 1024]).collect();
        world.process("client", || std::io::stdout().write_all(b" "));
        time::sleep(SECOND).await;
        assert!(blocks.iter().flatten().all(|byte| *byte == 0), "the client has written into the test");
        world.restart(node);
        time::sleep(SECOND).await;
        assert!(!world.is_up(node));
    });
    assert!(result.is_ok(), "{result:?}");
}

#[test]
fn nodes_on_threads_may_exit_repeatedly() {
    let result = run(1, |world| {
        process::on_threads(async move {
            let node = world.node("node", || async { Ok::<_, String>(()).map(|()| std::process::exit(0)) });
            for _ in 0..3 {
                time::sleep(SECOND).await;
                assert!(!world.is_up(node));
                world.restart(node);
            }
        })
    });
    assert!(result.is_ok(), "{result:?}");
}

#[test]
fn processes_list_folders_after_a_node_on_threads_has_done_so() {
    let result = run(1, |world| {
        process::on_threads(async move {
            let node = world.node("node", std::future::pending::<()>);
            world.spawn_on(node, async { std::fs::read_dir("/").map(drop) }).await.unwrap().unwrap();
            for name in ["a", "b"] {
                world.process(name, move || {
                    std::fs::write(format!("/tmp/{name}"), "").unwrap();
                    // Enough to make a table of listings grow.
                    let listings: Vec<_> = (0..300).map(|_| std::fs::read_dir("/tmp").unwrap()).collect();
                    std::thread::sleep(SECOND);
                    for listing in listings {
                        let names: Vec<_> = listing.map(|entry| entry.unwrap().file_name()).collect();
                        assert_eq!(names, [name]);
                    }
                });
            }
            time::sleep(5 * SECOND).await;
        })
    });
    assert!(result.is_ok(), "{result:?}");
}

/// Runs a program three times after the test has done something.
fn three_starts(before: fn(), program: fn(), after: fn()) {
    let result = run(1, |world| async move {
        before();
        let node = world.process("node", program);
        for _ in 0..3 {
            world.restart(node);
            time::sleep(SECOND).await;
            assert!(!world.is_up(node) && world.errors().is_empty(), "{:?}", world.errors());
        }
        after();
    });
    assert!(result.is_ok(), "{result:?}");
}

#[test]
fn a_variable_that_owns_memory_starts_as_in_a_new_program() {
    static NAMES: Mutex<Vec<String>> = Mutex::new(Vec::new());
    static COUNTER: LazyLock<Arc<AtomicU64>> = LazyLock::new(Arc::default);
    static SETTING: AtomicU64 = AtomicU64::new(0);
    three_starts(
        || {
            NAMES.lock().unwrap().push("test".to_owned());
            COUNTER.store(5, Relaxed);
            SETTING.store(7, Relaxed);
        },
        || {
            assert!(std::mem::replace(&mut *NAMES.lock().unwrap(), vec![String::new(); 100]).is_empty());
            assert_eq!((COUNTER.fetch_add(1, Relaxed), SETTING.swap(0, Relaxed)), (0, 7));
        },
        || {
            assert_eq!(*NAMES.lock().unwrap(), ["test"]);
            assert_eq!((COUNTER.load(Relaxed), SETTING.load(Relaxed)), (5, 7));
        },
    );
}

#[test]
fn a_process_reads_what_the_test_has_set_once() {
    static CONFIG: OnceLock<String> = OnceLock::new();
    three_starts(|| CONFIG.set("on".to_owned()).unwrap(), || assert_eq!(CONFIG.get().unwrap(), "on"), || ());
}

#[test]
fn a_once_starts_again_with_what_it_has_filled() {
    static FILL: Once = Once::new();
    static TABLE: Mutex<Vec<u8>> = Mutex::new(Vec::new());
    fn read() {
        FILL.call_once(|| TABLE.lock().unwrap().push(1));
        assert_eq!(*TABLE.lock().unwrap(), [1]);
    }
    three_starts(read, read, read);
}

#[test]
fn the_test_and_each_process_may_set_a_global_subscriber() {
    fn set() {
        tracing::subscriber::set_global_default(tracing::subscriber::NoSubscriber::new()).unwrap();
        tracing::info!("started");
    }
    three_starts(set, set, || tracing::info!("ended"));
}

#[test]
fn a_panic_hook_of_the_test_is_not_dropped_by_a_process() {
    static OWNERS: OnceLock<Weak<()>> = OnceLock::new();
    three_starts(
        || {
            let owned = Arc::new(());
            OWNERS.set(Arc::downgrade(&owned)).unwrap();
            std::panic::set_hook(Box::new(move |_| drop(owned.clone())));
        },
        || std::panic::set_hook(Box::new(|_| ())),
        || assert_eq!(OWNERS.get().unwrap().strong_count(), 1),
    );
}

#[test]
fn a_closure_may_borrow_from_a_variable_that_owns_memory() {
    static NAME: LazyLock<String> = LazyLock::new(|| "borrowed".to_owned());
    let result = run(1, |world| async move {
        let name: &'static String = &NAME;
        world.process("first", || ());
        world.process("second", move || assert_eq!(name, "borrowed"));
        time::sleep(SECOND).await;
    });
    assert!(result.is_ok(), "{result:?}");
}
