//! The check of each workload passes a correct system that uses its freedom, and detects the sabotages.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use stormglass::checker::transactions::Level;
use stormglass::checker::{Model, Next};
use stormglass::cluster::{
    Anomaly, Cluster, Consistency, Feature, KvOp, LogOp, Message, OpError, Record, StoreOp, StoreReply,
    TxnOp, Workload,
};
use stormglass::sim::time::sleep;
use stormglass::{Stage, Weather, story};

use super::{Ran, run};

pub(crate) const SECOND: Duration = Duration::from_secs(1);
const STORM: Duration = Duration::from_secs(6);

/// Returns the first run of a story that ends with `code`, or else the last of 20.
pub(crate) fn search(story: &str, bug: &str, code: i32) -> Ran {
    let (folder, story) = (tempfile::tempdir().unwrap(), format!("story/{story}"));
    let seed = |seed: u64| {
        run(folder.path(), &["stormglass", "run", &story, "--bug", bug, "--seed", &seed.to_string()])
    };
    (1..20).map(seed).find(|ran| ran.code == Some(code)).unwrap_or_else(|| seed(20))
}

#[track_caller]
fn detects(story: &str, bug: &str, code: i32, text: &str) {
    search(&format!("cluster_workloads/{story}"), bug, code).has(code, &[text]);
}

/// Returns three servers that do nothing, without faults. The clients keep the data, and lose their own messages.
pub(crate) fn idle_servers(stage: &Stage) -> Cluster {
    stage.cluster().nodes("n", 3, |_| std::future::pending::<()>()).weather(Weather::lasting(STORM, STORM))
}

/// Delays a request or a reply, and loses some during the storm.
async fn transmit(stage: &Stage) -> Result<(), OpError> {
    let stream = stage.world().stream("network");
    sleep(Duration::from_millis(stream.below(20))).await;
    if (SECOND..STORM).contains(&stage.world().now()) && stream.below(20) == 0 {
        Err(OpError::Unknown)
    } else {
        Ok(())
    }
}

/// Returns whether only the final reads remain.
fn is_final(stage: &Stage) -> bool {
    stage.world().now() > STORM + 10 * SECOND
}

/// Runs a system that performs each operation at one instant.
async fn serve<Op: Clone + 'static, Reply: 'static>(
    stage: Stage,
    workload: Workload<Op, Reply>,
    apply: impl FnMut(&Stage, u64, Op) -> Result<Reply, OpError> + 'static,
) {
    let (cluster, apply) = (idle_servers(&stage).recovery(15 * SECOND), RefCell::new(apply));
    let call = async move |server, op| {
        transmit(&stage).await?;
        let reply = apply.borrow_mut()(&stage, server, op);
        transmit(&stage).await.and(reply)
    };
    cluster.run(workload, call).await;
}

#[story(seeds = 2, from = 1, native = true, catches = ["forgets-and-hangs", "other-history"])]
async fn registers(stage: Stage) {
    use stormglass::checker::models::register::{Input, Output, Register};
    if stage.bug() == Some("other-history") {
        let history = stage.history(Register);
        history.record("a", Input::write("x", "1"), async { Some(Output::Done) }).await;
        history.record("a", Input::read("x"), async { Some(Output::Value(None)) }).await;
    }
    let mut data = BTreeMap::<String, String>::new();
    let mut final_reads = 0;
    serve(stage, Workload::kv(), move |stage, _, op| match op {
        _ if stage.bug() == Some("forgets-and-hangs") && is_final(stage) => {
            final_reads += 1;
            if final_reads > 6 { Err(OpError::Unknown) } else { Ok(None) }
        }
        KvOp::Get { key } => Ok(data.get(&key).cloned()),
        KvOp::Put { key, value } => Ok(data.insert(key, value)),
    })
    .await;
}

#[story(seeds = 3, from = 1, native = true, catches = ["forgets"])]
async fn one_register(stage: Stage) {
    let mut register = None;
    serve(stage, Workload::kv().keys(1), move |stage, _, op| match op {
        KvOp::Get { key } | KvOp::Put { key, .. } if key != "k0" => panic!("a second key, {key}"),
        KvOp::Get { .. } if stage.bug() == Some("forgets") && is_final(stage) => Ok(None),
        KvOp::Get { .. } => Ok(register.clone()),
        KvOp::Put { value, .. } => Ok(register.replace(value)),
    })
    .await;
}

#[test]
fn a_single_key_is_read_back() {
    detects("one_register", "forgets", 1, "NOT LINEARIZABLE");
}

#[test]
fn unfinished_final_reads_show_a_loss() {
    let folder = tempfile::tempdir().unwrap();
    let words = "stormglass run story/cluster_workloads/registers:1:forgets-and-hangs --json";
    run(folder.path(), &Vec::from_iter(words.split(' '))).has(1, &[r#""symptom": "lost""#]);
}

#[test]
fn the_violated_history_is_exported() {
    let folder = tempfile::tempdir().unwrap();
    let words = "stormglass run story/cluster_workloads/registers:1:other-history --history h";
    run(folder.path(), &Vec::from_iter(words.split(' '))).has(1, &[]);
    assert!(std::fs::read_to_string(folder.path().join("h")).unwrap().contains("--model register"));
}

const STORE_BUGS: [&str; 9] = [
    "no-delete",
    "blind-cas",
    "appends-twice",
    "short-scan",
    "partial-clear",
    "truncates",
    "long-scan",
    "wrong-reply",
    "refuses-scans",
];

fn apply(data: &mut BTreeMap<String, String>, op: StoreOp, bug: &str) -> StoreReply {
    match op {
        StoreOp::Get { .. } if bug == "wrong-reply" => {}
        StoreOp::Get { key } => return data.get(&key).cloned().into(),
        StoreOp::Put { key, value } if bug == "truncates" => _ = data.insert(key, format!("{value:.4096}")),
        StoreOp::Put { key, value } => _ = data.insert(key, value),
        StoreOp::Delete { key } => data.retain(|other, _| *other != key || bug == "no-delete"),
        StoreOp::Cas { key, from, value } => {
            let swaps = data.get(&key) == from.as_ref() || bug == "blind-cas";
            data.extend(swaps.then_some((key, value)));
            return swaps.into();
        }
        StoreOp::Append { key, value } => {
            data.entry(key).or_default().push_str(&value.repeat(1 + usize::from(bug == "appends-twice")))
        }
        StoreOp::Scan { from, to } => {
            let found = if bug == "long-scan" { data.range(from..=to) } else { data.range(from..to) };
            let found = found.rev().skip((bug == "short-scan").into());
            return Vec::from_iter(found.map(|(key, value)| (key.clone(), value.clone()))).into();
        }
        StoreOp::Clear => data.retain(|key, _| bug == "partial-clear" && key.ends_with('3')),
        other => unreachable!("{other:?}"),
    }
    StoreReply::Done
}

#[story(seeds = 20, from = 1, native = true, catches = STORE_BUGS)]
async fn store(stage: Stage) {
    use Feature::*;
    let (workload, mut data) =
        (Workload::store([Delete, Cas, Append, Scan, Clear, LargeValues]), BTreeMap::new());
    serve(stage, workload, move |stage, _, op| match (op, stage.bug().unwrap_or_default()) {
        (StoreOp::Scan { .. }, "refuses-scans") => Err(OpError::Refused),
        (op, bug) => Ok(apply(&mut data, op, bug)),
    })
    .await;
}

#[test]
fn an_operation_that_never_succeeds_is_no_pass() {
    let folder = tempfile::tempdir().unwrap();
    let words = "stormglass fuzz story/cluster_workloads/store --bug refuses-scans --seeds 8 --from 1";
    run(folder.path(), &Vec::from_iter(words.split(' '))).has(3, &["`scan`"]);
}

#[test]
fn each_operation_of_a_store_is_checked() {
    STORE_BUGS[..6].iter().for_each(|bug| detects("store", bug, 1, "NOT LINEARIZABLE"));
    detects("store", "long-scan", 1, "has an extra entry");
    detects("store", "wrong-reply", 70, "must be `StoreReply::Value`");
}

#[story(seeds = 5, from = 1, native = true)]
async fn a_store_gets_only_what_it_supports(stage: Stage) {
    let mut data = BTreeMap::new();
    serve(stage, Workload::store([Feature::Delete]), move |_, _, op| {
        match &op {
            StoreOp::Put { value, .. } => assert_eq!(value.len(), 10),
            other => assert!(matches!(other, StoreOp::Get { .. } | StoreOp::Delete { .. })),
        }
        Ok(apply(&mut data, op, ""))
    })
    .await;
}

/// Offsets have gaps, and a poll returns at most two messages. The later messages become visible only during the final reads.
#[story(seeds = 10, from = 1, native = true, catches = ["skips", "skips-first", "sends-twice", "loses-head", "stays-behind"])]
async fn logs(stage: Stage) {
    let mut logs = BTreeMap::<u64, Vec<Message>>::new();
    serve(stage, Workload::logs(), move |stage, server, op| match op {
        LogOp::Send { key, value } => {
            let log = logs.entry(key).or_default();
            for _ in 0..=u8::from(stage.bug() == Some("sends-twice")) {
                log.push(Message { offset: 3 * log.len() as u64, value });
            }
            Ok(vec![log[log.len() - 1]])
        }
        LogOp::Poll { key, offset } => {
            let is_visible = |message: &&Message| match stage.bug() {
                Some("skips") => message.offset != 3 || is_final(stage),
                Some("skips-first") => message.offset > 0 || is_final(stage),
                Some("loses-head") => message.offset > 0 || !is_final(stage),
                Some("stays-behind") => message.offset < 9 || server != 2,
                _ => message.offset < 18 || stage.world().now() > 30 * SECOND,
            };
            let log = logs.entry(key).or_default().iter().filter(is_visible);
            Ok(log.filter(|message| message.offset >= offset).take(2).copied().collect())
        }
    })
    .await;
}

#[test]
fn logs_are_checked() {
    detects("logs", "skips", 1, "poll-skip");
    detects("logs", "skips-first", 1, "poll-skip");
    detects("logs", "sends-twice", 1, "duplicated");
    detects("logs", "loses-head", 1, "lost: ");
    detects("logs", "stays-behind", 1, "diverged: ");
}

/// Each transaction reads a slightly old snapshot, and aborts if it would write a key that has changed since.
#[story(seeds = 10, from = 1, native = true, catches = ["claims-more", "no-conflicts", "forgets"])]
async fn transactions(stage: Stage) {
    let level =
        if stage.bug() == Some("claims-more") { Level::Serializable } else { Level::SnapshotIsolation };
    let mut versions = vec![BTreeMap::<String, Vec<u64>>::new()];
    serve(stage, Workload::transactions(level), move |stage, _, steps| {
        let forgets =
            stage.bug() == Some("forgets") && is_final(stage) && matches!(steps[0], TxnOp::Read { .. });
        let age = if forgets { usize::MAX } else { 1 + stage.world().stream("age").below(2) as usize };
        let mut snapshot = versions[versions.len().saturating_sub(age)].clone();
        let (mut next, mut reads) = (versions[versions.len() - 1].clone(), Vec::new());
        for step in steps {
            match step {
                TxnOp::Read { key } => reads.push(snapshot.get(&key).cloned().unwrap_or_default()),
                TxnOp::Append { key, .. }
                    if snapshot.get(&key) != next.get(&key) && stage.bug() != Some("no-conflicts") =>
                {
                    return Err(OpError::Refused);
                }
                TxnOp::Append { key, element } => {
                    snapshot.entry(key.clone()).or_default().push(element);
                    next.entry(key).or_default().push(element);
                }
            }
        }
        versions.push(next);
        Ok(reads)
    })
    .await;
}

#[test]
fn transactions_are_checked_at_their_level() {
    detects("transactions", "claims-more", 1, "the history is not serializable");
    detects("transactions", "no-conflicts", 1, "the history is not snapshot isolated");
    detects("transactions", "forgets", 1, "lost: ");
}

/// The replicas apply one log. Each catches up when it accepts a write, and during the final reads.
#[story(seeds = 18, from = 1, native = true, catches = ["claims-more", "no-wait", "stays-behind"])]
async fn stale_replicas(stage: Stage) {
    use Consistency::*;
    let level = stage.setting(
        "level",
        [Sequential, Causal, ReadYourWrites, MonotonicReads, MonotonicWrites, WritesFollowReads],
    );
    let workload = if stage.bug() == Some("claims-more") { Workload::kv() } else { Workload::kv_at(level) };
    let (mut log, mut applied) = (Vec::new(), [0; 4]);
    serve(stage, workload, move |stage, server, op| {
        let applied = &mut applied[server as usize];
        match op {
            KvOp::Put { key, value } => {
                log.push((key, value));
                *applied = log.len() - usize::from(stage.bug() == Some("no-wait"));
                Ok(None)
            }
            KvOp::Get { key } => {
                if stage.world().now() > 30 * SECOND && stage.bug() != Some("stays-behind") {
                    *applied = log.len();
                }
                Ok(log[..*applied].iter().rfind(|(other, _)| *other == key).map(|(_, value)| value.clone()))
            }
        }
    })
    .await;
}

#[test]
fn a_weak_level_allows_stale_reads_and_no_more() {
    detects("stale_replicas", "claims-more", 1, "NOT LINEARIZABLE");
    detects("stale_replicas", "no-wait", 1, "FAILED: the history is not ");
    detects("stale_replicas", "stays-behind", 1, "had been acknowledged");
}

/// An operation is the amount that it adds to a counter.
#[story(seeds = 5, from = 1, native = true, catches = ["forgets", "no-check"])]
async fn own_check(stage: Stage) {
    let check = |history: &[Record<u64, u64>]| {
        let least: u64 = history.iter().filter(|it| it.reply.is_some()).map(|it| it.op).sum();
        let found = history.iter().filter(|it| it.is_final).filter_map(|it| it.reply).min().unwrap();
        if found >= least { Ok(()) } else { Err(format!("it is {found}")) }
    };
    let mut workload = Workload::custom(|draw| u64::from(!draw.is_read()), |amount| *amount == 0);
    if stage.bug() != Some("no-check") {
        workload = workload.checked_by("the counter has every amount", check);
    }
    let mut sum = 0;
    serve(stage, workload, move |stage, _, amount| {
        sum += amount;
        Ok(if stage.bug().is_some() && is_final(stage) { 0 } else { sum })
    })
    .await;
}

#[test]
fn an_own_check_gets_the_final_reads() {
    detects("own_check", "forgets", 1, "VIOLATED: the counter has every amount");
    detects("own_check", "no-check", 70, "needs `checked_by`");
}

/// Clients only write, and nothing but the replicas' states is checked.
#[story(seeds = 3, from = 1, native = true, catches = ["stays-behind", "allows-loss"])]
async fn only_convergence(stage: Stage) {
    let sum = std::rc::Rc::new(std::cell::Cell::new(0));
    let (stored, lags) = (sum.clone(), stage.bug() == Some("stays-behind"));
    let allowed = (stage.bug() == Some("allows-loss")).then_some(Anomaly::Lost);
    // A server copies the sum whenever it is connected to the first.
    let (world, copies) = (stage.world(), std::cell::RefCell::new([0; 3]));
    let state = async move |server: u64| {
        let copy = &mut copies.borrow_mut()[server as usize - 1];
        if !world.is_cut(world.id("n1").unwrap(), world.id(&format!("n{server}")).unwrap()) {
            *copy = stored.get();
        }
        Ok(*copy - u64::from(lags && server == 2))
    };
    let cluster = idle_servers(&stage).converges(state);
    let add = async move |_, amount| {
        sum.update(|sum| sum + amount);
        Ok(())
    };
    cluster.run(Workload::custom(|_| 1_u64, |_| false).allow(allowed), add).await;
}

#[test]
fn convergence_needs_no_model() {
    detects("only_convergence", "stays-behind", 2, "have the same state");
    detects("only_convergence", "allows-loss", 70, "has no anomaly `Lost`");
}

/// A counter without the hints that shorten a search.
#[derive(Clone)]
struct Sum;

impl Model for Sum {
    type State = u64;
    type Input = u64;
    type Output = u64;

    fn init(&self) -> u64 {
        0
    }

    fn step(&self, sum: &u64, amount: &u64, seen: Option<&u64>) -> Next<u64> {
        Next::when(*amount > 0 || seen.is_none_or(|seen| seen == sum), || sum + amount)
    }

    fn read_only(&self, amount: &u64, _: Option<&u64>) -> bool {
        *amount == 0
    }
}

#[story(seeds = 3, from = 1, native = true, catches = ["many-unknown"])]
async fn budget(stage: Stage) {
    let workload = Workload::new(Sum, |draw| if draw.is_read() { 0 } else { 2 * draw.unique() });
    let (workload, mut sum) = (workload.budget(10_000), 0);
    serve(stage, workload, move |stage, _, amount| {
        if stage.bug().is_some() && (SECOND..STORM).contains(&stage.world().now()) {
            return Err(OpError::Unknown);
        }
        sum += amount;
        Ok(sum + u64::from(stage.bug().is_some() && is_final(stage)))
    })
    .await;
}

#[test]
fn a_long_check_stops_and_says_how_to_shorten_it() {
    detects("budget", "many-unknown", 3, "implement `Model::key`");
}

#[test]
fn an_exported_history_keeps_its_verdict() {
    let folder = tempfile::tempdir().unwrap();
    for (story, bugs) in [
        ("store", "truncates long-scan"),
        ("logs", "skips loses-head stays-behind"),
        ("transactions", "no-conflicts forgets"),
        ("stale_replicas", "no-wait stays-behind"),
    ] {
        for flags in bugs.split(' ').map(|bug| format!(" --bug {bug}")).chain([String::new()]) {
            let expected = Some((!flags.is_empty()).into());
            let line = |seed| {
                format!("stormglass run story/cluster_workloads/{story} --history h --seed {seed}{flags}")
            };
            assert!(
                (1..20)
                    .any(|seed| run(folder.path(), &Vec::from_iter(line(seed).split(' '))).code == expected)
            );
            let mut check = std::process::Command::new(env!("CARGO_BIN_EXE_stormglass"));
            let checked = check.args(["check", "h"]).current_dir(&folder).output().unwrap();
            assert_eq!(checked.status.code(), expected, "{story}{flags}: {checked:?}");
        }
    }
}

/// With its bug, this store cannot delete a value that has been left alone for 100 operations.
#[story(seeds = 3, from = 1, native = true, catches = ["loses-tombstones"])]
async fn old_keys(stage: Stage) {
    let (mut data, mut used, mut count) = (BTreeMap::new(), BTreeMap::new(), 0);
    let has_bug = stage.bug().is_some();
    let perform = RefCell::new(move |op: StoreOp| {
        count += 1;
        let (StoreOp::Get { key } | StoreOp::Put { key, .. } | StoreOp::Delete { key }) = &op else {
            unreachable!("{op:?}")
        };
        let is_old = used.insert(key.clone(), count).is_some_and(|last| last + 100 < count);
        Ok(apply(&mut data, op, if is_old && has_bug { "no-delete" } else { "" }))
    });
    let cluster = idle_servers(&stage).weather(Weather::lasting(60 * SECOND, 60 * SECOND));
    cluster.run(Workload::store([Feature::Delete]), async move |_, op| perform.borrow_mut()(op)).await;
}

#[test]
fn old_keys_are_deleted_too() {
    detects("old_keys", "loses-tombstones", 1, "NOT LINEARIZABLE");
}
