//! Log Matching (Figure 3): I3.

use super::{Ghost, Mark, Observation, ensure};
use crate::message::{Index, ServerId, Term};

/// I3: two logs that have an entry with the same index and term are identical up to it (§5.3), also if a log
/// begins with a snapshot.
///
/// Checked by induction: an index and a term identify one entry, which has one predecessor in all logs.
pub fn log_matching(past: &Ghost, seen: &Observation) -> Result<(), String> {
    match seen {
        Observation::Log { server, from, marks } => {
            let Some(mirror) = past.server(*server) else { return Ok(()) };
            let (base, last) = (mirror.base().0, mirror.last().0);
            ensure((base + 1..=last + 1).contains(from), || {
                format!("s{server} changed its log at {from}, which has entries {} to {last}", base + 1)
            })?;
            let before = mirror.term_at(from - 1).unwrap_or_default();
            for mark in marks {
                let is_known = past.link(mark.index, mark.term).is_some();
                ensure(is_known || past.leader_of(mark.term) == Some(*server), || {
                    let (index, term) = (mark.index, mark.term);
                    format!("s{server} has entry {index} of term {term}, which no leader appended")
                })?;
            }
            check_predecessors(past, *server, from - 1, before, marks)
        }
        Observation::Booted { server, snapshot: (index, term), log, .. } => {
            let known = past.server(*server).is_some();
            for mark in log {
                ensure(!known || past.link(mark.index, mark.term).is_some(), || {
                    let (index, term) = (mark.index, mark.term);
                    format!("s{server} restarted with entry {index} of term {term}, which no server had")
                })?;
            }
            check_predecessors(past, *server, *index, *term, log)
        }
        Observation::Installed { server, index, term, keep_suffix: true } => {
            let Some(mirror) = past.server(*server) else { return Ok(()) };
            let held = mirror.term_at(*index);
            ensure(held == Some(*term) || mirror.last().0 <= *index, || {
                format!(
                    "s{server} kept the entries after a snapshot up to {index} of term {term}, but the term of its entry there was {held:?}"
                )
            })
        }
        _ => Ok(()),
    }
}

fn check_predecessors(
    past: &Ghost,
    server: ServerId,
    mut index: Index,
    mut before: Term,
    marks: &[Mark],
) -> Result<(), String> {
    for mark in marks {
        index += 1;
        ensure(mark.index == index, || {
            format!("the log of s{server} has entry {} in place of {index}", mark.index)
        })?;
        ensure(mark.term >= before, || {
            format!("the log of s{server} has term {} at {index}, after term {before}", mark.term)
        })?;
        let Some(link) = past.link(index, mark.term) else {
            before = mark.term;
            continue;
        };
        ensure(link.digest == mark.digest, || {
            format!("entry {index} of term {} at s{server} differs from that of other servers", mark.term)
        })?;
        ensure(link.before == before, || {
            format!(
                "entry {index} of term {} follows term {before} at s{server}, and term {} at others",
                mark.term, link.before
            )
        })?;
        before = mark.term;
    }
    Ok(())
}
