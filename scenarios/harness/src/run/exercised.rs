//! Finds which of its settings, faults, actions and operations a run has used.

use stormglass_sim::activity::Activity;

use crate::outcome::UsageCounts;
use crate::outcome::verdict::Evidence;
use crate::story::context::RunContext;
use crate::support::{Kind, Occurs};
use crate::weather::disk_fault;

/// Returns what one run has used. The verdict is not known yet, so the run is not counted as failed.
pub(super) fn of(context: &RunContext, evidence: &Evidence, activity: &Activity) -> UsageCounts {
    let mut run = UsageCounts::default();
    for (name, drawn) in &*context.settings() {
        let counts = run.settings.entry(name.clone()).or_default();
        for value in &drawn.values {
            counts.entry(value.clone()).or_default().runs = (value == drawn.value()).into();
        }
    }
    for drawn in context.conditions.all() {
        let counts = run.conditions.entry(drawn.dimension().name().into()).or_default();
        counts.entry(drawn.name().into()).or_default().runs = 1;
    }
    for &kind in &context.faults.log().enabled {
        run.faults.insert(kind.written(), has_struck(kind, &context.faults.log().struck, activity).into());
    }
    let actions = context.faults.actions();
    for name in actions.all.keys().chain(actions.counts.keys()) {
        run.actions.insert(name.clone(), actions.counts.get(name).is_some_and(|it| it.ok > 0).into());
    }
    run.operations.extend(evidence.operations.iter().map(|(name, ok)| (name.clone(), u64::from(*ok))));
    run
}

/// Returns whether a kind of fault has had an effect. For most faults of links and disks, being `injected` is not
/// enough: they must have hit a message or a disk operation.
fn has_struck(kind: Kind, injected: &[Kind], activity: &Activity) -> bool {
    let has = |noun| activity.faults.contains_key(noun);
    match kind {
        Kind::Links => ["lost message", "duplicated message", "reordered message", "corrupted message"]
            .into_iter()
            .any(has),
        Kind::Partitions => has(kind.name().noun),
        Kind::Stalls if injected.contains(&kind) => true,
        // The kinds that hit disk operations at some rate.
        _ if Kind::that(Occurs::DiskRate).any(|it| it == kind) => {
            activity.disk_faults.contains(&disk_fault(kind).kind())
        }
        _ => injected.contains(&kind) || has(kind.name().noun),
    }
}
