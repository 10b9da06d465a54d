//! Tests the setup, sessions, settings, convergence, administrators and embedded libraries of cluster tests.

use std::cell::{Cell, RefCell};
use std::fs::{self, File};
use std::io::{self, Write};
use std::rc::Rc;

use stormglass::cluster::{Cluster, Feature, ListOp, OpError, StoreOp, StoreReply, Workload};
use stormglass::sim::time::sleep;
use stormglass::{Stage, Weather, story};
use tokio::sync::Mutex;

use super::cluster_workloads::{SECOND, idle_servers, search};
use super::run;

#[track_caller]
fn detects(story: &str, bug: &str, code: i32, texts: &[&str]) {
    search(&format!("cluster_inputs/{story}"), bug, code).has(code, texts);
}

/// Runs a correct list. `before` gets a flag of the connection at each operation.
async fn run_list(cluster: Cluster, before: impl Fn(&mut bool) -> Result<(), OpError> + 'static) {
    let list = RefCell::new(Vec::new());
    let call = async move |flag: &mut bool, op| {
        before(flag)?;
        if let ListOp::Append { element } = op {
            list.borrow_mut().push(element);
        }
        Ok(list.borrow().clone())
    };
    cluster.deadline(20 * SECOND).run_with(Workload::list(), async |_| Ok(false), call).await;
}

#[story(seeds = 2, native = true, catches = ["no-leader"])]
async fn setup(stage: Stage) {
    let (tables, world, works) = (Rc::new(Cell::new(0)), stage.world(), stage.bug().is_none());
    let created = tables.clone();
    let cluster = idle_servers(&stage).setup(async move |server| {
        (works && server == 2 && world.now() > 3 * SECOND)
            .then(|| created.set(created.get() + 1))
            .ok_or("no leader".into())
    });
    run_list(cluster, move |_| {
        assert_eq!(tables.get(), 1);
        Ok(())
    })
    .await;
}

#[test]
fn a_setup_that_never_succeeds_shows_its_errors() {
    detects("setup", "no-leader", 2, &["the setup succeeds", "server 3 failed: no leader"]);
}

/// The first operation of each connection fails.
#[story(seeds = 2, native = true, catches = ["not-kept"])]
async fn sessions(stage: Stage) {
    let cluster = idle_servers(&stage);
    let cluster = if stage.bug().is_none() { cluster.keep_sessions() } else { cluster };
    run_list(cluster, |was_used| std::mem::replace(was_used, true).then_some(()).ok_or(OpError::Unknown))
        .await;
}

#[test]
fn a_session_survives_errors_only_on_request() {
    detects("sessions", "not-kept", 2, &["has had no answer"]);
}

#[story(seeds = 2, native = true, catches = ["diverges", "mute"])]
async fn convergence(stage: Stage) {
    let cluster = idle_servers(&stage).converges(async move |server| match stage.bug() {
        Some("mute") if server == 2 => Err("no such request".into()),
        bug if server == 2 && (bug.is_some() || stage.world().now() < 15 * SECOND) => {
            Ok("a".repeat(999) + "old")
        }
        _ => Ok("a".repeat(999) + "new"),
    });
    run_list(cluster, |_| Ok(())).await;
}

#[test]
fn replicas_must_come_to_agree() {
    detects("convergence", "diverges", 2, &["have the same state", "n2 has …a", "old\"", "new\""]);
    detects("convergence", "mute", 3, &["n2 failed: no such request"]);
}

#[story(seeds = 2, native = true, catches = ["undeclared", "must-finish"])]
async fn administrator(stage: Stage) {
    let endless = stage.client("admin", async {
        loop {
            sleep(SECOND).await;
        }
    });
    stage.client("slow", sleep(30 * SECOND));
    if stage.bug().is_none() {
        stage.runs_indefinitely(endless);
    }
    run_list(idle_servers(&stage), |_| Ok(())).await;
    if stage.bug() == Some("must-finish") {
        stage.clients_finish(30 * SECOND).await;
    }
}

#[test]
fn an_endless_administrator_is_no_violation() {
    detects("administrator", "undeclared", 3, &["admin still runs", "runs_indefinitely"]);
    detects("administrator", "must-finish", 2, &["admin has not finished"]);
}

#[story(seeds = 3, native = true, catches = ["small-batches"])]
async fn settings(stage: Stage) {
    let (size, batch) = (stage.setting("size", [3, 5]), stage.setting("batch", [100, 10, 1]));
    assert_eq!(stage.setting("size", [3, 5]), size);
    let cluster = stage.cluster().nodes("n", size, |_| std::future::pending::<()>());
    run_list(cluster.weather(Weather::lasting(2 * SECOND, 2 * SECOND).crashes().every_kind()), |_| Ok(()))
        .await;
    stage.claim(stage.bug().is_none() || batch > 10, "batches work", String::new);
}

#[test]
fn shrinking_moves_settings_towards_their_first_values() {
    let folder = tempfile::tempdir().unwrap();
    let command = |verb, seed: u64| {
        run(
            folder.path(),
            &["stormglass", verb, &format!("story/cluster_inputs/settings:{seed}:small-batches")],
        )
    };
    let seed = (1..60).find(|seed| command("replay", *seed).text.contains("settings: batch = 1, size = 5"));
    assert_eq!(command("shrink", seed.unwrap()).after("settings:"), "batch = 10, size = 3");
}

/// A storage engine with one file for each key. After an error it fails until it is opened again.
struct Engine {
    syncs: bool,
    is_poisoned: bool,
}

impl Engine {
    fn apply(&mut self, op: StoreOp) -> io::Result<StoreReply> {
        if std::mem::replace(&mut self.is_poisoned, true) {
            return Err(io::Error::other("poisoned"));
        }
        let mut found = None;
        match op {
            StoreOp::Get { key } => found = fs::exists(&key)?.then(|| fs::read_to_string(key)).transpose()?,
            StoreOp::Delete { key } => _ = fs::exists(&key)?.then(|| fs::remove_file(key)).transpose()?,
            StoreOp::Put { key, value } => {
                let mut file = File::create("new")?;
                file.write_all(value.as_bytes())?;
                file.sync_all()?;
                fs::rename("new", key)?;
            }
            other => unreachable!("{other:?}"),
        }
        if self.syncs {
            File::open(".")?.sync_all()?;
        }
        self.is_poisoned = false;
        Ok(found.into())
    }
}

#[story(seeds = 8, from = 1, catches = ["no-sync"])]
async fn embedded(stage: Stage) {
    let syncs = stage.bug().is_none();
    let weather = Weather::lasting(3 * SECOND, 3 * SECOND).crashes().power_losses().disks().every_kind();
    stage
        .cluster()
        .embedded("n", 1, async move |_| Ok(Mutex::new(Engine { syncs, is_poisoned: false })))
        .weather(weather)
        .run(Workload::store([Feature::Delete]), async |engine, op| Ok(engine.lock().await.apply(op)?))
        .await;
}

/// The nodes do not replicate, so they differ if the setup leaves a file on one.
#[story(seeds = 2, from = 1, catches = ["leaves-file", "panics", "cannot-open"])]
async fn embedded_replicas(stage: Stage) {
    let [leaves_file, panics, cannot_open] =
        ["leaves-file", "panics", "cannot-open"].map(|bug| stage.bug() == Some(bug));
    let workload = Workload::custom(|draw| draw.is_read(), |is_read| *is_read).checked_by(
        "each node is called",
        |history| {
            (1..=2)
                .all(|id| history.iter().any(|it| it.reply == Some(id)))
                .then_some(())
                .ok_or_else(String::new)
        },
    );
    stage
        .cluster()
        .embedded("n", 2, async move |id| if cannot_open { Err("bad magic".into()) } else { Ok(id) })
        .weather(Weather::lasting(SECOND, SECOND))
        .deadline(5 * SECOND)
        .setup(async move |_| Ok(fs::write(if leaves_file { "data" } else { "other" }, "")?))
        .converges(async |_| Ok(fs::exists("data")?))
        .static_state()
        .run(workload, async move |id, _| {
            assert!(!panics, "out of bounds");
            Ok(*id)
        })
        .await;
}

#[test]
fn an_embedded_library_runs_on_its_node() {
    detects("embedded", "no-sync", 1, &["NOT LINEARIZABLE"]);
    detects("embedded_replicas", "leaves-file", 2, &["has true", "has false"]);
    detects("embedded_replicas", "panics", 1, &["out of bounds"]);
    detects("embedded_replicas", "cannot-open", 1, &["bad magic"]);
}
