//! Commitment: I5, I6 and I8.

use super::{Ghost, Observation, decides, ensure};

/// I5: no two servers apply different entries at one index (§5.4.3), and each applies every entry once and in
/// order.
pub fn state_machine_safety(past: &Ghost, seen: &Observation) -> Result<(), String> {
    match seen {
        Observation::Applied { server, mark } => {
            let applied = past.server(*server).map_or(0, |server| server.applied);
            ensure(mark.index == applied + 1, || {
                format!("s{server} applied entry {} after entry {applied}", mark.index)
            })?;
            let Some((term, digest)) = past.committed_at(mark.index) else { return Ok(()) };
            ensure((term, digest) == (mark.term, mark.digest), || {
                let (index, other) = (mark.index, mark.term);
                format!(
                    "s{server} applied an entry of term {other} at {index}; the committed one has term {term}"
                )
            })
        }
        Observation::Committed { server, index, .. } => {
            let Some(mirror) = past.server(*server) else { return Ok(()) };
            let (Some(held), Some((term, _))) = (mirror.term_at(*index), past.committed_at(*index)) else {
                return Ok(());
            };
            ensure(held == term, || {
                format!(
                    "s{server} considers its entry {index} of term {held} committed; the committed one has term {term}"
                )
            })
        }
        _ => Ok(()),
    }
}

/// I6: an entry that a leader commits is on the disks of a quorum of the configuration in force (Figure 2), and
/// no server removes it in that leader's term or a later one. A server that is still in an earlier term may
/// remove it: it was not part of the quorum, and follows a leader that does not know of the commitment. Followers
/// commit only what a leader has committed.
pub fn commit_quorum(past: &Ghost, seen: &Observation) -> Result<(), String> {
    match seen {
        Observation::Committed { server, leads: true, index, .. } => quorum_holds(past, *server, *index),
        Observation::Committed { server, leads: false, index, .. } => {
            ensure(*index <= past.committed(), || {
                format!(
                    "s{server} learnt that entry {index} is committed; leaders have committed only {}",
                    past.committed()
                )
            })
        }
        Observation::Log { server, from, .. } => {
            let (Some(mirror), Some((term, _))) = (past.server(*server), past.committed_at(*from)) else {
                return Ok(());
            };
            let decided = *from <= past.decided_before(mirror.term.saturating_add(1));
            ensure(!decided || mirror.entry(*from).is_none_or(|held| held.0 != term), || {
                format!(
                    "s{server} removed entries from {from} on, and had the committed entry of term {term} there"
                )
            })
        }
        Observation::Installed { server, index, keep_suffix: false, .. } => {
            let next = index + 1;
            let (Some(mirror), Some((term, _))) = (past.server(*server), past.committed_at(next)) else {
                return Ok(());
            };
            ensure(mirror.entry(next).is_none_or(|held| held.0 != term), || {
                format!("s{server} installed a snapshot up to {index} and removed committed entry {next}")
            })
        }
        _ => Ok(()),
    }
}

fn quorum_holds(past: &Ghost, server: u64, index: u64) -> Result<(), String> {
    let Some(leader) = past.server(server) else { return Ok(()) };
    let (Some(term), Some((_, config))) = (leader.term_at(index), leader.config()) else { return Ok(()) };
    if index <= past.committed() {
        return Ok(());
    }
    let holds = |id| past.server(id).is_some_and(|server| server.has_on_disk(index, term));
    ensure(decides(config, holds), || {
        let holders: Vec<_> = past.servers().map(|(id, _)| id).filter(|&id| holds(id)).collect();
        format!(
            "s{server} committed entry {index} of term {term}; only {holders:?} have it on disk, which are no quorum of {:?}{}",
            config.voters,
            if config.outgoing.is_empty() { String::new() } else { format!(" and {:?}", config.outgoing) }
        )
    })
}

/// I8: commitIndex never decreases while a server runs; lastApplied ≤ commitIndex ≤ last index (Figure 2); a
/// leader commits by counting copies only entries of its own term (§5.4.2).
pub fn commit_is_monotone(past: &Ghost, seen: &Observation) -> Result<(), String> {
    match seen {
        Observation::Committed { server, term, leads, index } => {
            let Some(mirror) = past.server(*server) else { return Ok(()) };
            ensure(*index >= mirror.commit, || {
                format!("the commit index of s{server} decreased from {} to {index}", mirror.commit)
            })?;
            let last = mirror.last().0;
            ensure(*index <= last, || {
                format!("s{server} has {last} entries and considers {index} committed")
            })?;
            let counted = mirror.term_at(*index).unwrap_or_default();
            ensure(!leads || counted == *term || *index == mirror.commit, || {
                format!(
                    "s{server}, leader of term {term}, committed entry {index} of term {counted} by counting copies"
                )
            })
        }
        Observation::Applied { server, mark } => {
            let commit = past.server(*server).map_or(0, |server| server.commit);
            ensure(mark.index <= commit, || {
                format!("s{server} applied entry {}, but its commit index is {commit}", mark.index)
            })
        }
        _ => Ok(()),
    }
}
