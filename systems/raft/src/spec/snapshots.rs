//! Snapshots: I9.

use super::{Ghost, Observation, ensure};

/// I9: a snapshot up to an index is the state after all entries up to it, which are committed (§7). All
/// servers' snapshots up to one index have the same bytes. A snapshot covers exactly what its server
/// has applied. Restoring one never reverts a state.
pub fn snapshots_are_the_log(past: &Ghost, seen: &Observation) -> Result<(), String> {
    match seen {
        Observation::Snapshot { server, index, term, digest } => {
            let applied = past.server(*server).map_or(0, |server| server.applied);
            ensure(*index == applied, || {
                format!("s{server} made a snapshot up to {index}, but has applied {applied}")
            })?;
            check_end(past, *server, *index, *term)?;
            check_digest(past, *server, *index, *digest)
        }
        Observation::Installed { server, index, term, .. } => check_end(past, *server, *index, *term),
        Observation::Restored { server, index, digest } => {
            let applied = past.server(*server).map_or(0, |server| server.applied);
            ensure(*index > applied, || {
                format!("s{server} had applied {applied} and restored a snapshot up to {index}")
            })?;
            ensure(past.snapshot(*index).is_some(), || {
                format!("s{server} restored a snapshot up to {index}, which no server had made")
            })?;
            check_digest(past, *server, *index, *digest)
        }
        Observation::Booted { server, snapshot: (index, term), snapshot_digest, .. } if *index > 0 => {
            if past.server(*server).is_none() {
                return Ok(());
            }
            check_end(past, *server, *index, *term)?;
            check_digest(past, *server, *index, *snapshot_digest)
        }
        _ => Ok(()),
    }
}

fn check_end(past: &Ghost, server: u64, index: u64, term: u64) -> Result<(), String> {
    match past.committed_at(index) {
        None => Err(format!(
            "s{server} has a snapshot up to {index}; only {} entries are committed",
            past.committed()
        )),
        Some((committed, _)) => ensure(committed == term, || {
            format!(
                "s{server} has a snapshot up to {index} of term {term}; the committed entry there has term {committed}"
            )
        }),
    }
}

fn check_digest(past: &Ghost, server: u64, index: u64, digest: u64) -> Result<(), String> {
    ensure(past.snapshot(index).is_none_or(|known| known == digest), || {
        format!("the snapshot of s{server} up to {index} differs from that of another server")
    })
}
