//! The readers of events pass nothing by a guess: not a type, an argument, or an order.

use crate::strict::{holds, refused};
use crate::workloads::edn;
use stormglass_checker::format::Options;
use stormglass_checker::models::{append_list::AppendList, counter::Counter, kv::Kv, queue::Queue, set::Set};
use stormglass_checker::transactions::{self, Keys, Level};
use stormglass_checker::{Budget, check};

fn options(loose_types: bool) -> Options {
    let mut options = Options::default();
    options.loose_types = loose_types;
    options
}

#[test]
fn values_of_two_types_differ() {
    for (one, other, types) in [
        ("4", "\"4\"", "4 is a number (line 1), and \"4\" is a string (line 4)"),
        ("\"-4\"", "-4", "\"-4\" is a string (line 1), and -4 is a number (line 4)"),
        ("4", "4.0", "4.0 is a decimal"),
        ("1.5", "\"1.5\"", "1.5 is a number"),
        ("true", "\"true\"", "true is a boolean"),
        (":a", "\":a\"", ":a is a keyword"),
        ("a", "\"a\"", "a is a symbol"),
        ("#uuid \"a\"", "\"a\"", "is a tagged"),
        ("[1]", "\"[1]\"", "[1] is a collection"),
    ] {
        let text = edn(&format!("0 write {one}; 1 read = {other}"));
        for is_loose in [false, true] {
            let read = options(is_loose).read::<Kv>("h", text.as_bytes()).unwrap();
            let verdict = check(&Kv::default(), &read.history.operations, Budget::default());
            assert_eq!(verdict.is_linearizable(), is_loose, "{text}");
            assert_eq!(read.remarks.concat().contains(types), !is_loose, "{:?}", read.remarks);
        }
    }
    assert!(holds::<Kv>(&edn("0 write 4; 0 write \"4\"; 1 read = \"4\"; 0 cas [\"4\" 4]; 1 read = 4")));
    assert!(!holds::<Kv>(&edn("0 write 4; 0 cas [\"4\" 5]")));
    assert!(!holds::<Kv>(&edn("0 write 4; 0 write \"4\"; 1 read = \"4(string)\"")));
    assert!(!holds::<Kv>(&edn("0 write 4.0; 1 read = 4.00000000000000000001M")));
    assert!(!holds::<Set>(&edn("0 add 4; 1 read = #{\"4\"}")));
    assert!(!holds::<AppendList>(&edn("0 append 4; 1 read = [\"4\"]")));
    assert!(!holds::<Kv>(&edn("0 write [0 1]; 1 read [\"0\" nil] = [\"0\" 1]")));
    refused::<Kv>(&edn("0 write 1 = \"1\""), "to have its value, 1; it is \"1\" (--loose-types");
    refused::<Kv>(&edn("0 read [0 nil] = [\"0\" nil]"), "to be of key 0; it is of \"0\"");
}

#[test]
fn a_history_that_keeps_to_its_types_is_unchanged() {
    assert!(holds::<Kv>(&edn("0 append [1 \"1\"]; 0 append [1 \"2\"]; 1 read [1 nil] = [1 \"12\"]")));
    assert!(holds::<Counter>(&edn("0 add 1; 1 read = 1.0")));
    let json = r#"[{"process":0,"type":"invoke","f":"write","value":4},{"process":0,"type":"ok","f":"write"},
        {"process":0,"type":"invoke","f":"read"},{"process":0,"type":"ok","f":"read","value":4.0}]"#;
    assert!(holds::<Kv>(json) && !holds::<Kv>(&json.replace("4.0", "\"4\"")));
}

#[test]
fn transactions_keep_their_types_and_their_writes() {
    let holds = |short: &str, is_loose: bool| {
        let read = options(is_loose).read_transactions("h", Keys::Lists, edn(short).as_bytes());
        let history = read.map_err(|error| error.to_string())?.history.transactions;
        Ok::<_, String>(transactions::check(&history, Level::Serializable, Budget::default()).holds())
    };
    for (one, other) in [("4", "\"4\""), ("true", "\"true\""), ("4", "4.0")] {
        let short = format!("0 txn [[:append 1 {one}]]; 1 txn [[:r 1 nil]] = [[:r 1 [{other}]]]");
        assert_eq!((holds(&short, false), holds(&short, true)), (Ok(false), Ok(true)), "{short}");
    }
    for answer in ["[]", "[[:append 1 5]]", "[[:append 2 4]]"] {
        let error = holds(&format!("0 txn [[:append 1 4]] = {answer}"), false).unwrap_err();
        assert!(error.contains("to have the writes of its call"), "{error}");
    }
}

#[test]
fn what_a_model_would_not_check_is_refused() {
    refused::<Kv>(&edn("0 write {:key 1, :value 2}"), "no :key in the :value of the write");
    refused::<Set>(&edn("0 add 1; 1 read = [1 1]"), "each element once in the read of a set");
}

#[test]
fn the_order_of_a_drain_is_checked() {
    let drained =
        |drain: &str| edn(&format!("0 enqueue 1; 0 enqueue 2; {drain}; 0 enqueue 3; 1 dequeue = 3"));
    assert!(holds::<Queue>(&drained("1 drain = [1 2]")));
    assert!(!holds::<Queue>(&drained("1 drain = [2 1]")));
    // Where the other dequeue took effect within the drain is unknown.
    let shared = drained("1 invoke drain; 2 dequeue = nil; 1 ok drain [1 2]");
    assert!(holds::<Queue>(&shared));
    let remarks = Options::default().read::<Queue>("h", shared.as_bytes()).unwrap().remarks;
    assert!(remarks[0].starts_with("the order within the drain of line 5 was not checked"), "{remarks:?}");
}
