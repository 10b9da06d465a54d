//! Tests which value is chosen to explain a violated history.

use stormglass_checker::format::edn::Value;
use stormglass_checker::workloads::Operation;

use super::*;

/// Examines consecutive operations: `add 1`, `put 1`, `refused 1`, `get 1`, or `read 1 2` for a list. A witness may
/// follow `: `.
fn dispute(history: &str, named: &[usize]) -> Dispute {
    let (history, witness) = history.split_once(": ").unwrap_or((history, ""));
    let operation = |(text, call): (&str, u64)| {
        let mut words = text.split(' ');
        let verb = words.next().unwrap();
        let mut values: Vec<_> = words.map(|word| Value::Int(word.parse().unwrap())).collect();
        match verb {
            "read" => Operation::new(0, verb, Value::Nil, call).ok(call + 1, Value::List(values)),
            "get" => Operation::new(0, verb, Value::Nil, call).ok(call + 1, values.remove(0)),
            "refused" => Operation::new(0, "add", values.remove(0), call).failed(call + 1),
            _ => Operation::new(0, verb, values.remove(0), call).ok(call + 1, Value::Nil),
        }
    };
    let history: Vec<_> = history.split(", ").zip((0..).step_by(10)).map(operation).collect();
    Dispute::of_workload(&history, Contradiction::among(named.to_vec()).with_headline_of(witness))
}

#[test]
fn the_disputed_value_comes_with_its_write_and_its_first_wrong_read() {
    for (history, named, value, write, read) in [
        ("add 1, add 2, read 1 2, read 1, add 3, read 1 3", &[2, 5][..], "2", Some(1), 3),
        ("add 1, refused 2, read 1 2", &[1, 2], "2", Some(1), 2),
        ("add 1, add 2, read 1 2 2", &[2], "2", Some(1), 2),
        ("add 1234567890, add 1987654320, read: 1987654320 is lost", &[2], "1987654320", Some(1), 2),
        ("add 1, add 2, read: 2 writes are lost", &[2], "1", Some(0), 2),
        ("add 1, read 1 9", &[1], "9", None, 1),
        ("put 1, append 2, append 3, get 12", &[0, 2, 3], "3", Some(2), 3),
        ("put 1, put 2, put 3, get 3, get 2", &[1, 2, 4], "3", Some(2), 4),
    ] {
        let found = dispute(history, named).disputed.unwrap();
        let wrong = found.reads.iter().find(|read| read.is_first_wrong).map(|read| read.operation);
        assert_eq!((&*found.value, found.write, wrong), (value, write, Some(read)), "{history}");
    }
}

#[test]
fn overwritten_values_and_amounts_are_not_missing() {
    assert_eq!(dispute("add 1, add 2, refused 3, add 4, read 2", &[4]).missing, [0, 3]);
    assert_eq!(dispute("put 1, put 2, put 3, get 2", &[3]).missing, [2]);
    let counter = dispute("add 1, add 2, add 4, get 3", &[3]);
    assert!(counter.missing.is_empty() && counter.disputed.is_none());
}

#[test]
fn only_a_long_value_that_no_other_contains_is_searched_for() {
    let searched = |history| dispute(history, &[0, 2]).searchable_value();
    assert_eq!(searched("add 1234567890, add 5, read").as_deref(), Some("1234567890"));
    assert_eq!(searched("add 1234567890, add 12345678901, read"), None);
    assert_eq!(searched("add 7, add 5, read"), None);
}

#[test]
fn a_number_is_found_in_each_encoding() {
    let is_found = |bytes: &[u8]| {
        patterns("1234567890").iter().any(|pattern| bytes.windows(pattern.len()).any(|part| part == pattern))
    };
    for text in ["MTIzNDU2Nzg5MA==", "eDEyMzQ1Njc4OTA=", "eHgxMjM0NTY3ODkw"] {
        assert!(is_found(text.as_bytes()), "{text}");
    }
    assert!(is_found(&1_234_567_890_u64.to_be_bytes()) && is_found(&1_234_567_890_u32.to_le_bytes()));
    assert_eq!(patterns("1234567890.300.…")[0], b"1234567890.300.");
    assert!(is_found(&[0xd2, 0x85, 0xd8, 0xcc, 0x04]) && !is_found(b"1234567891"));
}
