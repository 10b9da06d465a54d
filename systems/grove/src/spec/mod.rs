//! The promises of the system, one function per property.

mod ghost;
#[cfg(test)]
mod tests;

use stormglass_base::probe::{self, Property, ensure, or_none};

pub use ghost::{Ghost, Observation};
pub use stormglass_base::objects::spec::{Budget, Checkable, Op, Verdict, checkable, linearizable};

/// The observer of this system.
pub type Probe = probe::Probe<Ghost>;

/// All properties.
const ALL: [(&str, Property<Ghost>); 9] = [
    ("G1 epochs_grow", epochs_grow),
    ("G2 one_primary_per_epoch", one_primary_per_epoch),
    ("G3 backups_follow_the_primary", backups_follow_the_primary),
    ("G4 commits_are_everywhere", commits_are_everywhere),
    ("G5 commits_are_kept", commits_are_kept),
    ("G6 configs_are_in_order", configs_are_in_order),
    ("G7 only_members_answer", only_members_answer),
    ("G8 queries_see_the_last_commit", queries_see_the_last_commit),
    ("G9 executed_once", executed_once),
];

/// G1: a server that has begun an epoch never returns to an earlier one, not even after a crash.
pub fn epochs_grow(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Server { server, state } = seen else { return Ok(()) };
    let before = past.begun(*server);
    ensure(state.status.epoch >= before, || {
        format!("server {server} went from epoch {before} back to {}", state.status.epoch)
    })
}

/// G2: an epoch has one primary, the first server of its configuration, which becomes it once.
pub fn one_primary_per_epoch(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Server { server, state } = seen else { return Ok(()) };
    let epoch = state.status.epoch;
    let config = past.config_of(epoch);
    let was_primary =
        past.server(*server).is_some_and(|view| view.status.is_primary && view.status.epoch == epoch);
    let is_first = config.is_some_and(|config| config.servers.first() == Some(server));
    ensure(!state.status.is_primary || (is_first && (was_primary || !past.had_primary(epoch))), || {
        format!("server {server} became the primary of epoch {epoch}, whose configuration is {config:?}")
    })
}

/// G3: the updates of a server are without a gap, and the primary of its epoch has all of them.
pub fn backups_follow_the_primary(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Server { server, state } = seen else { return Ok(()) };
    let epoch = state.status.epoch;
    let first = past.config_of(epoch).and_then(|config| config.servers.first());
    let primary = first.filter(|first| *first != server).and_then(|first| past.server(*first));
    let primary = primary.filter(|view| view.status.is_primary && view.status.epoch == epoch);
    for (version, number) in state.pending.iter().zip(state.store.committed + 1..) {
        ensure(version.number == number, || {
            format!("server {server} has {version:?} in place of update {number}")
        })?;
        let found = primary.map(|primary| past.update(primary, number));
        ensure(found.is_none_or(|found| found == Some(version)), || {
            format!("server {server} has {version:?}, but its primary has {found:?}")
        })?;
    }
    Ok(())
}

/// G4: an update that the primary commits is on the disks of all servers of the configuration, and a client is answered only
/// then.
pub fn commits_are_everywhere(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let (server, state) = match seen {
        Observation::Server { server, state } if state.store.committed > past.committed() => (server, state),
        Observation::Returned(Op::Update(update)) => {
            let is_committed = past.place(update.id).is_some();
            return ensure(is_committed, || format!("{update:?} was answered, but is not committed"));
        }
        _ => return Ok(()),
    };
    let (epoch, committed) = (state.status.epoch, state.store.committed);
    let before = past.server(*server);
    let has_it = |other: u32| {
        let view = if other == *server { Some(state) } else { past.server(other) };
        view.is_some_and(|view| {
            let is_durable = view.durable >= committed || view.status.epoch != epoch;
            let expected = before.and_then(|before| past.update(before, committed));
            is_durable && (other == *server || past.update(view, committed) == expected)
        })
    };
    let config = past.config_of(epoch);
    let lacks = config.and_then(|config| config.servers.iter().find(|other| !has_it(**other)));
    ensure(config.is_some() && lacks.is_none(), || {
        format!("server {server} has committed update {committed}, which {lacks:?} of {config:?} lacks")
    })
}

/// G5: what a server has committed is exactly the effect of the committed updates, each server of the configuration has all
/// of them, also after a crash, and one that has given its state to a reconfigurer accepts no more in that epoch.
pub fn commits_are_kept(past: &Ghost, seen: &Observation) -> Result<(), String> {
    match seen {
        Observation::Config(config) if past.config_of(config.epoch).is_none() => {
            let has_begun = |server: &u32| {
                let view = past.server(*server).filter(|view| view.status.epoch >= config.epoch);
                view.is_some_and(|view| past.has_all(view))
            };
            let other = config.servers.iter().find(|server| !has_begun(server));
            ensure(other.is_none(), || {
                format!("{config:?} was stored while server {other:?} lacked committed updates")
            })
        }
        Observation::Server { server, state } => {
            let expected = past.replay(*server, state.store.committed)?;
            ensure(state.store == expected, || {
                format!("server {server} has {:?}; the committed updates give {expected:?}", state.store)
            })?;
            let is_member = past.config().is_some_and(|config| config.servers.contains(server));
            ensure(!is_member || past.has_all(state), || {
                format!("server {server} lacks some of {} committed updates: {state:?}", past.committed())
            })?;
            let last = state.pending.last().map_or(state.store.committed, |version| version.number);
            let sealed = past.sealed(*server).filter(|(epoch, _)| *epoch == state.status.epoch);
            ensure(sealed.is_none_or(|(_, sealed)| last <= sealed), || {
                format!("server {server} accepted update {last} after it was sealed: {sealed:?}")
            })
        }
        _ => Ok(()),
    }
}

/// G6: a configuration is written only for the last reserved epoch, and stays. Its state comes from a server of the one before,
/// which has not begun it.
pub fn configs_are_in_order(past: &Ghost, seen: &Observation) -> Result<(), String> {
    if let Observation::Sealed { server, epoch, next, .. } = seen {
        let old = past.config_before(*next);
        let is_source = epoch < next && old.is_some_and(|old| old.servers.contains(server));
        return ensure(is_source, || {
            format!(
                "epoch {next} begins with the state of server {server} in epoch {epoch}, but the previous configuration was {old:?}"
            )
        });
    }
    let Observation::Config(config) = seen else { return Ok(()) };
    let known = past.config_of(config.epoch);
    ensure(known == Some(config) || (known.is_none() && config.epoch == past.reserved()), || {
        format!("{config:?} was written after epoch {} was reserved", past.reserved())
    })
}

/// G7: a server answers queries only while it belongs to the configuration, in its epoch or with the state of the next one.
pub fn only_members_answer(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Reading { server, key, reading } = seen else { return Ok(()) };
    let config = past.config();
    let is_member =
        config.is_some_and(|config| config.epoch <= reading.epoch && config.servers.contains(server));
    ensure(is_member, || {
        let now = or_none(
            config.map(|config| format!("that of epoch {} with servers {:?}", config.epoch, config.servers)),
        );
        format!("server {server} read {key:?} in epoch {}, but the configuration was {now}", reading.epoch)
    })
}

/// G8: a query returns a committed version, which is not older than the last one when the query arrived.
pub fn queries_see_the_last_commit(past: &Ghost, seen: &Observation) -> Result<(), String> {
    match seen {
        Observation::Reading { server, key, reading } => {
            let (version, last) =
                (reading.found.as_ref().map_or(0, |found| found.version), past.last_commit(key));
            ensure(version >= last, || {
                format!("server {server} read version {version} of {key:?}; the last is {last}")
            })
        }
        Observation::Read { server, key, reading } => {
            let Some(found) = &reading.found else { return Ok(()) };
            let committed = past.committed_update(found.version);
            ensure(
                committed.is_some_and(|version| version.key == *key && version.value == found.value),
                || format!("server {server} returned {found:?} for {key:?}, which is not committed"),
            )
        }
        _ => Ok(()),
    }
}

/// G9: no server of the current epoch has an update twice.
pub fn executed_once(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Server { server, state } = seen else { return Ok(()) };
    if past.config().is_none_or(|config| config.epoch != state.status.epoch) {
        // The updates of a replaced server no longer count.
        return Ok(());
    }
    for (at, version) in state.pending.iter().enumerate() {
        let committed = past.place(version.id).filter(|place| *place != version.number);
        let pending = state.pending[..at].iter().find(|other| other.id == version.id);
        ensure(committed.is_none() && pending.is_none(), || {
            format!("server {server} executed {version:?} twice")
        })?;
    }
    Ok(())
}
