//! The promises of the system, one function per property.

mod ghost;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::collections::btree_set::Difference;

use stormglass_base::history;
use stormglass_base::probe::{self, Operation, Property, ensure};
use stormglass_checker as checker;
use stormglass_checker::models::set::{Input, Output, Set};

use crate::message::{Dot, Object, Version};

pub use ghost::{Ghost, Observation, Op};
pub use stormglass_checker::{Budget, Verdict};

/// The observer of this system.
pub type Probe = probe::Probe<Ghost>;

/// One operation on a cart in the checker's form.
pub type Checkable = checker::Operation<Input, Output>;

/// All properties.
const ALL: [(&str, Property<Ghost>); 8] = [
    ("D1 versions_follow_from_puts", versions_follow_from_puts),
    ("D2 puts_have_different_identities", puts_have_different_identities),
    ("D3 accepted_puts_are_on_disks", accepted_puts_are_on_disks),
    ("D4 deleted_objects_are_elsewhere", deleted_objects_are_elsewhere),
    ("D5 replies_survive_crashes", replies_survive_crashes),
    ("D6 quorums_overlap", quorums_overlap),
    ("D7 others_see_durable_puts", others_see_durable_puts),
    ("D8 nodes_keep_their_numbers", nodes_keep_their_numbers),
];

/// D1: of the puts that a node or a reader knows, it has exactly those that no other of them has replaced. So no put is lost to
/// another whose client did not know of it, and none returns that was replaced.
pub fn versions_follow_from_puts(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let (Observation::Holds { key, object, .. } | Observation::Read { key, object, .. }) = seen else {
        return Ok(());
    };
    let Object { versions, context } = object;
    let (found, expected): (BTreeSet<Dot>, _) =
        (versions.keys().copied().collect(), past.versions(key, context));
    ensure(found == expected, || {
        let names = |dots: Difference<'_, Dot>| list(dots.map(|dot| past.name(*dot)));
        let holder = holder(seen);
        match expected.is_subset(&found) {
            true => format!(
                "{holder} still holds {} for key {key:?}, although it knows a put that replaced it",
                names(found.difference(&expected))
            ),
            false => format!(
                "{holder} has lost {} for key {key:?}, although it knows no put that replaced it",
                names(expected.difference(&found))
            ),
        }
    })
}

/// D2: no two puts of a key have the same identity.
pub fn puts_have_different_identities(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Coordinated { key, dot, .. } = seen else { return Ok(()) };
    ensure(!past.is_put(key, *dot), || {
        format!("two different puts for key {key:?} have the same version, {}", past.name(*dot))
    })
}

/// D3: W nodes have written an accepted put to disk. A node still counts after it has lost its disk or handed the put to
/// another node; D4 checks the handover.
pub fn accepted_puts_are_on_disks(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Accepted { key, dot, wanted, nodes } = seen else { return Ok(()) };
    let context = Version([(dot.replica, dot.number)].into());
    let keepers = past.keepers(key, &context).chain(past.former_keepers(key, &context));
    let count = keepers.collect::<BTreeSet<_>>().len();
    ensure(count + past.lost_disks() >= *wanted, || {
        let (put, nodes) = (past.name(*dot), list(nodes));
        format!(
            "{put} for key {key:?} was accepted after replies from {nodes}, but is on only {count} of the required {wanted} disks"
        )
    })
}

/// D4: a node deletes what it has of a key only when as many others as there are owners have it on their disks.
pub fn deleted_objects_are_elsewhere(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Deleted { node, key, copies } = seen else { return Ok(()) };
    let Some(context) = past.held(node, key) else { return Ok(()) };
    let count = past.keepers(key, context).filter(|keeper| *keeper != node).count();
    ensure(count + past.lost_disks() >= *copies, || {
        let known = past.latest(context);
        format!(
            "{node} deleted key {key:?} ({known}), which is on only {count} of the required {copies} other disks"
        )
    })
}

/// D5: a node that restarts has all that it has said to have, and all of its puts that others have.
pub fn replies_survive_crashes(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Started { node, id, contexts } = seen else { return Ok(()) };
    for (key, kept) in past.kept(node) {
        let found = contexts.get(key);
        ensure(found.is_some_and(|found| found.includes(kept)), || {
            let found = found.map_or_else(|| "nothing".to_owned(), |found| past.latest(found));
            format!(
                "after a restart {node} knows {found} for key {key:?}, although it had acknowledged {}",
                past.latest(kept)
            )
        })?;
    }
    for (key, number) in past.puts_elsewhere(node, *id) {
        let found = contexts.get(key).map_or(0, |found| found.last(*id));
        ensure(found >= number, || {
            format!(
                "after a restart {node} has forgotten its put {number} for key {key:?}, which others have; its counter is back at {found}"
            )
        })?;
    }
    Ok(())
}

/// D6: if a put and a later read were answered by no more than N nodes together, they had one in common, and the read returns the
/// put or one that has replaced it. Where other nodes have taken the places of owners, there is no such promise.
pub fn quorums_overlap(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Read { key, accepted, nodes, replicas, object } = seen else { return Ok(()) };
    for (dot, writers) in past.accepted_puts(key).iter().take(*accepted) {
        let all: BTreeSet<&String> = writers.iter().chain(nodes).collect();
        let have_all_kept_it = !writers.iter().any(|writer| past.has_deleted(writer, key));
        if all.len() <= *replicas && have_all_kept_it {
            ensure(object.context.has(*dot), || {
                let (nodes, put, writers) = (list(nodes), past.name(*dot), list(writers));
                format!(
                    "a read of key {key:?} from {nodes} misses {put}, which {writers} had acknowledged before"
                )
            })?;
        }
    }
    Ok(())
}

/// D7: no other node and no reader has a put that is on no disk yet. A power loss could take it back, and the coordinator would give
/// another put the same identity.
pub fn others_see_durable_puts(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let (node, key, object) = match seen {
        Observation::Holds { node, key, object } => (Some(node), key, object),
        Observation::Read { key, object, .. } => (None, key, object),
        _ => return Ok(()),
    };
    let Some(early) = past.early_put(node, key, &object.context) else { return Ok(()) };
    Err(format!("{} holds {} for key {key:?}, which is on no disk yet", holder(seen), past.name(early)))
}

/// D8: a node marks all its puts with the same number, until it deletes one of them. Each number makes the contexts longer.
pub fn nodes_keep_their_numbers(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let (Observation::Coordinated { node, dot: Dot { replica: number, .. }, .. }
    | Observation::Started { node, id: number, .. }) = seen
    else {
        return Ok(());
    };
    let known = past.number(node);
    ensure(known.is_none_or(|known| known == *number), || {
        format!(
            "{node} changed its writer id from {} to {number}, although it deleted none of its puts",
            known.unwrap_or_default()
        )
    })
}

/// Returns who has the object of an observation.
fn holder(seen: &Observation) -> String {
    match seen {
        Observation::Holds { node, .. } => node.clone(),
        Observation::Read { nodes, .. } => format!("a read from {}", list(nodes)),
        _ => "a node".to_owned(),
    }
}

/// Returns `a, b and c`.
fn list(items: impl IntoIterator<Item: ToString>) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    match items.split_last() {
        Some((last, others @ [_, ..])) => format!("{} and {last}", others.join(", ")),
        _ => items.concat(),
    }
}

/// Checks that carts which are read have all that was added before. A cart may only be read when the nodes have the same again.
pub fn carts_are_complete(probe: &Probe, budget: Budget) -> Verdict {
    let history = probe.history();
    history::check(&Set, &history, &checkable(&history), budget)
}

/// Converts a history.
pub fn checkable(history: &[Operation<Op, BTreeSet<String>>]) -> Vec<Checkable> {
    let input = |op: &Op| match op {
        Op::Add(cart, item) => Input::Add { key: cart.as_str().into(), value: item.as_str().into() },
        Op::Items(cart) => Input::Read { key: cart.as_str().into() },
    };
    let output = |op: &Op, items: &BTreeSet<String>| match op {
        Op::Add(..) => Output::Done,
        Op::Items(_) => Output::Elements(items.iter().map(|item| item.as_str().into()).collect()),
    };
    history::checkable(history, |op| Some(input(op)), |op, items| Some(output(op, items)))
}
