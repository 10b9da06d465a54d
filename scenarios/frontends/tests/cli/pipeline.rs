//! One scripted server gets the same failures and notes in Rust, behind an adapter, in a recording and in the exports.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, from_value, json};
use stormglass_harness::checker::transactions::Level;
use stormglass_harness::cluster::{
    Anomaly, Consistency, Feature, KvOp, ListOp, LogOp, Message, OpError, ScanRule, StoreOp, StoreReply,
    TxnOp, Workload,
};
use stormglass_harness::internal::{RunResult, hash_text};
use stormglass_harness::{Stage, Story, Weather};

use crate::Test;
use crate::executables::story;
use crate::shell::{Finished, call};

pub(crate) const TESTS: &[Test] = &[
    ("pipeline::all_routes_agree", all_routes_agree),
    ("pipeline::record_refuses_to_clear", record_refuses_to_clear),
];

/// The variable that makes this program an adapter. It names the server's bug.
pub(crate) const AS_ADAPTER: &str = "SCRIPTED_SERVER";

/// Each row has a workload, a bug, and the end of the failure's signature or `+` and an anomaly that is allowed.
const TABLE: [&str; 23] = [
    "kv,none,",
    "kv,forgets,lost",
    "store,none,",
    "store,doubles,misordered",
    "store,corrupts,never_written",
    "store,forgets,lost",
    "store,reverses,ascending_order",
    "list,none,",
    "list,doubles,misordered",
    "list,forgets,lost",
    "weak,none,",
    "weak,forgets,lost",
    "weak,forgets,+lost",
    "txn,none,",
    "txn,doubles,duplicate-elements",
    "logs,none,",
    "logs,skips,poll-skip",
    "logs,skips,+poll-skip",
    "logs,repeats,nonmonotonic-poll",
    "logs,doubles,duplicated",
    "logs,refuses,aborted-read",
    "logs,refuses,+aborted-read",
    "logs,pages,",
];

struct Row {
    workload: &'static str,
    bug: &'static str,
    failure: Option<String>,
    allowed: Option<Anomaly>,
}

impl Row {
    fn of(row: &str) -> Row {
        let columns = Vec::from_iter(TABLE.iter().find(|it| **it == row).unwrap().split(','));
        let allowed = [Anomaly::Lost, Anomaly::PollSkip, Anomaly::AbortedRead]
            .into_iter()
            .find(|it| columns[2] == format!("+{it}"));
        let failure = Some(columns[2].replace('_', " ")).filter(|it| !it.is_empty() && allowed.is_none());
        Row { workload: columns[0], bug: columns[1], failure, allowed }
    }
}

#[derive(Default)]
struct Server {
    bug: String,
    /// What was written to each key since its latest put.
    data: BTreeMap<u64, Vec<Value>>,
    /// The logs whose latest poll was empty.
    caught_up: BTreeSet<u64>,
}

impl Server {
    fn add(&mut self, key: u64, value: &Value, is_put: bool) {
        let parts = self.data.entry(key).or_default();
        parts.retain(|_| !is_put);
        match &*self.bug {
            "forgets" => {}
            "corrupts" => parts.push("garbage".into()),
            "doubles" if !is_put => parts.extend([value.clone(), value.clone()]),
            _ => parts.push(value.clone()),
        }
    }

    fn text(&self, key: u64) -> Option<String> {
        self.data
            .get(&key)?
            .iter()
            .map(|it| it.to_string().replace('"', ""))
            .reduce(|text, next| text + &next)
    }

    fn reply(&mut self, request: &Value) -> Value {
        let [key, from, to, offset] =
            ["key", "from", "to", "offset"].map(|it| request[it].as_u64().unwrap_or(0));
        let stored = self.data.get(&key).cloned().unwrap_or_default();
        let output = match request["op"].as_str().unwrap() {
            "get" => json!(self.text(key)),
            "read" => json!(stored),
            "scan" => {
                let found = (from..to).filter_map(|key| Some(json!([key, self.text(key)?])));
                if self.bug == "reverses" { found.rev().collect() } else { found.collect() }
            }
            "poll" => {
                let has_news = stored.len() as u64 > offset;
                let has_waited = self.caught_up.remove(&key) && offset > 0 && has_news;
                self.caught_up.extend((!has_news).then_some(key));
                let first = offset + u64::from(has_waited && self.bug == "skips")
                    - u64::from(has_waited && self.bug == "repeats");
                let limit = if self.bug == "pages" { 2 } else { usize::MAX };
                (0..).zip(stored).skip(first as usize).take(limit).map(|pair| json!(pair)).collect()
            }
            "txn" => {
                let mut txn = request["txn"].clone();
                for part in txn.as_array_mut().unwrap() {
                    match part[1].as_u64().unwrap() {
                        key if part[0] == "r" => part[2] = json!(self.data.entry(key).or_default()),
                        key => self.add(key, &part[2], false),
                    }
                }
                txn
            }
            write => {
                self.add(key, &request["value"], write == "put");
                match write {
                    "send" if self.bug == "refuses" && stored.len() == 2 => return json!({"type": "fail"}),
                    "send" => json!(stored.len()),
                    _ => return json!({}),
                }
            }
        };
        json!({"output": output})
    }
}

pub(crate) fn serve(bug: String) {
    let mut server = Server { bug, ..Server::default() };
    for line in std::io::stdin().lines() {
        println!("{}", server.reply(&serde_json::from_str(&line.unwrap()).unwrap()));
    }
}

pub(crate) fn stories() -> Vec<Story> {
    vec![Story::new("pipeline/rust", "a scripted server", in_rust).catches(TABLE)]
}

async fn drive<Op: Clone + 'static, Reply: 'static>(
    stage: Stage,
    row: Row,
    workload: Workload<Op, Reply>,
    encode: fn(&Op) -> Value,
    decode: fn(Op, Value) -> Reply,
) {
    let server = RefCell::new(Server { bug: row.bug.into(), ..Server::default() });
    let perform = async move |_, op| {
        let reply = server.borrow_mut().reply(&encode(&op));
        if reply["type"] == "fail" { Err(OpError::Refused) } else { Ok(decode(op, reply["output"].clone())) }
    };
    let storm = Duration::from_secs(40);
    let cluster = stage.cluster().nodes("n", 1, |_| std::future::pending::<()>()).clients(1);
    cluster.weather(Weather::lasting(storm, storm)).run(workload.allow(row.allowed), perform).await;
}

fn number(key: &str) -> u64 {
    key[1..].parse().unwrap()
}

async fn in_rust(stage: Stage) {
    let row = Row::of(stage.bug().unwrap_or(TABLE[0]));
    match row.workload {
        "kv" | "weak" => {
            let workload = if row.workload == "kv" {
                Workload::kv()
            } else {
                Workload::kv_at(Consistency::MonotonicReads)
            };
            let encode = |op: &KvOp| match op {
                KvOp::Get { key } => json!({"op": "get", "key": number(key)}),
                KvOp::Put { key, value } => json!({"op": "put", "key": number(key), "value": value}),
            };
            drive(stage, row, workload, encode, |_, output| from_value(output).unwrap()).await;
        }
        "list" => {
            let encode = |op: &ListOp| match op {
                ListOp::Read => json!({"op": "read"}),
                ListOp::Append { element } => json!({"op": "append", "value": element}),
            };
            drive(stage, row, Workload::list(), encode, |_, output| from_value(output).unwrap_or_default())
                .await;
        }
        "store" => {
            let encode = |op: &StoreOp| match op {
                StoreOp::Get { key } => json!({"op": "get", "key": number(key)}),
                StoreOp::Put { key, value } => json!({"op": "put", "key": number(key), "value": value}),
                StoreOp::Append { key, value } => json!({"op": "append", "key": number(key), "value": value}),
                StoreOp::Scan { from, to } => json!({"op": "scan", "from": number(from), "to": number(to)}),
                other => unreachable!("{other:?}"),
            };
            let decode = |_, output: Value| match from_value::<Vec<(u64, String)>>(output.clone()) {
                Ok(found) => StoreReply::Entries(
                    found.into_iter().map(|(key, text)| (format!("k{key:06}"), text)).collect(),
                ),
                Err(_) => StoreReply::Value(from_value(output).unwrap()),
            };
            let workload =
                Workload::store([Feature::Append, Feature::Scan]).scans([ScanRule::Atomic, ScanRule::Sorted]);
            drive(stage, row, workload, encode, decode).await;
        }
        "txn" => {
            let encode = |txn: &Vec<TxnOp>| {
                let parts = txn.iter().map(|part| match part {
                    TxnOp::Read { key } => json!(["r", number(key), null]),
                    TxnOp::Append { key, element } => json!(["append", number(key), element]),
                });
                json!({"op": "txn", "txn": Vec::from_iter(parts)})
            };
            let decode = |_, txn: Value| {
                txn.as_array().unwrap().iter().filter_map(|it| from_value(it[2].clone()).ok()).collect()
            };
            drive(stage, row, Workload::transactions(Level::ReadCommitted), encode, decode).await;
        }
        _ => {
            let encode = |op: &LogOp| match op {
                LogOp::Send { key, value } => json!({"op": "send", "key": key, "value": value}),
                LogOp::Poll { key, offset } => json!({"op": "poll", "key": key, "offset": offset}),
            };
            let decode = |op, output: Value| match op {
                LogOp::Send { value, .. } => vec![Message { offset: output.as_u64().unwrap(), value }],
                LogOp::Poll { .. } => from_value(output).unwrap(),
            };
            drive(stage, row, Workload::logs(), encode, decode).await;
        }
    }
}

fn story_file(row: &Row, rate: u32) -> String {
    let check = match row.workload {
        "kv" => "model = 'kv'",
        "weak" => "model = 'kv'\nlevel = 'monotonic-reads'",
        "list" => "model = 'list'",
        "store" => "model = 'kv'\nscans = ['atomic', 'sorted']\n[workload]\nsupports = ['append', 'scan']",
        "txn" => "model = 'list-append'\nlevel = 'read-committed'",
        _ => "workload = 'kafka'",
    };
    let allow = Vec::from_iter(row.allowed.map(Anomaly::name));
    let (program, bug) = (std::env::current_exe().unwrap(), row.bug);
    format!(
        "[[client]]\nname = 'c'\nrate = {rate}\nadapter = [{program:?}, 'db']\nenv.{AS_ADAPTER} = '{bug}'\n[check]\nallow = {allow:?}\n{check}"
    )
}

/// What a route has reported.
#[derive(Debug, PartialEq)]
struct Reported {
    code: Option<i32>,
    ids: BTreeSet<String>,
    allowed: BTreeSet<String>,
}

impl Reported {
    /// Reads the JSON of a run, or that of a file's check.
    fn of(finished: &Finished) -> Reported {
        let json: Value = serde_json::from_str(&finished.out).expect(&finished.err);
        let run = from_value::<RunResult>(json.clone());
        let of_run = run.iter().flat_map(|run| &run.failures).map(|it| it.id());
        let signatures = json[0]["signatures"].as_array().into_iter().flatten();
        let of_file = signatures.map(|it| format!("{:.10}", hash_text(it.as_str().unwrap().as_bytes())));
        let notes =
            ["allowed anomaly `", "\"allowed, "].into_iter().flat_map(|it| finished.out.split(it).skip(1));
        let allowed = notes.map(|note| note.split(['`', ':']).next().unwrap().to_owned());
        Reported { code: finished.code, ids: of_run.chain(of_file).collect(), allowed: allowed.collect() }
    }
}

/// Returns the first attempt that triggers the bug of a row, and checks that its file `h` says the same.
fn triggered(folder: &Path, row: &Row, command: &dyn Fn(u32) -> String) -> Reported {
    let attempt = |nth| {
        _ = std::fs::remove_file(folder.join("h"));
        call(folder, &command(nth))
    };
    let is_correct = row.failure.is_none() && row.allowed.is_none();
    let finished = (1..20)
        .map(attempt)
        .find(|it| is_correct || it.code != Some(0) || !Reported::of(it).allowed.is_empty());
    let reported = Reported::of(
        &finished
            .unwrap_or_else(|| panic!("`{}` never shows {}", command(1), row.bug))
            .code(row.failure.is_some().into()),
    );
    let checked = call(folder, "check h --json");
    assert_eq!(Reported::of(&checked), reported, "{}: {}", command(1), checked.out);
    row.failure.as_ref().map(|signature| checked.stdout(&format!("{signature}\"")));
    assert!(reported.allowed.iter().eq(row.allowed.map(Anomaly::name)), "{reported:?}");
    reported
}

const RECORD: &str =
    "record r.toml --node db=unused --time 300ms --recovery 0s --final-timeout 100ms --out h --json";

fn all_routes_agree() {
    for name in TABLE {
        let row = Row::of(name);
        let Some(folder) = story(&story_file(&row, 20), "") else { return };
        std::fs::write(folder.path().join("r.toml"), story_file(&row, 1000)).unwrap();
        let run = |story: &str| {
            triggered(folder.path(), &row, &|seed| format!("run {story} --seed {seed} --history h --json"))
        };
        let in_rust = run(&format!("pipeline/rust --bug {name}"));
        let export = std::fs::read_to_string(folder.path().join("h")).unwrap();
        assert!(export.contains(r#""final_reads":{"c1":["#), "{name}");
        assert_eq!(export.contains(r#""final_from":"#), matches!(row.workload, "kv" | "list"), "{name}");
        assert_eq!(in_rust.ids.len(), usize::from(row.failure.is_some()), "{name}");
        assert_eq!(run("s.toml"), in_rust, "{name}");
        assert_eq!(triggered(folder.path(), &row, &|_| RECORD.to_owned()), in_rust, "{name}");
    }
}

fn record_refuses_to_clear() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(
        folder.path().join("r.toml"),
        story_file(&Row::of("store,none,"), 1).replace("'append'", "'clear'"),
    )
    .unwrap();
    call(folder.path(), RECORD).code(64).stderr("does not run `clear`");
}
