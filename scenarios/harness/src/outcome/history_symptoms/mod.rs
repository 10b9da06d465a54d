//! Names what is wrong with a history that is not linearizable.
//!
//! The checker stops at its first counterexample, which may be a mild one. This module looks at
//! every read, so that a stale read does not hide lost data. It never decides a verdict.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use stormglass_checker::{Answer, CollectByInsert, Model, Operation, Role};

use super::{Failure, Identity};

/// The end of an operation whose outcome is unknown.
const NEVER: u64 = u64::MAX;

/// A way in which a history is not linearizable, the most serious first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HistorySymptom {
    /// A read returned something that no client had written.
    NeverWritten,
    /// The final reads of a key all miss an acknowledged write.
    Lost,
    /// They all miss a write that was not acknowledged, but that an earlier read had returned.
    Undone,
    /// Any other read misses a write that was acknowledged or read.
    Stale,
    /// No single read is wrong, but no order explains all of them.
    Misordered,
}

impl HistorySymptom {
    pub(crate) fn sentence(self) -> &'static str {
        match self {
            HistorySymptom::NeverWritten => "a read returned what was never written",
            HistorySymptom::Lost => "an acknowledged write is lost at the final read",
            HistorySymptom::Undone => "a write that had been read is lost at the final read",
            HistorySymptom::Stale => "a read is stale",
            HistorySymptom::Misordered => "no order explains all answers",
        }
    }

    /// Returns the name that is part of the failure's id, and so must not change.
    pub(super) fn name(self) -> &'static str {
        match self {
            HistorySymptom::NeverWritten => "never written",
            HistorySymptom::Lost => "lost",
            HistorySymptom::Undone => "undone",
            HistorySymptom::Stale => "stale",
            HistorySymptom::Misordered => "misordered",
        }
    }
}

impl Failure {
    /// Splits the failure of a history that is not linearizable into one for each symptom. The
    /// final reads are the last ones of each client that begin at `final_from` or later. If the
    /// model does not say what its operations read, the failure stays as it is.
    pub fn by_symptom<M: Model>(
        self,
        model: &M,
        history: &[Operation<M::Input, M::Output>],
        final_from: Option<u64>,
    ) -> Vec<Failure> {
        let mut keys = BTreeMap::<Option<&str>, Key<'_>>::new();
        for (index, operation) in history.iter().enumerate() {
            let end = operation.returned.as_ref().map_or(NEVER, |it| it.at);
            let span = Span {
                index,
                client: operation.client,
                call: operation.call,
                end,
                is_acknowledged: end != NEVER,
            };
            keys.entry(model.key(&operation.input))
                .or_default()
                .add(span, model.role(&operation.input, operation.output()));
        }
        let describe =
            |index: usize| model.describe(&history[index].input, history[index].output()).to_string();
        self.with_symptoms(keys.into_values().collect(), final_from.unwrap_or(NEVER), &describe)
    }

    fn with_symptoms(
        mut self,
        mut keys: Vec<Key<'_>>,
        final_from: u64,
        describe: &dyn Fn(usize) -> String,
    ) -> Vec<Failure> {
        keys.retain(|key| !key.is_opaque && !key.reads.is_empty());
        if keys.is_empty() {
            return vec![self];
        }
        let mut examples = BTreeMap::new();
        keys.into_iter().for_each(|key| key.examine(final_from, &mut examples));
        // The counterexample shows only one of several symptoms.
        for (symptom, read) in examples.iter().filter(|_| examples.len() > 1) {
            self.violation.witness.push_str(&format!(
                "\n{}, for example in: {:.120}",
                symptom.sentence(),
                describe(*read)
            ));
        }
        let rest = examples.is_empty().then_some(HistorySymptom::Misordered);
        examples
            .into_keys()
            .chain(rest)
            .map(|symptom| self.clone().refined(Identity::History { symptom }))
            .collect()
    }
}

#[derive(Clone, Copy)]
struct Span {
    /// The operation's position in the history.
    index: usize,
    client: u64,
    call: u64,
    end: u64,
    is_acknowledged: bool,
}

/// What a read has returned. A missing value is empty.
enum Seen<'a> {
    Value(&'a str),
    Elements(BTreeSet<&'a str>),
    Count(i64),
    /// The element that a queue or a stack has given out.
    Taken(&'a str),
}

struct Timed<T> {
    span: Span,
    what: T,
}

/// The operations on one key.
#[derive(Default)]
struct Key<'a> {
    reads: Vec<Timed<Seen<'a>>>,
    /// The writes that replace the value, by their new value.
    puts: BTreeMap<&'a str, Vec<Span>>,
    /// The additions of an element or a suffix.
    additions: BTreeMap<&'a str, Vec<Span>>,
    removed: BTreeSet<&'a str>,
    has_unknown_removal: bool,
    increments: Vec<Timed<i64>>,
    /// Whether an operation has an effect that is not understood here.
    is_opaque: bool,
}

/// A running total of values over time.
struct Totals<T>(BTreeMap<u64, T>);

impl<T: Copy + Default> Totals<T> {
    fn new(values: impl Iterator<Item = (u64, T)>, add: fn(T, T) -> T) -> Totals<T> {
        let mut totals = BTreeMap::new();
        for (at, value) in values {
            totals.entry(at).and_modify(|other| *other = add(*other, value)).or_insert(value);
        }
        let mut total = T::default();
        for value in totals.values_mut() {
            total = add(total, *value);
            *value = total;
        }
        Totals(totals)
    }

    fn before(&self, time: u64) -> Option<T> {
        self.0.range(..time).next_back().map(|(_, total)| *total)
    }
}

/// The writes of a key, arranged so that a read is compared with all of them quickly.
struct Index<'a> {
    key: &'a Key<'a>,
    /// For each value, the latest end of the puts that have begun.
    put_ends: BTreeMap<&'a str, Totals<u64>>,
    /// The latest call of the writes that have ended.
    latest_call: Totals<u64>,
    /// The additions that no client tried to undo, by their end.
    lasting: BTreeMap<u64, &'a str>,
    least: Totals<i64>,
    decrements: Totals<i64>,
    most: Totals<i64>,
}

impl<'a> Key<'a> {
    fn add(&mut self, span: Span, role: Role<'a>) {
        let mut read = |what| self.reads.extend((span.end != NEVER).then_some(Timed { span, what }));
        match role {
            Role::Read(value) | Role::Swap { from: value, .. } | Role::Append { old: Some(value), .. } => {
                read(Seen::Value(value.unwrap_or_default()))
            }
            Role::VersionedRead(seen) => read(Seen::Value(seen.unwrap_or_default().0)),
            Role::Elements(seen) => read(Seen::Elements(seen.iter().map(|it| it.as_str()).collect())),
            Role::Members(seen) => read(Seen::Elements(seen.iter().map(|it| it.as_str()).collect())),
            Role::Dequeue(Some(taken)) | Role::Pop(Some(taken)) => {
                read(taken.map_or(Seen::Elements(BTreeSet::new()), Seen::Taken))
            }
            Role::Count(count) => read(Seen::Count(count)),
            _ => {}
        }
        match role {
            Role::Write(value) | Role::Swap { to: value, .. } => {
                self.puts.entry(value.unwrap_or_default()).or_default().push(span)
            }
            Role::VersionedPut { value, answer, .. } => {
                let end = if matches!(answer, Answer::Ok) { span.end } else { NEVER };
                self.puts.entry(value).or_default().push(Span { end, is_acknowledged: end != NEVER, ..span });
            }
            Role::Append { token: added, .. }
            | Role::AppendElement(added)
            | Role::Add(added)
            | Role::Enqueue(added)
            | Role::Push(added) => self.additions.entry(added).or_default().push(span),
            Role::Dequeue(None) | Role::Pop(None) => self.has_unknown_removal = true,
            Role::Remove(element) | Role::Dequeue(Some(Some(element))) | Role::Pop(Some(Some(element))) => {
                _ = self.removed.insert(element)
            }
            Role::Increment(what) => self.increments.push(Timed { span, what }),
            Role::Look
            | Role::Dequeue(Some(None))
            | Role::Pop(Some(None))
            | Role::Read(_)
            | Role::NotSwapped { .. }
            | Role::VersionedRead(_)
            | Role::Elements(_)
            | Role::Members(_)
            | Role::Contains(..)
            | Role::Count(_) => {}
            _ => self.is_opaque = true,
        }
    }

    /// Lets each write end with the first read that returned it, if no other write has its value.
    fn end_writes_at_reads(&mut self) {
        for read in &self.reads {
            let end = |writes: Option<&mut Vec<Span>>| {
                if let Some([write]) = writes.map(Vec::as_mut_slice)
                    && write.call < read.span.end
                {
                    write.end = write.end.min(read.span.end);
                }
            };
            match &read.what {
                Seen::Value("") | Seen::Count(_) | Seen::Taken(_) => {}
                Seen::Value(value) => end(self.puts.get_mut(value)),
                Seen::Elements(seen) => seen.iter().for_each(|it| end(self.additions.get_mut(it))),
            }
        }
    }

    /// Looks for wrong reads of this key, such as stale ones. For each kind that it finds, `examples` gets the
    /// position of one such read.
    fn examine(mut self, final_from: u64, examples: &mut BTreeMap<HistorySymptom, usize>) {
        self.end_writes_at_reads();
        let index = Index::new(&self, |_| true);
        let finals = self.reads.iter().filter(|read| read.span.call >= final_from);
        let finals = BTreeMap::from_iter(finals.map(|read| (read.span.client, read)));
        let is_lost = !finals.is_empty()
            && finals.values().all(|read| index.is_written(read) && index.misses(read, final_from));
        let acknowledged = Index::new(&self, |write| write.is_acknowledged);
        let loss = match finals.values().all(|read| acknowledged.misses(read, final_from)) {
            true => HistorySymptom::Lost,
            false => HistorySymptom::Undone,
        };
        for read in &self.reads {
            let symptom = match index.is_written(read) {
                false => HistorySymptom::NeverWritten,
                true if !index.misses(read, read.span.call) => continue,
                true if !is_lost => HistorySymptom::Stale,
                true if read.span.call >= final_from => loss,
                // The loss explains the earlier reads of its key.
                true => continue,
            };
            examples.entry(symptom).or_insert(read.span.index);
        }
    }
}

impl<'a> Index<'a> {
    /// Creates an index in which reads can miss only the writes that `counts` selects.
    fn new(key: &'a Key<'a>, counts: fn(&&Span) -> bool) -> Index<'a> {
        let ends = |puts: &[Span]| Totals::new(puts.iter().map(|it| (it.call, it.end)), u64::max);
        let writes = key.puts.values().chain(key.additions.values()).flatten().filter(counts);
        let lasting = key.additions.iter().filter(|(added, _)| {
            key.puts.is_empty() && !key.has_unknown_removal && !key.removed.contains(*added)
        });
        let sum = |term: fn(&Timed<i64>) -> (u64, i64)| {
            Totals::new(key.increments.iter().map(term), i64::saturating_add)
        };
        Index {
            key,
            put_ends: key.puts.iter().map(|(value, puts)| (*value, ends(puts))).collect_by_insert(),
            latest_call: Totals::new(writes.map(|it| (it.end, it.call)), u64::max),
            lasting: lasting
                .filter_map(|(added, spans)| {
                    Some((spans.iter().filter(counts).map(|it| it.end).min()?, *added))
                })
                .collect_by_insert(),
            least: sum(|it| (it.span.end, it.what.max(0))),
            decrements: sum(|it| (it.span.call, it.what.min(0))),
            most: sum(|it| (it.span.call, it.what.max(0))),
        }
    }

    /// Returns the latest end of a write that may have left `value` for `read`.
    fn source_end(&self, value: &str, read: Span) -> Option<u64> {
        let suffixes = self.key.additions.iter().filter(|(suffix, _)| value.ends_with(*suffix));
        let appends = suffixes.flat_map(|(_, spans)| spans).filter(|it| it.call < read.end).map(|it| it.end);
        let put = self.put_ends.get(value).and_then(|ends| ends.before(read.end));
        appends.chain(put).chain(value.is_empty().then_some(0)).max()
    }

    fn is_written(&self, read: &Timed<Seen<'_>>) -> bool {
        match &read.what {
            Seen::Value(value) => self.source_end(value, read.span).is_some(),
            Seen::Elements(seen) => seen.iter().all(|element| self.key.additions.contains_key(element)),
            Seen::Taken(element) => self.key.additions.contains_key(element),
            Seen::Count(count) => *count <= self.most.before(read.span.end).unwrap_or(0),
        }
    }

    /// Returns whether `read` misses a write that had ended before `time`.
    fn misses(&self, read: &Timed<Seen<'_>>, time: u64) -> bool {
        let mut due = self.lasting.range(..time).map(|(_, added)| added);
        match &read.what {
            Seen::Value(value) => {
                self.source_end(value, read.span) < self.latest_call.before(time)
                    || due.any(|it| !value.contains(it))
            }
            Seen::Taken(_) => false,
            Seen::Elements(seen) => due.any(|element| !seen.contains(element)),
            Seen::Count(count) => {
                *count
                    < self.least.before(time).unwrap_or(0)
                        + self.decrements.before(read.span.end).unwrap_or(0)
            }
        }
    }
}

#[cfg(test)]
mod tests;
