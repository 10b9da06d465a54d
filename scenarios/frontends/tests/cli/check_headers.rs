//! `check` takes the model and the rules from an export, and says what to do with other files.

use serde_json::{Value, json};
use stormglass_harness::checker::export::{capture, with_callers};
use stormglass_harness::checker::models::register::{Input, Output, Register};
use stormglass_harness::checker::{self, Budget, Operation};

use crate::Test;
use crate::shell::{Finished, alone, call};

pub(crate) const TESTS: &[Test] = &[
    ("check_headers::an_export_names_its_rules", an_export_names_its_rules),
    ("check_headers::a_header_runs_and_reads_nothing", a_header_runs_and_reads_nothing),
    ("check_headers::an_export_numbers_and_names_its_clients", an_export_numbers_and_names_its_clients),
    ("check_headers::an_error_names_the_line_of_the_export", an_error_names_the_line_of_the_export),
    ("check_headers::long_numbers_of_an_export_stay_exact", long_numbers_of_an_export_stay_exact),
    ("check_headers::a_model_is_suggested", a_model_is_suggested),
    ("check_headers::the_output_fits_the_terminal", the_output_fits_the_terminal),
];

fn check(text: &str, options: &str) -> Finished {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("h"), text).unwrap();
    call(folder.path(), &format!("check h {options}"))
}

/// Returns consecutive operations, from their fields in single quotes.
fn lines(operations: &str) -> String {
    let line = |(nth, fields)| format!("{{'client':'c1',{fields},'call':{nth}0,'return':{nth}5}}\n");
    String::from_iter((1..).zip(operations.split("; ")).map(line)).replace('\'', "\"")
}

fn export(note: &str, command: &str, operations: &str) -> String {
    let note = format!("{{'complete':true,'operations':1{note}}}").replace('\'', "\"");
    format!(
        "# stormglass history, format 1, virtual nanoseconds\n#: {note}\n# stormglass check FILE {command}\n{}",
        lines(operations)
    )
}

const LIST: &str = "'op':'append','value':1; 'op':'read','output':[1]";

fn an_export_names_its_rules() {
    let older = export("", "--model append-list", LIST);
    check(&older, "").code(0).stdout("h  linearizable  (2 operations, model append-list)");
    check(&format!("\u{feff}{}", older.replace('\n', "\r\n")), "").code(0);
    check(&older, "--model kv").code(64).stderr("it is [1]").stderr("The header names model append-list");
    check(&export("", "--model bank '--initial=a b=5'", "'op':'read','output':{'a b':5}"), "").code(0);

    let stale = "'op':'add','value':1; 'op':'read','output':[]; 'op':'read','output':[1]";
    let strict = export(",'arguments':['--workload','set-full','--forbid','stale']", "", stale);
    for (options, code) in [("", 1), ("--workload set-full", 1), ("--allow stale", 0), ("--workload set", 0)]
    {
        check(&strict, options).code(code);
    }
}

fn an_export_numbers_and_names_its_clients() {
    let names = ["admin", "c1", "c1#2"];
    let history = [
        Operation::completed(0, Input::write("x", "1"), 0, Output::Done, 5),
        Operation::pending(2, Input::read("x"), 10),
        Operation::completed(1, Input::read("x"), 20, Output::Value(None), 25),
    ];
    let name_at = move |call| Some(names[call as usize / 10].to_owned());
    let captured =
        capture(|| with_callers(name_at, || _ = checker::check(&Register, &history, Budget::default())))
            .unwrap();
    let numbers =
        captured.lines.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()["client"].take());
    assert_eq!(Value::from_iter(numbers), json!([2, 1, 3]));
    assert_eq!([2, 1, 3].map(|number| captured.clients.show(number)), names);

    let file = export(",'clients':{'1':'c1','2':'admin','3':'c1#2'}", "--model register", "");
    let header = String::from_iter(file.split_inclusive('\n').take(3));
    check(&(header + &captured.lines), "").code(1).stdout("c1#2 read x").stdout("admin's write");

    let lock = export(",'clients':{'1':'c1','2':'c1'}", "--model lock", "'op':'acquire'; 'op':'release'");
    let of_two =
        lock.replacen(r#""client":"c1""#, r#""client":1"#, 1).replace(r#""client":"c1""#, r#""client":2"#);
    check(&of_two, "").code(1);
}

fn an_error_names_the_line_of_the_export() {
    let file = export("", "--model kv", "'op':'get','key':1,'output':null; 'op':'inc','key':1,'value':1");
    check(&file, "").code(64).stderr("h:5");
}

fn long_numbers_of_an_export_stay_exact() {
    let long = "12345678901234567890123456789";
    for (last_digit, code) in [(0, 0), (1, 1)] {
        let of_map = format!("'op':'put','value':{long}0; 'op':'get','output':{long}{last_digit}");
        check(&export("", "--model kv", &of_map), "").code(code);
        let of_list = format!("'op':'append','value':{long}0; 'op':'read','output':[{long}{last_digit}]");
        check(&export("", "--model list", &of_list), "").code(code);
    }
}

fn a_header_runs_and_reads_nothing() {
    check(&export("", "--model-program true", LIST), "").code(64).stderr("give --model");
    check(&export("", "--model list --initial=@h", LIST), "").code(64).stderr("must not be a file");
}

fn a_model_is_suggested() {
    for (operations, options) in [
        (LIST, "--model append-list"),
        ("'op':'write','value':1; 'op':'cas','from':1,'value':2,'ok':true", "--model cas-register"),
        ("'op':'put','key':1,'value':1; 'op':'get','key':1,'output':1", "--model kv"),
        ("'op':'add','value':1; 'op':'read','output':1", "--model counter"),
        ("'op':'add','value':1; 'op':'read','output':[1]", "--model set"),
        ("'op':'push','value':1; 'op':'pop','output':1", "--model stack"),
        ("'op':'generate','output':1", "--workload unique-ids"),
        ("'txn':[['w',1,1],['r',1,1]],'type':'ok'", "--model rw-register --level serializable"),
    ] {
        for wrong in ["", "--model lock"] {
            check(&lines(operations), wrong).code(64).stderr(&format!("Try {options}."));
        }
        check(&lines(operations), options).code(0);
    }
    let trace = r#"{"id":1,"at":0,"node":"world","event":"run","task":0}"#;
    check(trace, "").code(64).stderr("a trace, not a history. Export one with replay --history FILE.");
}

fn the_output_fits_the_terminal() {
    let appends = String::from_iter((1000..1123).map(|it| format!("'op':'append','value':{it}; ")));
    let history = lines(&format!("{appends}'op':'read','output':{:?}", Vec::from_iter(1000..1046)));
    let plain = check(&history, "--model list")
        .code(1)
        .stdout("leaving 123 elements, while the read returned 46.")
        .out;
    assert!(!plain.contains("refuted by"));
    check(&history, "--model list -v").stdout("refuted by");
    for line in plain.lines().chain(alone("check -h").stdout("What to check:").out.lines()) {
        assert!(line.chars().count() <= 100, "{line}");
    }
}
