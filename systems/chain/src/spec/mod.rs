//! The promises of the system, one function per property. H1 and H2 are the invariants of van Renesse and Schneider
//! (section 3): *update propagation* and *in-process requests*.

mod ghost;
#[cfg(test)]
mod tests;

use stormglass_base::probe::{self, Property, ensure};

use crate::message::{Chain, Stamped, Version};
use crate::protocol::View;

pub use ghost::{Ghost, Observation};
pub(crate) use stormglass_base::objects::spec::describe;
pub use stormglass_base::objects::spec::{Budget, Checkable, Op, Verdict, checkable, linearizable};

/// The observer of this system.
pub type Probe = probe::Probe<Ghost>;

/// All properties.
const ALL: [(&str, Property<Ghost>); 8] = [
    ("H1 updates_propagate", updates_propagate),
    ("H2 commits_are_everywhere", commits_are_everywhere),
    ("H3 replies_are_committed", replies_are_committed),
    ("H4 commits_are_kept", commits_are_kept),
    ("H5 only_members_answer", only_members_answer),
    ("H6 queries_see_the_last_commit", queries_see_the_last_commit),
    ("H7 executed_once", executed_once),
    ("H8 one_chain_per_epoch", one_chain_per_epoch),
];

/// H1: the updates of a server are without a gap, and its predecessor has all of them.
pub fn updates_propagate(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Server { server, state } = seen else { return Ok(()) };
    for (version, number) in state.pending.iter().zip(state.store.committed + 1..) {
        ensure(version.number == number, || {
            format!("server {server} has {version:?} in place of update {number}")
        })?;
    }
    let Some(chain) = past.chain().filter(|chain| chain.servers.contains(server)) else { return Ok(()) };
    let neighbours = [(chain.predecessor(*server), Some(*server)), (Some(*server), chain.successor(*server))];
    for (first, second) in neighbours {
        let (Some(first), Some(second)) = (first, second) else { continue };
        let view = |other: u32| if other == *server { Some(state) } else { past.server(other) };
        let (Some(before), Some(after)) = (view(first), view(second)) else { continue };
        for version in &after.pending {
            let found = past.update(before, version.number);
            ensure(found == Some(version), || {
                format!("server {second} has {version:?}, but its predecessor {first} has {found:?}")
            })?;
        }
    }
    Ok(())
}

/// H2: a committed update is on the disks of all servers of the chain.
pub fn commits_are_everywhere(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Server { server, state } = seen else { return Ok(()) };
    let committed = state.store.committed;
    let Some(chain) = past.chain().filter(|_| committed > past.committed()) else { return Ok(()) };
    let lacks = |other: &&u32| {
        let view = if *other == server { Some(state) } else { past.server(**other) };
        view.is_some_and(|view| view.durable < committed)
    };
    match chain.complete().iter().find(lacks) {
        None => Ok(()),
        Some(other) => Err(format!(
            "server {server} has committed update {committed}, which server {other} does not have"
        )),
    }
}

/// H3: a client receives the reply to its update only when the update is committed.
pub fn replies_are_committed(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Returned(Op::Update(update)) = seen else { return Ok(()) };
    ensure(past.place(update.id).is_some(), || {
        format!(
            "write {} of client {} to {:?} was answered, but is not committed",
            update.id.number, update.id.session, update.key
        )
    })
}

/// H4: what a server has committed is exactly the effect of the committed updates, and each server of the chain has all of
/// them, also after a crash and when others have left.
pub fn commits_are_kept(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let has_all = |server: u32, view: &View| {
        ensure(view.durable >= past.committed(), || {
            format!(
                "server {server} has {} updates on disk, but {} are committed",
                view.durable,
                past.committed()
            )
        })
    };
    match seen {
        Observation::Chain(chain) if past.chain().is_none_or(|last| last.epoch < chain.epoch) => {
            let mut servers =
                chain.complete().iter().filter_map(|server| Some((*server, past.server(*server)?)));
            servers.try_for_each(|(server, view)| has_all(server, view))
        }
        Observation::Server { server, state } => {
            if past.chain().is_some_and(|chain| chain.complete().contains(server)) {
                has_all(*server, state)?;
            }
            let expected = past.replay(*server, state.store.committed)?;
            ensure(state.store == expected, || {
                format!("server {server} has {:?}; the committed updates give {expected:?}", state.store)
            })
        }
        _ => Ok(()),
    }
}

/// H5: a server that the master has removed answers no queries.
pub fn only_members_answer(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let (Observation::Read { server, key, named: None, .. } | Observation::Named { server, key, .. }) = seen
    else {
        return Ok(());
    };
    let is_member = past.chain().is_some_and(|chain: &Chain| chain.servers.contains(server));
    ensure(is_member, || format!("server {server} answered a query for {key:?} after it was removed"))
}

/// H6: a query returns the last committed version, or one that was so when the tail was asked.
pub fn queries_see_the_last_commit(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let last = |key: &str| past.last_commit(key).map_or(0, |version| version.number);
    match seen {
        Observation::Named { server, key, version } => ensure(*version == last(key), || {
            format!(
                "the tail, server {server}, named version {version} of {key:?}; the last is {}",
                last(key)
            )
        }),
        Observation::Read { server, key, found, named } => {
            let version = found.as_ref().map_or(0, |found| found.version);
            let is_current = named.map_or(version == last(key), |named| version >= named);
            let is_right = |found: &Stamped<String>| {
                let committed = past.committed_update(found.version);
                committed.is_some_and(|Version { key: of, value, .. }| of == key && *value == found.value)
            };
            ensure(is_current && found.as_ref().is_none_or(is_right), || {
                format!("server {server} returned {found:?} for {key:?}; the last version is {}", last(key))
            })
        }
        _ => Ok(()),
    }
}

/// H7: no server has an update twice.
pub fn executed_once(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Server { server, state } = seen else { return Ok(()) };
    for (at, version) in state.pending.iter().enumerate() {
        let committed = past.place(version.id).filter(|place| *place <= state.store.committed);
        let pending = state.pending[..at].iter().find(|other| other.id == version.id);
        ensure(committed.is_none() && pending.is_none(), || {
            format!("server {server} executed {version:?} twice")
        })?;
    }
    Ok(())
}

/// H8: the master gives each epoch to one chain, in which a server has all updates, and knows the last one after a crash.
pub fn one_chain_per_epoch(past: &Ghost, seen: &Observation) -> Result<(), String> {
    match seen {
        Observation::MasterStarted(chain) => {
            let forgotten = past.chain().filter(|last| last.epoch > chain.epoch);
            ensure(forgotten.is_none(), || {
                format!("the master restarted with {chain:?}, and lost the later {forgotten:?}")
            })
        }
        Observation::Chain(chain) => {
            let other = past.chain_of(chain.epoch).filter(|other| *other != chain);
            ensure(other.is_none(), || format!("{chain:?} reuses the epoch of {other:?}"))?;
            ensure(!chain.complete().is_empty(), || format!("no server of {chain:?} has all updates"))
        }
        _ => Ok(()),
    }
}
