//! Each property accepts correct sequences of events and reports the first event that violates it.

mod elections;
mod logs;
mod states;

use std::collections::BTreeSet;
use std::rc::Rc;

use stormglass_base::probe::Ghost as _;

use super::{Ghost, Mark, Observation};
use crate::message::{Configuration, Entry, Index, Payload, ServerId, Term};

pub(super) fn config(voters: &[ServerId]) -> Configuration {
    Configuration { voters: voters.iter().copied().collect(), ..Configuration::default() }
}

pub(super) fn joint(voters: &[ServerId], outgoing: &[ServerId]) -> Configuration {
    Configuration { outgoing: outgoing.iter().copied().collect::<BTreeSet<_>>(), ..config(voters) }
}

/// Returns the mark of a command that depends only on index and term.
pub(super) fn mark(index: Index, term: Term) -> Mark {
    Mark::of(&Entry { index, term, payload: Payload::Command(vec![index as u8, term as u8].into()) })
}

pub(super) fn change(index: Index, term: Term, config: Configuration) -> Mark {
    Mark { config: Some(Rc::new(config)), ..mark(index, term) }
}

/// A sequence of events for the observer.
pub(super) struct Events(Ghost);

impl Events {
    /// Starts servers 1 to `size` with empty disks.
    pub(super) fn of(size: ServerId) -> Events {
        let mut events = Events(Ghost::default());
        let all: Vec<ServerId> = (1..=size).collect();
        for id in 1..=size {
            events.see(booted(id, 0, &[], config(&all)));
        }
        events
    }

    /// Starts three servers, of which s1 leads term 1 with its own vote and that of s2.
    pub(super) fn led() -> Events {
        let mut events = Events::of(3);
        events.elect(1, 1, &[1, 2]);
        events
    }

    /// Also puts entries 1 to 3 on all disks, and s1 commits them.
    pub(super) fn committed() -> Events {
        let mut events = Events::led();
        for id in 1..=3 {
            events.log(id, 1, &[mark(1, 1), mark(2, 1), mark(3, 1)]);
        }
        events.commit(1, 1, 3);
        events
    }

    /// Reports an event that violates no property.
    #[track_caller]
    pub(super) fn see(&mut self, seen: Observation) -> &mut Events {
        if let Err(broken) = self.0.observe(seen) {
            panic!("{broken}");
        }
        self
    }

    /// Reports an event that violates the property whose name begins with `clause`.
    #[track_caller]
    pub(super) fn breaks(&mut self, clause: &str, seen: Observation) {
        let text = format!("{seen:?}");
        let broken = self.0.observe(seen).expect_err(&text);
        assert_eq!(broken.clause.split(' ').next(), Some(clause), "{broken}");
    }

    pub(super) fn elect(&mut self, server: ServerId, term: Term, votes: &[ServerId]) {
        for &voter in votes {
            self.see(Observation::Voted { server: voter, term, candidate: server });
        }
        self.see(leads(server, term, votes));
    }

    pub(super) fn log(&mut self, server: ServerId, from: Index, marks: &[Mark]) {
        self.see(grew(server, from, marks));
        self.see(synced(server, from + marks.len() as u64 - 1));
    }

    pub(super) fn commit(&mut self, server: ServerId, term: Term, index: Index) {
        self.see(Observation::Committed { server, term, leads: true, index });
    }

    pub(super) fn apply(&mut self, server: ServerId, marks: &[Mark]) {
        for mark in marks {
            self.see(Observation::Applied { server, mark: mark.clone() });
        }
    }

    pub(super) fn ghost(&self) -> &Ghost {
        &self.0
    }
}

pub(super) fn booted(server: ServerId, term: Term, log: &[Mark], config: Configuration) -> Observation {
    Observation::Booted {
        server,
        term,
        voted_for: None,
        snapshot: (0, 0),
        snapshot_digest: 0,
        log: log.to_vec(),
        config,
    }
}

pub(super) fn leads(server: ServerId, term: Term, votes: &[ServerId]) -> Observation {
    Observation::Leads { server, term, votes: votes.to_vec() }
}

pub(super) fn grew(server: ServerId, from: Index, marks: &[Mark]) -> Observation {
    Observation::Log { server, from, marks: marks.to_vec() }
}

pub(super) fn synced(server: ServerId, index: Index) -> Observation {
    Observation::Synced { server, index }
}

pub(super) fn learnt_commit(server: ServerId, term: Term, index: Index) -> Observation {
    Observation::Committed { server, term, leads: false, index }
}

pub(super) fn gone(server: ServerId) -> Observation {
    Observation::Gone { server }
}
