//! `check` with histories of kinds that are easily misread. Each gets the right verdict, or an error that names
//! the cause.

use std::fs;

use crate::Test;
use crate::shell::{Finished, call};

pub(crate) const TESTS: &[Test] = &[
    ("check_understands_what_events_say", events),
    ("check_understands_what_serializers_write", lines),
    ("check_understands_transactions", transactions),
    ("check_names_a_value_that_was_never_written", never_written),
    ("check_uses_stronger_and_weaker_levels", levels),
    ("check_allows_for_unknown_transfers", transfers),
];

/// Checks a history with these flags.
fn check(text: &str, flags: &str) -> Finished {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("h"), text).unwrap();
    call(folder.path(), &format!("check h {flags}"))
}

/// Returns events from lines such as `3 ok read 5`: process, type, operation, and the rest of the map.
fn edn(lines: &[&str]) -> String {
    let event = |line: &&str| {
        let words: Vec<&str> = line.splitn(4, ' ').collect();
        let [process, kind, f, value] = words[..] else { panic!("{line}") };
        format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value}}}\n")
    };
    lines.iter().map(event).collect()
}

fn events() {
    let linearizable = |lines: &[&str], model: &str| {
        check(&edn(lines), &format!("--model {model}")).code(0).stdout("linearizable");
    };
    // The compare-and-set failed for another reason than the value.
    let failed = ["0 invoke write 7", "0 ok write 7", "2 invoke cas [7 8]", "2 fail cas [7 8]"];
    linearizable(&[&failed[..], &["1 invoke read nil", "1 ok read 7"]].concat(), "cas-register");
    let error = "#object[java.net.ConnectException 0x1f \"refused\"]";
    let timeout = format!("4 info write 3, :error {error}");
    linearizable(&["4 invoke write 3", &timeout, "5 invoke read nil", "5 ok read 3"], "register");
    let put = ["0 invoke enqueue 8", "0 ok enqueue 8", "0 invoke enqueue 9", "0 ok enqueue 9"];
    linearizable(&[&put[..], &["1 invoke drain nil", "1 ok drain [8 9]"]].concat(), "queue");
    let swap = ["0 invoke write [k 5]", "0 ok write [k 5]", "1 invoke cas [k 5 6]", "1 ok cas [k 5 6]"];
    linearizable(&swap, "cas-register");

    // The logs of two clients, one after the other: the second client wrote in between.
    for (seen, code) in [("6", 0), ("5", 1)] {
        let read = format!("0 ok read {seen}, :time 800");
        let joined = [
            "0 invoke write 5, :time 100",
            "0 ok write 5, :time 200",
            "0 invoke read nil, :time 700",
            &read,
            "1 invoke write 6, :time 300",
            "1 ok write 6, :time 400",
        ];
        check(&edn(&joined), "--model register").code(code).stdout("the events were sorted by time");
    }
    let pairs = ["0 invoke add [5 6]", "0 ok add [5 6]", "0 invoke read nil", "0 ok read #{}"];
    check(&edn(&pairs), "--model set").code(64).stderr("h:3: expected a key in every operation, or in none");
    check(&edn(&pairs), "--model set --pairs-are-values").code(1).stdout("NOT LINEARIZABLE");

    let before = ["0 invoke read nil", "0 ok read 4", "1 invoke cas [4 5]", "1 ok cas [4 5]"];
    check(&edn(&before), "--model cas-register").code(1).stdout("--initial x=4\n");
    check(&edn(&before), "--model cas-register --initial x=4").code(0);
}

fn lines() {
    for text in [
        r#"{"client":4,"op":"put","key":"a","value":"7","output":null,"call":1,"return":null}
{"client":5,"op":"get","key":"a","value":null,"output":"7","call":2,"return":3}"#,
        r#"{"client":4,"op":"put","key":"a","value":7.0,"call":1.0,"return":2.0}
{"client":5,"op":"get","key":"a","output":7,"call":3e0,"return":"4"}"#,
        r#"[{"client":4,"op":"put","key":"a","value":"7","call":1,"return":2},
{"client":5,"op":"get","key":"a","output":"7","call":3,"return":4}]"#,
        r#"{"client":"api-1","op":"put","key":"a","value":"7","call":1,"return":2}
{"client":5,"op":"GET","key":"a","output":"7","call":3,"return":4,"error":null}"#,
        r#"{"client":4,"op":"put","key":"a","value":"7","call":1.7034321123456e+18,"return":1.7034321123457e+18}
{"client":5,"op":"get","key":"a","output":"7","call":1.7034321123458e+18,"return":1.7034321123459e+18}"#,
    ] {
        check(text, "--model kv").code(0).stdout("linearizable  (2 operations");
        let stale =
            text.replace("\"output\":\"7\"", "\"output\":\"8\"").replace("\"output\":7", "\"output\":8");
        check(&stale, "--model kv").code(1);
    }
    let finished = r#"{"client":4,"op":"put","key":"a","value":"7","call":1,"finish":2}"#;
    check(finished, "--model kv").code(64).stderr("\"finish\" is unknown, did you mean \"return\"?");

    // Two reads contradict each other. The first is wrong: the newer value had been acknowledged before.
    let reads = r#"{"client":1,"op":"put","key":"a","value":"old","call":10,"return":20}
{"client":1,"op":"put","key":"a","value":"new","call":30,"return":40}
{"client":2,"op":"get","key":"a","output":"old","call":50,"return":60}
{"client":3,"op":"get","key":"a","output":"new","call":70,"return":80}"#;
    check(reads, "--model kv").code(1).stdout("c2 read a = old, although c1's put a = new");
}

fn transactions() {
    let skew = "{:process 0, :type :invoke, :value [[:append :a 1] [:r :b nil]]}
{:process 1, :type :invoke, :value [[:append :b 1] [:r :a nil]]}
{:process 1, :type :ok, :value [[:append :b 1] [:r :a nil]]}
{:process 0, :type :ok, :value [[:append :a 1] [:r :b nil]]}";
    check(skew, "--model list-append --level serializable").code(1).stdout("write-skew");
    let short = "{:process 0, :type :invoke, :f :txn, :value [[:r :a] [:append :b 1]]}
{:process 0, :type :info, :f :txn, :value [[:r :a] [:append :b 1]]}
{:process 1, :type :invoke, :f :txn, :value [[:r :b]]}
{:process 1, :type :ok, :f :txn, :value [[:r :b [1]]]}";
    check(short, "--model list-append --level serializable").code(0);
    // The list had an element before, and the transaction that shows it appends another.
    let before = r#"{"client":0,"txn":[["r","x",[7]],["append","x",9]],"type":"ok","call":1,"return":2}
{"client":1,"txn":[["r","x",[7,9]]],"type":"ok","call":3,"return":4}"#;
    check(before, "--model list-append --level serializable").code(1).stdout("--initial gives them");
    check(before, "--model list-append --level serializable --initial first-read").code(0);
    // No transaction wrote the 3, and the 1 was written twice.
    let repeated = r#"{"client":0,"txn":[["r","x",3],["w","x",1]],"type":"ok","call":1,"return":2}
{"client":1,"txn":[["w","x",1],["r","x",1]],"type":"ok","call":3,"return":4}"#;
    check(repeated, "--model rw-register --level serializable").code(1).stdout("--initial gives them");
    check(repeated, "--model rw-register --level serializable --initial x=3").code(0);
    check(repeated, "--model rw-register --level serializable --initial x=5").code(1);
    // The 1 may have been there before it was written.
    let before = r#"{"client":0,"txn":[["r","x",1],["w","x",2]],"type":"ok","call":1,"return":2}
{"client":1,"txn":[["w","x",1]],"type":"ok","call":3,"return":4}
{"client":1,"txn":[["w","x",1]],"type":"ok","call":5,"return":6}"#;
    check(before, "--model rw-register --level strict-serializable").code(1).stdout("--initial x=1\n");
    check(before, "--model rw-register --level strict-serializable --initial x=1").code(0);
    check(before, "--model rw-register --level strict-serializable --initial x=5").code(1);
}

/// Draws numbers for histories.
struct Draw(u64);

impl Draw {
    fn below(&mut self, limit: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % limit
    }
}

/// Returns a linearizable history of ten clients and one key. Every third operation is a write: of one of
/// `values`, and some without a return; or of a new value each, if `values` is 0.
fn register(count: u64, values: u64) -> String {
    let (mut draw, mut now, mut state) = (Draw(count), 100, "null".to_owned());
    let mut text = String::new();
    for index in 0..count {
        // The operation takes effect now.
        now += 10;
        let (client, call, ret) = (index % 10, now - draw.below(49), now + draw.below(49));
        text.push_str(&format!("{{\"client\":{client},\"key\":\"k\",\"call\":{call},"));
        if draw.below(3) > 0 {
            text.push_str(&format!("\"op\":\"get\",\"output\":{state},\"return\":{ret}}}\n"));
            continue;
        }
        state = format!("\"{}\"", if values == 0 { index } else { draw.below(values) });
        let ret =
            if values > 0 && draw.below(10) == 0 { String::new() } else { format!(",\"return\":{ret}") };
        text.push_str(&format!("\"op\":\"put\",\"value\":{state}{ret}}}\n"));
    }
    text
}

fn never_written() {
    for count in [100, 1000] {
        let text = register(count, 5);
        check(&text, "--model kv").code(0);
        let read =
            "{\"client\":1,\"key\":\"k\",\"op\":\"get\",\"output\":\"77\",\"call\":400,\"return\":450}\n";
        check(&format!("{text}{read}"), "--model kv")
            .code(1)
            .stdout("c1 read k = 77, which no operation explains")
            .stdout("c1 |= read k = 77 =|\n");
        let later =
            "{\"client\":1,\"key\":\"k\",\"op\":\"put\",\"value\":\"77\",\"call\":500,\"return\":550}\n";
        check(&format!("{text}{read}{later}"), "--model kv")
            .code(1)
            .stdout("c1 read k = 77, which only operations called after its return explain");
    }
}

fn levels() {
    let text = register(300, 0);
    for level in ["sequential", "fork-linearizable"] {
        check(&text, &format!("--model kv --level {level}")).code(0);
    }
    let read = |value: &str, call: u64| {
        let ret = call + 1;
        format!(
            "{{\"client\":7,\"key\":\"k\",\"op\":\"get\",\"output\":{value},\"call\":{call},\"return\":{ret}}}\n"
        )
    };
    // A client returns to what it saw first.
    let back = format!("{text}{}{}", read("null", 1), read("\"1000\"", 9000));
    let write =
        "{\"client\":8,\"key\":\"k\",\"op\":\"put\",\"value\":\"1000\",\"call\":8000,\"return\":8001}\n";
    let back = format!("{back}{write}{}", read("null", 9100));
    for level in ["monotonic-reads", "sequential"] {
        check(&back, &format!("--model kv --level {level}")).code(1);
    }

    // Transactions that took effect one after another, and overlap by their times.
    let (mut draw, mut state, mut text) = (Draw(7), vec!["null".to_owned(); 100], String::new());
    for index in 0..300 {
        let now = 1000 + 10 * index;
        let ops: Vec<String> = (0..8)
            .map(|at| {
                let key = usize::try_from(draw.below(100)).unwrap();
                if draw.below(2) == 0 {
                    return format!("[\"r\",{key},{}]", state[key]);
                }
                state[key] = format!("{}", 8 * index + at);
                format!("[\"w\",{key},{}]", state[key])
            })
            .collect();
        let (client, ops) = (index % 20, ops.join(","));
        let (call, ret) = (now - draw.below(95), now + draw.below(95));
        text.push_str(&format!(
            "{{\"client\":{client},\"txn\":[{ops}],\"type\":\"ok\",\"call\":{call},\"return\":{ret}}}\n"
        ));
    }
    check(&text, "--model rw-register --level snapshot-isolation").code(0);
}

/// Transfers of unknown outcome may have taken effect or not.
fn transfers() {
    let (mut draw, mut accounts, mut text) = (Draw(3), [100_u64; 8], String::new());
    for index in 0..2000 {
        let now = 1000 + 10 * index;
        let (call, ret) = (now - draw.below(90), now + draw.below(90));
        let (from, to, amount) = (draw.below(8) as usize, draw.below(8) as usize, draw.below(5) + 1);
        let line = match draw.below(2) {
            0 => {
                let output: Vec<String> =
                    accounts.iter().enumerate().map(|(name, money)| format!("\"{name}\":{money}")).collect();
                format!("\"op\":\"read\",\"output\":{{{}}},\"return\":{ret}", output.join(","))
            }
            _ => {
                let ok = accounts[from] >= amount;
                if ok {
                    accounts[from] -= amount;
                    accounts[to] += amount;
                }
                let reply =
                    if index % 250 == 7 { String::new() } else { format!(",\"ok\":{ok},\"return\":{ret}") };
                format!("\"op\":\"transfer\",\"from\":\"{from}\",\"to\":\"{to}\",\"amount\":{amount}{reply}")
            }
        };
        text.push_str(&format!("{{\"client\":{index},\"call\":{call},{line}}}\n"));
    }
    let all: Vec<String> = (0..8).map(|name| format!("{name}=100")).collect();
    check(&text, &format!("--model bank --initial {}", all.join(","))).code(0).stdout("of unknown outcome");
}
