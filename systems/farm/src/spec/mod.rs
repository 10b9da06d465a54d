//! The promises of the system, one function per property.

mod changes;
mod ghost;
mod observation;
mod replicas;
#[cfg(test)]
mod tests;

use stormglass_base::probe::{self, Property, ensure};

use crate::protocol::Applied;

pub use changes::{
    changes_have_a_reason, leases_are_outwaited, members_repeat_stamps, replicas_are_spread,
    the_larger_part_goes_on, the_service_remembers,
};
pub use ghost::{Counts, Ghost};
pub use observation::Observation;
pub use replicas::{effects_are_known, open_transactions_are_locked, replicas_know_the_same};
pub use stormglass_base::transactions::spec::{
    Budget, Transaction, Verdict, checkable, strictly_serializable,
};

/// The observer of this system.
pub type Probe = probe::Probe<Ghost>;

/// All properties.
const ALL: [(&str, Property<Ghost>); 14] = [
    ("F1 configurations_are_in_order", configurations_are_in_order),
    ("F2 a_version_has_one_writer", a_version_has_one_writer),
    ("F3 answers_are_durable", answers_are_durable),
    ("F4 only_members_answer", only_members_answer),
    ("F5 decisions_are_final", decisions_are_final),
    ("F6 the_larger_part_goes_on", the_larger_part_goes_on),
    ("F7 replicas_are_spread", replicas_are_spread),
    ("F8 leases_are_outwaited", leases_are_outwaited),
    ("F9 changes_have_a_reason", changes_have_a_reason),
    ("F10 the_service_remembers", the_service_remembers),
    ("F11 members_repeat_stamps", members_repeat_stamps),
    ("F12 effects_are_known", effects_are_known),
    ("F13 open_transactions_are_locked", open_transactions_are_locked),
    ("F14 replicas_know_the_same", replicas_know_the_same),
];

/// F1: each committed configuration has a higher number than the one before, and only members that it has.
pub fn configurations_are_in_order(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Configured(next) = seen else { return Ok(()) };
    let before = past.configuration().id;
    ensure(next.id > before, || format!("configuration {} was committed after {before}", next.id))?;
    let is_member = |machine| next.machines.contains_key(&machine);
    let has_members = |region| next.replicas(region).count() > 0 && next.replicas(region).all(is_member);
    ensure((0..next.regions.len() as u32).all(has_members), || {
        format!("a region has no replica on any member: {next:?}")
    })
}

/// F2: one transaction writes each version of an object, and the versions have no gaps.
pub fn a_version_has_one_writer(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Applied { applied: Applied { tid, key, version }, config, .. } = seen else {
        return Ok(());
    };
    if !past.is_current(*config) {
        return Ok(());
    }
    if let Some(other) = past.writer(key, *version) {
        return ensure(other == *tid, || {
            format!("{other} and {tid} both wrote version {version} of {key:?}")
        });
    }
    ensure(*version == 1 || past.writer(key, version - 1).is_some(), || {
        format!("{tid} wrote version {version} of {key:?}, but the previous version was never written")
    })
}

/// F3: when a client learns of a commit, all backups have it in their memories, and a primary has it, too.
pub fn answers_are_durable(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Committed { tid, configuration } = seen else { return Ok(()) };
    let (regions, backups, primaries) = past.records(*tid);
    let mut expected = regions.iter().flat_map(|region| configuration.replicas(*region).skip(1));
    let missing = expected.find(|backup| !backups.contains(backup));
    ensure(missing.is_none() && !primaries.is_empty(), || {
        format!(
            "{tid} was acknowledged while its record was only on backups {backups:?} and primaries {primaries:?}"
        )
    })
}

/// F4: once a configuration is committed, clients get answers from its members only, and none of an earlier one.
pub fn only_members_answer(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Answered { machine, config } = seen else { return Ok(()) };
    let current = past.configuration();
    ensure(*config == current.id && current.machines.contains_key(machine), || {
        format!("machine {machine} answered in configuration {config}; the current one is {current:?}")
    })
}

/// F5: a decision on a transaction is never reversed, nor an answer to its client, and what was aborted has no effect.
pub fn decisions_are_final(past: &Ghost, seen: &Observation) -> Result<(), String> {
    match seen {
        Observation::Applied { applied: Applied { tid, key, .. }, config, .. }
            if past.is_current(*config) =>
        {
            ensure(past.outcome(*tid) != Some(false), || format!("{tid} was aborted, but wrote {key:?}"))
        }
        Observation::Committed { tid, .. } => ensure(past.outcome(*tid) != Some(false), || {
            format!("{tid} was aborted, but its client was told that it committed")
        }),
        Observation::Decided { tid, commits, votes } => {
            ensure(past.outcome(*tid).is_none_or(|before| before == *commits), || {
                format!("the votes {votes:?} reversed the decision on {tid} to commit = {commits}")
            })
        }
        _ => Ok(()),
    }
}
