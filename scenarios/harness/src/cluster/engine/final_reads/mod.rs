//! Finds the acknowledged writes that the final reads miss, for the consistency levels that allow stale reads.
#![expect(missing_docs, reason = "only the front ends use it")]

pub(crate) mod access;
mod balances;
mod dispute;
mod ledger;

use std::collections::{BTreeMap, BTreeSet};

use stormglass_checker::workloads::{Kind, Operation};
use stormglass_checker::{ClientNames, CollectByInsert};

use self::access::{Access, Verb, accesses};
pub use self::access::{Coverage, attempt_of, changes, is_refusal, observes};
pub use self::ledger::{Data, Ledger, WriteOrder};
use crate::support::terminal::printable;

pub const READ_BACK_CLAIM: &str = "the final reads have every acknowledged write";

/// The maximum number of missing writes that a message lists.
const MAX_LISTED: usize = 8;

/// All cases of one kind of anomaly.
pub struct Anomaly {
    pub kind: Kind,
    pub cases: usize,
    /// One case in words.
    pub sentence: String,
    /// The operations of that case, as indices into the history.
    pub operations: Vec<usize>,
}

/// One client's final read of a key, and the acknowledged writes that are missing from it.
struct Shortfall<'a> {
    client: u64,
    read: Access<'a>,
    writes: BTreeSet<usize>,
}

/// Compares each client's last final read of each key with the acknowledged writes.
pub fn find(ledger: &Ledger, history: &[Operation], clients: &ClientNames) -> Option<Anomaly> {
    let mut reads: BTreeMap<Option<String>, BTreeMap<u64, Access<'_>>> = BTreeMap::new();
    let mut has_finished = BTreeMap::new();
    for operation in history.iter().filter(|operation| operation.is_final) {
        let is_answered = operation.answer().is_some();
        has_finished.insert(operation.client, is_answered);
        for read in accesses(operation).into_iter().filter(|it| is_answered && it.verb == Verb::Read) {
            reads.entry(read.key.clone()).or_default().insert(operation.client, read);
        }
    }
    // Writes count as lost only if every client's last final read got a reply, because a replica
    // that has not replied may still have them.
    let have_all_answered = has_finished.into_values().all(|has_finished| has_finished);
    let mut lost = Vec::new();
    let mut diverged = Vec::new();
    for of_key in reads.into_values() {
        let shortfall = |(client, read)| Shortfall { writes: ledger.missed(history, &read), client, read };
        let mut shortfalls = Vec::from_iter(of_key.into_iter().map(shortfall));
        let mut writes = shortfalls[0].writes.clone();
        writes.retain(|write| have_all_answered && shortfalls.iter().all(|it| it.writes.contains(write)));
        if writes.is_empty() {
            diverged.extend(shortfalls.into_iter().filter(|it| !it.writes.is_empty()));
        } else {
            lost.push(Shortfall { writes, ..shortfalls.swap_remove(0) });
        }
    }
    let (kind, shortfalls) = if lost.is_empty() { (Kind::Diverged, diverged) } else { (Kind::Lost, lost) };
    let Shortfall { client, read, writes } = shortfalls.first()?;
    let missing: BTreeSet<usize> = shortfalls.iter().flat_map(|it| &it.writes).collect_by_insert();
    let cases = missing.len();
    let write = &history[*writes.first()?];
    let reason = match ledger.data {
        Data::Counters | Data::Balances => {
            format!("which cannot include all {} acknowledged writes", writes.len())
        }
        Data::Registers(_) | Data::Elements => {
            let listed = missing.iter().take(MAX_LISTED).map(|write| brief(&history[*write].to_string()));
            let listed =
                Vec::from_iter(listed.chain((cases > MAX_LISTED).then(|| "…".to_owned()))).join(", ");
            let total = if cases > 1 {
                format!("; {cases} acknowledged writes are missing: {listed}")
            } else {
                String::new()
            };
            format!("although {}'s {write} had been acknowledged{total}", clients.show(write.client))
        }
    };
    let key = read.key.as_ref().map(|key| format!(" of key {}", brief(key))).unwrap_or_default();
    let sentence = format!(
        "{}'s final read{key} returned {}, {reason}",
        clients.show(*client),
        brief(&read.value.to_json())
    );
    let has_read = |it: &Operation| accesses(it).iter().any(|access| std::ptr::eq(access.value, read.value));
    let operations = writes.first().copied().into_iter().chain(history.iter().rposition(has_read)).collect();
    Some(Anomaly { kind, cases, sentence, operations })
}

/// Truncates and escapes text from the history, so that it fits into a one-line message.
fn brief(text: &str) -> String {
    const LONGEST: usize = 80;
    let rest = if text.chars().count() > LONGEST { "…" } else { "" };
    printable(&format!("{text:.LONGEST$}{rest}").replace('\n', "\\n"))
}
