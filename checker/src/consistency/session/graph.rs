//! The operations of each session, and the order of writes that they imply.

use super::{Guarantee, MOST_WRITES, SessionFault, SessionsOpen};
use crate::consistency::programs::programs;
use crate::object::{Object, malformed};
use crate::role::Role;
use petgraph::graph::{DiGraph, NodeIndex};
use rustc_hash::FxHashMap;
use std::collections::BTreeSet;

/// An operation of a session. Writes and registers are numbered.
#[derive(Clone, Copy, Debug)]
pub(super) enum Event {
    Read {
        at: usize,
        register: usize,
        saw: Option<usize>,
    },
    Write(usize),
    /// A write of unknown outcome whose value was read. It may take effect after later operations.
    Unknown(usize),
}

/// The sessions of a history.
pub(super) struct Program {
    /// By write, its index in the history and its register.
    pub(super) writes: Vec<(usize, usize)>,
    pub(super) sessions: Vec<Vec<Event>>,
    /// A read of a value that was not written.
    pub(super) unwritten: Option<usize>,
}

impl Program {
    pub(super) fn of(object: &dyn Object, fault: SessionFault) -> Result<Self, SessionsOpen> {
        if let Some(operation) = malformed(object) {
            return Err(SessionsOpen::Malformed { operation });
        }
        let mut registers: FxHashMap<Option<&str>, usize> = FxHashMap::default();
        let mut writers: FxHashMap<(usize, &str), usize> = FxHashMap::default();
        let mut reads: Vec<(usize, usize, Option<&str>)> = Vec::new();
        let mut register_of = Vec::with_capacity(object.len());
        for at in 0..object.len() {
            let count = registers.len();
            let register = *registers.entry(object.key(at)).or_insert(count);
            register_of.push(register);
            match object.role(&object.view(at)) {
                Role::Look => {}
                Role::Read(seen) => reads.push((at, register, seen)),
                Role::Write(Some(value)) => {
                    if let Some(other) = writers.insert((register, value), at) {
                        return Err(SessionsOpen::Repeated { operations: [other, at] });
                    }
                }
                _ => return Err(SessionsOpen::NotAReadOrWrite { operation: at }),
            }
        }
        let mut saw: FxHashMap<usize, Option<usize>> = FxHashMap::default();
        let mut unwritten = None;
        for (at, register, seen) in reads {
            let writer = seen.and_then(|seen| writers.get(&(register, seen)).copied());
            if seen.is_some() && writer.is_none() {
                unwritten = unwritten.or(Some(at));
            }
            saw.insert(at, writer);
        }
        let was_seen: BTreeSet<usize> = saw.values().copied().flatten().collect();
        let has_reply = |at: usize| object.view(at).has_reply;
        let happened =
            |at: &usize| has_reply(*at) || was_seen.contains(at) || fault == SessionFault::UnknownTakenAsDone;
        let mut at_writes: Vec<usize> = writers.into_values().filter(happened).collect();
        at_writes.sort_unstable();
        if at_writes.len() > MOST_WRITES {
            return Err(SessionsOpen::TooMany { writes: at_writes.len() });
        }
        let number: FxHashMap<usize, usize> = at_writes.iter().copied().zip(0..).collect();
        let sessions = programs(object).map_err(|operations| SessionsOpen::Overlapping { operations })?;
        let event = |at: usize| match (number.get(&at), saw.get(&at)) {
            (Some(write), _) if has_reply(at) || fault == SessionFault::UnknownTakenAsDone => {
                Some(Event::Write(*write))
            }
            (Some(write), _) => Some(Event::Unknown(*write)),
            (None, Some(saw)) => {
                let saw = saw.and_then(|saw| number.get(&saw).copied());
                Some(Event::Read { at, register: register_of[at], saw })
            }
            (None, None) => None,
        };
        let session = |all: Vec<usize>| all.into_iter().filter_map(event).collect();
        let writes = at_writes.iter().map(|at| (*at, register_of[*at])).collect();
        Ok(Self { writes, sessions: sessions.into_values().map(session).collect(), unwritten })
    }

    /// Returns the order of writes that the sessions imply. The first nodes are the writes, the others are
    /// positions in the sessions: a write with a path to a position comes before all writes after it.
    pub(super) fn order(&self, asked: &BTreeSet<Guarantee>) -> DiGraph<(), Edge> {
        let mut graph = DiGraph::new();
        let writes: Vec<NodeIndex> = self.writes.iter().map(|_| graph.add_node(())).collect();
        for session in &self.sessions {
            let mut place = graph.add_node(());
            for event in session {
                let next = graph.add_node(());
                graph.add_edge(place, next, Edge::Along);
                match *event {
                    Event::Read { at, saw: Some(write), .. }
                        if asked.contains(&Guarantee::WritesFollowReads) =>
                    {
                        graph.add_edge(writes[write], next, Edge::ReadBy(at));
                    }
                    Event::Read { .. } => {}
                    Event::Write(write) | Event::Unknown(write) => {
                        graph.add_edge(place, writes[write], Edge::Along);
                        if matches!(event, Event::Write(_)) && asked.contains(&Guarantee::MonotonicWrites) {
                            graph.add_edge(writes[write], next, Edge::Wrote);
                        }
                    }
                }
                place = next;
            }
        }
        graph
    }
}

/// The reason why a node comes before another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Edge {
    /// Program order within a session.
    Along,
    /// This operation read the write there.
    ReadBy(usize),
    /// The session executed the write there.
    Wrote,
    /// The replica of the read at this position of this session holds the first write, and the read saw the
    /// second.
    Held { session: usize, place: usize },
}
