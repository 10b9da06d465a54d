//! `kafka`.

use super::expect;

fn send(client: u64, message: u64, offset: u64) -> String {
    format!("{client} send [[:send \"k\" {message}]] = [[:send \"k\" [{offset} {message}]]]")
}

fn poll(client: u64, records: &str) -> String {
    format!("{client} poll [[:poll]] = [[:poll {{\"k\" [{records}]}}]]")
}

#[test]
fn polls_return_each_message_in_order() {
    let sends = [send(0, 7, 0), send(0, 8, 2), send(0, 9, 5)].join("; ");
    let (all, first, last) = (poll(2, "[0 7] [2 8] [5 9]"), poll(1, "[0 7]"), poll(1, "[5 9]"));
    let assign = |keys: &str| format!("1 assign [{keys}]");
    for (polls, expected) in [
        (vec![&first, &poll(1, "[2 8] [5 9]")], "holds"),
        (vec![&first, &poll(2, "[5 9]")], "violated, lost key k: 8"),
        (vec![&first], "holds, (unseen key k: 8 key k: 9)"),
        (vec![&all, &first, &last], "violated, poll-skip key k: [0 5]"),
        (vec![&all, &poll(1, "[0 7] [5 9]")], "violated, poll-skip key k: [0 5]"),
        (vec![&all, &last, &first], "violated, nonmonotonic-poll key k: [5 0]"),
        (vec![&all, &poll(1, "[0 7] [0 7]")], "violated, nonmonotonic-poll key k: [0 0]"),
        // A client keeps its position in the keys that it still has.
        (vec![&all, &last, &assign("\"k\""), &first], "violated, nonmonotonic-poll key k: [5 0]"),
        (vec![&all, &last, &assign("\"j\""), &assign("\"k\""), &first], "holds"),
        (vec![&all, &last, &(assign("") + " ! fail"), &first], "violated, nonmonotonic-poll key k: [5 0]"),
        (vec![&all, &first, &poll(1, ""), &last], "holds, (jump-after-empty-poll key k: [0 5])"),
        (vec![&all, &poll(1, "[6 7]")], "violated, duplicated key k: 7"),
        (vec![&all, &poll(1, "[6 1]")], "violated, unexpected key k: 1"),
        (vec![&all, &poll(1, "[6 1]"), &send(0, 1, 6)], "violated, unexpected key k: 1"),
    ] {
        let polls: Vec<&str> = polls.into_iter().map(String::as_str).collect();
        expect("kafka", &[(&format!("{sends}; {}", polls.join("; ")), expected)]);
    }
}

#[test]
fn sends_have_one_offset_each() {
    let ended = |kind: &str| format!("0 send [[:send \"k\" 8]] ! {kind}");
    for (steps, expected) in [
        ([send(0, 7, 1), ended("info"), poll(1, "[1 7]")], "holds"),
        ([send(0, 7, 1), ended("info"), poll(1, "[1 7] [2 8]")], "holds"),
        ([send(0, 7, 1), ended("fail"), poll(1, "[1 7] [2 8]")], "violated, aborted-read key k: 8"),
        ([send(0, 7, 1), send(0, 8, 0), poll(1, "[0 8] [1 7]")], "violated, nonmonotonic-send key k: [1 0]"),
        ([send(0, 7, 1), ended("info"), poll(1, "[0 8] [1 7]")], "violated, nonmonotonic-send key k: [1 0]"),
        ([send(0, 7, 1), send(2, 8, 0), poll(1, "[0 8] [1 7]")], "holds"),
        (
            [send(0, 7, 1), send(2, 8, 1), poll(1, "[1 7]")],
            "violated, inconsistent-offsets key k: 1, lost key k: 8",
        ),
        ([ended("info"), "1 crash ! info".to_owned(), poll(2, "")], "undecided"),
    ] {
        expect("kafka", &[(&steps.join("; "), expected)]);
    }
}

#[test]
fn a_poll_is_checked_against_the_offset_that_it_names() {
    let from =
        |offset: u64, records| poll(1, records).replace("[[:poll]]", &format!("[[:poll \"k\" {offset}]]"));
    let start = [
        send(0, 7, 0),
        send(0, 8, 2),
        send(0, 9, 5),
        poll(2, "[0 7] [2 8] [5 9]"),
        from(0, "[0 7]"),
        from(1, ""),
    ]
    .join("; ");
    for (next, expected) in [
        (from(1, "[2 8]"), "holds"),
        (from(0, "[0 7]"), "holds"),
        (from(3, "[5 9]"), "holds"),
        (from(1, "[5 9]"), "violated, poll-skip key k: [1 5]"),
        (from(1, "[0 7] [2 8]"), "violated, nonmonotonic-poll key k: [1 0]"),
    ] {
        expect("kafka", &[(&format!("{start}; {next}"), expected)]);
    }
}

#[test]
fn an_operation_may_have_several_sends_and_polls() {
    let sends = "0 send [[:send 1 7] [:send 1 8]] = [[:send 1 [0 7]] [:send 1 [1 8]]]";
    for (polled, expected) in [("[0 7] [1 8] [2 9]", "holds"), ("[1 8] [2 9]", "violated, lost key 1: 7")] {
        let txn = format!("1 txn [[:send 1 9] [:poll]] = [[:send 1 [2 9]] [:poll {{1 [{polled}]}}]]");
        expect("kafka", &[(&format!("{sends}; {txn}"), expected)]);
    }
}
