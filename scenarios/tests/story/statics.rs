//! Static variables that native nodes change.
#![expect(clippy::disallowed_types, reason = "no lock is held across a step")]
#![expect(clippy::disallowed_methods, reason = "one node needs threads")]

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, LazyLock, Mutex, Once, OnceLock};
use std::time::Duration;

use stormglass::cluster::Workload;
use stormglass::sim::net::TcpListener;
use stormglass::sim::task;
use stormglass::sim::time::{sleep, timeout};
use stormglass::{Stage, story};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

use super::cluster_sabotage::client;
use super::run;

const SECOND: Duration = Duration::from_secs(1);

/// Restarts a server twice. Returns the terms that `next_term` has given it, in a task of each start.
async fn terms_of_starts(stage: &Stage, next_term: fn() -> u64) -> Vec<u64> {
    let (world, terms) = (stage.world(), Arc::new(Mutex::new(Vec::new())));
    let seen = terms.clone();
    let server = world.node("server", move || {
        let terms = seen.clone();
        async move {
            let term = task::spawn(async move { next_term() }).await.unwrap();
            terms.lock().unwrap().push(term);
        }
    });
    for _ in 0..2 {
        sleep(SECOND).await;
        world.power_off(server);
        world.restart(server);
    }
    sleep(SECOND).await;
    terms.lock().unwrap().clone()
}

async fn expect_new_terms(stage: Stage, next_term: fn() -> u64) {
    let terms = terms_of_starts(&stage, next_term).await;
    assert!(terms[0] < terms[1], "a term is used twice");
}

#[story(seeds = 2, from = 1)]
#[ignore = "part of other tests"]
async fn forgets_an_atomic(stage: Stage) {
    static TERM: AtomicU64 = AtomicU64::new(0);
    expect_new_terms(stage, || TERM.fetch_add(1, Relaxed)).await;
}

#[story(seeds = 2, from = 1)]
#[ignore = "part of other tests"]
async fn forgets_a_lazy_map_on_threads(stage: Stage) {
    static STATE: LazyLock<Mutex<BTreeMap<&str, u64>>> = LazyLock::new(Mutex::default);
    expect_new_terms(stage, || {
        std::thread::sleep(SECOND / 10);
        let add = || *STATE.lock().unwrap().entry("term").and_modify(|term| *term += 1).or_default();
        std::thread::spawn(add).join().unwrap()
    })
    .await;
}

#[story(seeds = 2, from = 1)]
#[ignore = "part of other tests"]
async fn forgets_while_it_is_observed(stage: Stage) {
    static TERM: AtomicU64 = AtomicU64::new(0);
    static STARTS: AtomicU64 = AtomicU64::new(0);
    expect_new_terms(stage, || {
        STARTS.fetch_add(1, Relaxed);
        TERM.fetch_add(1, Relaxed)
    })
    .await;
    assert_eq!(STARTS.load(Relaxed), 3);
}

#[story(seeds = 2, from = 1)]
#[ignore = "part of other tests"]
async fn forgets_a_thread_local(stage: Stage) {
    thread_local!(static TERM: Cell<u64> = const { Cell::new(0) });
    expect_new_terms(stage, || TERM.replace(TERM.get() + 1)).await;
}

#[story(seeds = 20, from = 1, native = true, shrink = "1s")]
#[ignore = "part of other tests"]
async fn forgets_its_store(stage: Stage) {
    static VALUES: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());
    let respond = |request: &str| match request.split_once(' ') {
        Some((key, value)) => VALUES.lock().unwrap().insert(key.into(), value.into()).and(None),
        None => VALUES.lock().unwrap().get(request).cloned(),
    };
    let server = stage.world().node("primary", move || async move {
        let listener = TcpListener::bind("0.0.0.0:7000").await.unwrap();
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut line = String::new();
            _ = timeout(SECOND / 2, BufReader::new(&mut stream).read_line(&mut line)).await;
            if let Some(request) = line.strip_suffix('\n') {
                _ = stream.write_all(format!("={}\n", respond(request).unwrap_or_default()).as_bytes()).await;
            }
        }
    });
    stage.cluster().servers("store", [server]).run(Workload::kv(), client).await;
}

#[test]
fn a_cluster_test_finds_a_store_that_is_only_in_a_static() {
    let folder = tempfile::tempdir().unwrap();
    run(folder.path(), &["--ignored", "forgets_its_store"])
        .has(101, &["loses its static variables", "VALUES"]);
}

#[test]
fn state_in_a_static_does_not_survive_a_restart() {
    for (name, variable) in [
        ("forgets_an_atomic", "TERM"),
        ("forgets_a_lazy_map_on_threads", "STATE"),
        ("forgets_while_it_is_observed", "TERM"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let parts = ["a term is used twice", "loses its static variables"];
        let ran = run(folder.path(), &["--ignored", name]).has(101, &parts);
        assert!(ran.after("loses its static variables").ends_with(variable), "{}", ran.text);
        assert!(!ran.text.contains("STARTS"), "{}", ran.text);
        let (file, _) = ran.after("kept:").split_once(',').unwrap();
        run(folder.path(), &["stormglass", "replay", file]).has(1, &parts);
    }
}

#[test]
fn state_in_a_thread_local_does_not_survive_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    run(folder.path(), &["--ignored", "forgets_a_thread_local"]).has(101, &["a term is used twice"]);
}

#[story(seeds = 8)]
async fn a_test_may_observe_nodes_through_a_static(stage: Stage) {
    static EVENTS: Mutex<Vec<&str>> = Mutex::new(Vec::new());
    let start = || {
        EVENTS.lock().unwrap().push("start");
        0
    };
    terms_of_starts(&stage, start).await;
    assert_eq!(EVENTS.lock().unwrap().len(), 3);
}

#[story(seeds = 8)]
async fn a_test_may_configure_nodes_through_a_static(stage: Stage) {
    static TERMS: OnceLock<Vec<u64>> = OnceLock::new();
    TERMS.set(vec![7]).unwrap();
    assert_eq!(terms_of_starts(&stage, || TERMS.get().unwrap()[0]).await, [7; 3]);
}

#[story(seeds = 8)]
async fn a_node_may_have_lazy_values_statistics_and_logs(stage: Stage) {
    static TERMS: LazyLock<Vec<u64>> = LazyLock::new(|| vec![7]);
    static CALLS: AtomicU64 = AtomicU64::new(0);
    let start = || {
        println!("a start");
        tracing::info!("call {}", CALLS.fetch_add(1, Relaxed));
        TERMS[0]
    };
    assert_eq!(terms_of_starts(&stage, start).await, [7; 3]);
}

#[story(seeds = 2)]
async fn a_node_may_set_up_a_dependency_once(stage: Stage) {
    static SETUP: Once = Once::new();
    // Like a logger, this is not reset with the variable that guards it.
    let global = Arc::new(OnceLock::new());
    let server = stage.world().node("server", move || {
        SETUP.call_once(|| global.set(()).unwrap());
        std::future::pending::<()>()
    });
    sleep(SECOND).await;
    stage.world().crash(server);
    stage.world().restart(server);
    sleep(SECOND).await;
}

#[story(seeds = 1, from = 1, shrink = "1s")]
#[ignore = "part of other tests"]
async fn forgets_early_in_a_long_run(stage: Stage) {
    static TERM: AtomicU64 = AtomicU64::new(0);
    expect_new_terms(stage, || TERM.fetch_add(1, Relaxed)).await;
    for _ in 0..20_000 {
        sleep(SECOND / 1000).await;
    }
}

#[test]
fn a_failure_repeats_although_the_run_with_shared_statics_is_much_longer() {
    let folder = tempfile::tempdir().unwrap();
    let ran = run(folder.path(), &["--ignored", "forgets_early_in_a_long_run"]).has(101, &["shrunk to:"]);
    assert!(!ran.text.contains("does not repeat"), "{}", ran.text);
}

#[test]
fn only_the_run_that_counts_prints() {
    let folder = tempfile::tempdir().unwrap();
    let seed = "story/statics/a_node_may_have_lazy_values_statistics_and_logs:1";
    let ran = run(folder.path(), &["stormglass", "replay", seed]).has(0, &[]);
    assert_eq!(ran.text.matches("a start").count(), 3, "{}", ran.text);
}
