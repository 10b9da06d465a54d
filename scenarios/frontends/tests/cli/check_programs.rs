//! `check --model-program`, with models in the language of the shell.

use std::fs;

use crate::Test;
use crate::shell::{Finished, command, finish};

pub(crate) const TESTS: &[Test] = &[
    ("check_asks_a_program_each_question_once", verdicts),
    ("check_tells_a_program_what_it_asks_for", fields),
    ("check_reports_a_program_that_fails", failures),
    ("check_outlives_the_crash_of_one_history", crash),
    ("check_spells_names_as_a_program_knows_them", spelling),
    ("check_prints_a_verdict_before_it_minimizes", early_verdict),
];

/// A lock that can be taken while it is free. It writes down each question.
const LOCK: &str = r#"while read -r question; do
  echo "$question" >> questions
  case $question in
    *init*) echo "$INIT";;
    *'"state":"free","op":"take"'*) echo '{"states":["held"]}';;
    *'"state":"held","op":"drop"'*) echo '{"states":["free"]}';;
    *) echo '{"states":[]}';;
  esac
done"#;

const FREE: &str = r#"{"state":"free"}"#;

/// The program gives the check of the first history the signal of a stack overflow.
fn crash() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("h"), r#"{"client":"a","op":"take","call":1,"return":2}"#).unwrap();
    let program = format!("[ -e crashed ] || {{ touch crashed; kill -SEGV $PPID; }}; {LOCK}");
    let mut command = command(folder.path(), "check h h --separately --junit r.xml --model-program");
    let said = finish(command.arg(program).env("INIT", FREE)).code(70);
    assert!(!said.stdout("Stormglass crashed").stdout("h  linearizable").out.contains("memory"));
    let junit = fs::read_to_string(folder.path().join("r.xml")).unwrap();
    assert_eq!((junit.matches("<testcase").count(), junit.matches("<error").count()), (2, 1), "{junit}");
}

/// Checks operations of one client, one after another, and returns the questions, too.
fn check(program: &str, init: &str, operations: &[&str], flags: &str) -> (Finished, Vec<String>) {
    let folder = tempfile::tempdir().unwrap();
    let line = |(at, fields): (usize, &&str)| {
        let end = if fields.ends_with(',') { String::new() } else { format!(",\"return\":{},", 10 * at + 5) };
        format!("{{\"client\":\"a\",{fields}{end}\"call\":{}}}\n", 10 * at)
    };
    fs::write(folder.path().join("h"), operations.iter().enumerate().map(line).collect::<String>()).unwrap();
    let mut command = command(folder.path(), &format!("check h {flags} --model-program"));
    let said = finish(command.arg(program).env("INIT", init));
    let questions = fs::read_to_string(folder.path().join("questions")).unwrap_or_default();
    (said, questions.lines().map(str::to_owned).collect())
}

const TAKE: &str = r#""op":"take""#;
const DROP: &str = r#""op":"drop""#;

fn verdicts() {
    let (said, questions) = check(LOCK, FREE, &[TAKE, DROP].repeat(50), "");
    said.code(0).stdout("h  linearizable  (100 operations");
    assert_eq!(questions.len(), 3, "{questions:?}");
    assert_eq!(questions[1], r#"{"type":"step","state":"free","op":"take","value":null,"output":null}"#);
    check(LOCK, FREE, &[TAKE, TAKE], "").0.code(1).stdout("the state = \"held\"");
    check(LOCK, FREE, &[TAKE, DROP], "--level sequential").0.code(0);

    let (said, questions) = check(LOCK, FREE, &[TAKE, r#""op":"drop","#, TAKE], "");
    said.code(0);
    assert!(
        questions.iter().any(|question| question.ends_with(r#""op":"drop","value":null}"#)),
        "{questions:?}"
    );
}

fn fields() {
    let misnamed = [r#""op":"take","host":1,"end_ns":5,"#, r#""op":"take","host":1"#];
    check(LOCK, FREE, &misnamed, "").0.code(0).stdout(r#"without "return" have "end_ns";"#);
    let keys = [r#""op":"take","key":1,"value":[true]"#, r#""op":"take","key":2"#];
    let (said, questions) = check(LOCK, r#"{"state":"free","clients":true}"#, &keys, "");
    said.code(1);
    assert!(questions[1].ends_with(r#""value":[true],"key":1,"client":"a","output":null}"#), "{questions:?}");
    let independent = r#"{"state":"free","independent":true}"#;
    check(LOCK, independent, &keys, "").0.code(0).stdout("2 keys");
    check(LOCK, independent, &[keys[0], TAKE], "").0.code(64).stderr("line 2 has no key");
}

fn spelling() {
    let take = r#""op":"Take""#;
    let as_spelt = LOCK.replace("take", "Take");
    let (said, questions) = check(&as_spelt, FREE, &[take, DROP], "");
    said.code(0);
    assert!(!questions.concat().contains(TAKE), "{questions:?}");
    // These programs know only lower case. They refuse other names, accept them, or crash.
    let refusal = r#"*) echo '{"states":[]}';;"#;
    for otherwise in [refusal, r#"*) echo '{"states":["free"]}';;"#, "*) exit 1;;"] {
        let program = LOCK.replace(refusal, &format!("*take{refusal} {otherwise}"));
        check(&program, FREE, &[take, DROP], "").0.code(0).stdout("only in lower case");
        check(&program, FREE, &[take, take], "").0.code(1);
    }
    check(LOCK, r#"{"state":"free","protocol":2}"#, &[take], "").0.code(1);
}

/// Only minimizing asks about an unknown outcome here, and the program then waits for the verdict.
fn early_verdict() {
    let folder = tempfile::tempdir().unwrap();
    let line = |at| format!("{{\"client\":0,{TAKE},\"call\":{at}0,\"return\":{at}5}}\n");
    fs::write(folder.path().join("h"), line(1) + &line(2)).unwrap();
    let wait =
        r#"case $question in *'"value":null}') until grep -q NOT out; do sleep 0.05; done;; esac; case $"#;
    let mut command = command(folder.path(), "check h --model-program");
    command.arg(LOCK.replace("case $", wait)).env("INIT", FREE);
    finish(command.stdout(fs::File::create(folder.path().join("out")).unwrap())).code(1);
    let out = fs::read_to_string(folder.path().join("out")).unwrap();
    assert!(out.starts_with("h  NOT LINEARIZABLE  (2 operations)\n  c0: take"), "{out}");
}

fn failures() {
    let init = r#"read -r question; echo "$INIT"; read -r question"#;
    for (program, state, words) in [
        ("exit 1", FREE, "ended before it answered {\"type\":\"init\"}"),
        (init, FREE, "ended before it answered {\"type\":\"step\""),
        (&format!("{init}; echo maybe"), FREE, "with maybe; expected one JSON object"),
        (&format!("{init}; echo '{{\"states\":1}}'"), FREE, "expected a list as \"states\""),
        (LOCK, r#"{"state":0,"protocol":3}"#, "from 1 to 2"),
        (LOCK, r#"{"state":0,"classify":true}"#, r#"answered {"type":"classify","op":"take""#),
        (LOCK, r#"{"state":0,"describe":true}"#, r#"answered {"type":"describe","op":"take""#),
        (&format!(r#"{init}; echo '{{"states":[1],"never":true}}'"#), FREE, "no state together with"),
        (
            &format!(r#"{init}; printf '{{"states":[1]}}\n{{"states":[]}}\n'"#),
            FREE,
            "more than one line for {",
        ),
        (LOCK, "{}", "expected a \"state\""),
        (LOCK, r#"{"state":"free","independant":true}"#, "no fields but state, independent"),
        (LOCK, r#"{"state":"free","reads":["take"]}"#, "since the operation is among its \"reads\""),
    ] {
        assert_eq!(check(program, state, &[TAKE], "").0.code(64).stderr(words).out, "");
    }
    check("sleep 600", FREE, &[TAKE], "--model-timeout 50ms").0.code(64).stderr("did not answer");
    check(LOCK, FREE, &[TAKE], "--initial 0").0.code(64).stderr("leave out --initial");
}
