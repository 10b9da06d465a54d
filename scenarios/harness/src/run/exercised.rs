//! Finds which of its settings, faults, actions and operations a run has used.

use stormglass_sim::activity::Activity;

use crate::outcome::Exercised;
use crate::story::stage::Record;
use crate::support::fault_table::{Kind, Occurs};
use crate::weather::disk_fault;

/// Returns the counts of one run, as if it had passed.
pub(super) fn of(record: &Record, activity: &Activity) -> Exercised {
    let mut run = Exercised::default();
    for (name, drawn) in &record.settings {
        let counts = run.settings.entry(name.clone()).or_default();
        for value in &drawn.values {
            counts.entry(value.clone()).or_default().runs = (value == drawn.value()).into();
        }
    }
    let storm = record.storm.borrow();
    for &kind in &storm.record.enabled {
        run.faults.insert(name_of(kind), has_struck(kind, &storm.record.struck, activity).into());
    }
    for name in storm.actions.all.keys().chain(storm.actions.counts.keys()) {
        run.actions.insert(name.clone(), storm.actions.counts.get(name).is_some_and(|it| it.ok > 0).into());
    }
    run.operations.extend(record.evidence.operations.iter().map(|(name, ok)| (name.clone(), u64::from(*ok))));
    run
}

/// Returns a kind as story files write it.
fn name_of(kind: Kind) -> String {
    serde_json::json!(kind).as_str().unwrap_or_default().to_owned()
}

/// Returns whether a fault has had an effect. One that is `injected` into links or disks has none without traffic.
fn has_struck(kind: Kind, injected: &[Kind], activity: &Activity) -> bool {
    let has = |noun| activity.faults.contains_key(noun);
    match kind {
        Kind::Links => ["lost message", "duplicated message", "reordered message", "corrupted message"]
            .into_iter()
            .any(has),
        Kind::Partitions => has(kind.name().noun),
        Kind::Stalls if injected.contains(&kind) => true,
        _ if Kind::that(Occurs::DiskRate).any(|it| it == kind) => {
            activity.disk_faults.contains(&disk_fault(kind).kind())
        }
        _ => injected.contains(&kind) || has(kind.name().noun),
    }
}
