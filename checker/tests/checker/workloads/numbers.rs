//! Counters and banks.

use super::{edn, expect, expect_with, read};
use stormglass_checker::workloads::{Kind, Settings};

#[test]
fn a_final_read_is_a_sum_of_adds() {
    let adds = "0 add 4; 0 add 100 ! fail; 1 add 2 ! info; 2 invoke add 5; 3 read = 77";
    for (reads, expected) in [
        ("3 read! = 4", "holds"),
        ("3 read! = 6", "holds"),
        ("3 read! = 11; 3 read! ! info", "holds"),
        ("3 read! = 4; 4 read! = 9", "holds, (diverged 9)"),
        ("3 read! = 3", "violated, lost 1"),
        ("3 read! = 7", "violated, unexpected 7"),
        ("3 read! = 104", "violated, unexpected 104"),
        ("3 read! ! info", "holds, (no-read read)"),
        ("3 read = 4", "undecided"),
    ] {
        expect("g-counter", &[(&format!("{adds}; {reads}"), expected)]);
    }
    expect(
        "pn-counter",
        &[
            ("0 add -4; 1 add -2 ! info; 2 add 3 ! info; 3 read! = -3", "holds"),
            ("0 add -4; 1 add -2 ! info; 2 add 3 ! info; 3 read! = -2", "violated, unexpected -2"),
            ("0 add -4; 1 add -2 ! info; 3 read! = -8", "violated, lost 2"),
        ],
    );
}

#[test]
fn too_many_sums_are_undecided() {
    let adds: String = (1..=22).map(|power| format!("{power} add {} ! info; ", 3_i64.pow(power))).collect();
    expect(
        "g-counter",
        &[(&format!("{adds}0 read! = 4"), "undecided"), (&format!("{adds}0 read! = -1"), "violated, lost 1")],
    );
}

#[test]
fn a_read_of_a_counter_is_within_bounds() {
    for (seen, expected) in
        [(0, "violated, stale 0"), (1, "holds"), (4, "holds"), (7, "holds"), (8, "violated, unexpected 8")]
    {
        let history = format!(
            "0 add 1; 0 add 50 ! fail; 1 add 2 ! info; 2 invoke read; 0 add 4; 2 ok read {seen}; 0 add 9"
        );
        expect("counter", &[(&history, expected)]);
    }
    expect(
        "counter",
        &[
            ("0 add 5; 0 add -2; 1 add -1 ! info; 2 read = 2; 2 read = 3", "holds"),
            ("0 add 5; 0 add -2; 2 read = 5", "violated, unexpected 5"),
            ("0 add 5; 1 read ! info", "holds, (no-read read)"),
        ],
    );
}

#[test]
fn a_bank_keeps_its_total() {
    let mut settings = Settings::default();
    settings.open_bank_by_first_read(&read(&edn("0 read = {0 7, 1 3}; 0 read = {0 1}"))).unwrap();
    let transfer = "0 transfer {:from 0, :to 2, :amount 3} ! info";
    expect_with(
        "bank",
        &settings,
        &[
            (&format!("{transfer}; 1 read = {{0 4, 1 3, 2 3}}; 1 read = [10 0]; 1 read ! fail"), "holds"),
            ("1 read = {0 4, 1 3}; 1 read = {0 7, 1 6}; 1 read = nil", "violated, wrong-total 7 13 0"),
            ("1 read = {0 11, 1 -1}", "violated, negative-balance 1"),
            ("1 read = {0 10, 1 nil}", "violated, nil-balance 1"),
            ("1 read = {0 10, 5 0}", "violated, unexpected 5"),
            (transfer, "undecided, (no-read transfer)"),
        ],
    );
    settings.allowed.push(Kind::NegativeBalance);
    expect_with("bank", &settings, &[("1 read = {0 11, 1 -1}", "holds, (negative-balance 1)")]);
    // The total is not guessed.
    expect("bank", &[("1 read = {0 7, 1 3}", "violated, wrong-total 10")]);
}
