//! The figures of a run: operations, availability, latencies and messages.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use stormglass_checker::format::edn::Value;
use stormglass_checker::workloads::{Operation, Outcome};

use super::journal::{Counts, Journal};
use super::workload::Workload;

#[derive(Serialize)]
pub(super) struct Figures {
    pub(super) operations: BTreeMap<String, Outcomes>,
    /// The share of operations that succeeded; 1 if there were none.
    pub(super) availability: f64,
    /// Of the operations that succeeded.
    latency_ms: Option<Quantiles>,
    /// For sets: from an element's acknowledgement until the last read that missed it.
    stable_latency_ms: Option<Quantiles>,
    messages: BTreeMap<&'static str, Messages>,
}

#[derive(Clone, Copy, Default, Serialize)]
pub(super) struct Outcomes {
    pub(super) ok: u64,
    pub(super) failed: u64,
    pub(super) unknown: u64,
}

#[derive(Serialize)]
struct Quantiles {
    min: f64,
    median: f64,
    p95: f64,
    p99: f64,
    max: f64,
}

#[derive(Serialize)]
struct Messages {
    #[serde(flatten)]
    counts: Counts,
    per_operation: Option<f64>,
}

impl Figures {
    pub(super) fn of(journal: &Journal, workload: Workload) -> Figures {
        let history = &journal.history.recorder.operations;
        let mut operations: BTreeMap<String, Outcomes> = BTreeMap::new();
        // Do not count simulated client crashes, which say nothing about the nodes. Also skip the
        // final reads that only Stormglass makes, so that the availability matches Maelstrom's.
        let is_extra = |operation: &&Operation| operation.is_final && workload.has_extra_final_reads();
        for operation in history.iter().filter(|operation| operation.f != "crash" && !is_extra(operation)) {
            let outcomes = operations.entry(operation.f.clone()).or_default();
            match operation.outcome {
                Outcome::Ok { .. } => outcomes.ok += 1,
                Outcome::Failed { .. } => outcomes.failed += 1,
                Outcome::Unknown => outcomes.unknown += 1,
            }
        }
        let ok: u64 = operations.values().map(|outcomes| outcomes.ok).sum();
        let count: u64 =
            operations.values().map(|outcomes| outcomes.ok + outcomes.failed + outcomes.unknown).sum();
        let performed = count + history.iter().filter(is_extra).count() as u64;
        let per_operation = |number: u64| (performed > 0).then(|| number as f64 / performed as f64);
        let (clients, servers) = (journal.clients, journal.servers);
        let all = Counts { sent: clients.sent + servers.sent, received: clients.received + servers.received };
        let messages = [("all", all), ("clients", clients), ("servers", servers)]
            .map(|(name, counts)| (name, Messages { counts, per_operation: per_operation(counts.sent) }));
        let latencies =
            history.iter().filter_map(|operation| Some(succeeded_at(operation)? - operation.call));
        Figures {
            operations,
            availability: if count == 0 { 1.0 } else { ok as f64 / count as f64 },
            latency_ms: Quantiles::of(latencies.collect()),
            stable_latency_ms: workload.is_set().then(|| stable_latencies(history)).and_then(Quantiles::of),
            messages: messages.into(),
        }
    }

    pub(super) fn text(&self) -> String {
        let mut text = String::new();
        let mut row = |name: &str, content: String| text.push_str(&format!("  {name:<20}{content}\n"));
        for (f, Outcomes { ok, failed, unknown }) in &self.operations {
            row(f, format!("{ok} ok, {failed} failed, {unknown} unknown"));
        }
        row("availability", format!("{:.4}", self.availability));
        for (name, quantiles) in [("latency", &self.latency_ms), ("stable latency", &self.stable_latency_ms)]
        {
            if let Some(Quantiles { median, p95, p99, max, .. }) = quantiles {
                row(
                    name,
                    format!("median {median:.1} ms, 95 % {p95:.1} ms, 99 % {p99:.1} ms, max {max:.1} ms"),
                );
            }
        }
        for (name, Messages { counts: Counts { sent, received }, per_operation }) in &self.messages {
            let each = per_operation.map_or_else(String::new, |each| format!(", {each:.2} per operation"));
            row(&format!("messages, {name}"), format!("{sent} sent, {received} received{each}"));
        }
        text
    }
}

impl Quantiles {
    fn of(mut nanos: Vec<u64>) -> Option<Quantiles> {
        nanos.sort_unstable();
        let last = nanos.len().checked_sub(1)?;
        let at = |percent: usize| nanos[(nanos.len() * percent / 100).min(last)] as f64 / 1e6;
        Some(Quantiles { min: at(0), median: at(50), p95: at(95), p99: at(99), max: at(100) })
    }
}

fn succeeded_at(operation: &Operation) -> Option<u64> {
    operation.answer().and(operation.returned_at())
}

/// Returns, for each element that was not lost, the time from when it was first known to exist until the call of the last read
/// that missed it.
fn stable_latencies(history: &[Operation]) -> Vec<u64> {
    let number = |value: &Value| if let Value::Int(number) = value { Some(*number) } else { None };
    let elements =
        |read: &Operation| Some(read.answer()?.items()?.iter().filter_map(number).collect::<BTreeSet<i64>>());
    let (reads, adds): (Vec<&Operation>, Vec<&Operation>) =
        history.iter().partition(|operation| operation.f == "read");
    let reads: Vec<_> = reads.into_iter().filter_map(|read| Some((read, elements(read)?))).collect();
    let latency = |add: &Operation| {
        let element = number(&add.value)?;
        reads.last().filter(|(_, seen)| seen.contains(&element))?;
        let having = reads.iter().filter(|(_, seen)| seen.contains(&element));
        let known = having.filter_map(|(read, _)| succeeded_at(read)).chain(succeeded_at(add)).min()?;
        let missed = reads.iter().rfind(|(_, seen)| !seen.contains(&element));
        Some(missed.map_or(0, |(read, _)| read.call.saturating_sub(known)))
    };
    adds.into_iter().filter_map(latency).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_element_is_stable_after_the_last_read_that_missed_it() {
        let add = |element, at| Operation::new(0, "add", Value::Int(element), at).ok(at + 1, Value::Nil);
        let read = |seen: &[i64], at| {
            Operation::new(1, "read", Value::Nil, at)
                .ok(at + 1, Value::List(seen.iter().copied().map(Value::Int).collect()))
        };
        let history = [add(1, 0), add(2, 2), add(3, 4), read(&[1, 2], 10), read(&[2], 21), read(&[1, 2], 30)];
        assert_eq!(stable_latencies(&history), [20, 0]);
    }
}
