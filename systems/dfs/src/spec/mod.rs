//! The promises of the system, one function per property.

mod ghost;
#[cfg(test)]
mod tests;

use stormglass_base::probe::{self, Property, ensure};

use crate::message::Access;

pub use ghost::{Ghost, Observation};
pub use stormglass_base::objects::spec::{Budget, Checkable, Op, Verdict, checkable, linearizable};

/// The observer of this system.
pub type Probe = probe::Probe<Ghost>;

/// All properties.
const ALL: [(&str, Property<Ghost>); 4] = [
    ("F1 calls_are_executed_once", calls_are_executed_once),
    ("F2 replies_survive_crashes", replies_survive_crashes),
    ("F3 promises_are_kept", promises_are_kept),
    ("D1 one_writer_or_many_readers", one_writer_or_many_readers),
];

/// F1: a call changes files once, however often it is sent.
pub fn calls_are_executed_once(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Executed { id, .. } = seen else { return Ok(()) };
    ensure(!past.was_executed(*id), || format!("{id:?} was executed twice"))
}

/// F2: a server that restarts has all changes to which it has replied.
pub fn replies_survive_crashes(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Started { last } = seen else { return Ok(()) };
    let replied = past.replied();
    ensure(*last >= replied, || {
        format!("the server has only {last} changes, but had acknowledged change {replied}")
    })
}

/// F3: a copy that a client uses without asking is the last version.
pub fn promises_are_kept(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Used { path, version, is_used: true } = seen else { return Ok(()) };
    let last = past.version(path);
    ensure(*version == last, || {
        let [used, last] =
            [*version, last].map(|it| it.map_or("no file".to_owned(), |it| format!("version {it}")));
        format!("a client sees {used} at {path:?}, but the server has {last}")
    })
}

/// D1: while a node can write a page, no other can use it.
pub fn one_writer_or_many_readers(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Holds { node, page, access } = seen else { return Ok(()) };
    let excludes = |other: Access| {
        matches!(
            (*access, other),
            (Access::Write, Access::Read) | (Access::Write | Access::Read, Access::Write)
        )
    };
    let other = past.holders(*page).find(|(other, access)| other != node && excludes(*access));
    ensure(other.is_none(), || {
        format!("node {node} has {access:?} access to page {page}, which conflicts with {other:?}")
    })
}
