//! The promises of the system, one function per property. They are weak on purpose: a cached row may be old, until its delete
//! arrives.

mod ghost;
#[cfg(test)]
mod tests;

use stormglass_base::objects::{Change, Update};
use stormglass_base::probe::{self, Property, ensure, or_none};

use crate::message::{Commit, WriteId};

pub use ghost::{Ghost, Observation};
pub use stormglass_base::objects::spec::{Checkable, Op, checkable};

/// The observer of this system.
pub type Probe = probe::Probe<Ghost>;

/// All properties.
const ALL: [(&str, Property<Ghost>); 8] = [
    ("E1 reads_are_committed", reads_are_committed),
    ("E2 commits_are_kept", commits_are_kept),
    ("E3 leases_end_with_deletes", leases_end_with_deletes),
    ("E4 one_lease_at_a_time", one_lease_at_a_time),
    ("E5 deleted_rows_do_not_return", deleted_rows_do_not_return),
    ("E6 deletes_follow_commits", deletes_follow_commits),
    ("E7 writers_read_their_writes", writers_read_their_writes),
    ("E8 cold_clusters_wait", cold_clusters_wait),
];

/// Returns the operation that writes a key.
pub(super) fn write(id: WriteId, key: &str, change: Change) -> Op {
    Op::Update(Update { id, key: key.to_owned(), change })
}

/// E1: a reader finds what a commit has written, and nothing else.
pub fn reads_are_committed(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Read { key, row, .. } = seen else { return Ok(()) };
    let written = past.commit(row.version).filter(|update| update.key == *key).map(|update| &update.value);
    ensure(written == row.value.as_ref(), || {
        format!("a reader of {key:?} found {row:?}, but the commit wrote {written:?}")
    })
}

/// E2: a write is committed once. The master keeps what any other process has seen, and replicas repeat exactly that.
pub fn commits_are_kept(past: &Ghost, seen: &Observation) -> Result<(), String> {
    match seen {
        Observation::Committed(Commit { number, update }) => {
            let before = past.number_of(update.id);
            ensure(before.is_none(), || {
                format!("{update:?} was committed twice, as {before:?} and as {number}")
            })
        }
        Observation::Opened { region: 0, last, .. } => ensure(*last >= past.seen(), || {
            format!("the master has only {last} commits, but others have seen commit {}", past.seen())
        }),
        Observation::Applied { region, commit } => {
            let written = past.commit(commit.number);
            ensure(written == Some(&commit.update), || {
                format!("region {region} has {commit:?}, but the master has {written:?}")
            })
        }
        _ => Ok(()),
    }
}

/// E3: a row is cached only by the present lease of its key, which a delete ends. So no row stays that was read before a write.
pub fn leases_end_with_deletes(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Stored { server, set, .. } = seen else { return Ok(()) };
    let present = past.lease(server, &set.key).map(|(lease, _)| lease);
    ensure(present == Some(set.lease), || {
        let (key, version, present) = (&set.key, set.row.version, or_none(present));
        format!(
            "{server} cached version {version} of {key:?} under lease {}, but the key's lease is {present}",
            set.lease
        )
    })
}

/// E4: while a web server may still fill a key, no other gets the lease. No token is used twice, also after a restart.
pub fn one_lease_at_a_time(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Granted { server, key, lease, at, .. } = seen else { return Ok(()) };
    ensure(!past.was_granted(server, *lease), || format!("{server} granted lease {lease} a second time"))?;
    let other = past.lease(server, key).filter(|(_, until)| at < until);
    ensure(other.is_none(), || {
        format!("{server} granted a second lease of {key:?} at {at:?}, while {other:?} was valid")
    })
}

/// E5: a server that has received the deletes of some commits has no row that is older, and gets none.
pub fn deleted_rows_do_not_return(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let check = |server: &str, key: &str, version: u64, through: u64| {
        let latest = past.last_commit(key, through);
        ensure(version >= latest, || {
            format!("{server} has {key:?} of commit {version}, although commit {latest} invalidated it")
        })
    };
    match seen {
        Observation::Stored { server, set, .. } => {
            check(server, &set.key, set.row.version, past.delivered(server))
        }
        Observation::Delivered { server, through, is_final: true, .. } => {
            past.rows(server).try_for_each(|(key, version)| check(server, key, version, *through))
        }
        _ => Ok(()),
    }
}

/// E6: a database deletes rows from caches only for commits that it does not lose.
pub fn deletes_follow_commits(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Opened { region, last, is_complete: true } = seen else { return Ok(()) };
    let deleted = past.deleted_in(*region);
    ensure(*last >= deleted, || {
        format!(
            "the database of region {region} has only {last} commits, but sent deletes for commit {deleted}"
        )
    })
}

/// E7: a web server reads what it has written before, or something later, from the memcached server that has confirmed its delete.
/// In the region of a replica it does so as long as the remote marker is not lost.
pub fn writers_read_their_writes(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Read { session, key, row, through: Some(server) } = seen else { return Ok(()) };
    let own = past.own_write(*session, key, server);
    ensure(row.version >= own, || {
        format!("web server {session} found {row:?} for {key:?} after its own commit {own}")
    })
}

/// E8: after a delete, a cold cluster takes no row from another one for a while. It could be older.
pub fn cold_clusters_wait(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Stored { server, set, at } = seen else { return Ok(()) };
    let until = past.held_until(server, &set.key);
    ensure(!set.is_copy || *at >= until, || {
        format!("{server} took a copy of {:?} at {at:?}, but should have waited until {until:?}", set.key)
    })
}
