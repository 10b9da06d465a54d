//! Tests that tasks get threads only in the runs that need them.
#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "code that does not know the simulator"
)]

use std::cell::{Cell, RefCell};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use stormglass::{Stage, sim, story};

use super::run;

const SECOND: Duration = Duration::from_secs(1);

async fn has_threads() -> bool {
    sim::task::spawn(async { std::thread::current().id() }).await.unwrap() != std::thread::current().id()
}

#[story(seeds = 8, from = 0)]
async fn only_odd_seeds_block(stage: Stage) {
    static HAS_RUN: AtomicBool = AtomicBool::new(false);
    assert!(!HAS_RUN.swap(true, Relaxed));
    let blocks = stage.seed().0 % 2 == 1;
    stage.client("client", async move {
        println!("a greeting");
        let (sender, receiver) = tokio::sync::oneshot::channel();
        drop(sim::task::spawn(async { sender.send(vec![0_u8; 1 << 20]) }));
        receiver.await.unwrap();
        if blocks {
            std::thread::sleep(SECOND);
        }
        assert_eq!(has_threads().await, blocks, "the wrong mode");
    });
}

#[story(seeds = 4, from = 1)]
async fn no_seed_has_a_trial_if_seed_0_begins_with_a_process(stage: Stage) {
    if stage.seed().0 == 0 {
        stage.world().process("node", || ());
    }
    assert!(has_threads().await);
}

#[test]
fn output_appears_once_in_either_mode() {
    let folder = tempfile::tempdir().unwrap();
    for seed in 0..2 {
        let reference = format!("story/threads/only_odd_seeds_block:{seed}");
        let ran = run(folder.path(), &["stormglass", "replay", &reference]).has(0, &[]);
        assert_eq!(ran.text.matches("a greeting").count(), 1, "{}", ran.text);
    }
}

#[story(seeds = 2)]
async fn a_node_reads_its_own_disk_with_std(stage: Stage) {
    stage.client("client", async {
        sim::fs::write("note", "hello").await.unwrap();
        assert!(std::fs::exists("note").unwrap());
    });
}

#[story(seeds = 2)]
async fn time_passes_for_a_node_that_spins(stage: Stage) {
    stage.client("client", async {
        let began = Instant::now();
        while began.elapsed() < SECOND / 1000 {}
    });
}

#[story(seeds = 2)]
async fn a_node_waits_for_another_in_a_channel_of_std(stage: Stage) {
    let (sender, receiver) = std::sync::mpsc::channel();
    stage.client("receiver", async move { receiver.recv().unwrap() });
    sim::time::sleep(SECOND).await;
    sender.send(()).unwrap();
}

#[story(seeds = 2)]
async fn a_node_finds_a_runtime_that_runs_its_task(stage: Stage) {
    static HAS_RUN: AtomicBool = AtomicBool::new(false);
    stage.client("client", async {
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(async { HAS_RUN.store(true, Relaxed) });
        }
        sim::time::sleep(SECOND).await;
        assert!(HAS_RUN.load(Relaxed));
    });
}

#[story(seeds = 2)]
async fn a_thread_local_that_is_restored_later_stays_private(stage: Stage) {
    thread_local!(static IS_BUSY: Cell<bool> = const { Cell::new(false) });
    stage.client("client", async {
        IS_BUSY.set(true);
        sim::time::sleep(2 * SECOND).await;
        IS_BUSY.set(false);
    });
    sim::time::sleep(SECOND).await;
    let was_busy = IS_BUSY.get();
    sim::time::sleep(2 * SECOND).await;
    assert!(!was_busy);
}

#[story(seeds = 2)]
async fn a_run_that_reaches_the_host_is_no_trial(_: Stage) {
    sim::guard::suspend(|| ());
    assert!(has_threads().await);
}

#[story(seeds = 2)]
async fn nodes_have_their_own_thread_locals(stage: Stage) {
    thread_local!(static NAME: Cell<&'static str> = const { Cell::new("") });
    for name in ["one", "two"] {
        stage.client(name, async move {
            NAME.set(name);
            sim::time::sleep(SECOND).await;
            assert_eq!(NAME.get(), name);
        });
    }
}

/// The two kinds of variables with a destructor are those of a cache, such as hyper's of the date.
#[story(seeds = 8)]
async fn thread_locals_need_no_threads(stage: Stage) {
    thread_local! {
        static LAZY: RefCell<String> = RefCell::new("first".to_owned());
        static CONSTANT: RefCell<String> = const { RefCell::new(String::new()) };
    }
    let append = |text| {
        LAZY.with_borrow_mut(|it| it.push_str(text));
        CONSTANT.with_borrow_mut(|it| it.push_str(text));
        format!("{} {}", LAZY.with_borrow(String::clone), CONSTANT.with_borrow(String::clone))
    };
    assert_eq!(append("T"), "firstT T");
    let node = stage.world().node("node", move || async move {
        assert_eq!(append("a"), "firsta a");
        sim::time::sleep(SECOND).await;
        assert_eq!(append("b"), "firstab ab");
    });
    sim::time::sleep(SECOND / 2).await;
    stage.world().crash(node);
    stage.world().restart(node);
    stage.world().wait(node).await;
    assert_eq!(append("U"), "firstTU TU");
    assert!(!has_threads().await);
}

#[story(seeds = 2)]
async fn an_aborted_task_is_dropped_with_the_thread_locals_of_its_node(stage: Stage) {
    thread_local! {
        static ACTIVE: RefCell<u64> = const { RefCell::new(0) };
    }
    struct Active;
    impl Drop for Active {
        fn drop(&mut self) {
            ACTIVE.with_borrow_mut(|count| *count = count.checked_sub(1).expect("it was counted here"));
        }
    }
    let node = stage.world().node("node", || async {
        let task = sim::task::spawn(async {
            ACTIVE.with_borrow_mut(|count| *count += 1);
            let _active = Active;
            std::future::pending::<()>().await;
        });
        sim::time::sleep(SECOND).await;
        task.abort();
        sim::time::sleep(SECOND).await;
        assert_eq!(ACTIVE.with_borrow(|count| *count), 0);
    });
    stage.world().wait(node).await;
    assert!(!has_threads().await);
}

#[test]
fn a_verbose_campaign_names_what_needs_threads() {
    for (story, line) in [
        ("only_odd_seeds_block", "2 runs needed threads, which are slower, for "),
        (
            "a_node_reads_its_own_disk_with_std",
            "4 runs needed threads, which are slower, for the system call `statx`",
        ),
        ("no_seed_has_a_trial_if_seed_0_begins_with_a_process", "which are slower, for a linked process"),
    ] {
        let (folder, story) = (tempfile::tempdir().unwrap(), format!("story/threads/{story}"));
        run(folder.path(), &["stormglass", "fuzz", &story, "--from=0", "--seeds=4", "-v"]).has(0, &[line]);
    }
}
