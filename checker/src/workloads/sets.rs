//! Sets that only grow: `set` looks at the last read; `set-full`, `g-set` and `broadcast` at all of them.

use super::kind::Kind;
use super::operation::Element;
use super::report::Malformed;
use super::run::{Case, Entry, Run};
use crate::sort::Sort;
use rustc_hash::{FxHashMap, FxHashSet};
use std::cmp::Reverse;

/// What is known of one element. Reads are counted in the order of their calls.
struct Member<'a> {
    element: Element,
    /// The first add.
    add: Entry<'a>,
    /// Whether an add of it did not fail.
    is_possible: bool,
    /// The operation that first showed that it is in the set: an acknowledged add, or a read.
    known: Option<Entry<'a>>,
    /// The last read that has it.
    present: Option<usize>,
    /// The last read before `present` that lacks it.
    absent: Option<usize>,
    /// The first read that has it twice.
    twice: Option<usize>,
}

impl<'a> Member<'a> {
    fn shown_by(&mut self, entry: Entry<'a>) {
        if self.known.is_none_or(|known| entry.end() < known.end()) {
            self.known = Some(entry);
        }
    }

    /// Returns the operation that showed it before `read` began.
    fn known_before(&self, read: Entry<'_>) -> Option<Entry<'a>> {
        self.known.filter(|known| known.end() < read.call)
    }

    /// Records that `read` lacks it, although `known` had shown it.
    fn missed(&self, run: &mut Run<'_>, kind: Kind, known: Entry<'_>, read: Entry<'_>, then: &str) {
        run.found(kind, self.element.text(), |run| {
            let shown = if known.f == "read" { "had returned it" } else { "had been acknowledged" };
            let (element, before) = (&self.element, run.before(known, read));
            let sentence = format!(
                "{} lacks {element}, although {} {shown} {before} the read began{then}",
                run.name(read),
                run.name(known)
            );
            Case::new(&[known, read], sentence)
        });
    }
}

/// Returns the elements in the order of their adds.
fn members<'a>(
    run: &mut Run<'_>,
    entries: &[Entry<'a>],
    reads: &[Entry<'a>],
) -> Result<Vec<Member<'a>>, Malformed> {
    let (mut members, mut indices) = (Vec::new(), FxHashMap::default());
    for &add in entries.iter().filter(|entry| entry.f != "read") {
        let element = Element::of(add.written()?);
        let index = *indices.entry(element.clone()).or_insert(members.len());
        if index == members.len() {
            members.push(Member {
                element,
                add,
                is_possible: false,
                known: None,
                present: None,
                absent: None,
                twice: None,
            });
        }
        members[index].is_possible |= !add.has_failed();
        if add.is_ok() {
            members[index].shown_by(add);
        }
    }
    run.count("acknowledged", members.iter().filter(|member| member.known.is_some()).count());
    let mut unexpected = FxHashSet::default();
    for (number, &read) in reads.iter().enumerate() {
        for element in read.elements()?.iter().map(Element::of) {
            let member = indices.get(&element).map(|index| &mut members[*index]);
            let Some(member) = member.filter(|member| member.add.call <= read.end()) else {
                if unexpected.insert(element.clone()) {
                    run.found(Kind::Unexpected, element.text(), |run| {
                        Case::new(
                            &[read],
                            format!("{} has {element}, which no client had tried to add", run.name(read)),
                        )
                    });
                }
                continue;
            };
            match member.present.replace(number) {
                Some(last) if last == number => _ = member.twice.get_or_insert(number),
                last if last == number.checked_sub(1) => {}
                _ => member.absent = Some(number - 1),
            }
            member.shown_by(read);
        }
    }
    members.iter().for_each(|member| surplus(run, member, reads));
    Ok(members)
}

/// Records an element that was read twice, or although its add failed.
fn surplus(run: &mut Run<'_>, member: &Member<'_>, reads: &[Entry<'_>]) {
    let Member { element, add, .. } = member;
    if let Some(read) = member.twice.map(|number| reads[number]) {
        run.found(Kind::Duplicated, element.text(), |run| {
            Case::new(&[read], format!("{} has {element} more than once", run.name(read)))
        });
    }
    if let Some(read) = member.known.filter(|_| !member.is_possible) {
        run.found(Kind::AbortedRead, element.text(), |run| {
            Case::new(
                &[*add, read],
                format!("{} has {element}, although {} failed", run.name(read), run.name(*add)),
            )
        });
    }
}

/// Checks the read that returned last, as Jepsen's `set` does.
pub(super) fn last_read(run: &mut Run<'_>, entries: &[Entry<'_>]) -> Result<(), Malformed> {
    let last = entries.iter().copied().filter(|entry| entry.is_ok_read()).max_by_key(|read| read.end());
    let Some(read) = last.filter(|read| read.seen().items().is_some() || read.elements().is_err()) else {
        run.undecided("the set was never read, or the last read returned nil");
        return Ok(());
    };
    for member in members(run, entries, &[read])?.iter().filter(|member| member.present.is_none()) {
        match (member.known_before(read), member.known) {
            (Some(add), _) => member.missed(run, Kind::Lost, add, read, ""),
            (None, Some(add)) => run.found(Kind::Unseen, member.element.text(), |run| {
                let (last, element) = (run.name(read), &member.element);
                let sentence = format!(
                    "{last} lacks {element}, and no read began after {} was acknowledged",
                    run.name(add)
                );
                Case::new(&[add, read], sentence)
            }),
            (None, None) => {}
        }
    }
    Ok(())
}

/// Checks all reads, as Jepsen's `set-full` does: an element is lost if the read that began last lacks it, and
/// stale if only earlier ones do.
pub(super) fn all_reads(run: &mut Run<'_>, entries: &[Entry<'_>]) -> Result<(), Malformed> {
    let reads: Vec<Entry<'_>> = entries.iter().copied().filter(|entry| entry.is_ok_read()).collect();
    let members = members(run, entries, &reads)?;
    run.count("reads", reads.len());
    let Some(&last) = reads.last() else {
        run.undecided("no read succeeded");
        return Ok(());
    };
    // A client may repeat its final read until its replica has caught up.
    let mut last_reads = std::collections::BTreeMap::new();
    reads.iter().filter(|read| read.is_final).for_each(|read| _ = last_reads.insert(read.client, read.index));
    let (mut stable, mut stale) = (0, Vec::new());
    for member in &members {
        if member.present != Some(reads.len() - 1) {
            match member.known_before(last) {
                Some(known) => member.missed(run, Kind::Lost, known, last, "; no read began later"),
                None => run.count("never read", 1),
            }
            continue;
        }
        stable += 1;
        let Some(read) = member.absent.map(|number| reads[number]) else { continue };
        let Some(known) = member.known_before(read) else { continue };
        stale.push((member, known, read));
        if last_reads.get(&read.client) == Some(&read.index) {
            member.missed(run, Kind::Diverged, known, read, "; a later read has it");
        }
    }
    stale.order_by_key(|(_, known, read)| Reverse(read.call - known.end()));
    for (member, known, read) in stale {
        member.missed(run, Kind::Stale, known, read, ", the longest delay");
    }
    run.count("stable", stable);
    if stable == 0 {
        run.undecided("the last read has no element that was added, and none is known to be lost");
    }
    Ok(())
}
