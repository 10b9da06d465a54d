//! Chooses the value that a report follows for a violated history, such as that of a lost write, and the reads that saw
//! or missed it. An operation is *named* if the checker cites it as evidence. Operations are indices into the history.

use serde::{Deserialize, Serialize};
use stormglass_checker::difference::{first_difference, list_around};

use super::Contradiction;
use super::patterns::is_recognisable;
use crate::history::entry::{IndexedOp, ReadValue};
use crate::history::index::{HistoryIndex, IndexedRead, IndexedWrite, KeyHistory};
use crate::support::cut;

/// The maximum number of a contradiction's operations that are examined.
const MAX_EXAMINED: usize = 12;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct DisputedValue {
    pub(crate) value: String,
    pub(crate) key: Option<String>,
    /// Whether bytes that match the value can be taken for a copy of it.
    pub(crate) is_distinctive: bool,
    /// The operation that wrote it, if there is one.
    pub(crate) write: Option<usize>,
    /// The time at which that operation was called.
    pub(crate) since: u64,
    pub(crate) reads: Vec<ReadEvidence>,
}

/// What a read has seen of the disputed value.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ReadEvidence {
    pub(crate) operation: usize,
    pub(crate) occurrences: usize,
    /// The part of the result around the value, or around the place where it is missing.
    pub(crate) excerpt: String,
    /// Whether this is the first read that shows the anomaly.
    pub(crate) is_first_wrong: bool,
}

/// Why a value is disputed, the strongest reason first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum DisputeReason {
    /// A read has it more often than it can have been written.
    Surplus,
    /// A read lacks it after it had become visible, and another named operation has it.
    MissedAndNamed,
    /// A read lacks it, and another named operation has it.
    Named,
    /// A read lacks it after it had become visible, but no named operation has it.
    Missed,
    /// A named operation has written it.
    Written,
}

/// A value that a report could follow. Smaller candidates are preferred, so the order of the fields matters.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ValueCandidate<'a> {
    reason: DisputeReason,
    /// Whether the check does not name its write.
    is_unnamed: bool,
    since: u64,
    key: Option<&'a str>,
    /// The position among the writes of the key.
    write: Option<usize>,
    value: &'a str,
}

/// The index of a history without its counters, whose sums do not show which writes a read contains.
pub(super) struct TraceableKeys(HistoryIndex);

impl TraceableKeys {
    pub(super) fn of(history: &[IndexedOp]) -> Self {
        let mut index = HistoryIndex::new(history);
        index.keys.retain(|_, key| !key.is_counter());
        Self(index)
    }

    pub(super) fn disputed(&self, named: &Contradiction) -> Option<DisputedValue> {
        let mut examined: Vec<_> = named.operations.iter().rev().take(MAX_EXAMINED).copied().collect();
        examined.extend(named.culprit);
        // A short value could be mistaken for a count, a key or a time in the headline.
        let is_quoted = |candidate: &ValueCandidate<'_>| {
            is_recognisable(candidate.value) && named.headline.contains(candidate.value)
        };
        let candidates =
            self.0.keys.iter().flat_map(|(name, key)| key.candidates(name.as_deref(), &examined));
        // A value that the headline quotes comes first, whatever its reason.
        let best =
            candidates.min_by(|one, other| is_quoted(other).cmp(&is_quoted(one)).then(one.cmp(other)))?;
        let key = &self.0.keys[&best.key.map(Into::into)];
        let similar =
            self.0.keys.values().flat_map(|key| &key.writes).filter(|write| write.value.contains(best.value));
        Some(DisputedValue {
            value: best.value.to_owned(),
            key: best.key.map(str::to_owned),
            is_distinctive: is_recognisable(best.value) && best.write.is_some() && similar.count() <= 1,
            write: best.write.map(|write| key.writes[write].operation),
            since: best.since,
            reads: key.readings(&best, &examined),
        })
    }

    /// Returns the acknowledged writes that the last read of their key lacks.
    pub(super) fn missing_writes(&self) -> Vec<usize> {
        let mut missing = Vec::new();
        for key in self.0.keys.values() {
            let Some(last) = key.reads.last() else { continue };
            let writes =
                key.writes.iter().filter(|write| write.span.is_acknowledged && key.misses(last, write));
            missing.extend(writes.map(|write| write.operation));
        }
        missing
    }
}

impl IndexedRead {
    fn values(&self) -> impl Iterator<Item = &str> {
        self.seen.values().iter().map(|value| &**value).filter(|value| !value.is_empty())
    }

    /// Formats the result around `value`, or else around the first difference from a read that has it.
    fn excerpt(&self, value: &str, other: Option<&Self>) -> String {
        let own: Vec<_> = self.values().collect();
        match &self.seen {
            ReadValue::Value(text) if text.is_empty() => "nothing".to_owned(),
            ReadValue::Value(text) => {
                let [own, other] = [text.as_str(), value].map(|side| side.chars().collect::<Vec<_>>());
                let start =
                    if own.len() > 60 { first_difference(&own, &other).saturating_sub(20) } else { 0 };
                cut(&(start > 0).then_some(&'…').into_iter().chain(&own[start..]).collect::<String>(), 60)
            }
            _ => {
                let difference =
                    other.map(|other| first_difference(&own, &other.values().collect::<Vec<_>>()));
                let at = own.iter().rposition(|seen| *seen == value).or(difference).unwrap_or(own.len());
                list_around(&own.iter().map(|seen| cut(seen, 40)).collect::<Vec<_>>(), at)
            }
        }
    }
}

impl KeyHistory {
    /// Returns whether reads return sums, in which no single write can be recognised.
    fn is_counter(&self) -> bool {
        let is_number = |read: &IndexedRead| match &read.seen {
            ReadValue::Value(value) => value.parse::<i64>().is_ok(),
            seen => matches!(seen, ReadValue::Count(_)),
        };
        self.writes.is_empty() || !self.has_puts && !self.reads.is_empty() && self.reads.iter().all(is_number)
    }

    /// Returns whether a read certainly lacks a write. A value that no client wrote may be a damaged copy of any put.
    fn omits(&self, read: &IndexedRead, write: &IndexedWrite) -> bool {
        (read.is_written || !self.has_puts) && self.lacks(read, write)
    }

    /// Returns whether a read lacks a write that was known to have taken effect before the read began.
    fn misses(&self, read: &IndexedRead, write: &IndexedWrite) -> bool {
        write.visible_at < read.span.call && self.omits(read, write)
    }

    fn candidates<'a>(&'a self, key: Option<&'a str>, named: &[usize]) -> Vec<ValueCandidate<'a>> {
        let reads: Vec<_> = self.reads.iter().filter(|read| named.contains(&read.operation)).collect();
        let candidate = |reason, value, write: Option<usize>| ValueCandidate {
            reason,
            is_unnamed: write.is_none_or(|index| !named.contains(&self.writes[index].operation)),
            since: write.map_or(0, |index| self.writes[index].span.call),
            key,
            value,
            write,
        };
        let mut candidates = Vec::new();
        for (position, write) in self.writes.iter().enumerate().filter(|(_, write)| !write.value.is_empty()) {
            let is_written = named.contains(&write.operation);
            let is_named = is_written
                || self.possible_writes(&write.value) == 1 && reads.iter().any(|read| read.has(write));
            let is_missed = reads.iter().any(|read| self.misses(read, write));
            let is_surplus = |read: &&IndexedRead| {
                // In a text that cannot be split, a short suffix may also occur inside another value.
                let is_exact = read.is_written
                    || is_recognisable(&write.value)
                    || read.values().any(|seen| seen == write.value);
                is_exact && read.occurrences(&write.value, write.is_put) > self.possible_writes(&write.value)
            };
            let reason = if reads.iter().any(is_surplus) {
                DisputeReason::Surplus
            } else if is_missed {
                if is_named { DisputeReason::MissedAndNamed } else { DisputeReason::Missed }
            } else if is_named && reads.iter().any(|read| self.omits(read, write)) {
                DisputeReason::Named
            } else if is_written {
                DisputeReason::Written
            } else {
                continue;
            };
            candidates.push(candidate(reason, write.value.as_str(), Some(position)));
        }
        // A value without a write may be the initial state, so it is the last resort.
        if candidates.is_empty() {
            let unwritten =
                reads.iter().flat_map(|read| read.values()).find(|value| self.possible_writes(value) == 0);
            candidates.extend(unwritten.map(|value| candidate(DisputeReason::Written, value, None)));
        }
        candidates
    }

    /// Returns the named reads, the first wrong read, and the nearest reads before and after it that have the value.
    fn readings(&self, disputed: &ValueCandidate<'_>, named: &[usize]) -> Vec<ReadEvidence> {
        let write = disputed.write.map(|write| &self.writes[write]);
        let occurrences =
            |read: &IndexedRead| read.occurrences(disputed.value, write.is_none_or(|write| write.is_put));
        let is_wrong = |read: &IndexedRead| match write {
            Some(write) if disputed.reason != DisputeReason::Surplus => self.misses(read, write),
            _ => occurrences(read) > self.possible_writes(disputed.value),
        };
        let is_right = |at: &usize| occurrences(&self.reads[*at]) > 0 && !is_wrong(&self.reads[*at]);
        let first_wrong = self.reads.iter().position(is_wrong);
        let before = first_wrong.and_then(|wrong| (0..wrong).rfind(is_right));
        let after = first_wrong.and_then(|wrong| (wrong..self.reads.len()).find(is_right));
        let other = (0..self.reads.len()).find(is_right).map(|at| &self.reads[at]);
        let chosen = self.reads.iter().enumerate().filter(|(at, read)| {
            named.contains(&read.operation) || [before, first_wrong, after].contains(&Some(*at))
        });
        let reading = |(at, read): (usize, &IndexedRead)| ReadEvidence {
            operation: read.operation,
            occurrences: occurrences(read),
            excerpt: read.excerpt(disputed.value, other),
            is_first_wrong: first_wrong == Some(at),
        };
        chosen.map(reading).collect()
    }
}
