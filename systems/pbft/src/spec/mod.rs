//! The promises of the system, one function per property. They are those of the honest replicas: lying ones are not observed.

mod ghost;
#[cfg(test)]
mod tests;

use stormglass_base::probe::{self, Property, ensure};
use stormglass_signature::Digest;

use crate::message::{Batch, Order, Phase, Request, Vote};
use crate::protocol::Event;

pub use ghost::{Ghost, Observation};
pub use stormglass_base::objects::spec::{Budget, Checkable, Op, Verdict, checkable, linearizable};

/// The observer of this system.
pub type Probe = probe::Probe<Ghost>;

/// All properties.
const ALL: [(&str, Property<Ghost>); 11] = [
    ("P1 one_order", one_order),
    ("P2 prepared_once", prepared_once),
    ("P3 commits_survive", commits_survive),
    ("P4 one_vote", one_vote),
    ("P5 stable_is_shared", stable_is_shared),
    ("P6 states_are_equal", states_are_equal),
    ("P7 replies_are_right", replies_are_right),
    ("P8 in_window", in_window),
    ("P9 requests_are_real", requests_are_real),
    ("P10 liars_change_no_view", liars_change_no_view),
    ("P11 views_go_forward", views_go_forward),
];

/// Describes the requests of a batch.
fn requests(batch: &Batch) -> String {
    let describe = |Request { order: Order { client, timestamp, .. }, .. }: &Request| {
        format!("request {timestamp} of client {client:?}")
    };
    let requests: Vec<String> = batch.iter().map(describe).collect();
    if requests.is_empty() { "nothing".to_owned() } else { requests.join(" and ") }
}

/// P1: no two replicas execute different requests at the same number.
pub fn one_order(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Replica(replica, Event::Executed(seq, _, batch)) = seen else { return Ok(()) };
    let known = past.batch(*seq);
    ensure(known.is_none_or(|known| known == batch), || {
        let known = known.map(requests).unwrap_or_default();
        format!(
            "replica {replica} executed {} at sequence number {seq}, but others executed {known}",
            requests(batch)
        )
    })
}

/// P2: in one view, one batch is prepared for a number. A replica that has prepared a batch votes to commit it.
pub fn prepared_once(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Replica(replica, Event::Voted(vote, ..)) = seen else { return Ok(()) };
    let other = past.prepared(vote.view, vote.seq).filter(|(_, digest)| *digest != vote.digest);
    ensure(vote.phase != Phase::Commit || other.is_none(), || {
        format!("replica {replica} prepared a batch that conflicts with {other:?}: {vote}")
    })
}

/// P3: what was committed is proposed again in each later view that does not begin with a checkpoint after it.
pub fn commits_survive(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Replica(replica, Event::Entered(view, first, digests)) = seen else { return Ok(()) };
    for (seq, batch) in past.committed_before(*view, *first) {
        let proposed = digests.get((seq - first - 1) as usize);
        let digest = Digest::of(batch);
        ensure(proposed == Some(&digest), || {
            let committed = requests(batch);
            format!(
                "replica {replica} enters view {view} with batch {proposed:?} as number {seq}, but {committed} (batch {digest}) \
                 was committed"
            )
        })?;
    }
    Ok(())
}

/// P4: a replica votes for one batch for each number of a view, also after a crash, and never in a view that it has left.
pub fn one_vote(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Replica(replica, Event::Voted(vote, ..)) = seen else { return Ok(()) };
    let Vote { view, digest, .. } = vote;
    let (before, left) = (past.vote(*replica, vote), past.left(*replica));
    ensure(before.is_none_or(|before| before == *digest), || {
        format!("replica {replica} contradicted its vote for {before:?}: {vote}")
    })?;
    ensure(*view >= left, || {
        format!("replica {replica} voted in an old view after moving to view {left}: {vote}")
    })
}

/// P5: when a checkpoint is stable, more replicas have it than can fail, so that others can get it.
pub fn stable_is_shared(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Replica(replica, Event::Stable(checkpoint)) = seen else { return Ok(()) };
    let holders = past.holders(checkpoint);
    ensure(holders > past.faulty(), || {
        format!("replica {replica} calls {checkpoint:?} stable, but only {holders} honest replicas have it")
    })
}

/// P6: the same requests lead to the same state.
pub fn states_are_equal(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Replica(replica, Event::Taken(checkpoint)) = seen else { return Ok(()) };
    let other = past.state_at(checkpoint.seq).filter(|digest| *digest != checkpoint.digest);
    ensure(other.is_none(), || {
        format!("replica {replica} has {checkpoint:?}, but another replica has the state {other:?}")
    })
}

/// P7: a client accepts the result that the order of requests gives.
pub fn replies_are_right(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Accepted(client, timestamp, result) = seen else { return Ok(()) };
    let expected = past.result(*client, *timestamp);
    ensure(expected == Some(result), || {
        format!("client {client:?} accepted {result:?} for request {timestamp}; expected: {expected:?}")
    })
}

/// P8: replicas vote only for numbers between their watermarks, so that a lying primary cannot exhaust them.
pub fn in_window(_: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Replica(replica, Event::Voted(vote, low, high)) = seen else { return Ok(()) };
    ensure(vote.seq > *low && vote.seq <= *high, || {
        format!("replica {replica} voted outside its watermarks {low} and {high}: {vote}")
    })
}

/// P9: replicas execute only what clients have asked for.
pub fn requests_are_real(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Replica(replica, Event::Executed(_, _, batch)) = seen else { return Ok(()) };
    let invented = batch.iter().find(|request| !past.was_asked(&request.order));
    let Some(Request { order: Order { key, change, .. }, .. }) = invented else { return Ok(()) };
    let kind = if change.is_some() { "write" } else { "read" };
    Err(format!("replica {replica} executed a {kind} of {key:?}, which no client sent"))
}

/// P10: a replica leaves its view because it has waited for too long, or because an honest one has: lying ones alone cannot replace
/// a primary.
pub fn liars_change_no_view(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Replica(replica, Event::Left(view, is_late)) = seen else { return Ok(()) };
    ensure(*is_late || past.last_left() >= *view, || {
        format!("replica {replica} moved to view {view}, which no honest replica had requested")
    })
}

/// P11: a replica enters each view once, and never an earlier one.
pub fn views_go_forward(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Replica(replica, Event::Entered(view, ..)) = seen else { return Ok(()) };
    let before = past.entered(*replica);
    ensure(before < Some(*view), || format!("replica {replica} enters view {view} after view {before:?}"))
}
