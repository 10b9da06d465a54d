//! Tests the identities of real output, which `tests/output/capture.py` has recorded.

use std::collections::BTreeSet;
use std::fs;

use stormglass_harness::internal::{FailureSignature, Symptoms};
use stormglass_sim::process::{Exit, Stream};

use super::symptoms::SymptomReader;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/output");

/// The pairs of different bugs whose output differs only in values and line numbers.
const INDISTINGUISHABLE: [&str; 1] = [
    // Both call `unwrap` in the same column of one file, and there is no backtrace. Their ids differ by their code.
    "rust: unwrap-pay and unwrap-refund",
];

/// The pairs that share an id on purpose, because they wrap one root cause in different ways.
const SAME_CAUSE: [&str; 8] = [
    "java: plain and wrapped-ship",
    "jest: throws and cause",
    "mocha: throws and cause",
    "node: plain and wrapped-pay",
    "node-spec: throws and cause",
    "python: plain and wrapped-pay",
    "python: plain and group-pay",
    "python: wrapped-pay and group-pay",
];

/// One recorded run of a program with a bug.
struct Capture {
    suite: String,
    bug: String,
    /// Whether this is the run with other values and moved lines.
    is_variant: bool,
    symptoms: Symptoms,
    exit: Exit,
}

impl Capture {
    fn parse(suite: &str, text: &str) -> Capture {
        let (heading, output) = text.split_once('\n').unwrap();
        let fields = Vec::from_iter(heading.split_whitespace());
        let exit = Exit::Code(fields[2].parse().unwrap());
        Capture {
            suite: suite.to_owned(),
            bug: fields[0].to_owned(),
            is_variant: fields[1] != "0",
            symptoms: read(output).finish(exit),
            exit,
        }
    }

    fn identities(&self) -> Vec<FailureSignature> {
        self.symptoms.clone().identities("app", self.exit)
    }

    fn keys(&self) -> BTreeSet<String> {
        self.identities().iter().map(|it| it.key()).collect()
    }
}

/// Reads the lines that begin with `1|` as stdout, and the others as stderr.
fn read(output: &str) -> SymptomReader {
    let mut reader = SymptomReader::default();
    for line in output.lines() {
        match line.strip_prefix("1|") {
            Some(text) => reader.read(Stream::Stdout, text.as_bytes()),
            None => reader.read(Stream::Stderr, line.trim_start_matches("2|").as_bytes()),
        }
    }
    reader
}

fn keys(output: &str) -> Vec<String> {
    let exit = Exit::Code(1);
    read(output).finish(exit).identities("app", exit).iter().map(|it| it.key()).collect()
}

fn captures() -> Vec<Capture> {
    let files = fs::read_dir(format!("{FOLDER}/captured")).unwrap();
    let mut all = Vec::new();
    for path in BTreeSet::from_iter(files.map(|file| file.unwrap().path())) {
        let suite = path.file_stem().unwrap().to_str().unwrap();
        let text = fs::read_to_string(&path).unwrap();
        all.extend(text["$ ".len()..].split("\n$ ").map(|run| Capture::parse(suite, run)));
    }
    all
}

/// `keys.txt` lists the expected key of each captured failure. A failure's id is the hash of its key, and users commit ids
/// in their lists of known failures, so a key must never change.
#[test]
fn each_bug_has_the_listed_keys_whatever_its_values_and_lines() {
    let expected = fs::read_to_string(format!("{FOLDER}/keys.txt")).unwrap();
    let captures = captures();
    for is_variant in [false, true] {
        let mut table = String::new();
        for capture in captures.iter().filter(|it| it.is_variant == is_variant) {
            table += &format!("{} {}\n", capture.suite, capture.bug);
            for identity in capture.identities() {
                table += &format!("  {}\n", identity.key());
            }
        }
        let difference = table.lines().zip(expected.lines()).find(|(found, listed)| found != listed);
        assert!(table == expected, "the first difference is {difference:?} in:\n{table}");
    }
}

#[test]
fn different_bugs_have_different_signatures() {
    let mut captures = captures();
    captures.retain(|it| !it.is_variant);
    let mut merged = Vec::new();
    for (index, first) in captures.iter().enumerate() {
        let others =
            captures[index + 1..].iter().filter(|it| it.suite == first.suite && it.keys() == first.keys());
        merged.extend(others.map(|second| format!("{}: {} and {}", first.suite, first.bug, second.bug)));
    }
    assert_eq!(
        BTreeSet::from_iter(merged.iter().map(String::as_str)),
        INDISTINGUISHABLE.iter().chain(&SAME_CAUSE).copied().collect()
    );
}

#[test]
fn a_saved_command_selects_its_test_by_either_name() {
    let capture = captures().into_iter().find(|it| it.suite == "go-test" && it.bug == "subtests").unwrap();
    for (name, count) in [("TestShop/orders", 1), ("TestShop", 2)] {
        let mut symptoms = capture.symptoms.clone();
        symptoms.keep_only_test(name);
        assert_eq!(symptoms.tests, ["TestShop"]);
        assert_eq!(symptoms.identities("app", capture.exit).len(), count);
    }
}

#[test]
fn a_line_after_an_exception_replaces_it_only_if_it_is_clearly_the_reason() {
    for (later_line, key) in [
        ("shutting down\nmake: *** [all] Error 1", "exit 1: app < pay: TypeError: no"),
        ("Error: busy\n  ^\nLost: all\n    at ship (a.js:3:4)", "exit 1: app < ship: Lost: all"),
        ("1|served", "exit 1: app < pay: TypeError: no"),
        ("12:00 ERROR the log is torn", "exit 1: app: the log is torn"),
        ("1|retrying\nthe log is torn", "exit 1: app: the log is torn"),
        ("the log is torn", "exit 1: app < pay: TypeError: no (followed by the log is torn)"),
        ("Node.js v20\nerror: the child is gone", "exit 1: app < pay: TypeError: no"),
    ] {
        assert_eq!(keys(&format!("TypeError: no\n    at pay (a.js:1:2)\n{later_line}")), [key]);
    }
}

#[test]
fn a_second_panic_counts_unless_it_follows_from_the_first() {
    let both = "thread 'a' panicked at a.rs:1:1:\nlost\nthread 'main' panicked at b.rs:1:1:\n";
    assert_eq!(keys(&format!("{both}PoisonError")), ["exit 1: app < a.rs: lost"]);
    assert_eq!(keys(&format!("{both}torn")), ["exit 1: app < a.rs: lost", "exit 1: app < b.rs: torn"]);
}

#[test]
fn failures_beyond_the_limit_are_unexplained() {
    let output = String::from_iter((0..1000).map(|n| format!("--- FAIL: Test{n} (0s)\n")));
    let keys = keys(&(output + "FAIL"));
    assert_eq!(keys[300..], ["unexplained: app"]);
}

#[test]
fn the_last_error_outlives_ordinary_output() {
    let last_error = |output| read(&format!("{output}\n{}", "1|served\n".repeat(50))).last_error();
    assert_eq!(last_error("1|started"), None);
    assert_eq!(last_error("TypeError: no").unwrap(), "TypeError: no");
    assert_eq!(last_error("TypeError: no\n12:00 ERROR no lock").unwrap(), "no lock");
}

#[test]
fn native_frames_after_an_error_do_not_identify_it() {
    for count in [2, 40] {
        let stack = format!("Stack trace:\n{}", "/lib/db.so(+0x1f) [0x7f1f]\n".repeat(count));
        assert_eq!(keys(&format!("TypeError: no\n{stack}")), ["exit 1: app: TypeError: no"]);
        let origin = read(&format!("the log is torn\n{stack}")).finish(Exit::Code(1)).origin;
        assert_eq!(origin.message.unwrap(), "the log is torn");
    }
}
