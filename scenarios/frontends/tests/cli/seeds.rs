//! Tests that a seed is one run, whichever command lists it and whichever takes it.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use serde_json::Value;

use crate::Test;
use crate::executables::story;
use crate::shell::call;

pub(crate) const TESTS: &[Test] = &[
    ("seeds::all_commands_agree_on_a_listed_seed", all_commands_agree_on_a_listed_seed),
    ("seeds::a_summary_leads_to_runs_with_its_options", a_summary_leads_to_runs_with_its_options),
    ("seeds::maelstrom_nodes_need_not_talk_to_each_other", maelstrom_nodes_need_not_talk_to_each_other),
];

/// Fails at its first restart.
const LOCKED: &str = "[[node]]\nname = 'db'\nrun = ['sh', '-c', 'mkdir lock && exec sleep 999']\n\
    [faults]\nkinds = ['crashes']";

/// A story, and what each command on it begins and ends with.
#[derive(Clone, Copy)]
struct Subject<'a> {
    folder: &'a Path,
    prefix: &'a str,
    story: &'a str,
    options: &'a str,
}

impl Subject<'_> {
    #[track_caller]
    fn json(self, line: &str) -> Value {
        let ran = call(self.folder, &format!("{} {line} {}", self.prefix, self.options));
        serde_json::from_str(&ran.out).unwrap_or_else(|_| panic!("{line}: {}{}", ran.out, ran.err))
    }

    /// Expects that each command that takes a seed repeats a failed run.
    fn repeats(self, failed: &Value) {
        let (story, seed) = (self.story, &failed["seed"]);
        let campaign = self.json(&format!("fuzz {story} --from {seed} --seeds 1 --findings again --json -"));
        for run in [
            &self.json(&format!("run {story} --seed {seed} --json")),
            // This form is shared with shrink, explain, debug, inspect, bundle and confirm.
            &self.json(&format!("replay {story}:{seed} --json")),
            first_failure(&campaign),
        ] {
            assert!(run["digest"].is_string() && run["fall"].is_object(), "{run}");
            assert_eq!(run["digest"], failed["digest"], "{story}:{seed} {}", self.options);
        }
    }

    /// Does the same for all findings of a folder.
    fn repeats_findings(self, findings: &str) {
        let paths = fs::read_dir(self.folder.join(findings)).unwrap().map(|entry| entry.unwrap().path());
        let paths = Vec::from_iter(paths.filter(|path| path.extension().is_some_and(|it| it == "json")));
        assert!(!paths.is_empty(), "{findings}");
        for path in paths {
            let finding: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
            let story = finding["story"].as_str().unwrap();
            Subject { story, ..self }.repeats(&finding["expected"]);
            let of_file =
                Subject { options: "", ..self }.json(&format!("determinism {} --json", path.display()));
            assert_eq!(
                self.json(&format!("determinism {story} --from {} --seeds 1 --json", finding["seed"])),
                of_file
            );
        }
    }
}

fn first_failure(campaign: &Value) -> &Value {
    &campaign["stories"][0]["failures"].as_object().unwrap().values().next().expect("a failure")["first"]
}

/// In the portfolio, seeds 3 and 4 have the schedules that delay events. The tests of `#[story]` cover `cargo test`.
fn all_commands_agree_on_a_listed_seed() {
    let Some(folder) = story(LOCKED, "#!/bin/sh\nsleep 1 & sleep 1; exit 1") else { return };
    let folder = folder.path();
    let plain = Subject { folder, prefix: "", story: "order/overtaken", options: "" };

    call(folder, "fuzz order/overtaken --from 0 --seeds 60 -j1 --findings rust --json all").code(1);
    plain.repeats_findings("rust");
    let merged = plain.json("merge all --json -");
    let first = first_failure(&merged);
    plain.repeats(first);
    let caught = &plain.json("bugs order/overtaken --seeds 60 --json")[0];
    assert_eq!(caught["seeds"], first["seed"].as_u64().unwrap() + 1);
    assert_eq!(caught["schedule"], first["schedule"]);

    let options = "--strategy episodes";
    call(folder, &format!("fuzz s.toml --from 3 --seeds 2 --findings file {options}")).code(1);
    Subject { options, ..plain }.repeats_findings("file");

    call(folder, "exec --from 3 --seeds 2 --shrink-time 0 --out exec -- sh c.sh").code(1);
    plain.repeats_findings("exec");

    fs::set_permissions(folder.join("c.sh"), fs::Permissions::from_mode(0o755)).unwrap();
    call(folder, "maelstrom test -w echo --bin ./c.sh --seed 3 --seeds 1").code(1);
    Subject { prefix: "maelstrom with store/latest", ..plain }.repeats_findings("store/latest/findings");
}

fn a_summary_leads_to_runs_with_its_options() {
    let Some(folder) = story(LOCKED, "") else { return };
    let options = "--schedule random --strategy episodes";
    let ran = call(folder.path(), &format!("fuzz s.toml --from 3 --seeds 1 {options}"));
    let ran = ran.code(1).stdout(&format!("replay s.toml:3 {options}"));
    let best = ran.out.split_once("saved as ").unwrap().1.lines().next().unwrap();
    assert!(folder.path().join(best).is_file(), "{best}");
}

fn maelstrom_nodes_need_not_talk_to_each_other() {
    let echo = r#"#!/usr/bin/perl
        $| = 1;
        while (<>) {
            s/"(src|dest)"/$1 eq 'src' ? '"dest"' : '"src"'/ge;
            s/"type":"\w+/$&_ok/; s/msg_id/in_reply_to/; s/"node_id".*\],//;
            print;
        }"#;
    let Some(folder) = story("", echo) else { return };
    fs::set_permissions(folder.path().join("c.sh"), fs::Permissions::from_mode(0o755)).unwrap();
    let test =
        "maelstrom test -w echo --bin ./c.sh --node-count 3 --time-limit 30 --rate 1 --nemesis partition";
    for seeds in ["--seed 1", "--seed 1 --seeds 2"] {
        call(folder.path(), &format!("{test} {seeds}")).code(0).stdout("warning: no partition blocked");
    }
}
