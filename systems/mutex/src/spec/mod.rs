//! The promises of the system, one function per property.

mod ghost;
#[cfg(test)]
mod tests;

use stormglass_base::probe::{self, Property, ensure};

pub use ghost::{Ghost, Observation};
pub use stormglass_base::objects::spec::{Budget, Checkable, Op, Verdict, checkable, linearizable};

/// The observer of this system.
pub type Probe = probe::Probe<Ghost>;

/// All properties.
const ALL: [(&str, Property<Ghost>); 4] = [
    ("X1 one_client_is_inside", one_client_is_inside),
    ("X2 entries_have_growing_tokens", entries_have_growing_tokens),
    ("X3 members_discard_old_tokens", members_discard_old_tokens),
    ("X4 the_resource_refuses_earlier_entries", the_resource_refuses_earlier_entries),
];

/// X1: the members admit one client at a time. On a ring this holds for each token: the members cannot know whether one is lost or
/// only slow.
pub fn one_client_is_inside(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Entered { member, token, is_ring } = seen else { return Ok(()) };
    let excludes = |other: &&u32| {
        let inside = past.inside(**other).filter(|inside| !is_ring || inside.generation == token.generation);
        *other != member && inside.is_some()
    };
    let other = past.members().find(excludes);
    ensure(other.is_none(), || {
        format!("a client entered at member {member} while one was inside at member {other:?}")
    })
}

/// X2: each entry has a higher fencing token than those before it: of all, or on a ring of those with the same token. Lamport,
/// Ricart and Agrawala also promise the order of requests by this.
pub fn entries_have_growing_tokens(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Entered { member, token, is_ring } = seen else { return Ok(()) };
    let last = if *is_ring { past.last_of(token.generation) } else { past.last() };
    ensure(last.is_none_or(|last| *token > last), || {
        format!("member {member} entered with token {token} after an entry with token {last:?}")
    })
}

/// X3: a member that has entered with a token does not enter with an older one later.
pub fn members_discard_old_tokens(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Entered { member, token, .. } = seen else { return Ok(()) };
    let last = past.last_at(*member);
    ensure(last.is_none_or(|last| *token > last), || {
        format!("member {member} entered with token {token}, and earlier with token {last:?}")
    })
}

/// X4: the resource executes no request of a client after one of a client that entered later, even if both believe that they are
/// inside.
pub fn the_resource_refuses_earlier_entries(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Accepted { token } = seen else { return Ok(()) };
    ensure(*token >= past.accepted(), || {
        format!("the resource accepted token {token} after token {}", past.accepted())
    })
}
