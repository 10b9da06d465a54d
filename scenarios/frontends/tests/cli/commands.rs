//! Output and exit codes of each command, for runs that end normally.

use serde_json::{Value, json};

use crate::Test;
use crate::shell::{alone, call, command};

pub(crate) const TESTS: &[Test] = &[
    ("invalid_arguments_are_64_and_say_what_to_do", usage),
    ("help_and_version_are_0", help),
    ("list_names_claims_and_bugs", list),
    ("run_reports_each_kind_of_failure", run),
    ("output_files_can_be_stdout", stdout_files),
    ("a_failure_has_its_evidence_and_the_next_commands", failure_text),
    ("every_command_takes_every_name_of_a_run", names_of_a_run),
    ("a_wrong_guess_prints_a_command_that_works", guesses),
    ("all_help_fits_100_columns", help_width),
    ("bugs_gives_the_same_result_with_any_number_of_processes", bugs),
    ("a_reported_harmless_variant_is_1", harmless),
    ("a_missed_bug_is_1", missed),
    ("determinism_finds_runs_that_depend_on_the_process", determinism),
    ("determinism_compares_builds", builds),
    ("a_closed_stdout_is_141_without_a_panic", closed_stdout),
    ("a_run_without_a_seed_prints_the_chosen_one", fresh_seed),
];

fn usage() {
    for (line, words) in [
        ("run rough/hold-s", "did you mean `rough/holds`?"),
        ("run nothing", "no story is called `nothing`"),
        ("run rough --seed 1", " stories; choose one, such as rough/"),
        ("run rough/holds --seed x", "'x' is not a seed"),
        ("run rough/bites --bug bites-oft", "did you mean `bites-often`?"),
        ("fuzz rough/holds --seeds -3", "unexpected argument '-3'"),
        ("fuzz rough/holds --time 3parsec", "'3parsec' is not a duration"),
        ("fuzz rough/holds --shard 3/2 --from 0", "'3/2' is not a part"),
        ("fuzz rough/holds --shard 1/2", "--from"),
        ("bugs rough/holds", "has a planted bug"),
        (
            "run lock/two_nodes --bug bites-often",
            "`bites-often` is a bug of rough: it cannot be planted in stories of lock",
        ),
        ("replay rough/holds", "rough replay rough/holds --seed 1"),
        ("run rough/holds:7 --seed 8", "the seed is given twice, as 7 and as 8"),
        ("replay --seed 42", "rough replay STORY --seed 42"),
        ("replay 42", "rough replay STORY:42"),
        ("replay gone.json", "gone.json: No such file"),
        ("replay gone.json --seed 1", "has its own seed"),
        ("replay rough/holds:12x", "'12x' is not a seed"),
        ("replay rough/held:1", "did you mean `rough/holds`?"),
        ("squeeze rough/holds:1", "unrecognized subcommand"),
        ("", "Usage:"),
    ] {
        alone(line).code(64).stderr(words);
    }
}

fn help() {
    let said = alone("--help")
        .code(0)
        .stdout("Test the tests:\n  determinism")
        .stdout("Examples:")
        .stdout("Exit codes");
    assert!(!said.out.contains("worker"), "`worker` is an internal command:\n{}", said.out);
    alone("--version").code(0).stdout(env!("CARGO_PKG_VERSION"));
    alone("fuzz --help").code(0).stdout("--shard");
}

fn list() {
    alone("list")
        .code(0)
        .stdout("rough/bites\n  The bug is caught by a claim\n  catches: bites-often, bites-rarely\n");
    let said = alone("list rough/vac --json").code(0);
    let list: serde_json::Value = serde_json::from_str(&said.out).unwrap();
    assert_eq!(list[0]["story"], "rough/vacuous");
    assert_eq!(list[0]["sometimes"][0], "something happens");
}

fn run() {
    for (line, code, words) in [
        ("rough/holds --seed 1", 0, "ok after"),
        ("rough/bites --seed 1", 0, "checked: \"The bug is caught by a claim\""),
        ("rough/excused --seed 1", 0, "inconclusive: all disks burnt"),
        ("rough/panics --seed 7", 1, "PANIC"),
        ("rough/panics --seed 0x8", 0, "seed 8: ok"),
        ("rough/stalls --seed 1", 2, "TIMEOUT after 2 s (simulated), waiting until every client finishes"),
        (
            "rough/stalls --seed 1",
            2,
            "after waiting 2 s: c1 has not finished; server ended with an error at 0ns and was not started again: \
             no such disk\n",
        ),
        ("rough/undecided --seed 1", 3, "UNDECIDED"),
        ("rough/chatters --seed 1", 0, "ok after"),
    ] {
        alone(&format!("run {line}")).code(code).stdout(words);
    }
    let said = alone("run rough/panics --seed 7 --json").code(1);
    let outcome: serde_json::Value = serde_json::from_str(&said.out).unwrap();
    assert_eq!(outcome["verdict"], "safety_violated");
    assert_eq!(outcome["fall"]["oracle"], "panic");
    assert!(outcome["digest"].as_str().unwrap().starts_with("0x"));
}

fn stdout_files() {
    let folder = tempfile::tempdir().unwrap();
    for line in ["run rough/holds --seed 1 --trace -", "replay rough/holds:1 --trace -"] {
        let said = call(folder.path(), line).code(0).stderr("ok after");
        let events: Result<Vec<Value>, _> = said.out.lines().map(serde_json::from_str).collect();
        assert!(events.is_ok_and(|events| !events.is_empty()), "{}", said.out);
    }
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0, "no file is written");
}

fn failure_text() {
    let run = |seed| alone(&format!("run rough/bites --bug bites-often --seed {seed}"));
    let seed = (0..64).find(|seed| run(*seed).code == Some(1)).unwrap();
    let said = run(seed);
    let (headline, rest) = said.out.split_once(" (simulated)\n").unwrap();
    let expected = format!("rough/bites, seed {seed}, bug bites-often: VIOLATED: no node is bitten, after ");
    assert!(headline.starts_with(&expected), "{headline}");
    let lines = [
        "  a was bitten by b, although b was on a leash",
        "  faults: none; 0 restarts; operations: none recorded",
        &format!("  replay:  rough replay rough/bites:{seed}:bites-often"),
        &format!("  next:    rough shrink rough/bites:{seed}:bites-often"),
    ];
    assert_eq!(Vec::from_iter(rest.lines()), lines);
    alone(&format!("replay rough/bites:{seed}:bites-often -v"))
        .code(1)
        .stdout(headline)
        .stdout("events, schedule ");
    alone("run rough/panics:7 --cpu-limit 50s --memory 2G")
        .code(1)
        .stdout("replay rough/panics:7 --cpu-limit 50s --memory 2048M\n");
}

fn names_of_a_run() {
    let folder = tempfile::tempdir().unwrap();
    call(folder.path(), "fuzz rough/fragile --bug forgets-count --from 1 --seeds 1").code(1);
    let names = [
        "rough/fragile:1:forgets-count",
        "rough/fragile --seed 1 --bug forgets-count",
        "rough/fragile:1 --bug forgets-count",
        "rough/fragile 1 --bug forgets-count",
        "findings/rough.fragile-1-forgets-count.json",
    ];
    for command in [
        "run",
        "replay",
        "shrink --budget 2 -o min.json",
        "explain --moments 1 --futures 1",
        "determinism",
        "explore --budget 1",
    ] {
        let results = names.map(|name| call(folder.path(), &format!("{command} {name} --json")));
        for said in &results[..4] {
            assert!(said.out.starts_with('{'), "{command}: {}", said.err);
            assert_eq!((said.code, &said.out), (results[0].code, &results[0].out), "{command}");
        }
        // The run of a finding follows its script, and so has other options and fewer decisions.
        let [of_seed, of_finding] =
            [0, 4].map(|at| serde_json::from_str::<serde_json::Value>(&results[at].out).unwrap());
        assert_eq!(
            (results[4].code, &of_finding["digest"]),
            (results[0].code, &of_seed["digest"]),
            "{command}"
        );
    }
}

fn guesses() {
    let folder = tempfile::tempdir().unwrap();
    call(folder.path(), "fuzz rough/panics --from 7 --seeds 1").code(1);
    for (line, code) in [
        ("run rough/holds --seeds 2", 0),
        ("run rough/holds:1 --pcap p.pcap", 0),
        ("replay rough/holds", 0),
        ("replay --story rough/panics --seed 7", 1),
        ("replay findings", 1),
        ("replay rough/panics:7 rough/holds:1", 1),
        ("fuzz rough/panics:7", 1),
        ("minimize rough/panics:7 --budget 2", 1),
        ("fuzz rough/holds --seeds 2 --format json", 0),
        ("fuzz rough/holds --seeds 2 --procs=1", 0),
        ("run rough/holds:1 --output report.html", 0),
        ("visualize rough/panics:7", 1),
    ] {
        let said = call(folder.path(), line).code(64).stderr("try:");
        call(folder.path(), said.err.split_once("try:     rough ").unwrap().1).code(code);
    }
    call(folder.path(), "fuzz rough/holds --seeds 2 --timeout 1m").code(0).stderr("--timeout limits one run");
    call(folder.path(), "fuzz rough/holds --seed 7 --time 100ms")
        .code(0)
        .stderr("--seed 7 --time 100ms --seeds 1");
    for (line, hint) in [
        ("fuzz rough/holds --nemesis partition", "`kinds` in [faults]"),
        ("fuzz rough/holds --nodes 5", "`count` in a story file"),
        ("list --bugs", "always names the planted bugs"),
    ] {
        call(folder.path(), line).code(64).stderr(hint);
    }
}

fn help_width() {
    let overview = alone("-h").code(0).out;
    let names = overview
        .lines()
        .filter(|line| line.get(13..15) == Some("  "))
        .filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    // `cargo` passes its arguments on.
    let names = Vec::from_iter(names.filter(|name| name.starts_with(char::is_lowercase) && *name != "cargo"));
    assert!(names.len() > 15, "{overview}");
    for name in names.into_iter().chain([""]) {
        let help = alone(&format!("{name} -h")).code(0).out + &alone(&format!("{name} --help")).code(0).out;
        assert!(help.lines().all(|line| line.chars().count() <= 100), "{help}");
    }
    for name in ["run", "replay", "shrink"] {
        let help = alone(&format!("{name} -h")).stdout("Output:").out;
        assert!(help.lines().count() <= 40 && !help.contains("--strategy"), "{help}");
    }
}

fn bugs() {
    let said = alone("bugs rough/bites --json --jobs 1").code(0);
    let table: Value = serde_json::from_str(&said.out).unwrap();
    assert_eq!((table[0]["bug"].as_str(), table[0]["caught"].as_bool()), (Some("bites-often"), Some(true)));
    assert_eq!(table[1]["oracle"], "claim: no node is bitten");
    let seeds = table[1]["seeds"].as_u64().unwrap();
    let again = alone("bugs rough/bites --json --jobs 4").code(0);
    assert_eq!(table, serde_json::from_str::<Value>(&again.out).unwrap());
    // How long it took is no part of that, unless it is asked for.
    let timed = alone("bugs rough/bites --json --cpu 60s").code(0);
    assert!(serde_json::from_str::<Value>(&timed.out).unwrap()[0]["cpu"].is_number());
    // The count is true: one seed fewer is not enough.
    if seeds > 1 {
        alone(&format!("bugs rough/bites --seeds {}", seeds - 1))
            .code(1)
            .stdout("bites-rarely  rough/bites  missed");
    }
    alone(&format!("bugs rough/bites --seeds {seeds}")).code(0).stdout("2 of 2 caught");
}

fn missed() {
    alone("bugs rough/blind --seeds 5").code(1).stdout("missed in 5 seeds").stdout("0 of 1 caught");
}

fn harmless() {
    alone("bugs rough/barks --seeds 20 --from 5")
        .code(0)
        .stdout("barks  rough/barks  survived 20 seeds")
        .stdout("0 of 0 caught, 0 of 1 harmless ones flagged");
    alone("bugs rough/jumps --seeds 20").code(1).stdout("flagged, though harmless").stdout("1 of 1 harmless");
    alone("list rough/barks").code(0).stdout("does not flag: barks");
}

fn determinism() {
    alone("determinism rough/holds rough/panics --seeds 10").code(0).stdout("20 runs twice");
    alone("determinism rough/holds --seeds 10 --schedule portfolio").code(0).stdout("10 runs twice");
    alone("determinism rough/holds:7 --schedule pctcp3").code(0).stdout("1 run twice");
    alone("determinism rough/differs:1 --schedule pos")
        .code(1)
        .stdout("seed 1, schedule pos: DIFFERS")
        .stdout("differs-1-pos.a.trace");
    alone("determinism rough/holds:7 --bug barks").code(0).stdout("1 run twice");
    alone("determinism rough/holds --bug barks").code(0).stdout("20 runs twice");
    let said = alone("determinism rough/differs --seeds 2")
        .code(1)
        .stdout("DIFFERS")
        .stdout("  line 2: node world, the story itself\n")
        .stdout("traces:");
    assert!(said.out.lines().any(|line| line.contains("\"node\"")), "{}", said.out);
    // Two processes in nine agree on the order of the table by chance.
    let said = (0..20).map(|_| alone("determinism rough/unordered --seeds 1 --json")).find(|said| {
        let report: Value = serde_json::from_str(&said.out).unwrap();
        !report["first"].is_null()
    });
    let report: Value = serde_json::from_str(&said.expect("they do not always agree").out).unwrap();
    let (first, second) = (&report["first"], &report["second"]);
    for side in [first, second] {
        assert_eq!(
            (&side["event"]["event"], &side["event"]["node"]),
            (&json!("send"), &json!("sender")),
            "{side}"
        );
        assert!(side["words"].as_str().unwrap().starts_with("at 3 ms sender sent udp to n"), "{side}");
        assert!(side["place"].as_str().unwrap().contains("rough.rs"), "{side}");
        let to = side["event"]["to"].as_str().unwrap();
        let link = format!("sender>{to}/link");
        assert!(side["drawn"].as_array().unwrap().iter().any(|drawn| drawn["stream"] == *link), "{side}");
    }
    assert_ne!(first["event"]["to"], second["event"]["to"]);
    assert_ne!(report["decision"]["first"]["stream"], report["decision"]["second"]["stream"]);
    let held: Value =
        serde_json::from_str(&alone("determinism rough/holds --seeds 3 --json").code(0).out).unwrap();
    assert_eq!((&held["runs"], &held["first"]), (&3.into(), &Value::Null));
    // Where the kernel does not move memory about, two processes agree on addresses.
    let moves = std::fs::read_to_string("/proc/sys/kernel/randomize_va_space");
    if moves.is_ok_and(|moves| moves.trim() != "0") {
        alone("determinism rough/by_address --seeds 2").code(1).stdout("DIFFERS").stdout("node world");
    }
}

fn builds() {
    let folder = tempfile::tempdir().unwrap();
    let program = std::env::current_exe().unwrap();
    std::os::unix::fs::symlink(program, folder.path().join("same")).unwrap();
    // The script imitates a build that differs: it runs seed 7 in place of seed 1, and lacks the story for seed 9. A shell
    // writes it, because a child of this process could inherit the open file, and starting it would fail with ETXTBSY.
    let script = r#"#!/bin/sh
while read -r unit; do printf '%s\n' "$unit" | sed 's/"seed":1,/"seed":7,/; /"seed":9,/s/holds/gone/'; done | ./same "$@""#;
    let mut write = std::process::Command::new("sh");
    write.args(["-c", r#"printf '%s\n' "$0" > other && chmod +x other"#, script]);
    assert!(write.current_dir(&folder).status().unwrap().success());

    let compare = |more: &str| call(folder.path(), &format!("determinism rough/holds --seeds 3 {more}"));
    let twice = compare("").code(0).out;
    let (_, digest) = twice.split_once("digest").unwrap();
    compare("--against ./same --against ./same").code(0).stdout("3 runs in each of 3 builds").stdout(digest);
    compare("--against ./same --against ./other")
        .code(1)
        .stdout("seed 1: DIFFERS in ./other")
        .stdout("the second run");
    let report: Value = serde_json::from_str(&compare("--against ./other --json").code(1).out).unwrap();
    assert_eq!((&report["seed"], &report["beside"]), (&json!(1), &json!("./other")));
    compare("--against ./other --from 9").code(1).stdout("no story is called `rough/gone`");
    compare("--against ./missing").code(64).stderr("--against ./missing: No such file");
}

fn closed_stdout() {
    let folder = tempfile::tempdir().unwrap();
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let output = command(folder.path(), "list").stdout(writer).output().unwrap();
    let err = String::from_utf8_lossy(&output.stderr);
    assert!(err.is_empty(), "{err}");
    assert_eq!(output.status.code(), Some(141));
}

fn fresh_seed() {
    let folder = tempfile::tempdir().unwrap();
    let said = call(folder.path(), "run rough/holds").code(0);
    let seed = said.out.split_whitespace().nth(2).unwrap().trim_end_matches(':');
    let again = call(folder.path(), &format!("run rough/holds --seed {seed}")).code(0);
    assert_eq!(said.out, again.out);
    call(folder.path(), "fuzz rough/holds --seeds 2").code(0).stdout("seeds from ");
}
