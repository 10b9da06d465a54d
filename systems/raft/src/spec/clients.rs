//! Answers to clients: I11 and I12.

use super::{Ghost, Observation, ensure};

/// I11: a read reflects all entries that were committed when it began (§8).
pub fn reads_are_fresh(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::ReadServed { server, ticket, index } = seen else { return Ok(()) };
    let Some(mirror) = past.server(*server) else { return Ok(()) };
    let Some(&committed) = mirror.reads.get(ticket) else {
        return Err(format!("s{server} answered read {ticket}, which no client had requested"));
    };
    ensure(*index >= committed, || {
        format!(
            "s{server} answered a read as of entry {index}; {committed} entries were committed when it began"
        )
    })?;
    ensure(*index <= mirror.applied, || {
        format!("s{server} answered a read as of entry {index}, but has applied only {}", mirror.applied)
    })
}

/// I12: when a client is told that its command was executed, the command's entry is committed, and applied at
/// the server that answers (§5.3).
pub fn acknowledged_is_committed(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Acknowledged { server, index, term } = seen else { return Ok(()) };
    ensure(*index <= past.committed(), || {
        format!("s{server} acknowledged entry {index}; only {} entries are committed", past.committed())
    })?;
    let committed = past.committed_at(*index).map_or(0, |(term, _)| term);
    ensure(committed == *term, || {
        format!(
            "s{server} acknowledged entry {index} of term {term}; the committed entry there has term {committed}"
        )
    })?;
    let applied = past.server(*server).map_or(0, |server| server.applied);
    ensure(*index <= applied, || {
        format!("s{server} acknowledged entry {index}, but has applied only {applied}")
    })
}
