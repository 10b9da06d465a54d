//! The observer's copy of one server: its memory, and how much of that is on its disk.

use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;

use rustc_hash::FxHashMap;

use super::Mark;
use crate::message::{Configuration, Index, ServerId, Term};

/// The state of a server. While the server is down, only the part that was on its disk is meaningful.
#[derive(Debug, Default)]
pub struct Mirror {
    /// Whether the server is running.
    pub up: bool,
    /// Whether the story has damaged its files.
    pub is_damaged: bool,
    /// currentTerm in memory.
    pub term: Term,
    /// A term known to be on disk: the server must never start with a lower one.
    pub durable_term: Term,
    /// The term that the server leads.
    pub leads: Option<Term>,
    /// The last entry known to be on disk.
    pub synced: Index,
    /// commitIndex.
    pub commit: Index,
    /// lastApplied.
    pub applied: Index,
    /// The configuration that the server uses.
    pub told: Rc<Configuration>,
    /// The configuration with which the server started first, before it had a log.
    pub initial: Option<Rc<Configuration>>,
    /// The number of committed entries at the start of each read in progress, by ticket.
    pub reads: FxHashMap<u64, Index>,
    /// Index and term of the last entry that the snapshot replaces.
    base: (Index, Term),
    /// Terms and hashes of the entries after the snapshot.
    log: VecDeque<(Term, u64)>,
    /// The configurations in the log, after the one at `base`. Never empty once the server has started.
    configs: Vec<(Index, Rc<Configuration>)>,
}

impl Mirror {
    /// Returns index and term of the last entry.
    pub fn last(&self) -> (Index, Term) {
        let (index, term) = self.base;
        (index + self.log.len() as u64, self.log.back().map_or(term, |last| last.0))
    }

    /// Returns index and term of the last entry that the snapshot replaces.
    pub fn base(&self) -> (Index, Term) {
        self.base
    }

    /// Returns the term of an entry of the log or of the snapshot's last entry.
    pub fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.base.0 {
            return Some(self.base.1);
        }
        self.entry(index).map(|entry| entry.0)
    }

    /// Returns term and hash of an entry of the log.
    pub fn entry(&self, index: Index) -> Option<(Term, u64)> {
        let position = index.checked_sub(self.base.0 + 1)?;
        self.log.get(usize::try_from(position).ok()?).copied()
    }

    /// Returns whether the committed entry with this index and term is in the log or in the snapshot.
    pub fn has(&self, index: Index, term: Term) -> bool {
        index < self.base.0 || self.term_at(index) == Some(term)
    }

    /// Returns whether that entry is on disk.
    pub fn has_on_disk(&self, index: Index, term: Term) -> bool {
        index <= self.synced && self.has(index, term)
    }

    /// Returns the latest configuration in the log with its index.
    pub fn config(&self) -> Option<&(Index, Rc<Configuration>)> {
        self.configs.last()
    }

    /// Returns the configuration of the entry at this index, if it holds one.
    pub fn config_at(&self, index: Index) -> Option<&Rc<Configuration>> {
        self.configs.iter().rev().find(|&&(at, _)| at == index).map(|(_, config)| config)
    }

    /// Starts the server with what was on its disk. `base_config` is the configuration at the end of the
    /// snapshot.
    pub fn boot(&mut self, snapshot: (Index, Term), log: &[Mark], base_config: (Index, Rc<Configuration>)) {
        if snapshot.0 == 0 {
            self.initial.get_or_insert_with(|| base_config.1.clone());
        }
        self.base = snapshot;
        self.log = log.iter().map(|mark| (mark.term, mark.digest)).collect();
        self.configs = vec![base_config];
        self.configs.extend(log.iter().filter_map(config_of));
        (self.up, self.leads, self.commit, self.applied) = (true, None, snapshot.0, 0);
        self.synced = self.last().0;
        self.reads.clear();
    }

    /// Removes the entry at `from` and all after it, then appends `marks`.
    pub fn replace(&mut self, from: Index, marks: &[Mark]) {
        let keep = from.saturating_sub(self.base.0 + 1);
        self.log.truncate(usize::try_from(keep).unwrap_or(usize::MAX));
        while self.configs.len() > 1 && self.configs.last().is_some_and(|&(index, _)| index >= from) {
            self.configs.pop();
        }
        self.synced = self.synced.min(from.saturating_sub(1));
        self.log.extend(marks.iter().map(|mark| (mark.term, mark.digest)));
        self.configs.extend(marks.iter().filter_map(config_of));
    }

    /// Removes the entries up to `index`, which a snapshot replaces.
    pub fn compact(&mut self, index: Index) {
        let Some(term) = self.term_at(index) else { return };
        self.log.drain(..usize::try_from(index - self.base.0).unwrap_or(usize::MAX).min(self.log.len()));
        self.base = (index, term);
    }

    /// Replaces the log, or its beginning if `keep` is set, by a leader's snapshot. `base_config` is the
    /// configuration at its end. The snapshot is reported as on disk later; until then everything up to
    /// `durable` still is.
    pub fn install(
        &mut self,
        snapshot: (Index, Term),
        keep: bool,
        durable: Index,
        base_config: (Index, Rc<Configuration>),
    ) {
        if keep {
            let removed = snapshot.0.saturating_sub(self.base.0);
            self.log.drain(..usize::try_from(removed).unwrap_or(usize::MAX).min(self.log.len()));
        } else {
            self.log.clear();
            self.synced = durable;
        }
        self.configs.retain(|&(index, _)| keep && index > snapshot.0);
        self.configs.insert(0, base_config);
        self.base = snapshot;
        self.commit = self.commit.max(snapshot.0);
    }
}

fn config_of(mark: &Mark) -> Option<(Index, Rc<Configuration>)> {
    mark.config.clone().map(|config| (mark.index, config))
}

/// Returns whether the servers for which `is_in` holds are a quorum: a majority of the voters and, in a joint
/// configuration, also of the outgoing ones (§6).
pub fn decides(config: &Configuration, is_in: impl Fn(ServerId) -> bool) -> bool {
    let majority =
        |voters: &BTreeSet<ServerId>| 2 * voters.iter().filter(|&&voter| is_in(voter)).count() > voters.len();
    majority(&config.voters) && (config.outgoing.is_empty() || majority(&config.outgoing))
}

/// Returns whether every quorum of one configuration shares a server with every quorum of the other. Tries
/// all sets of servers, hence assumes it for 20 servers or more.
pub fn overlap(one: &Configuration, other: &Configuration) -> bool {
    let all: BTreeSet<ServerId> =
        [&one.voters, &one.outgoing, &other.voters, &other.outgoing].into_iter().flatten().copied().collect();
    let all: Vec<ServerId> = all.into_iter().collect();
    let sets = 1_u32.checked_shl(all.len() as u32).filter(|_| all.len() < 20).unwrap_or(0);
    (0..sets).all(|set| {
        let is_in = |id: ServerId| all.iter().position(|&one| one == id).is_some_and(|at| set >> at & 1 == 1);
        !(decides(one, is_in) && decides(other, |id| !is_in(id)))
    })
}
