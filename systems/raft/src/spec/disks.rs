//! What a server must find on its disk after a crash: I7 and D.

use super::{Ghost, Observation, ensure};
use crate::message::{Index, ServerId, Term};

/// I7: a server votes once per term, across all crashes (§5.2). Its term never decreases, neither in memory
/// nor on disk (Figure 2: updated on stable storage before responding to RPCs).
pub fn votes_survive_crashes(past: &Ghost, seen: &Observation) -> Result<(), String> {
    match seen {
        Observation::Voted { server, term, candidate } => {
            let other = past.vote(*server, *term);
            ensure(other.is_none_or(|other| other == *candidate), || {
                format!(
                    "s{server} voted for both s{} and s{candidate} in term {term}",
                    other.unwrap_or_default()
                )
            })
        }
        Observation::Admitted { server, admission } if past.admission(*server) != Some(admission) => {
            may_begin_again(past, *server, admission.entry.1)
        }
        Observation::TermRose { server, term }
        | Observation::Leads { server, term, .. }
        | Observation::Committed { server, term, .. } => not_below(past, *server, *term),
        Observation::Booted { server, term, voted_for, snapshot, log, .. } => {
            let durable = past.server(*server).map_or(0, |server| server.durable_term);
            ensure(*term >= durable, || {
                format!("s{server} restarted in term {term} after having been in term {durable}")
            })?;
            let vote = past.vote(*server, *term);
            ensure(vote.is_none() || vote == *voted_for, || {
                let known =
                    voted_for.map_or_else(|| "no one".to_owned(), |candidate| format!("s{candidate}"));
                format!(
                    "s{server} voted for s{} in term {term}, and restarted with a vote for {known}",
                    vote.unwrap_or_default()
                )
            })?;
            let last = log.last().map_or(snapshot.1, |mark| mark.term);
            ensure(*term >= last, || {
                format!("s{server} restarted in term {term} with an entry of term {last} in its log")
            })
        }
        _ => Ok(()),
    }
}

/// Checks that no one relies on the earlier state of a server that is admitted by the entry at `index`, or as a founder.
fn may_begin_again(past: &Ghost, server: ServerId, index: Index) -> Result<(), String> {
    let is_relied_on = match past.config_as_of(index) {
        Some((_, config)) if index > 0 => index > past.committed() || config.voters.contains(&server),
        _ => past.has_supported_another(server) || past.server(server).is_some_and(|it| it.last().0 > 0),
    };
    ensure(!is_relied_on, || format!("s{server} was admitted without its state, on which the cluster relies"))
}

fn not_below(past: &Ghost, server: ServerId, term: Term) -> Result<(), String> {
    let known = past.server(server).map_or(0, |server| server.term);
    ensure(term >= known, || format!("s{server} acts in term {term} after having been in term {known}"))
}

/// D: a committed entry that was on a server's disk is still there when the server restarts. Together with
/// [`commit_quorum`](super::commit_quorum), committed entries stay on the disks of a quorum.
pub fn committed_survives(past: &Ghost, seen: &Observation) -> Result<(), String> {
    match seen {
        Observation::Unreadable { server, reason } => {
            let is_damaged = past.server(*server).is_some_and(|server| server.is_damaged);
            ensure(is_damaged, || format!("s{server} cannot start: {reason}"))
        }
        Observation::Booted { server, snapshot, log, .. } => {
            let Some(before) = past.server(*server) else { return Ok(()) };
            let durable = past.durable(before);
            let term = past.committed_at(durable).map_or(0, |(term, _)| term);
            let found = match durable.checked_sub(snapshot.0) {
                None | Some(0) => true,
                Some(after) => log.get(after as usize - 1).is_some_and(|mark| mark.term == term),
            };
            ensure(found, || {
                let last = snapshot.0 + log.len() as u64;
                format!(
                    "s{server} had committed entry {durable} of term {term} on disk, and restarted with a log that ends at {last}"
                )
            })
        }
        _ => Ok(()),
    }
}
