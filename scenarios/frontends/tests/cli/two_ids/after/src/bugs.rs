// The file in `before`, with unrelated edits above each failing line.

pub(super) fn run(bug: &str, n: u64) {
    match bug {
        "balance" => balance(n),
        "members" => members(n),
        "first" | "second" | "twin" => three_checks(bug, n),
        "sender" | "receiver" => both(bug, n),
        "lease" => _ = super::lease(n),
        "timeout" => _ = super::timeout(n),
        _ => stormglass_sim::always!(bug != "phase-1", "phase 1 ends", "in round {n}"),
    }
    stormglass_sim::always!(bug != "phase-2", "phase 2 ends", "in round {n}");
}

fn balance(n: u64) {
    let doubled = 2 * n;
    if doubled > 0 {
        assert_eq!(n, 0);
    }
}

fn members(n: u64) {
    let doubled = 2 * n;
    if doubled > 0 {
        assert_eq!(n, 0);
    }
}

fn three_checks(bug: &str, n: u64) {
    let wrong_in = |name| if bug == name { n } else { 0 };
    assert_eq!(bug.trim(), bug);
    let first = wrong_in("first");
    assert_eq!(first, 0);
    let mut second = wrong_in("second");
    assert_eq!(second, 0);
    second = wrong_in("twin");
    assert_eq!(second, 0);
}

fn both(bug: &str, n: u64) {
    let find = |name| [n].into_iter().find(|_| bug != name);
    _ = find("sender").unwrap() + find("receiver").unwrap();
}
