//! `check --model-program` with realistic models: what they are told, what they can answer, and the manual's
//! examples.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::Test;
use crate::shell::{Finished, command, finish};

pub(crate) const TESTS: &[Test] = &[
    ("check_tells_a_program_all_fields", complete_operations),
    ("check_partitions_as_a_program_says", partitions),
    ("check_shows_the_used_fields_of_a_struct", long_operations),
    ("check_with_the_example_models_in_python", python_examples),
    ("check_with_the_example_models_in_go", go_examples),
];

struct Checked {
    said: Finished,
    questions: String,
}

fn check(program: &str, history: &str, flags: &str) -> Checked {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("h"), history).unwrap();
    let logged = format!(
        r#"while read -r q; do printf '%s\n' "$q" >> questions; printf '%s\n' "$q"; done | {program}"#
    );
    let said = finish(command(folder.path(), &format!("check h {flags} --model-program")).arg(logged));
    Checked { said, questions: fs::read_to_string(folder.path().join("questions")).unwrap() }
}

/// Returns a program that accepts one operation in each partition. It classifies by the words `red` and `blue`.
fn once(options: &str) -> String {
    format!(
        r#"while read -r q; do case $q in
          *init*) echo '{{"state":0{options}}}';;
          *classify*red*) echo '{{"partition":"red"}}';;
          *classify*blue*) echo '{{"partition":["blue"]}}';;
          *classify*) echo '{{}}';;
          *'"state":0'*) echo '{{"states":[1]}}';;
          *) printf '%s\n' '{{"states":[],"reason":"used\u001b[2J\nup"}}';;
        esac; done"#
    )
}

/// Returns the events of consecutive operations with these values.
fn events(values: [&str; 2]) -> String {
    let pair =
        |value| ["invoke", "ok"].map(|kind| format!("{{:process 0 :type :{kind} :f :put :value {value}}}\n"));
    values.map(pair).concat().concat()
}

fn complete_operations() {
    let line = r#"{"client":0,"op":"tryLock","ttl":3,"host":"a","call":1,"return":2}"#;
    for (history, expected) in [
        (line, r#"null,"fields":{"ttl":3},"output":null}"#),
        (
            "{:process 0 :type :invoke :f :tryLock :ttl 3 :index 0} {:process 0 :type :ok :f :tryLock :fence 7 :host 1}",
            r#"null,"fields":{"ttl":3},"output":null,"output_fields":{"fence":7}}"#,
        ),
        (
            r#"{"Input":{"Op":"tryLock"},"Call":1,"Return":2,"Metadata":5}"#,
            r#"{"Op":"tryLock"},"fields":{"Metadata":5}"#,
        ),
        ("0\t:invoke\t:tryLock\t1\n0\t:ok\t:tryLock\t2\n", r#"1,"output":2}"#),
    ] {
        let Checked { said, questions } = check(&once(r#","protocol":2"#), history, "--ignore-fields host");
        said.code(0);
        assert!(questions.contains(&format!(r#""op":"tryLock","value":{expected}"#)), "{questions}");
    }
    check(&once(""), line, "").said.code(0).stdout(r#""output_fields": "host", "ttl""#);
    check(&once(""), &line.replace("return", "retrun"), "").said.code(64).stderr("did you mean \"return\"");
}

fn partitions() {
    let independent = once(r#","independent":true"#);
    let pairs = events(["[1 [nil 3]]", "[2 [nil 3]]"]);
    check(&independent, &pairs, "").said.code(0).stdout("2 keys");
    check(&independent, &pairs, "--pairs-are-values").said.code(1);
    let classifying = once(r#","classify":true"#);
    check(&classifying, &events([":red", ":blue"]), "").said.code(0).stdout("2 keys");
    check(&classifying, &events([":red", ":green"]), "").said.code(64).stderr("no \"partition\" for line 3");
    for flags in ["", "--level sequential"] {
        let said = check(&classifying, &events([":red", ":red"]), flags).said;
        said.code(1).stdout(r"(line 3): used\u{1b}[2J\nup");
    }
}

fn long_operations() {
    for unused in ["nil", "{:count 0 :name \"\"}"] {
        let fields =
            |prefix| Vec::from_iter((0..20).map(|n| format!(":{prefix}-field-{n} {unused}"))).join(" ");
        let value = format!("{{{} :key :colour {}}}", fields("a"), fields("z"));
        check(&once(""), &events([&value, &value]), "").said.code(1).stdout(r#"c0: put {"key":"colour"}"#);
    }
}

fn example(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/examples/models").join(name)
}

fn python_examples() {
    if !Path::new("/usr/bin/python3").exists() {
        return println!("SKIPPED: python3 is not installed");
    }
    lock(&format!("/usr/bin/python3 '{}'", example("lock.py").display()));
    store(&format!("/usr/bin/python3 '{}'", example("store.py").display()));
}

fn go_examples() {
    if Command::new("go").arg("version").output().is_err() {
        return println!("SKIPPED: go is not installed");
    }
    let folder = tempfile::tempdir().unwrap();
    let build = |name: &str| {
        finish(Command::new("go").arg("build").arg(example(&format!("{name}.go"))).current_dir(&folder))
            .code(0);
        format!("'{}'", folder.path().join(name).display())
    };
    lock(&build("lock"));
    store(&build("store"));
}

fn lock(program: &str) {
    let history = fs::read_to_string(example("lock.edn")).unwrap();
    check(program, &history, "").said.code(1).stdout("the token must be above 7");
    let increasing = history.replace(":fence 5", ":fence 8");
    check(program, &increasing, "").said.code(0);
    check(program, &increasing.replace(":info", ":fail"), "").said.code(1).stdout("client 0 holds the lock");
}

/// Returns 500 overlapping puts and ranges, of which one put has timed out and one range has the given output.
fn revisions(output: &Value) -> String {
    let line = |index: u64| {
        let revision = index / 2 + 1;
        let input = match index % 2 {
            0 => json!({"Type": "put", "Key": "a", "Value": revision.to_string()}),
            _ => json!({"Type": "range", "Key": "a", "End": "b"}),
        };
        let output = match index {
            100 => &json!({"Error": "timeout"}),
            401 => output,
            _ => &json!({"Revision": revision, "Found": {"a": revision.to_string()}}),
        };
        let call = 10 * index;
        json!({"ClientId": index % 5, "Input": input, "Output": output, "Call": call, "Return": call + 35})
            .to_string()
            + "\n"
    };
    (0..500).map(line).collect()
}

fn store(program: &str) {
    let good = check(program, &revisions(&json!({"Revision": 201, "Found": {"a": "201"}})), "");
    good.said.code(0).stdout("1 of unknown outcome");
    assert!(good.questions.contains(r#""type":"batch""#));
    let stale = check(program, &revisions(&json!({"Revision": 191, "Found": {"a": "191"}})), "");
    let said = stale.said.code(1).stdout("range a..b at revision 191 (line 402): the revision must be");
    said.stdout("last possible before c2's put a=192");
    let steps = |questions: &str| questions.matches("\"op\"").count();
    assert!(steps(&stale.questions) < 5 * steps(&good.questions), "{}", steps(&stale.questions));
    check(program, &revisions(&json!({"Revision": 201})), "").said.code(1);
}
