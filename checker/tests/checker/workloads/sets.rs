//! `set`, `set-full`, `g-set` and `broadcast`.

use super::{expect, expect_with, report};
use stormglass_checker::workloads::{Kind, Settings};

#[test]
fn all_reads_decide_what_is_lost_or_stale() {
    let cases = [
        ("0 add 1; 0 add 2 ! info; 1 add 3 ! fail; 1 read = [1]; 1 read ! fail; 1 read ! info", "holds"),
        ("0 add 1; 0 add 2; 1 read = [1 2]; 1 read = #{2}", "violated, lost 1"),
        ("0 add 1; 1 read = nil", "violated, lost 1"),
        // An element of unknown outcome is known once it was read.
        ("0 add 1 ! info; 1 read = [1]; 1 read = []", "violated, lost 1"),
        ("0 add 1; 1 read = [1]; 1 read = []; 1 read = [1]", "holds, (stale 1)"),
        ("0 add 1; 1 read! = []; 2 read! = [1]", "violated, diverged 1, (stale 1)"),
        ("0 add 1; 1 read! = []; 1 read! = [1]", "holds, (stale 1)"),
        ("0 add 1; 2 read! = [1]; 1 read! = []", "violated, lost 1"),
        // The read that began last counts, not the one that returned last.
        ("0 add 1; 1 invoke read; 2 read = []; 1 ok read [1]", "violated, lost 1"),
        // A read may miss an add that was not acknowledged when it began.
        ("0 add 1; 0 invoke add 2; 1 invoke read; 0 ok add 2; 1 ok read [1]; 0 add 3", "holds"),
        ("0 add 1; 1 read = [1 9]", "violated, unexpected 9"),
        ("0 add 1 ! fail; 1 read = [1]", "violated, aborted-read 1"),
        ("0 add 1", "undecided"),
        ("0 add 1 ! info; 1 read = []", "undecided"),
    ];
    expect("set-full", &cases);
    expect("g-set", &cases);
    for (short, expected) in cases {
        expect("broadcast", &[(&short.replace("add", "broadcast"), expected)]);
    }
    expect("g-set", &[("0 add 1; 1 read = [1 1]", "holds, (duplicated 1)")]);
    expect("set-full", &[("0 add 1; 1 read = [1 1]", "violated, duplicated 1")]);
}

#[test]
fn the_last_read_decides_a_set() {
    expect(
        "set",
        &[
            ("0 add 1; 0 add 2 ! info; 1 add 3 ! info; 2 read = [7]; 2 read = #{1 2}", "holds"),
            ("0 add 1; 0 add 2; 1 read = [1 2]; 1 read = [2]; 1 read ! info", "violated, lost 1"),
            ("0 add 1; 1 read = [1 9]", "violated, unexpected 9"),
            ("1 read = []; 0 add 1", "violated, unseen 1"),
            ("0 add 1 ! fail; 1 read = [1 1]", "violated, aborted-read 1, (duplicated 1)"),
            ("0 add 1", "undecided"),
            ("0 add 1; 1 read = nil", "undecided"),
        ],
    );
}

#[test]
fn independent_keys_are_checked_one_by_one() {
    let adds = "0 add [:a 1]; 0 add [:b 2]; 1 read [:a nil] = [:a [1]]";
    expect(
        "set-full",
        &[
            (&format!("{adds}; 1 read [:b nil] = [:b [2]]"), "holds"),
            (&format!("{adds}; 1 read [:b nil] = [:b []]"), "violated, lost key :b: 2"),
            (adds, "undecided"),
            // These pairs are elements.
            ("0 add [:a 1]; 1 read = [[:a 1]]", "holds"),
        ],
    );
}

#[test]
fn settings_move_the_line_between_violated_and_allowed() {
    let mut settings = Settings::default();
    (settings.forbidden, settings.allowed) = (vec![Kind::Stale], vec![Kind::Lost]);
    expect_with(
        "g-set",
        &settings,
        &[("0 add 1; 0 add 2; 1 read = []; 1 read = [1]", "violated, stale 1, (lost 2)")],
    );
}

#[test]
fn a_report_names_the_operations_and_the_types() {
    let report = report("broadcast", "0 broadcast 4; 1 read! = [\"4\"]", &Settings::default());
    assert_eq!(
        report.anomalies[0].sentence,
        "c1's final read (line 3) lacks 4, although c0's broadcast (line 1) had been acknowledged 1 ns before the read \
         began; no read began later"
    );
    assert_eq!(report.anomalies[0].operations, [0, 1]);
    assert!(report.remarks[0].starts_with("4 is a number and \"4\" a string"), "{report:?}");
}
