//! What an observer sees of coordinators, participants and clients, and the state that it keeps.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_base::probe::{self, Property};

use crate::message::{Decision, Ending, Op, Tid, Vote};

/// One observed event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// A participant is about to serve.
    Started {
        /// The participant.
        participant: u32,
        /// Its lists, without what transactions in doubt append.
        lists: BTreeMap<String, Vec<i64>>,
        /// The transactions that it is prepared to commit.
        in_doubt: BTreeSet<Tid>,
    },
    /// A participant executed a step.
    Executed {
        /// The participant.
        participant: u32,
        /// The transaction.
        tid: Tid,
        /// The step.
        op: Op,
    },
    /// A participant will execute no further step of a transaction. Its vote may have to wait for the disk.
    Prepared {
        /// The participant.
        participant: u32,
        /// The transaction.
        tid: Tid,
        /// The vote.
        vote: Vote,
    },
    /// A participant is about to send its vote.
    Voted {
        /// The participant.
        participant: u32,
        /// The transaction.
        tid: Tid,
        /// The vote.
        vote: Vote,
    },
    /// A coordinator is about to announce a decision.
    Decided {
        /// The transaction.
        tid: Tid,
        /// The decision.
        decision: Decision,
    },
    /// A coordinator is about to answer that a transaction was aborted, because it remembers none.
    Presumed {
        /// The transaction.
        tid: Tid,
    },
    /// A participant ended its part of a transaction.
    Ended {
        /// The participant.
        participant: u32,
        /// The transaction.
        tid: Tid,
        /// Whether the steps took effect.
        decision: Decision,
    },
    /// A client received an outcome.
    Returned(Ending),
}

/// Numbers of observed events, by which a story can check that a run was not idle.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Transactions whose commit reached the client.
    pub committed: u64,
    /// Transactions whose abort reached the client.
    pub aborted: u64,
    /// Starts of participants.
    pub started: u64,
    /// Transactions that were in doubt when their participant started.
    pub in_doubt: u64,
}

/// What is known of a transaction at one participant.
#[derive(Debug, Default)]
struct Part {
    /// The executed steps.
    ops: Vec<Op>,
    /// Whether it is prepared, also before its vote has left.
    is_prepared: bool,
    /// The first vote that was sent. A late copy of the question is answered with no if the transaction is forgotten.
    vote: Option<Vote>,
}

/// Everything observed so far, indexed for the properties.
#[derive(Debug, Default)]
pub struct Ghost {
    decisions: BTreeMap<Tid, Decision>,
    /// The transactions with the participants that executed steps of them.
    parts: BTreeMap<Tid, BTreeMap<u32, Part>>,
    /// For each participant the transactions that may still execute steps there, or are prepared.
    open: BTreeMap<u32, BTreeSet<Tid>>,
    /// For each participant the transactions that it has committed, in the order of their commits, with their steps.
    committed: BTreeMap<u32, Vec<(Tid, Vec<Op>)>>,
    counts: Counts,
}

impl Ghost {
    /// Returns the decision on a transaction, or what its coordinator has presumed.
    pub fn decision(&self, tid: Tid) -> Option<Decision> {
        self.decisions.get(&tid).copied()
    }

    /// Returns the transactions of a coordinator that were committed, oldest first.
    pub fn commits(&self, coordinator: u32) -> impl DoubleEndedIterator<Item = Tid> {
        let commits = self.decisions.iter().filter(|(_, decision)| **decision == Decision::Commit);
        commits.map(|(tid, _)| *tid).filter(move |tid| tid.coordinator == coordinator)
    }

    /// Returns the participants that executed steps of a transaction, and the votes that they sent.
    pub fn participants(&self, tid: Tid) -> impl Iterator<Item = (u32, Option<Vote>)> {
        self.parts.get(&tid).into_iter().flatten().map(|(participant, part)| (*participant, part.vote))
    }

    /// Returns whether there is a transaction for which all its participants have voted, and that is not decided.
    pub fn has_all_votes(&self) -> bool {
        let undecided = self.parts.iter().filter(|(tid, _)| !self.decisions.contains_key(tid));
        undecided.into_iter().any(|(_, parts)| parts.values().all(|part| part.vote == Some(Vote::Yes)))
    }

    /// Returns whether a transaction is open and prepared at a participant.
    pub fn is_prepared(&self, participant: u32, tid: Tid) -> bool {
        self.open.get(&participant).is_some_and(|open| open.contains(&tid))
            && self.part(participant, tid).is_some_and(|part| part.is_prepared)
    }

    /// Returns an open transaction at a participant whose steps exclude this one.
    pub fn conflict(&self, participant: u32, tid: Tid, op: &Op) -> Option<Tid> {
        let excludes = |other: &Tid| {
            let part = self.part(participant, *other).filter(|_| *other != tid);
            // A prepared one has released the locks under which it has only read.
            let held = part
                .into_iter()
                .flat_map(|part| part.ops.iter().filter(|op| op.writes() || !part.is_prepared));
            held.into_iter().any(|held| held.key() == op.key() && (held.writes() || op.writes()))
        };
        self.open.get(&participant)?.iter().find(|other| excludes(other)).copied()
    }

    /// Returns the open transactions for which a participant has voted.
    pub fn promises(&self, participant: u32) -> impl Iterator<Item = Tid> {
        let open = self.open.get(&participant).into_iter().flatten().copied();
        let has_voted = |part: &Part| part.is_prepared && part.vote == Some(Vote::Yes);
        open.filter(move |tid| self.part(participant, *tid).is_some_and(has_voted))
    }

    /// Returns the lists of a participant after all transactions that it has committed, except some.
    pub fn lists(&self, participant: u32, except: &BTreeSet<Tid>) -> BTreeMap<String, Vec<i64>> {
        let committed = self.committed.get(&participant).into_iter().flatten();
        let ops = committed.filter(|(tid, _)| !except.contains(tid)).flat_map(|(_, ops)| ops);
        let mut lists: BTreeMap<String, Vec<i64>> = BTreeMap::new();
        for op in ops {
            if let Op::Append { key, value } = op {
                lists.entry(key.clone()).or_default().push(*value);
            }
        }
        lists
    }

    /// Returns the numbers of observed events.
    pub fn counts(&self) -> Counts {
        self.counts
    }

    fn part(&self, participant: u32, tid: Tid) -> Option<&Part> {
        self.parts.get(&tid)?.get(&participant)
    }

    fn part_mut(&mut self, participant: u32, tid: Tid) -> &mut Part {
        self.parts.entry(tid).or_default().entry(participant).or_default()
    }

    /// Forgets what a crash ends, and opens the transactions in doubt again.
    fn restart(&mut self, participant: u32, in_doubt: &BTreeSet<Tid>) {
        self.counts.started += 1;
        self.counts.in_doubt += in_doubt.len() as u64;
        for tid in self.open.insert(participant, in_doubt.clone()).unwrap_or_default() {
            self.part_mut(participant, tid).is_prepared = false;
        }
        for tid in in_doubt {
            self.part_mut(participant, *tid).is_prepared = true;
        }
        self.committed.entry(participant).or_default().retain(|(tid, _)| !in_doubt.contains(tid));
    }

    fn end(&mut self, participant: u32, tid: Tid, decision: Decision) {
        self.open.entry(participant).or_default().remove(&tid);
        if decision == Decision::Commit {
            let ops = self.part_mut(participant, tid).ops.clone();
            self.committed.entry(participant).or_default().push((tid, ops));
        }
    }
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = Vec<Op>;
    type Outcome = Ending;

    const PROPERTIES: &'static [(&'static str, Property<Ghost>)] = &super::ALL;

    fn record(&mut self, seen: Observation) {
        match seen {
            Observation::Started { participant, in_doubt, .. } => self.restart(participant, &in_doubt),
            Observation::Executed { participant, tid, op } => {
                let is_new = self.open.entry(participant).or_default().insert(tid);
                let part = self.part_mut(participant, tid);
                if is_new {
                    // The late copy of a step can begin a transaction for the second time.
                    (part.ops, part.is_prepared) = (Vec::new(), false);
                }
                part.ops.push(op);
            }
            Observation::Prepared { participant, tid, vote } => match vote {
                Vote::Yes => self.part_mut(participant, tid).is_prepared = true,
                Vote::ReadOnly => self.end(participant, tid, Decision::Abort),
                Vote::No => {}
            },
            Observation::Voted { participant, tid, vote } => {
                _ = self.part_mut(participant, tid).vote.get_or_insert(vote);
            }
            Observation::Decided { tid, decision } => _ = self.decisions.entry(tid).or_insert(decision),
            Observation::Presumed { tid } => _ = self.decisions.entry(tid).or_insert(Decision::Abort),
            Observation::Ended { participant, tid, decision } => self.end(participant, tid, decision),
            Observation::Returned(Ending::Committed { .. }) => self.counts.committed += 1,
            Observation::Returned(Ending::Aborted) => self.counts.aborted += 1,
        }
    }

    fn milestone(seen: &Observation) -> Option<String> {
        Some(match seen {
            Observation::Voted { tid, vote, .. } => format!("votes {vote:?} on {tid}"),
            Observation::Decided { tid, decision } => format!("decides {decision:?} for {tid}"),
            _ => return None,
        })
    }

    fn returned(_: &Vec<Op>, outcome: &Ending) -> Observation {
        Observation::Returned(outcome.clone())
    }

    fn describe(ops: &Vec<Op>, outcome: Option<&Ending>) -> String {
        super::describe(ops, outcome)
    }
}
