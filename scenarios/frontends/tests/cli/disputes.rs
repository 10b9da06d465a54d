//! Tests of the reports of violated histories: their operations, and the trail of the disputed value.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use stormglass::checker::models::kv::Kv;
use stormglass::{Stage, Story};
use tempfile::TempDir;

use crate::Test;
use crate::shell::call;

pub(crate) const TESTS: &[Test] = &[
    ("disputes::every_check_names_its_operations", every_check_names_its_operations),
    ("disputes::the_trail_says_what_removed_a_copy", the_trail_says_what_removed_a_copy),
    ("disputes::a_power_loss_drops_an_unsynced_copy", a_power_loss_drops_an_unsynced_copy),
    ("disputes::hidden_bytes_are_not_counted", hidden_bytes_are_not_counted),
    ("disputes::lanes_have_the_injected_faults", lanes_have_the_injected_faults),
    ("disputes::restarts_of_adapters_are_folded", restarts_of_adapters_are_folded),
    ("disputes::long_values_show_their_difference", long_values_show_their_difference),
    ("disputes::a_rust_story_exports_its_history", a_rust_story_exports_its_history),
    ("disputes::campaigns_are_compared", campaigns_are_compared),
    ("disputes::the_trail_names_the_rename_of_an_open_file", the_trail_names_the_rename_of_an_open_file),
    (
        "disputes::the_trail_shows_the_step_that_made_a_duplicate",
        the_trail_shows_the_step_that_made_a_duplicate,
    ),
];

const CRASH: &str = "{ at = '2s', kind = 'crashes', nodes = ['db'], for = '900ms' }";
const SET: &str = "model = 'set'";

pub(crate) fn stories() -> Vec<Story> {
    let story = Story::new("told/exports", "A read is recent", |stage: Stage| async move {
        let history = stage.history(Kv::lab());
        history.put("x", "1", async {}).await;
        history.put("x", "", async {}).await;
        history.get("x", async { (stormglass::sim::rand::below(2) == 0).then_some("1") }).await;
    });
    vec![story]
}

fn store(how: &str, faults: &str, check: &str) -> Option<TempDir> {
    if !Path::new("/usr/bin/python3").exists() {
        println!("SKIPPED: Debian's python3 is not installed");
        return None;
    }
    let toml = format!(
        "deadline = '20s'\n[[node]]\nname = 'db'\nrun = ['/usr/bin/python3', '-S', 'c.sh', '{how}']\n\
         ready = 'listening'\nleader = 'listening'\n\
         [[client]]\nname = 'c'\ncount = 2\nadapter = ['/usr/bin/python3', '-S', 'c.sh']\n\
         [faults]\nsequence = [{faults}]\nrecovery = '1s'\n[workload]\nsteady = true\nvalues = 'distinctive'\n[check]\n{check}"
    );
    crate::executables::story(&toml, include_str!("disputes.py"))
}

fn edit(folder: &TempDir, from: &str, to: &str) {
    let path = folder.path().join("s.toml");
    fs::write(&path, fs::read_to_string(&path).unwrap().replace(from, to)).unwrap();
}

fn page(folder: &TempDir, name: &str) -> Value {
    let html = fs::read_to_string(folder.path().join(name)).unwrap();
    assert!(!html.contains("<img"));
    serde_json::from_str(html.split_once("id=\"data\">").unwrap().1.split_once("</script>").unwrap().0)
        .unwrap()
}

fn bars(page: &Value, look: &str) -> Vec<Value> {
    page["cluster"]["bars"].as_array().unwrap().iter().filter(|bar| bar["look"] == look).cloned().collect()
}

fn every_check_names_its_operations() {
    for check in [
        SET,
        "workload = 'set'",
        "model = 'set'\nlevel = 'convergence'",
        "model = 'append-list'\nlevel = 'sequential'",
        "model = 'list-append'\nlevel = 'strict-serializable'",
        "model = 'list-append'\nlevel = 'read-committed'",
    ] {
        let Some(folder) = store("truncates", CRASH, check) else { return };
        let ran = call(folder.path(), "run s.toml --seed 1 --html p.html").code(1);
        let page = page(&folder, "p.html");
        let value =
            page["cluster"]["trails"][0]["value"].as_str().unwrap_or_else(|| panic!("{check}: {}", ran.out));
        let rows = ran.out.replace("\n        ", " ");
        let write = rows.lines().find(|line| line.contains("by db, the latest leader; 1 durable copy"));
        assert!(write.is_some_and(|line| line.contains(value)), "{check}: {}", ran.out);
        ran.stdout(&format!("without {value} (answered ")).stdout("db] crashes for 900 ms");
        assert!(!bars(&page, "contradicts").is_empty() && bars(&page, "missing").len() > 1, "{check}");
    }
}

fn the_trail_says_what_removed_a_copy() {
    for how in ["truncates", "deletes", "replaces", "overwrites"] {
        let Some(folder) = store(how, CRASH, SET) else { return };
        let ran = call(folder.path(), "run s.toml --seed 1")
            .code(1)
            .stdout("db] receives v")
            .stdout(" to log; syncs log");
        let ran =
            ran.stdout(&format!("db] {how} ")).stdout("no other file there; logs: WARN discards <img src=x>");
        assert!(!ran.out.contains('\x1b'));
    }
}

fn a_power_loss_drops_an_unsynced_copy() {
    let Some(folder) = store("skips-syncs", &CRASH.replace("crashes", "power-losses"), SET) else { return };
    let run = |seed| {
        call(folder.path(), &format!("replay s.toml:{seed}"))
            .stdout("no durable copy found; not yet durable on db")
    };
    assert!((1..20).map(run).any(|ran| ran.out.contains("db] the power loss drops the unsynced v")));
}

fn hidden_bytes_are_not_counted() {
    let Some(folder) = store("encrypts", CRASH, SET) else { return };
    let ran = call(folder.path(), "run s.toml --seed 1").code(1).stdout("was found in no file: it may be");
    assert!(!ran.out.contains("durable"), "{}", ran.out);
    edit(&folder, "distinctive", "small");
    let ran = call(folder.path(), "run s.toml --seed 1").stdout("values = \"distinctive\" in [workload]");
    assert!(!ran.out.contains("found in") && !ran.out.contains("receives"), "{}", ran.out);
}

fn lanes_have_the_injected_faults() {
    let faults = "{ at = '1s', kind = 'partitions', nodes = ['db'], from = ['c1', 'c2'], for = '400ms' }, \
                  { at = '1200ms', kind = 'partitions', nodes = ['c1'], from = ['db', 'c2'], for = '500ms' }, \
                  { at = '3s', kind = 'stalls', nodes = ['db'], for = '300ms' }";
    let Some(folder) = store("truncates", faults, SET) else { return };
    call(folder.path(), "run s.toml --seed 1 --html p.html");
    let page = page(&folder, "p.html");
    let millis = |bar: &Value| (bar["until"].as_u64().unwrap() - bar["from"].as_u64().unwrap()) / 1_000_000;
    let drawn = Vec::from_iter(bars(&page, "fault").iter().map(|bar| json!([bar["label"], millis(bar)])));
    assert_eq!(
        json!(drawn),
        json!([["cut off from c1 and c2", 400], ["cut off from db and c2", 500], ["stalled disk", 300]])
    );
    assert_eq!(bars(&page, "leader").len(), 1);
}

fn restarts_of_adapters_are_folded() {
    let Some(folder) = store("hangs", CRASH, SET) else { return };
    let ran = call(folder.path(), "run s.toml --seed 1 --html p.html").stdout("db] crashes for 900 ms");
    let page = page(&folder, "p.html");
    let exits = Vec::from_iter(
        page["runs"][0]["steps"].as_array().unwrap().iter().filter(|it| it["text"] == "c1 exits"),
    );
    assert!(
        exits.len() > 2 && exits.iter().all(|it| it["score"].as_f64() < Some(1.0)),
        "{exits:?} {}",
        ran.out
    );
}

fn long_values_show_their_difference() {
    let folder = tempfile::tempdir().unwrap();
    let check = |operations: Vec<Value>, options: &str| {
        let line = |(mut line, at): (Value, u64)| {
            (line["client"], line["call"], line["return"]) = (0.into(), at.into(), (at + 1).into());
            format!("{line}\n")
        };
        fs::write(
            folder.path().join("h"),
            String::from_iter(operations.into_iter().zip((0..).step_by(2)).map(line)),
        )
        .unwrap();
        call(folder.path(), &format!("check h --model {options}")).code(1)
    };
    let text = |middle| format!("{0}{middle}{0}", "abc".repeat(20));
    let operations =
        vec![json!({"op": "put", "value": text("OLD")}), json!({"op": "get", "output": text("NEW")})];
    check(operations, "kv").stdout("abcNEWabc").stdout("abcOLDabc");
    let lists = [0, 120].map(|without| Vec::from_iter((100..140).filter(|it| *it != without)));
    let steps =
        (100..140).map(|it| json!(["append", 0, it])).chain(lists.iter().map(|it| json!(["r", 0, it])));
    check(steps.map(|it| json!({"type": "ok", "txn": [it]})).collect(), "list-append --level read-committed")
        .stdout("119 120 121")
        .stdout("119 121 122");
    let appends = (100..140).map(|it| json!({"op": "append", "value": it}));
    let read = json!({"op": "read", "output": Vec::from_iter((100..120).chain([777]).chain(120..140))});
    check(appends.chain([read]).collect(), "append-list").stdout("119 777 120");
}

fn a_rust_story_exports_its_history() {
    let folder = tempfile::tempdir().unwrap();
    let run = |seed| {
        let code = call(folder.path(), &format!("run told/exports --seed {seed} --history h")).code.unwrap();
        let file = fs::read_to_string(folder.path().join("h")).unwrap();
        let arguments = file.lines().find_map(|line| line.strip_prefix("# stormglass check FILE")).unwrap();
        call(folder.path(), &format!("check h{arguments}")).code(code).stdout("3 operations");
        code
    };
    assert!([0, 1].iter().all(|code| (0..30).any(|seed| run(seed) == *code)));
}

fn campaigns_are_compared() {
    let Some(folder) = store("truncates", CRASH, SET) else { return };
    let fuzz = |options: &str| call(folder.path(), &format!("fuzz s.toml --from 1 --seeds 1 -j1 {options}"));
    fuzz("--compare s.toml").code(64).stderr("not a result");
    fuzz("--json failed.json").code(1);
    edit(&folder, "crashes", "pauses");
    let held = fuzz("--json held.json --compare failed.json --markdown m.md --html held -v")
        .code(0)
        .stdout("no longer seen: ");
    let story = &page(&folder, "held/index.html")["stories"][0];
    assert_eq!(
        (&story["gone"][0]["status"], &story["faults"]),
        (&json!("no longer seen"), &json!({"pause": 1}))
    );
    let markdown = fs::read_to_string(folder.path().join("m.md")).unwrap();
    for line in story["coverage"].as_array().unwrap().iter().chain([&story["gone"][0]["facts"][0]]) {
        assert!([&held.out, &markdown].iter().all(|text| text.contains(line.as_str().unwrap())), "{line}");
    }
    fs::remove_file(folder.path().join("s.toml")).unwrap();
    call(folder.path(), "merge failed.json --compare failed.json")
        .code(1)
        .stdout("ongoing: earlier in 1 of 1 run");
    let merged = call(folder.path(), "merge failed.json --compare held.json --html merged")
        .stdout("new: in none of the 1 earlier runs");
    assert!(
        merged.err.contains("has no HTML report") && !merged.err.contains("ends its process"),
        "{}",
        merged.err
    );
    assert_eq!(page(&folder, "merged/index.html")["stories"][0]["failures"][0]["status"], "new");
}

fn the_trail_names_the_rename_of_an_open_file() {
    let Some(folder) = store("unlinks", CRASH, SET) else { return };
    let ran = call(folder.path(), "run s.toml --seed 1")
        .code(1)
        .stdout("db] replaces log by a rename, but keeps the old file open")
        .stdout("is lost with the unlinked log")
        .stdout("debug s.toml:1 --node db --at ");
    assert!(!ran.out.contains("directory entry"), "{}", ran.out);
}

fn the_trail_shows_the_step_that_made_a_duplicate() {
    let Some(folder) = store("repeats", &CRASH.replace("crashes", "pauses"), "model = 'append-list'") else {
        return;
    };
    call(folder.path(), "run s.toml --seed 1").code(1).stdout(" to log a second time");
}
