//! Tests the conditions that seeds draw. Each planted bug needs one of them, and no test aims at its bug.
#![expect(clippy::disallowed_methods, reason = "an embedded library runs on tokio")]

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use serde_json::Value;
use stormglass::cluster::{KvOp, OpError, Workload};
use stormglass::sim::fs;
use stormglass::sim::net::UdpSocket;
use stormglass::sim::time::{sleep, timeout};
use stormglass::weather::Kind;
use stormglass::{Stage, Weather, story};
use tokio::sync::Mutex;

use super::cluster_workloads::SECOND;
use super::run;

const MILLISECOND: Duration = Duration::from_millis(1);

/// Returns the tally of the first 24 seeds of a story.
fn campaign(story: &str, options: &[&str]) -> Value {
    let (folder, story) = (tempfile::tempdir().unwrap(), format!("story/conditions/{story}"));
    let fuzz = ["stormglass", "fuzz", &story, "--from=0", "--seeds=24", "--jobs=1", "--json=result.json"];
    let ran = run(folder.path(), &[&fuzz[..], options].concat());
    let result = std::fs::read(folder.path().join("result.json")).expect(&ran.text);
    serde_json::from_slice::<Value>(&result).unwrap()["stories"][0].take()
}

/// Asserts that some seeds find a bug, and that none of them has the plain value of this dimension.
#[track_caller]
fn needs(story: &str, bug: &str, dimension: &str, plain: &str) {
    // The watch also lets time pass, so it is only on where it is the subject.
    let watch = if dimension == "watch" {
        "--setting=conditions.time-scale=1"
    } else {
        "--setting=conditions.watch=brief"
    };
    let tally = campaign(story, &[&format!("--bug={bug}"), watch]);
    let of_plain = &tally["tested"]["exercised"]["conditions"][dimension][plain];
    assert!(tally["safety_violated"].as_u64() > Some(0), "{tally}");
    assert!(of_plain["runs"].as_u64() > Some(0) && of_plain["failed"] == 0, "{tally}");
}

/// A single server whose data survives every fault, unless it has a bug.
#[derive(Default)]
struct Store {
    map: RefCell<BTreeMap<String, String>>,
    /// The puts since the latest start.
    puts: Cell<u64>,
    calls: Cell<u64>,
    has_begun_format: Cell<bool>,
    is_formatted: Cell<bool>,
}

impl Store {
    async fn serve(self: Rc<Self>, stage: Stage) {
        let has = |bug| stage.bug() == Some(bug);
        // The recovery skips the oldest journal if there are more than four of 100 puts each.
        if self.puts.take() > 4 * 100 && has("skips-a-journal") {
            self.map.take();
        }
        if !self.is_formatted.get() {
            assert!(!(self.has_begun_format.replace(true) && has("formats-once")), "the folder is not empty");
            sleep(200 * MILLISECOND).await;
            self.is_formatted.set(true);
        }
        if has("drops-recovered-data") {
            // The first snapshot is empty unless a request has loaded the recovered data.
            let calls = self.calls.get();
            sleep(SECOND * 11 / 2).await;
            assert!(self.calls.get() > calls || self.map.borrow().is_empty(), "the snapshot is empty");
        }
        sleep(60 * SECOND).await;
        assert!(!has("timer"), "the cleanup has failed");
        pending().await
    }

    async fn call(&self, stage: &Stage, op: KvOp) -> Result<Option<String>, OpError> {
        let world = stage.world();
        if !self.is_formatted.get() || !world.is_up(world.id("n1").unwrap()) {
            return Err(OpError::Refused);
        }
        self.calls.update(|calls| calls + 1);
        Ok(match op {
            KvOp::Get { key } => self.map.borrow().get(&key).cloned(),
            KvOp::Put { key, value } => {
                self.puts.update(|puts| puts + 1);
                self.map.borrow_mut().insert(key, value)
            }
        })
    }
}

async fn test_store(stage: Stage, weather: Weather) {
    let store = Rc::new(Store::default());
    let (served, of_server) = (store.clone(), stage.clone());
    let cluster =
        stage.cluster().weather(weather).nodes("n", 1, move |_| served.clone().serve(of_server.clone()));
    cluster.run(Workload::kv(), async move |_, op| store.call(&stage, op).await).await;
}

#[story(from = 0, seeds = 24, native = true, catches = ["timer", "skips-a-journal", "formats-once", "drops-recovered-data"])]
async fn store(stage: Stage) {
    test_store(stage, Weather::default()).await;
}

#[test]
fn idle_periods_let_a_timer_fire() {
    needs("store", "timer", "time-scale", "1");
}

#[test]
fn the_watch_lets_a_timer_fire() {
    needs("store", "timer", "watch", "brief");
}

#[test]
fn a_dense_load_fills_the_journals() {
    needs("store", "skips-a-journal", "load", "steady");
}

#[test]
fn faults_begin_while_the_cluster_forms() {
    needs("store", "formats-once", "start", "formed");
}

#[test]
fn clients_rest_after_some_restarts() {
    let failed = |options: &[&str]| {
        let options = [&["--bug=drops-recovered-data", "--setting=conditions.watch=brief"], options].concat();
        campaign("store", &options)["tested"]["exercised"]["conditions"]["time-scale"]["1"]["failed"].as_u64()
    };
    // A time scale that the user has fixed rules out any idle period.
    assert!(failed(&[]) > failed(&["--setting=conditions.time-scale=1"]));
}

/// A server that fails if it is asked to stop during a merge.
#[story(from = 0, seeds = 1, native = true, catches = ["stops-in-a-merge"])]
async fn merging(stage: Stage) {
    let (is_merging, has_bug) = (Rc::new(Cell::new(false)), stage.bug().is_some());
    let of_server = is_merging.clone();
    let serve = move |_| {
        let is_merging = of_server.clone();
        async move {
            is_merging.set(false);
            stormglass::sim::signal::terminate().await.unwrap();
            assert!(!(has_bug && is_merging.get()), "the merge has lost its files");
        }
    };
    let merge = async move |_| {
        is_merging.set(true);
        sleep(5 * MILLISECOND).await;
        is_merging.set(false);
        Ok(())
    };
    let store = Store { is_formatted: true.into(), ..Store::default() };
    let weather = Weather::default().with(Kind::Restarts);
    let cluster = stage.cluster().weather(weather).nodes("n", 1, serve).action("merge", merge);
    cluster.run(Workload::kv(), async move |_, op| store.call(&stage, op).await).await;
}

#[test]
fn servers_are_asked_to_stop_during_actions() {
    let tally = campaign("merging", &["--bug=stops-in-a-merge", "--setting=conditions.fault-pace=frequent"]);
    assert!(tally["safety_violated"].as_u64() >= Some(8), "{tally}");
}

#[test]
fn a_failure_names_its_conditions_and_shrinking_removes_the_others() {
    let folder = tempfile::tempdir().unwrap();
    let fuzz = "stormglass fuzz story/conditions/store --bug=timer --from=0 --seeds=24 --jobs=1 -v \
                --setting=conditions.watch=brief";
    let ran = run(folder.path(), &fuzz.split(' ').collect::<Vec<_>>());
    let ran =
        ran.has(1, &["conditions: idle periods make the storm", "failed runs by time-scale: 1 (0 of 12)"]);
    let shrunk = run(folder.path(), &["stormglass", "shrink", ran.after("saved as ")]);
    let conditions = shrunk.text.rsplit_once("conditions: ").expect(&shrunk.text).1.lines().next().unwrap();
    assert!(conditions.starts_with("idle periods") && !conditions.contains(';'), "{}", shrunk.text);
}

#[story(from = 0, seeds = 12, native = true)]
async fn chosen(stage: Stage) {
    stage.condition("cancellation", "off");
    stage.condition("start", "formed");
    test_store(stage, Weather::lasting(3 * SECOND, 3 * SECOND).crashes()).await;
}

#[test]
fn what_the_test_has_set_is_binding() {
    let exercised = campaign("chosen", &[])["tested"]["exercised"].take();
    let keys = |table: &Value| table.as_object().unwrap().keys().cloned().collect::<Vec<_>>();
    assert_eq!(keys(&exercised["faults"]), ["crashes"]);
    assert_eq!(keys(&exercised["conditions"]), ["cancellation", "fault-pace", "load", "start", "watch"]);
    assert_eq!(keys(&exercised["conditions"]["cancellation"]), ["off"]);
}

/// A server that is busy while idle makes long storms too expensive.
#[story(from = 0, seeds = 1, native = true)]
async fn heartbeats(stage: Stage) {
    let server =
        stage.world().node("n1", async || while timeout(MILLISECOND / 2, pending::<()>()).await.is_err() {});
    let clients = stage.clients(1, 3, async |mut me| while me.next_step().await.is_some() {});
    stage.storm(Weather::default().without(Kind::Restarts), &[server], &clients).await;
}

#[test]
fn a_server_with_fast_heartbeats_is_rarely_idle_for_long() {
    let scales = campaign("heartbeats", &[])["tested"]["exercised"]["conditions"]["time-scale"].take();
    assert!(scales["100"].is_null() && scales["1"]["runs"].as_u64() >= Some(18), "{scales}");
}

/// With the bug, two clients must not begin the same late step within 20 ms.
#[story(from = 0, seeds = 2, native = true, catches = ["collides"])]
async fn steps(stage: Stage) {
    let (world, began) = (stage.world(), RefCell::new(BTreeMap::<u64, Vec<Duration>>::new()));
    let (server, collides) = (world.node("n1", pending::<()>), stage.bug().is_some());
    let clients = stage.clients(3, 20, async move |mut me| {
        while let Some(step) = me.next_step().await {
            let mut began = began.borrow_mut();
            let times = began.entry(step.number()).or_default();
            times.push(world.now());
            let is_close = times.len() == 3 && times[2] - times[0] < 20 * MILLISECOND;
            assert!(!(collides && is_close && world.now() > 5 * SECOND), "the clients have collided");
        }
    });
    stage.storm(Weather::default(), &[server], &clients).await;
}

#[test]
fn clients_begin_their_steps_in_lockstep() {
    needs("steps", "collides", "load", "steady");
}

/// With the bug, a receiver gives up if gaps keep opening: in each second, one of its numbered datagrams is missing.
#[story(from = 0, seeds = 2, native = true, catches = ["gives-up"])]
async fn datagrams(stage: Stage) {
    let (world, gives_up) = (stage.world(), stage.bug().is_some());
    let receiver = world.node("receiver", move || async move {
        let (socket, mut seen) = (UdpSocket::bind("0.0.0.0:7000").await?, BTreeSet::new());
        let mut number = [0];
        while socket.recv_from(&mut number).await.is_ok() {
            seen.insert(number[0]);
            assert!(!(gives_up && number[0] > 190 && seen.len() < 165), "too many datagrams are missing");
        }
        std::io::Result::Ok(())
    });
    let sender = stage.client("sender", async {
        let socket = UdpSocket::bind("0.0.0.0:0").await.unwrap();
        for number in 0..200 {
            sleep(50 * MILLISECOND).await;
            _ = socket.send_to(&[number], "receiver:7000").await;
        }
    });
    stage.storm(Weather::lasting(10 * SECOND, 10 * SECOND).links(), &[receiver], &[sender]).await;
    stage.claim(true, "the receiver keeps running", String::new);
}

#[test]
fn a_lossy_network_loses_messages_throughout_the_storm() {
    let tally = campaign("datagrams", &["--bug=gives-up", "--setting=conditions.network=lossy"]);
    assert!(tally["safety_violated"].as_u64() >= Some(15), "{tally}");
    // One or two faults of single messages would be no storm.
    assert!(tally["tested"]["exercised"]["conditions"]["fault-pace"].is_null(), "{tally}");
}

/// With the bug, a put marks its key as busy across an await, and a cancelled one leaves the mark.
#[story(from = 0, seeds = 4, catches = ["keeps-mark"])]
async fn library(stage: Stage) {
    let keeps_mark = stage.bug().is_some();
    let cluster = stage.cluster().weather(Weather::lasting(3 * SECOND, 3 * SECOND).with(Kind::Stalls));
    let open = async |_| Ok(Mutex::new(BTreeMap::<String, Option<String>>::new()));
    let run = cluster.embedded("n", 1, open).run(Workload::kv(), async move |map, op| {
        let mut map = map.lock().await;
        match op {
            KvOp::Get { key } => Ok(map.get(&key).map(|value| value.clone().expect("the key is not busy"))),
            KvOp::Put { key, value } => {
                if keeps_mark {
                    map.insert(key.clone(), None);
                }
                std::fs::write("log", &value)?;
                tokio::time::sleep(20 * MILLISECOND).await;
                Ok(map.insert(key, Some(value)).flatten())
            }
        }
    });
    run.await;
}

#[test]
fn an_abandoned_call_of_a_library_is_cancelled() {
    needs("library", "keeps-mark", "cancellation", "off");
}

/// A connection takes a hundred times as long as a call, and so longer than the time after which one is abandoned.
#[story(from = 0, seeds = 1, native = true)]
async fn slow_connections(stage: Stage) {
    stage.condition("cancellation", "on");
    let map = RefCell::new(BTreeMap::new());
    let weather = Weather::lasting(3 * SECOND, 3 * SECOND).with(Kind::Stalls).crashes();
    let connect = async |_| {
        sleep(100 * MILLISECOND).await;
        Ok(())
    };
    let call = async move |_: &mut (), op| {
        sleep(MILLISECOND).await;
        Ok(match op {
            KvOp::Get { key } => map.borrow().get(&key).cloned(),
            KvOp::Put { key, value } => map.borrow_mut().insert(key, value),
        })
    };
    let cluster = stage.cluster().weather(weather).nodes("n", 1, |_| pending::<()>());
    cluster.run_with(Workload::kv(), connect, call).await;
}

#[test]
fn a_server_is_not_blamed_for_the_connection_of_an_abandoned_call() {
    let tested = campaign("slow_connections", &[])["tested"].to_string();
    assert!(tested.contains("abandoned call") && !tested.contains("accepted no connection"), "{tested}");
}

/// After a disk error, the library fails all calls: indefinitely, or with `resumes` for a second.
#[story(from = 0, seeds = 2)]
async fn poisoned(stage: Stage) {
    let pause = if stage.setting("resumes", [false, true]) { SECOND } else { 10_000 * SECOND };
    let cluster = stage.cluster().weather(Weather::lasting(3 * SECOND, 3 * SECOND).with(Kind::WriteErrors));
    let open = async |_| Ok(Mutex::new(None::<tokio::time::Instant>));
    let run = cluster.embedded("n", 1, open).run(Workload::kv(), async move |failed_at, op| {
        let mut failed_at = failed_at.lock().await;
        if failed_at.is_some_and(|at| at.elapsed() < pause) {
            return Err("the library is poisoned".into());
        }
        let (KvOp::Get { key } | KvOp::Put { key, .. }) = &op;
        let previous = std::fs::read_to_string(key).ok();
        if let KvOp::Put { value, .. } = &op {
            std::fs::write("new", value).inspect_err(|_| *failed_at = Some(tokio::time::Instant::now()))?;
            std::fs::rename("new", key)?;
        }
        Ok(previous)
    });
    run.await;
}

#[test]
fn a_library_is_opened_again_only_if_it_does_not_resume() {
    for (resumes, is_restarted) in [(true, false), (false, true)] {
        let tally = campaign("poisoned", &[&format!("--setting=resumes={resumes}")]);
        let notes = tally["tested"]["notes"].to_string();
        assert_eq!(tally["holds"], 24, "{tally}");
        assert_eq!(notes.contains("only a restart cured"), is_restarted, "{notes}");
    }
}

/// The server stops saving at a disk error, but stays up.
#[story(from = 0, seeds = 4, native = true, catches = ["has-no-operator"])]
async fn stuck(stage: Stage) {
    if stage.bug().is_some() {
        stage.without_operator();
    }
    let (world, saved_at) = (stage.world(), Rc::new(Cell::new(Duration::ZERO)));
    let of_server = saved_at.clone();
    let server = world.node("n1", move || {
        let saved_at = of_server.clone();
        async move {
            while fs::write("state", [0; 1000]).await.is_ok() {
                saved_at.set(world.now());
                sleep(20 * MILLISECOND).await;
            }
            pending::<()>().await
        }
    });
    stage.storm(Weather::lasting(3 * SECOND, 3 * SECOND).with(Kind::WriteErrors), &[server], &[]).await;
    let calm_at = world.now();
    sleep(SECOND).await;
    // A claim or an assertion would be about data, which no restart excuses.
    (saved_at.get() > calm_at).then_some(()).expect("the server saves again");
}

#[test]
fn the_restart_of_a_stuck_server_is_named() {
    let notes = campaign("stuck", &[])["tested"]["notes"].to_string();
    assert!(notes.contains("only a restart cured n1"), "{notes}");
}

/// The server panics at a disk error, which is as good as exiting. It must be running again after the storm.
#[story(from = 0, seeds = 24, native = true)]
async fn a_server_is_restarted_after_a_disk_error(stage: Stage) {
    let (world, saved_at) = (stage.world(), Rc::new(Cell::new(Duration::ZERO)));
    let of_server = saved_at.clone();
    let server = world.node("n1", move || save_forever(world, of_server.clone()));
    let weather = Weather::lasting(3 * SECOND, 3 * SECOND).with(Kind::WriteErrors).with(Kind::FullDisks);
    stage.storm(weather, &[server], &[]).await;
    let calm_at = world.now();
    sleep(SECOND).await;
    stage.claim(saved_at.get() > calm_at, "the server saves again", String::new);
}

async fn save_forever(world: stormglass::sim::World, saved_at: Rc<Cell<Duration>>) {
    loop {
        fs::write("state", [0; 1000]).await.unwrap();
        saved_at.set(world.now());
        sleep(20 * MILLISECOND).await;
    }
}

#[test]
fn the_panic_after_a_disk_error_is_reported() {
    let exits = campaign("a_server_is_restarted_after_a_disk_error", &[])["tested"]["exits"].to_string();
    stormglass_harness::internal::RemarkKind::PanicAfterDiskError.assert_in(&exits);
}
