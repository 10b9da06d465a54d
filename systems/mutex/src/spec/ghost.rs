//! What the observer sees, and what it remembers.

use std::collections::BTreeMap;

use stormglass_base::probe::{self, Property};

use super::Op;
use crate::message::{FencingToken, Generation};

/// An event that the observer sees.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// A member started without memory.
    Started {
        /// The member.
        member: u32,
    },
    /// A client entered the critical section.
    Entered {
        /// The member at which it entered.
        member: u32,
        /// Its fencing token.
        token: FencingToken,
        /// Whether the algorithm is a token ring.
        is_ring: bool,
    },
    /// The client of a member has left the critical section, or its time is over.
    Left {
        /// The member.
        member: u32,
    },
    /// A member may have another coordinator.
    Follows {
        /// The member.
        member: u32,
        /// The coordinator.
        coordinator: Option<u32>,
    },
    /// The resource executes the request of a client.
    Accepted {
        /// The client's fencing token.
        token: FencingToken,
    },
    /// The resource replies to the request that it has executed. From now on it may not forget the token.
    Answered {
        /// The client's fencing token.
        token: FencingToken,
    },
    /// The resource has started with what was durable.
    Recovered,
    /// A client received a reply.
    Returned(Op),
}

/// Everything observed so far.
#[derive(Debug, Default)]
pub struct Ghost {
    inside: BTreeMap<u32, FencingToken>,
    /// The last entry of each member since it started.
    entries: BTreeMap<u32, FencingToken>,
    /// The last entry of each generation.
    generations: BTreeMap<Generation, FencingToken>,
    last: Option<FencingToken>,
    coordinators: BTreeMap<u32, Option<u32>>,
    accepted: FencingToken,
    answered: FencingToken,
    count: u64,
    overlaps: u64,
}

impl Ghost {
    /// Returns the members at which a client is inside.
    pub fn members(&self) -> impl Iterator<Item = &u32> {
        self.inside.keys()
    }

    /// Returns the fencing token of the client that is inside at a member.
    pub fn inside(&self, member: u32) -> Option<FencingToken> {
        self.inside.get(&member).copied()
    }

    /// Returns the highest fencing token with which a client has entered since a member last started.
    pub fn last(&self) -> Option<FencingToken> {
        self.last
    }

    /// Returns the last entry with a token of this generation.
    pub fn last_of(&self, generation: Generation) -> Option<FencingToken> {
        self.generations.get(&generation).copied()
    }

    /// Returns the last entry at a member since it started.
    pub fn last_at(&self, member: u32) -> Option<FencingToken> {
        self.entries.get(&member).copied()
    }

    /// Returns the highest token that the resource has accepted, and must remember.
    pub fn accepted(&self) -> FencingToken {
        self.accepted
    }

    /// Returns the number of entries.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Returns how often a client entered while another one was inside.
    pub fn overlaps(&self) -> u64 {
        self.overlaps
    }

    /// Returns the coordinator that each member knows.
    pub fn coordinators(&self) -> &BTreeMap<u32, Option<u32>> {
        &self.coordinators
    }
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = Op;
    type Outcome = Option<String>;

    const PROPERTIES: &'static [(&'static str, Property<Ghost>)] = &super::ALL;

    fn record(&mut self, seen: Observation) {
        match seen {
            Observation::Started { member } => {
                self.inside.remove(&member);
                self.entries.remove(&member);
                // Only members that never fail promise an order between all entries.
                self.last = None;
            }
            Observation::Entered { member, token, .. } => {
                self.count += 1;
                self.overlaps += u64::from(!self.inside.is_empty());
                self.inside.insert(member, token);
                self.entries.insert(member, token);
                self.generations.insert(token.generation, token);
                self.last = self.last.max(Some(token));
            }
            Observation::Left { member } => _ = self.inside.remove(&member),
            Observation::Follows { member, coordinator } => {
                self.coordinators.insert(member, coordinator);
            }
            Observation::Accepted { token } => self.accepted = self.accepted.max(token),
            Observation::Answered { token } => self.answered = self.answered.max(token),
            Observation::Recovered => self.accepted = self.answered,
            Observation::Returned(_) => {}
        }
    }

    fn milestone(seen: &Observation) -> Option<String> {
        Some(match seen {
            Observation::Entered { token, .. } => format!("enters the critical section with token {token}"),
            Observation::Follows { coordinator: Some(id), .. } => format!("follows coordinator {id}"),
            _ => return None,
        })
    }

    fn returned(op: &Op, _: &Option<String>) -> Observation {
        Observation::Returned(op.clone())
    }

    fn describe(op: &Op, outcome: Option<&Option<String>>) -> String {
        stormglass_base::objects::spec::describe(op, outcome)
    }
}
