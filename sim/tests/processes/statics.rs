//! Static variables that std and the simulator have filled before the first process: no copy of them owns memory.

use std::io::Write;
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
