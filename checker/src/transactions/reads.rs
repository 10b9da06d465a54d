//! The versions that reads saw, and the anomalies of reads that do not depend on the order of the
//! transactions.

use super::anomaly::Phenomenon;
use super::describe::{did, had_done, read_unlike, read_with, what};
use super::facts::{At, Facts, Sight};
use super::faults::Fault;
use super::history::{Op, Saw, Scalar, Status};
use rustc_hash::{FxHashMap, FxHashSet};

/// A read of a list.
#[derive(Clone, Copy)]
struct ListRead<'a> {
    at: At,
    elements: &'a [Scalar],
    /// Whether its transaction had not appended to the list before.
    external: bool,
}

/// The accesses of a transaction to a key so far.
#[derive(Default)]
struct Local<'a> {
    /// The last read, what it saw, and whether the transaction had written before it.
    read: Option<(usize, &'a [Scalar], bool)>,
    /// The values written since that read.
    own: Vec<&'a Scalar>,
    /// The last write.
    wrote: Option<usize>,
}

/// Checks every read of the transactions whose status is committed.
pub(super) fn check<'a>(facts: &mut Facts<'a>, numbers: &FxHashMap<&'a Scalar, usize>) {
    let history = facts.history;
    let mut lists: Vec<Vec<ListRead<'a>>> = facts.keys.iter().map(|_| Vec::new()).collect();
    for (txn, transaction) in history.iter().enumerate() {
        if transaction.status != Status::Ok {
            continue;
        }
        let mut locals: FxHashMap<usize, Local<'a>> = FxHashMap::default();
        for (op, micro) in transaction.ops.iter().enumerate() {
            let key = numbers[micro.key()];
            let local = locals.entry(key).or_default();
            let at = At::new(txn, op);
            match micro {
                Op::Append { value, .. } => {
                    local.own.push(value);
                    local.wrote = Some(op);
                }
                Op::Write { value, .. } => {
                    local.own = vec![value];
                    local.wrote = Some(op);
                }
                Op::Read { saw: None, .. } => {}
                Op::Read { saw: Some(saw), .. } => {
                    check_internal(facts, key, at, saw.elements(), local);
                    let external = local.wrote.is_none();
                    if facts.keys[key].is_list {
                        lists[key].push(ListRead { at, elements: saw.elements(), external });
                        local.own.clear();
                    } else if external {
                        check_register(facts, key, at, saw);
                    }
                    local.read = Some((op, saw.elements(), !external));
                }
            }
        }
    }
    lists.iter().enumerate().for_each(|(key, reads)| check_list(facts, key, reads));
}

fn check_internal(facts: &mut Facts<'_>, key: usize, at: At, saw: &[Scalar], local: &Local<'_>) {
    let history = facts.history;
    if facts.fault == Fault::InternalIgnored {
        return;
    }
    let is_list = facts.keys[key].is_list;
    let before = saw
        .len()
        .checked_sub(local.own.len())
        .filter(|before| saw[*before..].iter().eq(local.own.iter().copied()));
    let later = |value: &&Scalar| {
        facts
            .writers
            .get(&(key as u32, *value))
            .is_some_and(|writer| writer.txn() == at.txn() && writer.op() > at.op())
            && !facts.is_repeated(key, value)
    };
    if let (None, Some(wrote)) = (before, local.wrote) {
        let own = had_done(&history[at.txn()].ops[wrote]);
        facts.wrong(
            Phenomenon::Internal,
            &[at.txn()],
            format!("{}, although it had itself {own}", did(history, at)),
        );
    } else if let Some(value) = saw.iter().find(later) {
        from_the_future(facts, at, value);
    } else if let (Some(before), Some((read, seen, had_written))) = (before, local.read)
        && (is_list || local.wrote.is_none())
        && saw[..before] != *seen
    {
        let first = format!("T{} {}", at.txn(), read_unlike(history, At::new(at.txn(), read), saw));
        let second = read_unlike(history, at, seen);
        let sentence = format!("{first}, and then it {second}, without what could explain the difference");
        // Once it wrote, its own version is what it has to see, at every level.
        let kind = if had_written { Phenomenon::Internal } else { Phenomenon::NonRepeatableRead };
        facts.wrong(kind, &[at.txn()], sentence);
    }
}

fn from_the_future(facts: &mut Facts<'_>, at: At, value: &Scalar) {
    let sentence = format!(
        "{}, with its own {value}, which it wrote only afterwards",
        read_with(facts.history, at, value)
    );
    facts.wrong(Phenomenon::Internal, &[at.txn()], sentence);
}

/// Returns the writer of a value that a read saw, and records that it committed; `None` if it was not written
/// or aborted.
fn writer(facts: &mut Facts<'_>, key: usize, reader: At, value: &Scalar) -> Option<At> {
    let history = facts.history;
    let Some(at) = facts.writers.get(&(key as u32, value)).copied() else {
        let sentence = format!("{}, but {value} was not written", read_with(history, reader, value));
        facts.wrong(Phenomenon::GarbageRead, &[reader.txn()], sentence);
        return None;
    };
    match history[at.txn()].status {
        Status::Ok => {}
        Status::Unknown if facts.fault == Fault::UnknownTakenAsFailed => return None,
        Status::Unknown => facts.committed[at.txn()] = true,
        Status::Fail if facts.fault == Fault::AbortedTakenAsCommitted => {}
        Status::Fail => {
            let own = what(&history[at.txn()].ops[at.op()]);
            let sentence =
                format!("{}, but T{}, which {own}, aborted", read_with(history, reader, value), at.txn());
            facts.wrong(Phenomenon::G1a, &[at.txn(), reader.txn()], sentence);
            return None;
        }
    }
    Some(at)
}

/// Checks that the last value that a read saw is the last one that its writer wrote.
fn check_final(facts: &mut Facts<'_>, key: usize, reader: At, seen: At) {
    let history = facts.history;
    let last = facts.last[&(seen.txn() as u32, key as u32)] as usize;
    if last == seen.op() || seen.txn() == reader.txn() || facts.fault == Fault::IntermediateTakenAsFinal {
        return;
    }
    let (first, then) = (did(history, seen), what(&history[seen.txn()].ops[last]));
    let sentence = format!("{} although {first} and then {then}", did(history, reader));
    facts.wrong(Phenomenon::G1b, &[seen.txn(), reader.txn()], sentence);
}

fn check_register<'a>(facts: &mut Facts<'a>, key: usize, at: At, saw: &'a Saw) {
    let name = facts.history[at.txn()].ops[at.op()].key();
    let mut version = None;
    if let Saw::Value(value) = saw {
        if facts.is_repeated(key, value) {
            return check_repeated(facts, key, at, value, facts.initial.get(name) == Some(value));
        }
        let Some(seen) = writer(facts, key, at, value) else { return };
        check_final(facts, key, at, seen);
        version = Some(seen);
    } else if let Some(began) = facts.initial.get(name) {
        let sentence = format!("{}, although {name} began as {began}", did(facts.history, at));
        return facts.wrong(Phenomenon::GarbageRead, &[at.txn()], sentence);
    }
    if version.is_none_or(|seen| seen.txn() != at.txn()) {
        facts.keys[key].sights.push(Sight { at, version, seen: 0 });
    }
}

/// Checks a read of a value that a register can have got in several ways. It counts if one of them is left.
fn check_repeated<'a>(facts: &mut Facts<'a>, key: usize, at: At, value: &'a Scalar, is_initial: bool) {
    let mut others =
        facts.repeated[&(key as u32, value)].iter().copied().filter(|write| write.txn() != at.txn());
    let version = match (is_initial, others.next(), others.next()) {
        (true, None, _) => None,
        (false, Some(write), None) => Some(write),
        (false, None, _) => {
            return match facts.writers[&(key as u32, value)] {
                write if write.txn() == at.txn() => from_the_future(facts, at, value),
                write => check_final(facts, key, at, write),
            };
        }
        _ => return facts.has_unclear_reads = true,
    };
    version.into_iter().for_each(|write| facts.committed[write.txn()] = true);
    facts.keys[key].sights.push(Sight { at, version, seen: 0 });
}

/// Checks the reads of a list that has a value which was appended several times. They show no order of the
/// appends.
fn check_unclear_list<'a>(facts: &mut Facts<'a>, key: usize, reads: &[ListRead<'a>], longest: ListRead<'a>) {
    facts.has_unclear_reads = true;
    check_elements(facts, key, longest);
    for read in reads {
        if !longest.elements.starts_with(read.elements) {
            incompatible(facts, key, *read, longest);
        } else if read.external && read.elements.is_empty() {
            facts.keys[key].sights.push(Sight { at: read.at, version: None, seen: 0 });
        }
    }
}

fn incompatible<'a>(facts: &mut Facts<'a>, key: usize, read: ListRead<'a>, longest: ListRead<'a>) {
    let [one, other] = [[read, longest], [longest, read]].map(|[own, rival]| {
        format!("T{} {}", own.at.txn(), read_unlike(facts.history, own.at, rival.elements))
    });
    let sentence = format!("{one} and {other}: neither is a prefix of the other");
    facts.wrong(Phenomenon::IncompatibleOrder, &[read.at.txn(), longest.at.txn()], sentence);
    check_elements(facts, key, read);
}

/// Checks that each element of a list was appended, and as often as it is there.
fn check_elements<'a>(facts: &mut Facts<'a>, key: usize, read: ListRead<'a>) {
    let mut seen: FxHashMap<&Scalar, usize> = FxHashMap::default();
    for value in read.elements {
        let times = seen.entry(value).or_default();
        *times += 1;
        let appended = facts.repeated.get(&(key as u32, value)).map(Vec::len);
        if appended.is_none() {
            writer(facts, key, read.at, value);
        }
        if *times > appended.unwrap_or(1) {
            let often = if appended.is_none() { "twice" } else { "more often than it was appended" };
            let sentence = format!("{}, with {value} {often}", read_with(facts.history, read.at, value));
            facts.wrong(Phenomenon::DuplicateElements, &[read.at.txn()], sentence);
        }
    }
}

/// Takes the longest read as the order of the appends, and checks that all others are prefixes of it.
fn check_list<'a>(facts: &mut Facts<'a>, key: usize, reads: &[ListRead<'a>]) {
    let longest = reads.iter().rev().max_by_key(|read| read.elements.len());
    let Some(longest) = longest.copied() else { return };
    if longest.elements.iter().any(|value| facts.is_repeated(key, value)) {
        return check_unclear_list(facts, key, reads, longest);
    }
    let (kept, order) = check_longest(facts, key, longest);
    facts.keys[key].order = order;
    for read in reads {
        let length = read.elements.len();
        let is_prefix =
            facts.fault == Fault::ShorterTakenAsPrefix || longest.elements.starts_with(read.elements);
        if !is_prefix {
            incompatible(facts, key, *read, longest);
            continue;
        }
        let seen = kept[length];
        let version = seen.checked_sub(1).map(|last| facts.keys[key].order[last]);
        // The last element has a writer.
        if let Some(version) = version.filter(|_| length > 0 && kept[length - 1] < seen) {
            check_final(facts, key, read.at, version);
        }
        if read.external && version.is_none_or(|version| version.txn() != read.at.txn()) {
            facts.keys[key].sights.push(Sight { at: read.at, version, seen: seen as u32 });
        }
    }
}

/// Returns, for each length of a prefix, the number of its elements that have a writer, and all writers.
fn check_longest<'a>(facts: &mut Facts<'a>, key: usize, longest: ListRead<'a>) -> (Vec<usize>, Vec<At>) {
    check_duplicates(facts, longest);
    let (mut kept, mut order) = (vec![0], Vec::new());
    let mut aborted: Option<&Scalar> = None;
    let mut met = FxHashSet::default();
    for value in longest.elements {
        if met.insert(value) {
            let found = writer(facts, key, longest.at, value);
            if let (Some(at), Some(lost)) = (found, aborted) {
                let own = did(facts.history, at);
                let sentence = format!("{own} behind {lost}, whose writer aborted");
                facts.wrong(Phenomenon::DirtyUpdate, &[at.txn(), longest.at.txn()], sentence);
            }
            if found.is_none() && facts.writers.contains_key(&(key as u32, value)) {
                aborted = Some(value);
            }
            order.extend(found);
        }
        kept.push(order.len());
    }
    check_own_order(facts, longest.at, &order);
    (kept, order)
}

/// Checks that the appends of a transaction are seen in its order, and none without the earlier ones.
fn check_own_order(facts: &mut Facts<'_>, reader: At, order: &[At]) {
    let history = facts.history;
    let mut seen: FxHashMap<usize, usize> = FxHashMap::default();
    for at in order {
        let micro = &history[at.txn()].ops[at.op()];
        let last_seen = seen.insert(at.txn(), at.op());
        let before = |op: &usize| facts.previous.get(&At::new(at.txn(), *op)).map(|op| *op as usize);
        let earlier = std::iter::successors(before(&at.op()), before);
        if let Some(skipped) = earlier.take_while(|op| Some(*op) > last_seen).last() {
            let (own, before) = (what(micro), did(history, At::new(at.txn(), skipped)));
            let sentence = format!("{}, but {before} before it {own}", did(history, reader));
            facts.wrong(Phenomenon::IncompatibleOrder, &[reader.txn(), at.txn()], sentence);
        }
    }
}

fn check_duplicates(facts: &mut Facts<'_>, read: ListRead<'_>) {
    let mut met = FxHashSet::default();
    if let Some(twice) = read.elements.iter().find(|value| !met.insert(*value)) {
        let sentence = format!("{}, with {twice} twice", read_with(facts.history, read.at, twice));
        facts.wrong(Phenomenon::DuplicateElements, &[read.at.txn()], sentence);
    }
}
