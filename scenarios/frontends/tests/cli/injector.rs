//! Tests the limits of random faults, groups of replicas, and the replay of findings from their scripts.

use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::Test;
use crate::executables::{run, story};
use crate::phases::SET;
use crate::shell::call;

pub(crate) const TESTS: &[Test] = &[
    ("injector::stored_steps_and_scripts_are_followed", stored_steps_and_scripts_are_followed),
    ("injector::a_finding_replays_under_other_weights", a_finding_replays_under_other_weights),
    ("injector::a_printed_sequence_gives_the_same_faults", a_printed_sequence_gives_the_same_faults),
    (
        "injector::an_old_finding_of_unchanged_programs_is_not_fixed",
        an_old_finding_of_unchanged_programs_is_not_fixed,
    ),
    ("injector::replicas_may_have_their_own_tables", replicas_may_have_their_own_tables),
    ("injector::a_server_is_down_until_it_is_ready", a_server_is_down_until_it_is_ready),
    ("injector::a_strategy_that_cannot_apply_says_so", a_strategy_that_cannot_apply_says_so),
    ("injector::a_long_storm_has_more_faults", a_long_storm_has_more_faults),
    ("injector::some_seeds_read_the_clock_slowly", some_seeds_read_the_clock_slowly),
];

const NODES: &str = "[[node]]\nname = 'db'\ncount = 3\nrun = ['sh', 'c.sh']\n";
const IDLE: &str = "exec sleep 9999";
const FAILING_AUDIT: &str = "[[client]]\nname = 'audit'\nphase = 'final'\nrun = ['false']\n";

fn json(folder: &Path, line: &str) -> Value {
    let ran = call(folder, &format!("{line} --json"));
    serde_json::from_str(&ran.out).expect(&ran.err)
}

/// Saves the finding of a seed as `f.json`, after `edit` has changed it.
fn save(folder: &Path, options: &str, edit: impl FnOnce(&mut Value)) -> Value {
    let found = call(folder, &format!("fuzz s.toml --seeds 1 -j1 {options}")).code(1);
    let path = found.out.split("saved as ").nth(1).unwrap().lines().next().unwrap();
    let mut finding: Value = serde_json::from_slice(&fs::read(folder.join(path)).unwrap()).unwrap();
    edit(&mut finding);
    fs::write(folder.join("f.json"), finding.to_string()).unwrap();
    finding
}

fn a_finding_replays_under_other_weights() {
    let toml = format!("{NODES}leader = 'b'\nready = 'c'\n{FAILING_AUDIT}[faults]\nstorm = '2s'");
    let script = format!("for word in a b c; do echo $word; echo >$word; done; {IDLE}");
    let Some(folder) = story(&toml, &script) else { return };
    for (seed, strategy) in
        ["walk", "episodes", "events", "elections", "rotation", "catch-up"].iter().enumerate()
    {
        let reweigh = |it: &mut Value| it["expected"]["rules"]["strategy"] = "episodes=500".into();
        let finding = save(folder.path(), &format!("--from {seed} --strategy {strategy}"), reweigh);
        assert_eq!(finding["expected"]["scripts"][0]["strategies"][0], *strategy);
        assert_eq!(
            json(folder.path(), "replay f.json")["digest"],
            finding["expected"]["digest"],
            "{strategy}"
        );
    }
}

fn a_printed_sequence_gives_the_same_faults() {
    let sequence = "sequence = [\n\
        { at = '1s', kind = 'partitions', nodes = ['db1', 'db2'], one-way = true, for = '2s' },\n\
        { at = '2s', kind = 'slow-nodes', nodes = ['db3'], for = '1s' },\n\
        { at = '2s', kind = 'write-errors', nodes = ['db1'], variant = '1', for = '1s' }]";
    let toml = |sequence: &str| format!("{NODES}{FAILING_AUDIT}[faults]\n{sequence}");
    let Some(folder) = story(&toml(sequence), IDLE) else { return };
    let faults =
        |seed| json(folder.path(), &format!("run s.toml --seed {seed} --schedule random"))["faults"].take();
    let first = faults(1);
    assert!(first[0]["one_way"] == true && first != faults(2), "{first}");
    let printed = call(folder.path(), "shrink s.toml:1 --schedule random --budget 1 --sequence").out;
    fs::write(folder.path().join("s.toml"), toml(&printed[printed.find("\n#").unwrap()..])).unwrap();
    assert_eq!(faults(2), first);
}

fn an_old_finding_of_unchanged_programs_is_not_fixed() {
    let toml = format!("{NODES}[faults]\nkinds = ['crashes']\nstorm = '1s'");
    let Some(folder) = story(&toml, IDLE) else { return };
    // The failure is made up, like one that today's planners do not reach.
    let mut run = json(folder.path(), "run s.toml --seed 1");
    run["verdict"] = "safety_violated".into();
    run["fall"] = serde_json::json!({"oracle": "always", "claim": "it works", "witness": ""});
    let finding = serde_json::json!({"format": 5, "stormglass": "0.2.1", "story": "s.toml", "seed": 1, "expected": run});
    fs::write(folder.path().join("f.json"), finding.to_string()).unwrap();
    call(folder.path(), "replay f.json --tries 2").code(3).stdout("have not changed since the failure");
    call(folder.path(), "replay f.json --tries 0").code(3).stderr("its programs are unchanged");
}

fn replicas_may_have_their_own_tables() {
    let rest = "[[client]]\nname = 'c'\nadapter = ['sh', 'c.sh']\n[check]\nworkload = 'set'\nprogress = '3s'\nstrict = false\n\
                [faults]\nsequence = [{ at = '0s', kind = 'crashes', nodes = ['db1'], for = '8s' }]";
    let stuck = format!("[ $(date +%S) -ge 8 ] || exit\n{SET}");
    let table = |name: &str| format!("[[node]]\nname = '{name}'\nrun = ['sleep', '999']\n");
    let with =
        |top: &str, names: [&str; 3]| run(&format!("{top}\n{}{rest}", names.map(table).concat()), &stuck);
    let Some(numbered) = with("", ["db1", "db2", "db3"]) else { return };
    numbered.code(0).stdout("these look like replicas").stdout("set `replicas = []`");
    let tables = ["db1", "db2", "db3"].map(table).concat();
    run(&(tables + &rest.replace("strict = false", "")), &stuck)
        .unwrap()
        .code(2)
        .stdout("db2, db3 have been up");
    with("", ["db1", "x", "y"]).unwrap().stdout("one of db1, x, y has a fault");
    with("replicas = [['db1', 'x', 'y']]", ["db1", "x", "y"]).unwrap().code(2).stdout("x, y have been up");
    assert!(!with("replicas = []", ["db1", "db2", "db3"]).unwrap().out.contains("have been up"));
    with("replicas = [['x', 'y'], ['x']]", ["db1", "x", "y"]).unwrap().code(64).stderr("`x` is in two lists");
}

fn a_server_is_down_until_it_is_ready() {
    let toml = format!("{NODES}ready = 'ready'\n[faults]\nkinds = ['crashes']");
    let Some(folder) = story(&toml, &format!("sleep 1; echo ready; {IDLE}")) else { return };
    let time = |fault: &Value, key: &str| fault[key].as_u64().unwrap();
    let mut gaps = Vec::new();
    for seed in 1..=3 {
        let run = json(folder.path(), &format!("run s.toml --seed {seed} --strategy walk --schedule random"));
        let changes =
            run["faults"].as_array().unwrap().windows(2).filter(|it| it[0]["nodes"] != it[1]["nodes"]);
        gaps.extend(
            changes.map(|it| time(&it[1], "at_ns") - time(&it[0], "at_ns") - time(&it[0], "lasts_ns")),
        );
    }
    assert!(gaps.iter().min() >= Some(&1_000_000_000), "{gaps:?}");
}

fn a_strategy_that_cannot_apply_says_so() {
    let toml = format!("{}[faults]\nkinds = ['crashes']", NODES.replace("count = 3", ""));
    let Some(folder) = story(&toml, IDLE) else { return };
    call(folder.path(), "run s.toml --seed 1 --strategy rotation").stdout("`rotation` needs three servers");
    let tested = json(folder.path(), "run s.toml --seed 1 --strategy walk")["tested"].take();
    assert!(tested["strategies"]["walk"] == 1 && tested["faults"]["crash"].as_u64() > Some(2), "{tested}");
}

fn a_long_storm_has_more_faults() {
    let pauses = |storm: &str| {
        let folder = story(&format!("{NODES}[faults]\nkinds = ['pauses']\nstorm = '{storm}'"), IDLE)?;
        json(folder.path(), "fuzz s.toml --from 0 --seeds 8 -j1")["stories"][0]["tested"]["faults"]["pause"]
            .as_u64()
    };
    let Some(short) = pauses("10s") else { return };
    assert!(pauses("1000s") > Some(3 * short));
}

fn some_seeds_read_the_clock_slowly() {
    let script = "a=${EPOCHREALTIME/./} b=$EPOCHREALTIME c=${EPOCHREALTIME/./}; ((c - a < 2))";
    let Some(folder) = story("[[client]]\nname = 'c'\nrun = ['bash', 'c.sh']", script) else { return };
    let result = json(folder.path(), "fuzz s.toml --from 0 --seeds 16 -j1");
    assert!((2..14).contains(&result["stories"][0]["safety_violated"].as_u64().unwrap()), "{result}");
}

fn stored_steps_and_scripts_are_followed() {
    let Some(folder) = story(&format!("{NODES}{FAILING_AUDIT}[faults]\nstorm = '1s'"), IDLE) else { return };
    let times = |run: &Value| {
        let steps = run["steps"].as_array().unwrap().iter();
        Vec::from_iter(steps.map(|it| ["kind", "at_ns", "end_ns", "targets"].map(|key| it[key].clone())))
    };
    for sample in [include_str!("samples/format-6-steps.json"), include_str!("samples/format-7.json")] {
        fs::write(folder.path().join("f.json"), sample).unwrap();
        let stored: Value = serde_json::from_str(sample).unwrap();
        assert_eq!(times(&json(folder.path(), "replay f.json")), times(&stored["expected"]));
    }
}
