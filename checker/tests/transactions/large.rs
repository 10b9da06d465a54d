//! Large histories of transactions with blind writes, of which no read shows the order.

use crate::histories::Rng;
use crate::repeated::with_values;
use stormglass_checker::Budget;
use stormglass_checker::transactions::{
    Anomaly, Initial, Isolation, Level, Op, Saw, Scalar, Transaction, Verdict, check, check_from,
};

/// Returns the history of a store with snapshot isolation: `clients` clients run `length` transactions each, of 15 reads and
/// writes of `keys` registers. All clients run at the same times, so that times do not show the order.
fn snapshots(seed: u64, clients: u64, length: u64, keys: u64) -> Vec<Transaction> {
    let mut rng = Rng(seed);
    let mut store: Vec<Vec<(u64, i64)>> = vec![Vec::new(); keys as usize];
    let mut open: Vec<(u64, Vec<Op>)> = Vec::new();
    let (mut history, mut now, mut value) = (Vec::new(), 0, 0);
    let mut begin = |rng: &mut Rng, now: u64| {
        let op = |_| {
            let key = rng.below(keys) as i64;
            value += 1;
            if rng.below(2) == 0 { Op::write(key, value) } else { Op::null(key) }
        };
        (now, (0..15).map(op).collect::<Vec<Op>>())
    };
    let mut left = vec![length; clients as usize];
    (0..clients).for_each(|_| open.push(begin(&mut rng, 0)));
    while left.iter().any(|left| *left > 0) {
        let client = rng.below(clients) as usize;
        if left[client] == 0 {
            continue;
        }
        now += 1;
        let (snapshot, mut ops) = std::mem::replace(&mut open[client], begin(&mut rng, now));
        let number = |key: &Scalar| match key {
            Scalar::Number(key) => *key as usize,
            Scalar::Text(_) => unreachable!("keys are numbers"),
        };
        let is_late = |op: &Op| {
            op.written().is_some() && store[number(op.key())].last().is_some_and(|(at, _)| *at > snapshot)
        };
        if ops.iter().any(is_late) {
            continue;
        }
        let mut own: Vec<(usize, i64)> = Vec::new();
        for op in &mut ops {
            let key = number(op.key());
            match op {
                Op::Write { value: Scalar::Number(value), .. } => own.push((key, *value)),
                Op::Read { saw, .. } => {
                    let seen = own.iter().rev().find(|(other, _)| *other == key).map(|(_, value)| *value);
                    let old =
                        store[key].iter().rev().find(|(at, _)| *at <= snapshot).map(|(_, value)| *value);
                    *saw = Some(seen.or(old).map_or(Saw::Null, |value| Saw::Value(value.into())));
                }
                _ => {}
            }
        }
        own.iter().for_each(|(key, value)| store[*key].push((now, *value)));
        let call = 100 * (length - left[client]);
        history.push(Transaction::ok(client as u64, call + 10, call + 90, ops));
        left[client] -= 1;
    }
    history
}

#[test]
fn blind_writes_to_many_keys_are_ordered() {
    for (clients, length, keys) in [(20, 50, 10_000), (30, 40, 1_000), (10, 50, 300)] {
        let history = snapshots(clients, clients, length, keys);
        let verdict = check(&history, Level::SnapshotIsolation, Budget::default());
        assert!(verdict.holds(), "{clients} clients, {keys} keys: {:?}", verdict.anomalies());
    }
}

/// Two transactions that overwrite each other's reads, among many others.
#[test]
fn a_lost_update_among_blind_writes_is_found() {
    let mut history = snapshots(1, 20, 50, 1_000);
    let update =
        |client, seen: Op, value| Transaction::ok(client, 10, 90, vec![seen, Op::write("counter", value)]);
    history.push(Transaction::ok(100, 10, 90, vec![Op::write("counter", 1)]));
    history.push(update(101, Op::read("counter", 1), 2));
    history.push(update(102, Op::read("counter", 1), 3));
    let verdict = check(&history, Level::SnapshotIsolation, Budget::default());
    assert!(matches!(verdict, Verdict::Violated { .. }), "{verdict:?}");
}

/// Returns a strictly serializable history of clients that never pause, of up to four reads and writes of
/// `keys` registers. One of a hundred outcomes is unknown.
fn in_real_time(clients: usize, length: usize, keys: u64) -> Vec<Transaction> {
    let mut rng = Rng(clients as u64);
    let mut free = vec![0_u64; clients];
    let times = |_| {
        let client = (0..clients).min_by_key(|client| free[*client]).unwrap();
        let (call, duration) = (free[client] + 1, 50 + rng.below(2000));
        free[client] = call + duration;
        [call + rng.below(duration), call, call + duration, client as u64]
    };
    let mut times: Vec<[u64; 4]> = (0..length).map(times).collect();
    times.sort_unstable();
    let (mut store, mut value) = (vec![None; keys as usize], 0);
    let transaction = |[_, call, returned, client]: [u64; 4]| {
        let count = 1 + rng.below(4);
        let op = |_| {
            let key = rng.below(keys) as usize;
            if rng.below(2) == 0 {
                return store[key].map_or(Op::null(key as i64), |seen: i64| Op::read(key as i64, seen));
            }
            value += 1;
            store[key] = Some(value);
            Op::write(key as i64, value)
        };
        let ops = (0..count).map(op).collect();
        match rng.below(100) {
            0 => Transaction::unknown(client, call, ops),
            _ => Transaction::ok(client, call, returned, ops),
        }
    };
    times.into_iter().map(transaction).collect()
}

/// Returns a budget of this many states for each transaction.
fn linear(history: &[Transaction], each: u64) -> Budget {
    Budget { states: each * history.len() as u64, ..Budget::default() }
}

#[test]
fn registers_in_real_time_need_a_linear_budget() {
    for (clients, length, keys) in [(10, 10_000, 10), (40, 2000, 30)] {
        let history = in_real_time(clients, length, keys);
        for level in Level::ALL {
            let verdict = check(&history, level, linear(&history, 100));
            assert!(verdict.holds(), "{clients} clients, {level}: {verdict:?}");
        }
    }
}

/// Adds three transactions near the end, of which the last reads what the second overwrote.
fn with_stale_read(mut history: Vec<Transaction>) -> Vec<Transaction> {
    let at = history[history.len() - 100].call;
    let ops = [Op::write("x", 1), Op::write("x", 1), Op::write("x", 2), Op::read("x", 1)];
    let added = (0..)
        .zip(ops)
        .map(|(nth, op)| Transaction::ok(1000 + nth, at + 10 * nth, at + 10 * nth + 5, vec![op]));
    history.extend(added);
    history
}

#[test]
fn a_stale_read_in_a_long_history_is_found() {
    let mut history = with_stale_read(in_real_time(10, 10_000, 10));
    history.remove(10_000);
    let verdict = check(&history, Level::StrictSerializable, linear(&history, 100));
    assert_eq!(verdict.anomalies().first().map(Anomaly::name).as_deref(), Some("G-single-realtime"));
}

#[test]
fn long_histories_with_repeated_values_are_decided() {
    let history = with_values(5, in_real_time(10, 2000, 10));
    for level in Isolation::all() {
        let verdict = check_from(&Initial::new(), &history, level, Budget::default());
        assert!(verdict.holds(), "{level}: {verdict:?}");
    }
    let wrong = with_stale_read(with_values(5, in_real_time(5, 200, 10)));
    assert!(!check(&wrong, Level::StrictSerializable, Budget::default()).anomalies().is_empty());
    let little = Budget { states: 100, ..Budget::default() };
    assert!(matches!(check(&wrong, Level::StrictSerializable, little), Verdict::Undecided { .. }));
}

/// Returns a serial history of blind writes and reads of registers. One read near the end returns an old value.
fn serial_but_stale(seed: u64, count: u64) -> Vec<Transaction> {
    let (mut rng, mut versions, mut value) = (Rng(seed), vec![vec![]; 20], 0);
    let transaction = |at: u64| {
        let mut keys = Vec::from_iter((0..=rng.below(4)).map(|_| rng.below(20) as usize));
        keys.sort_unstable();
        keys.dedup();
        let op = |(place, key): (usize, usize)| {
            let is_stale = at == count * 9 / 10 && place == 0;
            if !is_stale && rng.below(2) == 0 {
                value += 1;
                versions[key].push(value);
                return Op::write(key as i64, value);
            }
            let seen = versions[key].iter().rev().nth(if is_stale { 20 } else { 0 });
            seen.map_or(Op::null(key as i64), |seen| Op::read(key as i64, *seen))
        };
        let ops = keys.into_iter().enumerate().map(op).collect();
        Transaction::ok(at, at + rng.below(10), at + 10 + rng.below(10), ops)
    };
    (0..count).map(transaction).collect()
}

/// With these seeds, the search for a serial order gives up, and that for snapshots does not.
#[test]
fn a_violation_of_a_weaker_level_decides_a_stronger_one() {
    for seed in [93, 115, 214] {
        let (history, budget) = (serial_but_stale(seed, 500), Budget { states: 30_000, memo: 2_000 });
        let is_violated = |level| matches!(check(&history, level, budget), Verdict::Violated { .. });
        assert!(is_violated(Level::SnapshotIsolation) && is_violated(Level::Serializable), "seed {seed}");
    }
}
