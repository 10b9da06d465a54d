//! What all checks share: access to the values of operations, and the collection of what they find.

use super::Settings;
use super::kind::Kind;
use super::operation::{Element, Operation};
use super::report::{Anomaly, Malformed, Report, Verdict};
use super::workload::Workload;
use crate::explain::{duration, escaped};
use crate::format::edn::Value;
use crate::sort::{CollectByInsert, Sort};
use crate::transactions::Phenomenon;
use std::collections::{BTreeMap, BTreeSet};

/// An operation, and its index in the history.
#[derive(Clone, Copy)]
pub(super) struct Entry<'a> {
    pub(super) index: usize,
    pub(super) operation: &'a Operation,
}

impl std::ops::Deref for Entry<'_> {
    type Target = Operation;

    fn deref(&self) -> &Operation {
        self.operation
    }
}

impl<'a> Entry<'a> {
    pub(super) fn expected(self, expected: impl Into<String>) -> Malformed {
        Malformed { operation: self.index, expected: expected.into() }
    }

    pub(super) fn is_ok(self) -> bool {
        self.answer().is_some()
    }

    /// Whether it is a read that answered.
    pub(super) fn is_ok_read(self) -> bool {
        self.f == "read" && self.is_ok()
    }

    /// Returns the time of the reply; without one, a time after all others.
    pub(super) fn end(self) -> u64 {
        self.returned_at().unwrap_or(u64::MAX)
    }

    /// Returns the answer; `nil` if there is none.
    pub(super) fn seen(self) -> &'a Value {
        self.operation.answer().unwrap_or(&Value::Nil)
    }

    /// Returns the value that it puts in. Its answer is that value, `true` or `nil`: another one would say that
    /// something else happened.
    pub(super) fn written(self) -> Result<&'a Value, Malformed> {
        let (f, value) = (&self.f, &self.operation.value);
        match self.seen() {
            _ if *value == Value::Nil => Err(self.expected(format!("a value in the call of the {f}"))),
            Value::Nil | Value::Bool(true) => Ok(value),
            answer if answer == value || answer.sorted() == value.sorted() => Ok(value),
            answer => Err(self.expected(format!(
                "the end of the {f} to have its value, {}; it is {}",
                value.shown(),
                answer.shown()
            ))),
        }
    }

    /// Returns the elements of its answer; `nil` has none.
    pub(super) fn elements(self) -> Result<&'a [Value], Malformed> {
        match self.seen() {
            Value::Nil => Ok(&[]),
            answer => answer.items().ok_or_else(|| {
                self.expected(format!("the {} to return a list or a set; it is {}", self.f, answer.shown()))
            }),
        }
    }

    /// Returns one of its values as a number whose sums cannot overflow.
    pub(super) fn number(self, value: &Value) -> Result<i128, Malformed> {
        value.untagged().whole().filter(|whole| i64::try_from(*whole).is_ok()).ok_or_else(|| {
            let hint = if let Value::Text(_) = value {
                ", a string (--loose-types reads it as a number)"
            } else {
                ""
            };
            self.expected(format!(
                "a whole number of 64 bits in the {}; it is {}{hint}",
                self.f,
                value.shown()
            ))
        })
    }
}

/// One case of an anomaly, in words.
pub(super) struct Case {
    sentence: String,
    operations: Vec<usize>,
}

impl Case {
    pub(super) fn new(entries: &[Entry<'_>], sentence: String) -> Self {
        Self { sentence, operations: entries.iter().map(|entry| entry.index).collect() }
    }
}

/// A check in progress.
pub(super) struct Run<'a> {
    pub(super) settings: &'a Settings,
    /// The key whose operations are being checked.
    pub(super) key: Option<Element>,
    pub(super) phenomena: Vec<Phenomenon>,
    pub(super) explanation: String,
    anomalies: BTreeMap<Kind, Anomaly>,
    counts: BTreeMap<&'static str, usize>,
    remarks: Vec<String>,
    undecided: Option<String>,
}

impl<'a> Run<'a> {
    pub(super) fn new(settings: &'a Settings) -> Self {
        let (anomalies, counts) = (BTreeMap::new(), BTreeMap::new());
        Self {
            settings,
            key: None,
            phenomena: Vec::new(),
            explanation: String::new(),
            anomalies,
            counts,
            remarks: Vec::new(),
            undecided: None,
        }
    }

    /// Records a case of an anomaly. Only the first of its kind is put in words.
    pub(super) fn found(&mut self, kind: Kind, value: String, case: impl FnOnce(&Self) -> Case) {
        let value = self.with_key(value);
        if let Some(anomaly) = self.anomalies.get_mut(&kind) {
            anomaly.values.push(value);
            return;
        }
        let Case { sentence, mut operations } = case(self);
        operations.sort_unstable();
        operations.dedup();
        let sentence = escaped(&self.with_key(sentence));
        self.anomalies
            .insert(kind, Anomaly { kind, is_violation: true, values: vec![value], sentence, operations });
    }

    /// Records that there was no read of the kind that the workload checks. `last` stands for the history.
    pub(super) fn no_read(&mut self, last: Option<&Entry<'_>>, read: &str) {
        let Some(&last) = last else { return };
        self.found(Kind::NoRead, last.f.clone(), |run| {
            Case::new(
                &[last],
                format!("no {read} succeeded up to {}, so nothing was checked", run.name(last)),
            )
        });
    }

    pub(super) fn has_found(&self, kind: Kind) -> bool {
        self.anomalies.contains_key(&kind)
    }

    pub(super) fn count(&mut self, name: &'static str, count: usize) {
        *self.counts.entry(name).or_default() += count;
    }

    pub(super) fn remark(&mut self, remark: String) {
        self.remarks.push(self.with_key(remark));
    }

    /// Says why the history cannot pass, if it has no violation.
    pub(super) fn undecided(&mut self, why: &str) {
        if self.undecided.is_none() {
            self.undecided = Some(self.with_key(why.to_owned()));
        }
    }

    fn with_key(&self, text: String) -> String {
        match &self.key {
            Some(key) => format!("key {key}: {text}"),
            None => text,
        }
    }

    /// Returns an operation in words: "c1's final read (line 7)".
    pub(super) fn name(&self, entry: Entry<'_>) -> String {
        let client = self.settings.clients.show(entry.client);
        let last = if entry.is_final { "final " } else { "" };
        match entry.line {
            0 => format!("{client}'s {last}{}", entry.f),
            line => format!("{client}'s {last}{} (line {line})", entry.f),
        }
    }

    /// Returns how long before the call of `later` the other one returned: "3 ms before".
    pub(super) fn before(&self, earlier: Entry<'_>, later: Entry<'_>) -> String {
        match self.settings.timed {
            true => format!("{} before", duration(later.call.saturating_sub(earlier.end()))),
            false => "before".to_owned(),
        }
    }

    pub(super) fn into_report(mut self, workload: Workload) -> Report {
        let Settings { allowed, forbidden, .. } = self.settings;
        let mut anomalies: Vec<Anomaly> = self.anomalies.into_values().collect();
        for Anomaly { kind, is_violation, .. } in &mut anomalies {
            *is_violation =
                forbidden.contains(kind) || !workload.allows().contains(kind) && !allowed.contains(kind);
        }
        anomalies.order_by_key(|anomaly| !anomaly.is_violation);
        self.remarks.extend(mixed_types(&anomalies));
        let verdict = match self.undecided {
            _ if anomalies.iter().any(|anomaly| anomaly.is_violation) => Verdict::Violated,
            Some(why) => Verdict::Undecided(why),
            None => Verdict::Holds,
        };
        let Self { phenomena, explanation, counts, remarks, .. } = self;
        Report { verdict, anomalies, phenomena, explanation, counts, remarks }
    }
}

/// Says so if a value is missing while the same one in quotes was not expected, or the other way round.
fn mixed_types(anomalies: &[Anomaly]) -> Option<String> {
    let values: BTreeSet<&str> =
        anomalies.iter().flat_map(|anomaly| &anomaly.values).map(String::as_str).collect_by_insert();
    values.iter().find_map(|value| {
        let (key, bare) = value.strip_suffix('"')?.rsplit_once('"')?;
        let is_mixed = bare.parse::<i64>().is_ok() && values.contains(&*format!("{key}{bare}"));
        is_mixed.then(|| {
            format!("{bare} is a number and \"{bare}\" a string, so they are different; --loose-types treats them alike")
        })
    })
}

/// Returns "once", "twice" or "3 times".
pub(super) fn times(count: usize) -> String {
    match count {
        1 => "once".to_owned(),
        2 => "twice".to_owned(),
        count => format!("{count} times"),
    }
}
