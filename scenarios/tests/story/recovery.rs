//! The recovery rule in cluster tests: partial outages do not pass, and correct systems that look like them do.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::pending;
use std::io;
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use stormglass::cluster::{Cluster, Feature, KvOp, OpError, PartialOutages, StoreOp, Workload};
use stormglass::sim::net::{TcpListener, TcpStream};
use stormglass::sim::time::sleep;
use stormglass::sim::{fs, task};
use stormglass::weather::Kind;
use stormglass::{Stage, Weather, story};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

use super::native_store::exchange;
use super::{Ran, run};

const SECOND: Duration = Duration::from_secs(1);

/// The time at which the behaviour of the store changes, late in the storm.
const CHANGE: Duration = Duration::from_secs(5);

const OUTAGES: [&str; 10] = [
    "key-refuses",
    "key-hangs",
    "key-closes",
    "shard-refuses",
    "shard-hangs",
    "shard-closes",
    "server-refuses",
    "server-hangs",
    "server-closes",
    "replica-refuses",
];
const LOOK_ALIKES: [&str; 6] =
    ["read-only-followers", "former-leader", "standby", "removed-member", "write-once-key", "spare"];

/// One of three servers, which keep their data together and outside of their nodes.
#[derive(Clone)]
struct Server {
    id: u64,
    stage: Stage,
    data: Rc<RefCell<BTreeMap<String, String>>>,
}

impl Server {
    fn variant(&self) -> &str {
        self.stage.bug().unwrap_or_default()
    }

    fn turns_away(&self, key: &str, is_write: bool) -> bool {
        let is_late = self.stage.world().now() > CHANGE;
        match self.variant().split('-').next().unwrap() {
            "key" => is_late && is_write && key == "k2",
            "shard" => is_late && is_write && key.ends_with(['0', '2', '4', '6', '8']),
            "server" | "removed" => is_late && self.id == 3,
            "replica" => is_late && is_write && self.id == 3,
            "read" => is_write && self.id != 1,
            "former" => self.id != 1 + u64::from(is_late),
            "write" => is_write && key == "k2" && self.data.borrow().contains_key(key),
            _ => false,
        }
    }

    async fn run(self) -> io::Result<()> {
        while self.id == 3 && ["standby", "spare"].contains(&self.variant()) {
            if self.variant() == "standby" {
                _ = exchange("n1", "heartbeat").await;
            }
            sleep(SECOND).await;
        }
        let listener = TcpListener::bind("0.0.0.0:7000").await?;
        loop {
            let Ok((stream, _)) = listener.accept().await else { continue };
            fs::write("last request", "accepted").await?;
            drop(task::spawn(self.clone().answer(stream)));
        }
    }

    async fn answer(self, mut stream: TcpStream) -> io::Result<()> {
        let mut line = String::new();
        BufReader::new(&mut stream).read_line(&mut line).await?;
        let request = line.strip_suffix('\n').ok_or(io::ErrorKind::UnexpectedEof)?;
        let (key, value) = request.split_once(' ').unwrap_or((request, ""));
        if self.turns_away(key, !value.is_empty()) {
            return match self.variant().rsplit('-').next() {
                Some("hangs") => pending().await,
                Some("closes" | "member") => Ok(()),
                _ => stream.write_all(b"no\n").await,
            };
        }
        self.data.borrow_mut().extend((!value.is_empty()).then(|| (key.to_owned(), value.to_owned())));
        let answer = format!("={}\n", self.data.borrow().get(key).cloned().unwrap_or_default());
        stream.write_all(answer.as_bytes()).await
    }
}

async fn client(server: u64, op: KvOp) -> Result<Option<String>, OpError> {
    let request = match op {
        KvOp::Get { key } => key,
        KvOp::Put { key, value } => format!("{key} {value}"),
    };
    let answer = exchange(&format!("n{server}"), &request).await?;
    let value = answer.strip_prefix('=').ok_or(OpError::Refused)?;
    Ok((!value.is_empty()).then(|| value.to_owned()))
}

fn storm() -> Weather {
    Weather::lasting(CHANGE + SECOND, CHANGE + SECOND)
}

fn cluster(stage: &Stage) -> Cluster {
    if stage.bug() == Some("removed-member") {
        stage.client("administrator", async { sleep(CHANGE).await });
    }
    let server = Server { id: 0, stage: stage.clone(), data: Rc::default() };
    stage.cluster().nodes("n", 3, move |id| Server { id, ..server.clone() }.run()).weather(storm().crashes())
}

#[story(seeds = 10, native = true, catches = OUTAGES)]
async fn outages(stage: Stage) {
    cluster(&stage).run(Workload::kv(), client).await;
}

#[story(seeds = 1, native = true, catches = LOOK_ALIKES)]
async fn look_alikes(stage: Stage) {
    cluster(&stage).run(Workload::kv(), client).await;
}

#[story(seeds = 10, native = true, catches = ["former-leader", "removed-member", "write-once-key", "spare"])]
async fn declared(stage: Stage) {
    cluster(&stage).partial_outages(PartialOutages::Warn).idle("n3").run(Workload::kv(), client).await;
}

/// With the planted mistake, the state of each server is read from the first.
#[story(seeds = 1, from = 1, native = true, catches = ["asks-n1"])]
async fn replica_states(stage: Stage) {
    let asks_n1 = stage.bug().is_some();
    let (world, counted) = (stage.world(), RefCell::new([0, 0, 0]));
    let server = Server { id: 0, stage: stage.clone(), data: Rc::default() };
    let data = server.data.clone();
    let cluster = stage.cluster().nodes("n", 3, move |id| Server { id, ..server.clone() }.run());
    // A server copies the number of keys whenever it is connected to the first.
    let state = async move |server: u64| {
        let server = if asks_n1 { 1 } else { server };
        if !world.is_cut(world.id("n1").unwrap(), world.id(&format!("n{server}")).unwrap()) {
            counted.borrow_mut()[server as usize - 1] = data.borrow().len();
        }
        Ok(counted.borrow()[server as usize - 1])
    };
    cluster.weather(storm().crashes()).converges(state).run(Workload::kv(), client).await;
}

#[test]
fn a_state_must_be_that_of_its_own_server() {
    let line = ["stormglass", "rehearse", "story/recovery/replica_states", "--bug", "asks-n1"];
    run(tempfile::tempdir().unwrap().path(), &line).has(3, &["the state of n3 comes from"]);
}

/// An embedded store. With a planted bug, its deletes fail or one call hangs after a restart.
#[story(seeds = 3, from = 1, catches = ["deletes-fail", "one-call-hangs"])]
async fn embedded(stage: Stage) {
    let (fails, hangs) = (stage.bug() == Some("deletes-fail"), stage.bug() == Some("one-call-hangs"));
    let open = async |_| Ok(AtomicBool::new(fs::create_dir("started").await.is_err()));
    let call = async move |has_restarted: &AtomicBool, op| match op {
        _ if hangs && has_restarted.swap(false, Relaxed) => pending().await,
        StoreOp::Delete { .. } if fails && has_restarted.load(Relaxed) => Err("no tombstones".into()),
        StoreOp::Delete { key } => {
            _ = fs::remove_file(key).await;
            Ok(().into())
        }
        StoreOp::Get { key } => Ok(fs::read_to_string(key).await.ok().into()),
        StoreOp::Put { key, value } => {
            let temporary = format!("{key}.{value}");
            fs::write(&temporary, value).await?;
            Ok(fs::rename(temporary, key).await?.into())
        }
        other => unreachable!("{other:?}"),
    };
    let cluster = stage.cluster().weather(storm().crashes());
    cluster.embedded("n", 1, open).run(Workload::store([Feature::Delete]), call).await;
}

#[test]
fn an_embedded_library_must_answer_each_call() {
    fuzz("embedded", "deletes-fail").has(3, &["`delete` works without faults", "no tombstones"]);
    fuzz("embedded", "one-call-hangs").has(3, &["has never returned"]);
}

/// Runs six seeds of a story of this file.
fn fuzz(story: &str, variant: &str) -> Ran {
    let line = format!("stormglass fuzz story/recovery/{story} --bug {variant} --from 1 --seeds 6 --jobs 1");
    run(tempfile::tempdir().unwrap().path(), &Vec::from_iter(line.split(' ')))
}

#[test]
fn no_partial_outage_passes() {
    for outage in OUTAGES {
        let text = match outage {
            "server-refuses" => "fewer servers perform reads than before the faults: n3",
            "server-hangs" | "server-closes" => "fewer servers answer than before the faults: n3",
            "replica-refuses" => "fewer servers accept writes than before the faults: n3",
            _ => "keep failing after the recovery, while others succeed",
        };
        fuzz("outages", outage).has(3, &[text]);
    }
}

#[test]
fn look_alikes_pass_and_the_doubtful_ones_need_a_declaration() {
    for variant in LOOK_ALIKES {
        let is_doubtful = ["removed-member", "write-once-key", "spare"].contains(&variant);
        fuzz("look_alikes", variant).has(if is_doubtful { 3 } else { 0 }, &[]);
        if is_doubtful {
            fuzz("declared", variant).has(0, &[]);
        }
    }
}

#[test]
fn refusals_are_counted_as_failed_and_for_their_servers() {
    let line = "stormglass run story/recovery/outages --bug key-refuses --seed 1 --json";
    let ran = run(tempfile::tempdir().unwrap().path(), &Vec::from_iter(line.split(' ')));
    let tested = &serde_json::from_str::<serde_json::Value>(&ran.stdout).unwrap()["tested"];
    for outcomes in [&tested["after_storm"], &tested["servers"]["n2"]] {
        assert!(outcomes["failed"].as_u64() > Some(10), "{tested}");
    }
}

#[story(seeds = 20, from = 1, native = true)]
async fn a_server_that_ends_at_a_disk_error_is_started_again(stage: Stage) {
    let cluster =
        cluster(&stage).weather(storm().with(Kind::WriteErrors)).partial_outages(PartialOutages::Fail);
    cluster.run(Workload::kv(), client).await;
}

#[story(seeds = 2, from = 1)]
#[expect(clippy::disallowed_methods, reason = "a driver that does not know the simulator")]
async fn a_blocked_call_is_abandoned_at_its_timeout(stage: Stage) {
    let calls = Rc::new(RefCell::new(0));
    let counted = calls.clone();
    let blocking = async move |server, op| {
        if counted.replace_with(|calls| *calls + 1) % 25 == 20 {
            std::thread::sleep(3600 * SECOND);
        }
        client(server, op).await
    };
    cluster(&stage).run(Workload::kv(), blocking).await;
    assert!(*calls.borrow() > 25);
}

/// Each server needs 2.5 s after a restart to get the data from another one, and writes need all three.
#[story(seeds = 30, from = 1, native = true)]
async fn restarts_leave_a_store_in_memory_one_copy(stage: Stage) {
    // While the cluster forms, it has no data to lose, and all servers may restart at once.
    stage.condition("start", "formed");
    let (world, data) = (stage.world(), RefCell::new(BTreeMap::new()));
    let nodes = ["n1", "n2", "n3"].map(|name| world.node(name, pending::<()>));
    let has_data = move |node| {
        world.starts(node) == 0
            || world.is_up(node)
                && (world.starts(node) == 1 || world.now() > world.started_at(node) + SECOND * 5 / 2)
    };
    world.watch("a copy", move || nodes.into_iter().any(has_data).then_some(()).ok_or("none is left".into()));
    let call = async move |server, op| match op {
        KvOp::Get { key } if has_data(nodes[server as usize - 1]) => Ok(data.borrow().get(&key).cloned()),
        KvOp::Put { key, value } if nodes.into_iter().all(has_data) => {
            Ok(data.borrow_mut().insert(key, value))
        }
        _ => Err(OpError::Refused),
    };
    stage.cluster().servers("n", nodes).run(Workload::kv(), call).await;
}
