//! Chooses the value that a report follows for a violated history, such as that of a lost write, and the reads that saw
//! or missed it. An operation is *cited* if the checker gives it as evidence. Operations are indices into the history.

use serde::{Deserialize, Serialize};
use stormglass_checker::difference::{first_difference, list_around};

use super::Contradiction;
use crate::history::entry::{IndexedOp, ReadValue};
use crate::history::index::{HistoryIndex, IndexedRead, IndexedWrite, KeyHistory};
use crate::history::patterns::is_recognisable;
use crate::support::cut;

/// The maximum number of cited operations that are examined, counted from the last.
const MAX_EXAMINED: usize = 12;

/// The characters that an excerpt shows of a text, before its first difference, and of each element of a list.
const TEXT_WIDTH: usize = 60;
const CONTEXT_WIDTH: usize = 20;
const ELEMENT_WIDTH: usize = 40;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DisputedValue {
    pub value: String,
    pub key: Option<String>,
    /// Whether bytes that match the value can be taken for a copy of it.
    pub is_distinctive: bool,
    /// The operation that wrote it, if there is one.
    pub write: Option<usize>,
    /// The time at which that operation was called.
    pub since: u64,
    pub reads: Vec<ReadEvidence>,
}

/// What a read has seen of the disputed value.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReadEvidence {
    pub operation: usize,
    pub occurrences: usize,
    /// The part of the result around the value, or around the place where it is missing.
    pub excerpt: String,
    /// Whether this is the first read that shows the anomaly.
    pub is_first_wrong: bool,
}

/// Why a value is disputed, the strongest reason first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum DisputeReason {
    /// A read has it more often than it can have been written.
    Surplus,
    /// A read lacks it although it was acknowledged or read before, and a cited operation has written or read it.
    MissedAndCited,
    /// A read lacks it, and a cited operation has written or read it.
    Cited,
    /// A read lacks it although it was acknowledged or read before.
    Missed,
    /// A cited operation has written it.
    Written,
}

/// A value that a report could follow. Smaller candidates are preferred, so the order of the fields matters.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ValueCandidate<'a> {
    reason: DisputeReason,
    is_write_uncited: bool,
    since: u64,
    key: Option<&'a str>,
    /// The position among the writes of the key.
    write: Option<usize>,
    value: &'a str,
}

impl HistoryIndex {
    /// Indexes a history without its counters, whose sums do not show which writes a read contains.
    pub(super) fn without_counters(history: &[IndexedOp]) -> Self {
        let mut index = Self::new(history);
        index.keys.retain(|_, key| !key.is_counter());
        index
    }

    /// Collects the values that the cited operations may disagree about, and picks the one with the strongest reason.
    pub(super) fn disputed_value(&self, contradiction: &Contradiction) -> Option<DisputedValue> {
        let mut cited: Vec<_> = contradiction.operations.iter().rev().take(MAX_EXAMINED).copied().collect();
        cited.extend(contradiction.culprit);
        // A short value could be mistaken for a count, a key or a time in the headline.
        let is_quoted = |value| is_recognisable(value) && contradiction.headline.contains(value);
        let candidates = self.keys.iter().flat_map(|(name, key)| key.candidates(name.as_deref(), &cited));
        // A value that the headline quotes comes first, whatever its reason.
        let best = candidates.min_by_key(|candidate| (!is_quoted(candidate.value), *candidate))?;
        let key = &self.keys[&best.key.map(Into::into)];
        let all_writes = self.keys.values().flat_map(|key| &key.writes);
        let similar = all_writes.filter(|write| write.value.contains(best.value));
        Some(DisputedValue {
            value: best.value.to_owned(),
            key: best.key.map(str::to_owned),
            is_distinctive: is_recognisable(best.value) && best.write.is_some() && similar.count() <= 1,
            write: best.write.map(|write| key.writes[write].operation),
            since: best.since,
            reads: key.read_evidence(&best, &cited),
        })
    }

    /// Returns the acknowledged writes that the last read of their key lacks.
    pub(super) fn missing_writes(&self) -> Vec<usize> {
        let mut missing = Vec::new();
        for key in self.keys.values() {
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

    /// Formats the result around `value`, or else around its first difference from that of `right_read`.
    fn excerpt(&self, value: &str, right_read: Option<&Self>) -> String {
        if let ReadValue::Value(text) = &self.seen {
            return text_excerpt(text, value);
        }
        let elements: Vec<_> = self.values().collect();
        let difference =
            right_read.map(|right| first_difference(&elements, &right.values().collect::<Vec<_>>()));
        let at = elements.iter().rposition(|element| *element == value).or(difference);
        let shown: Vec<_> = elements.iter().map(|element| cut(element, ELEMENT_WIDTH)).collect();
        list_around(&shown, at.unwrap_or(elements.len()))
    }
}

/// Returns `text`, or if it is long, the part around its first difference from `other`.
fn text_excerpt(text: &str, other: &str) -> String {
    if text.is_empty() {
        return "nothing".to_owned();
    }
    let [text, other] = [text, other].map(|side| side.chars().collect::<Vec<_>>());
    let difference = if text.len() > TEXT_WIDTH { first_difference(&text, &other) } else { 0 };
    let start = difference.saturating_sub(CONTEXT_WIDTH);
    let ellipsis = if start > 0 { "…" } else { "" };
    cut(&format!("{ellipsis}{}", text[start..].iter().collect::<String>()), TEXT_WIDTH)
}

// `history/index.rs` lists the reads and writes of a key, and splits the result of each read into writes.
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
    fn certainly_lacks(&self, read: &IndexedRead, write: &IndexedWrite) -> bool {
        (read.is_explained || !self.has_puts) && self.lacks(read, write)
    }

    /// Returns whether a read lacks a write that was known to have taken effect before the read began.
    fn misses(&self, read: &IndexedRead, write: &IndexedWrite) -> bool {
        write.visible_at < read.span.call && self.certainly_lacks(read, write)
    }

    fn candidates<'a>(&'a self, key: Option<&'a str>, cited: &[usize]) -> Vec<ValueCandidate<'a>> {
        let reads: Vec<_> = self.reads.iter().filter(|read| cited.contains(&read.operation)).collect();
        let candidate = |reason, value, write: Option<usize>| ValueCandidate {
            reason,
            is_write_uncited: write.is_none_or(|index| !cited.contains(&self.writes[index].operation)),
            since: write.map_or(0, |index| self.writes[index].span.call),
            key,
            value,
            write,
        };
        let mut candidates = Vec::new();
        for (position, write) in self.writes.iter().enumerate().filter(|(_, write)| !write.value.is_empty()) {
            if let Some(reason) = self.reason(write, cited, &reads) {
                candidates.push(candidate(reason, write.value.as_str(), Some(position)));
            }
        }
        // A value without a write may be the initial state, so it is the last resort.
        if candidates.is_empty() {
            let unwritten =
                reads.iter().flat_map(|read| read.values()).find(|value| self.write_count(value) == 0);
            candidates.extend(unwritten.map(|value| candidate(DisputeReason::Written, value, None)));
        }
        candidates
    }

    /// Returns the strongest reason to dispute the value of `write`. `reads` are the cited reads of this key.
    fn reason(&self, write: &IndexedWrite, cited: &[usize], reads: &[&IndexedRead]) -> Option<DisputeReason> {
        let is_write_cited = cited.contains(&write.operation);
        let write_count = self.write_count(&write.value);
        let has_surplus = |read: &&IndexedRead| {
            // In a text that cannot be split, a short suffix may also occur inside another value.
            let is_exact = read.is_explained
                || is_recognisable(&write.value)
                || read.values().any(|seen| seen == write.value);
            is_exact && read.occurrences(&write.value, write.is_put) > write_count
        };
        let is_cited = is_write_cited || write_count == 1 && reads.iter().any(|read| read.has(write));
        if reads.iter().any(has_surplus) {
            Some(DisputeReason::Surplus)
        } else if reads.iter().any(|read| self.misses(read, write)) {
            Some(if is_cited { DisputeReason::MissedAndCited } else { DisputeReason::Missed })
        } else if is_cited && reads.iter().any(|read| self.certainly_lacks(read, write)) {
            Some(DisputeReason::Cited)
        } else {
            is_write_cited.then_some(DisputeReason::Written)
        }
    }

    /// Returns the cited reads, the first wrong read, and the nearest reads before and after it that have the value.
    fn read_evidence(&self, disputed: &ValueCandidate<'_>, cited: &[usize]) -> Vec<ReadEvidence> {
        let write = disputed.write.map(|write| &self.writes[write]);
        let is_put = write.is_none_or(|write| write.is_put);
        let occurrences = |read: &IndexedRead| read.occurrences(disputed.value, is_put);
        let is_wrong = |read: &IndexedRead| match write {
            Some(write) if disputed.reason != DisputeReason::Surplus => self.misses(read, write),
            _ => occurrences(read) > self.write_count(disputed.value),
        };
        let is_right = |at: &usize| occurrences(&self.reads[*at]) > 0 && !is_wrong(&self.reads[*at]);
        let first_wrong = self.reads.iter().position(is_wrong);
        let before = first_wrong.and_then(|wrong| (0..wrong).rfind(is_right));
        let after = first_wrong.and_then(|wrong| (wrong..self.reads.len()).find(is_right));
        let first_right = (0..self.reads.len()).find(is_right).map(|at| &self.reads[at]);
        let mut evidence = Vec::new();
        for (at, read) in self.reads.iter().enumerate() {
            if cited.contains(&read.operation) || [before, first_wrong, after].contains(&Some(at)) {
                evidence.push(ReadEvidence {
                    operation: read.operation,
                    occurrences: occurrences(read),
                    excerpt: read.excerpt(disputed.value, first_right),
                    is_first_wrong: first_wrong == Some(at),
                });
            }
        }
        evidence
    }
}
