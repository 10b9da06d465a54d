//! The observer's memory of the whole cluster. Crashes of servers do not affect it.

use std::collections::BTreeMap;
use std::rc::Rc;

use rustc_hash::FxHashMap;
use stormglass_base::admission::Admission;
use stormglass_base::probe;

use super::mirror::Mirror;
use super::{Mark, Observation, Op, Outcome, Property};
use crate::message::{Configuration, Index, ServerId, Term};

/// Numbers of events.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "each counts the events of its name")]
pub struct Counts {
    pub booted: u64,
    pub elected: u64,
    pub stepped_down: u64,
    pub truncated: u64,
    pub compacted: u64,
    pub installed: u64,
    pub changed: u64,
    pub read: u64,
    pub acknowledged: u64,
}

/// An entry that was in some log. Index and term identify it (§5.3).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Link {
    /// The hash of its payload.
    pub digest: u64,
    /// The term of the entry before it.
    pub before: Term,
}

/// Everything seen so far.
#[derive(Debug, Default)]
pub struct Ghost {
    servers: BTreeMap<ServerId, Mirror>,
    admissions: BTreeMap<ServerId, Admission>,
    leaders: FxHashMap<Term, ServerId>,
    votes: FxHashMap<(ServerId, Term), ServerId>,
    links: FxHashMap<(Index, Term), Link>,
    /// Term and hash of each committed entry, from index 1 on.
    committed: Vec<(Term, u64)>,
    /// The highest index that the leader of each term committed, in the order of commitment.
    decided: Vec<(Term, Index)>,
    /// Term and configuration of the latest decision, and of the latest that committed entries.
    decisions: [Option<(Term, Rc<Configuration>)>; 2],
    /// The initial configuration and all committed ones.
    configs: Vec<(Index, Rc<Configuration>)>,
    snapshots: FxHashMap<Index, u64>,
    counts: Counts,
}

impl Ghost {
    /// Returns a server, if it has ever started.
    pub fn server(&self, id: ServerId) -> Option<&Mirror> {
        self.servers.get(&id)
    }

    /// Returns all servers that have ever started.
    pub fn servers(&self) -> impl Iterator<Item = (ServerId, &Mirror)> {
        self.servers.iter().map(|(&id, server)| (id, server))
    }

    /// Returns the admission with which a server has last started.
    pub fn admission(&self, id: ServerId) -> Option<&Admission> {
        self.admissions.get(&id)
    }

    /// With another admission it is a new server, which owes nothing to the earlier one of its ID.
    fn admit(&mut self, server: ServerId, admission: Admission) {
        if self.admissions.insert(server, admission.clone()) != Some(admission) {
            self.servers.remove(&server);
            self.votes.retain(|(voter, _), _| *voter != server);
        }
    }

    /// Returns whether a server has ever voted for another one.
    pub fn has_supported_another(&self, id: ServerId) -> bool {
        self.votes.iter().any(|((voter, _), candidate)| *voter == id && *candidate != id)
    }

    /// Returns the leader of a term.
    pub fn leader_of(&self, term: Term) -> Option<ServerId> {
        self.leaders.get(&term).copied()
    }

    /// Returns the candidate for whom a server voted in a term.
    pub fn vote(&self, server: ServerId, term: Term) -> Option<ServerId> {
        self.votes.get(&(server, term)).copied()
    }

    /// Returns the entry with this index and term, if it was in any log.
    pub fn link(&self, index: Index, term: Term) -> Option<Link> {
        self.links.get(&(index, term)).copied()
    }

    /// Returns the number of committed entries, which is the index of the last one.
    pub fn committed(&self) -> Index {
        self.committed.len() as u64
    }

    /// Returns term and hash of a committed entry. Index 0 has term 0.
    pub fn committed_at(&self, index: Index) -> Option<(Term, u64)> {
        match index.checked_sub(1) {
            None => Some((0, 0)),
            Some(place) => self.committed.get(usize::try_from(place).ok()?).copied(),
        }
    }

    /// Returns the highest index that leaders of earlier terms have committed.
    pub fn decided_before(&self, term: Term) -> Index {
        let earlier = self.decided.iter().filter(|&&(decided, _)| decided < term);
        earlier.map(|&(_, index)| index).max().unwrap_or(0)
    }

    /// Returns term and configuration of the latest decision, and of the latest that committed entries.
    pub fn decisions(&self) -> impl Iterator<Item = &(Term, Rc<Configuration>)> {
        self.decisions.iter().flatten()
    }

    /// Returns the committed configuration at an index; `None` before any server has started.
    pub fn config_as_of(&self, index: Index) -> Option<&(Index, Rc<Configuration>)> {
        self.configs.iter().rev().find(|&&(at, _)| at <= index)
    }

    /// Returns the hash of the snapshots up to this index.
    pub fn snapshot(&self, index: Index) -> Option<u64> {
        self.snapshots.get(&index).copied()
    }

    /// Returns the last committed entry that a server has on disk.
    pub fn durable(&self, server: &Mirror) -> Index {
        let most = server.synced.min(self.committed());
        let held = |&index: &Index| self.committed_at(index).is_some_and(|(term, _)| server.has(index, term));
        (0..=most).rev().find(held).unwrap_or(0)
    }

    /// Returns the numbers of events.
    pub fn counts(&self) -> Counts {
        self.counts
    }

    fn at(&mut self, id: ServerId) -> &mut Mirror {
        self.servers.entry(id).or_default()
    }

    fn boot(&mut self, seen: Observation) {
        let Observation::Booted { server, term, voted_for, snapshot, snapshot_digest, log, config } = seen
        else {
            return;
        };
        self.counts.booted += 1;
        // The server may have crashed after the vote was on disk and before it was reported.
        if let Some(candidate) = voted_for {
            self.votes.entry((server, term)).or_insert(candidate);
        }
        let config = Rc::new(config);
        // A server that is to be added later starts without a configuration.
        if self.configs.is_empty() && !config.voters.is_empty() {
            self.configs.push((0, config.clone()));
        }
        if snapshot.0 > 0 {
            self.snapshots.entry(snapshot.0).or_insert(snapshot_digest);
        }
        self.record_links(snapshot.1, &log);
        let before = self.config_before_log(server, snapshot.0, &config);
        let server = self.at(server);
        server.boot(snapshot, &log, before);
        (server.term, server.told) = (term, config);
        server.durable_term = server.durable_term.max(term);
    }

    /// Returns the configuration before the first entry of a server's log: that of its snapshot, or else the
    /// one with which the server started first. A server that is added later starts with another one than the
    /// founders.
    pub fn config_before_log(
        &self,
        server: ServerId,
        snapshot: Index,
        told: &Rc<Configuration>,
    ) -> (Index, Rc<Configuration>) {
        match self.servers.get(&server).and_then(|server| server.initial.clone()) {
            Some(initial) if snapshot == 0 => (0, initial),
            None if snapshot == 0 => (0, told.clone()),
            _ => self.config_as_of(snapshot).cloned().unwrap_or_else(|| (0, told.clone())),
        }
    }

    fn change_log(&mut self, server: ServerId, from: Index, marks: &[Mark]) {
        let mirror = self.servers.entry(server).or_default();
        if from <= mirror.last().0 {
            self.counts.truncated += 1;
        }
        mirror.replace(from, &[]);
        let before = mirror.last().1;
        mirror.replace(from, marks);
        self.record_links(before, marks);
    }

    fn record_links(&mut self, mut before: Term, marks: &[Mark]) {
        for mark in marks {
            self.links.entry((mark.index, mark.term)).or_insert(Link { digest: mark.digest, before });
            before = mark.term;
        }
    }

    /// Records that the leader of `term` has committed the entries up to `index`.
    fn commit(&mut self, server: ServerId, term: Term, index: Index) {
        let Some(leader) = self.servers.get(&server) else { return };
        for at in self.committed.len() as u64 + 1..=index {
            // Compacted entries were committed, hence recorded, earlier.
            let Some(entry) = leader.entry(at) else { break };
            self.committed.push(entry);
            if let Some(config) = leader.config_at(at) {
                self.configs.push((at, config.clone()));
            }
        }
        match self.decided.last_mut() {
            Some(last) if last.0 == term => last.1 = last.1.max(index),
            _ => self.decided.push((term, index)),
        }
        self.record_decision(server, term, 2);
    }

    /// Records that a server installed the snapshot up to this entry.
    fn install(&mut self, server: ServerId, last: (Index, Term), keep_suffix: bool) {
        self.counts.installed += 1;
        let before = self.config_as_of(last.0).cloned().unwrap_or_default();
        let durable = self.servers.get(&server).map_or(0, |server| self.durable(server));
        self.at(server).install(last, keep_suffix, durable, before);
    }

    /// Records a decision as the latest of its kinds: `kinds` is 1 for an election, 2 for a commitment of entries.
    fn record_decision(&mut self, server: ServerId, term: Term, kinds: usize) {
        let Some((_, config)) = self.servers.get(&server).and_then(Mirror::config) else { return };
        for last in &mut self.decisions[..kinds] {
            if last.as_ref().is_none_or(|&(last, _)| last <= term) {
                *last = Some((term, config.clone()));
            }
        }
    }
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = Op;
    type Outcome = Outcome;

    const PROPERTIES: &'static [(&'static str, Property)] = &super::ALL;

    fn record(&mut self, seen: Observation) {
        match seen {
            Observation::Booted { .. } => self.boot(seen),
            Observation::Admitted { server, admission } => self.admit(server, admission),
            Observation::Damaged { server } => self.at(server).is_damaged = true,
            Observation::Gone { server } => {
                let server = self.at(server);
                (server.up, server.leads) = (false, None);
            }
            Observation::Voted { server, term, candidate } => {
                self.votes.entry((server, term)).or_insert(candidate);
                let server = self.at(server);
                server.term = server.term.max(term);
                server.durable_term = server.durable_term.max(term);
            }
            Observation::TermRose { server, term } => self.at(server).term = term,
            Observation::Leads { server, term, .. } => {
                self.counts.elected += 1;
                self.leaders.entry(term).or_insert(server);
                self.record_decision(server, term, 1);
                self.at(server).leads = Some(term);
            }
            Observation::SteppedDown { server, .. } => {
                self.counts.stepped_down += 1;
                self.at(server).leads = None;
            }
            Observation::Synced { server, index } => {
                let server = self.at(server);
                server.synced = index.min(server.last().0);
                server.durable_term = server.durable_term.max(server.term);
            }
            Observation::Configured { server, config, .. } => {
                let differs = *self.at(server).told != config;
                self.counts.changed += u64::from(differs);
                self.at(server).told = Rc::new(config);
            }
            Observation::Log { server, from, marks } => self.change_log(server, from, &marks),
            Observation::Committed { server, term, leads, index } => {
                if leads {
                    self.commit(server, term, index);
                }
                self.at(server).commit = index;
            }
            Observation::Applied { server, mark } => self.at(server).applied = mark.index,
            Observation::Snapshot { index, digest, .. } => {
                self.snapshots.entry(index).or_insert(digest);
            }
            Observation::Compacted { server, index } => {
                self.counts.compacted += 1;
                self.at(server).compact(index);
            }
            Observation::Installed { server, index, term, keep_suffix } => {
                self.install(server, (index, term), keep_suffix);
            }
            Observation::Restored { server, index, digest } => {
                self.snapshots.entry(index).or_insert(digest);
                self.at(server).applied = index;
            }
            Observation::ReadBegins { server, ticket } => {
                let committed = self.committed();
                self.at(server).reads.insert(ticket, committed);
            }
            Observation::ReadServed { server, ticket, .. } => {
                self.counts.read += 1;
                self.at(server).reads.remove(&ticket);
            }
            Observation::Acknowledged { .. } => self.counts.acknowledged += 1,
            Observation::Unreadable { .. } | Observation::Returned { .. } => {}
        }
    }

    fn returned(op: &Op, outcome: &Outcome) -> Observation {
        Observation::Returned { op: op.clone(), outcome: outcome.clone() }
    }

    fn describe(op: &Op, outcome: Option<&Outcome>) -> String {
        super::history::describe(op, outcome)
    }
}
