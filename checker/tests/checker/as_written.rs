//! Files as people and other tools write them give the verdicts of the clean ones.

use crate::strict::{holds, recorded, refused};
use crate::workloads::edn;
use std::io::BufReader;
use stormglass_checker::format::{Format, read};
use stormglass_checker::models::{kv::Kv, versioned_kv::VersionedKv};
use stormglass_checker::{Budget, check};

const LINES: &str = r#"{"client":0,"op":"put","key":"x","value":"1","call":1,"return":2}
{"client":1,"op":"get","key":"x","output":"2","call":3,"return":4}
"#;

const LOG: &str = "0\t:invoke\t:write\t1\n0\t:ok\t:write\t1\n1\t:invoke\t:read\tnil\n1\t:ok\t:read\t2\n";

const JSON: &str = r#"[{"process":0,"type":"invoke","f":"write","value":1},
{"process":0,"type":"ok","f":"write","value":1},
{"process":1,"type":"invoke","f":"read"},
{"process":1,"type":"ok","f":"read","value":2}]
"#;

#[test]
fn comments_and_line_ends_change_nothing() {
    let array = format!("[{}]\n", LINES.replace("}\n{", "},\n{"));
    let clean = recorded::<Kv>(LINES).unwrap().operations;
    for text in [LINES, &array, LOG, JSON, &edn("0 write 1; 1 read = 2")] {
        let Ok(plain) = recorded::<Kv>(text) else { panic!("{text}") };
        for comment in ["# a note {:x 1}", "// a \"note\"", "; a note", "#"] {
            for end in ["\n", "\r\n", "\r"] {
                let other = format!("{comment}\n{}", text.replace('\n', &format!("\n{comment}\n")))
                    .replace('\n', end);
                for capacity in [1, 7, 1000] {
                    let found = read::<Kv>("h", None, BufReader::with_capacity(capacity, other.as_bytes()));
                    let found = found.unwrap_or_else(|error| panic!("{error}\n{other}"));
                    assert_eq!((&found.operations, found.format), (&clean, plain.format), "{other}");
                    assert!(
                        found.lines.iter().zip(&plain.lines).all(|(line, plain)| *line == 2 * plain),
                        "{other}"
                    );
                }
            }
        }
    }
    // A comment ends at a carriage return also where other lines end otherwise.
    assert!(!holds::<Kv>(&LINES.replace("}\n{", "}\n# a note\r{")));
}

#[test]
fn only_operations_must_be_utf8() {
    let latin = |text: &str| -> Vec<u8> { text.chars().map(|c| u8::try_from(c).unwrap()).collect() };
    let count = |text: &str| {
        let found = read::<Kv>("h", None, &latin(text)[..]);
        found.map(|found| found.operations.len()).map_err(|error| error.to_string())
    };
    let events = edn("0 write 1; 1 read = 2");
    for text in [
        format!("INFO café\n{LOG}INFO voilà"),
        LOG.replace("1\t:invoke", "2\t:invoke\t:read\tnil\n2\t:fail\t:read\tnil\trefusé\nmärz 1\t:invoke"),
        format!("# café\n{LINES}"),
        format!("; café\n{events}{{:process :nemesis, :type :info, :f :kill, :value \"café\"}}"),
        events.replace(":ok", ":ok, :node \"café\""),
    ] {
        assert_eq!(count(&text), Ok(2), "{text}");
    }
    for text in [LOG.replace("\t2", "\t\"é\""), events.replace(":value 2", ":value \"é\"")] {
        assert!(count(&text).unwrap_err().starts_with("h:4: expected UTF-8"), "{text}");
    }
}

#[test]
fn a_log_is_recognised_before_its_first_event() {
    let setup = "2026-01-01 12:00:00,000{GMT}\tINFO\t[jepsen node n1] jepsen.db: installing\n".repeat(2000);
    assert_eq!(recorded::<Kv>(&format!("{setup}{LOG}")).map(|found| found.format), Ok(Format::Log));
}

#[test]
fn colours_of_a_terminal_are_ignored() {
    let coloured = LOG.replace(":ok", "\x1b[1;32m:ok").replace('\n', "\x1b[0m\n");
    assert_eq!(recorded::<Kv>(&coloured).unwrap().operations, recorded::<Kv>(LOG).unwrap().operations);
}

#[test]
fn the_order_of_fields_does_not_decide_the_format() {
    let event = r#"{"value":{"from":1,"to":2},"process":0,"type":"invoke","f":"cas"}"#;
    let operation = r#"[{"Output":{},"Call":1,"Return":2,"Input":{"Op":1,"Key":"k","Value":"a"}}]"#;
    let formats = [event, operation].map(|text| recorded::<Kv>(text).map(|found| found.format));
    assert_eq!(formats, [Ok(Format::Json), Ok(Format::Jsonl)]);
}

/// Returns Porcupine's operations, one after another, each with its input and output.
fn porcupine(operations: &[(&str, &str)]) -> String {
    let operation = |(at, (input, output)): (usize, &(&str, &str))| {
        let (call, end) = (10 * at, 10 * at + 5);
        format!(
            r#"{{"ClientId":{at},"Input":{{{input}}},"Call":{call},"Output":{{{output}}},"Return":{end},"Metadata":null}}"#
        )
    };
    format!("[{}]", operations.iter().enumerate().map(operation).collect::<Vec<_>>().join(","))
}

#[test]
fn the_operations_of_porcupine_are_read() {
    let (nothing, get) = (r#""Value":"""#, r#""Op":0,"Key":"k","Value":"""#);
    let text = porcupine(&[
        (get, nothing),
        (r#""Op":1,"Key":"k","Value":"a""#, nothing),
        (r#""Op":2,"Key":"k","Value":"b""#, nothing),
        (r#""Op":3,"Key":"k","Value":"c""#, r#""Value":"ab""#),
        (get, r#""Value":"abc""#),
    ]);
    let lab = |text: &str| {
        check(&Kv::lab(), &recorded::<Kv>(text).unwrap().operations, Budget::default()).is_linearizable()
    };
    assert!(
        lab(&text)
            && lab(&text.replace(',', ",\n  ").replace('{', "{\n"))
            && lab(&text.replace("ClientId", "client_id"))
    );
    assert!(!lab(&text.replace("\"abc\"", "\"ab\"")) && !lab(&text.replace("\"ab\"", "\"\"")));

    let named = porcupine(&[
        (r#""Op":"PUT","Key":"k","Value":"a""#, ""),
        (r#""Op":"GET","Key":"k""#, r#""Value":"","Found":false"#),
    ]);
    assert!(!holds::<Kv>(&named));
    assert!(holds::<Kv>(&named.replace("\"Return\":5", &format!("\"Return\":{}", i64::MAX))));
    assert!(holds::<Kv>(&named.replace("\"Output\":{}", "\"Output\":{\"Unknown\":true}")));

    let get = r#""Op":0,"Key":"k","Value":"","Version":0"#;
    let versioned = porcupine(&[
        (get, r#""Value":"","Version":0,"Err":"ErrNoKey""#),
        (r#""Op":1,"Key":"k","Value":"a","Version":0"#, r#""Value":"","Version":0,"Err":"OK""#),
        (get, r#""Value":"a","Version":1,"Err":"OK""#),
    ]);
    assert!(
        holds::<VersionedKv>(&versioned)
            && !holds::<VersionedKv>(&versioned.replace("\"Version\":1", "\"Version\":2"))
    );
}

#[test]
fn other_models_of_porcupine_are_not_guessed() {
    for (input, output, message) in [
        ("", "", "Go writes only the fields whose names begin with a capital"),
        (r#""Op":0,"Key":"k","Value":"a""#, "", "\"Op\" is 0 for get, 1 for put"),
        (r#""Op":7,"Key":"k""#, "", "\"Op\" to be 0 (get)"),
        (r#""Op":1,"Arg1":5"#, "", "Arg1 is unknown"),
        (r#""Op":1,"Key":"k","Value":"a""#, r#""Err":"timeout""#, "\"Err\" to be OK"),
        (r#""Op":1,"Key":"k","Value":"a""#, r#""Ok":false"#, "Ok is unknown"),
        (r#""Op":0,"Key":"k""#, "", "to have a \"Value\""),
    ] {
        refused::<Kv>(&porcupine(&[(input, output)]), message);
    }
}
