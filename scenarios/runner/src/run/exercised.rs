//! Finds which of its settings, faults, actions and operations a run has used. Each gets a count of 1 if it was used,
//! and 0 if it was only possible, so that the sums of a campaign show what no run has exercised.

use stormglass_checker::CollectByInsert;
use stormglass_sim::activity::Activity;

use crate::outcome::UsageCounts;
use crate::outcome::verdict::Evidence;
use crate::story::context::{ExcludedCondition, RunContext};
use crate::support::{Kind, Occurs};
use crate::weather::disk_fault;

const LINK_EFFECTS: [&str; 4] =
    ["lost message", "duplicated message", "reordered message", "corrupted message"];

/// Returns what one run has used. The verdict is not known yet, so the run is not counted as failed.
pub(super) fn of(
    context: &RunContext,
    evidence: &Evidence,
    activity: &Activity,
    serial_nodes: Vec<String>,
) -> UsageCounts {
    let mut usage =
        UsageCounts { serial_nodes: serial_nodes.into_iter().collect_by_insert(), ..UsageCounts::default() };
    for (name, drawn) in &*context.settings() {
        let counts = usage.settings.entry(name.clone()).or_default();
        for value in &drawn.values {
            counts.entry(value.clone()).or_default().runs = (value == drawn.value()).into();
        }
    }
    for drawn in context.conditions.all() {
        let counts = usage.conditions.entry(drawn.dimension().name().into()).or_default();
        counts.entry(drawn.name().into()).or_default().runs = 1;
    }
    for ExcludedCondition { condition, reason } in context.conditions.excluded() {
        let reasons = usage.excluded_conditions.entry(condition.dimension().name().into()).or_default();
        reasons.insert(condition.name().into(), reason);
    }
    for &kind in &context.faults.log().enabled {
        usage.faults.insert(kind.written(), has_struck(kind, &context.faults.log().struck, activity).into());
    }
    for site in context.faults.log().sites.values() {
        *usage.sites.entry(site.name.clone()).or_default() |= u64::from(site.is_struck);
    }
    let actions = context.faults.actions();
    for name in actions.all.keys().chain(actions.counts.keys()) {
        usage.actions.insert(name.clone(), actions.counts.get(name).is_some_and(|it| it.ok > 0).into());
    }
    usage.operations.extend(evidence.operations.iter().map(|(name, ok)| (name.clone(), u64::from(*ok))));
    usage
}

/// Returns whether a kind of fault has had an effect. For most faults of links and disks, being `injected` is not
/// enough: they must have hit a message or a disk operation.
fn has_struck(kind: Kind, injected: &[Kind], activity: &Activity) -> bool {
    let was_counted = |noun| activity.faults.contains_key(noun);
    match kind {
        Kind::Links => LINK_EFFECTS.into_iter().any(was_counted),
        Kind::Partitions => was_counted(kind.name().noun),
        Kind::Stalls if injected.contains(&kind) => true,
        // The kinds that hit disk operations at some rate.
        _ if Kind::that(Occurs::DiskRate).any(|it| it == kind) => {
            activity.disk_faults.contains(&disk_fault(kind).kind())
        }
        _ => injected.contains(&kind) || was_counted(kind.name().noun),
    }
}
