//! What a member knows of the others, and which of them it probes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Config, News};
use crate::bugs::{Bug, Bugs, refute_for};
use crate::message::{Gossip, Incarnation, State, Status, Update};

/// Returns a random number below its argument.
pub type Draw = fn(usize) -> usize;

/// The view of one member.
#[derive(Debug)]
pub struct Membership {
    name: String,
    own: Status,
    config: Config,
    draw: Draw,
    bugs: Bugs,
    others: BTreeMap<String, Known>,
    /// The members that are still to be probed in this traversal of the list, the next one last.
    turn: Vec<String>,
    news: News,
    /// Changes that the caller has not yet asked for.
    changes: Vec<Update>,
}

/// What is known of another member.
#[derive(Debug, Clone, Copy)]
struct Known {
    status: Status,
    since: Duration,
}

impl Membership {
    /// Creates the view of a member that knows no other. `starts` counts the starts of its process, this one included.
    pub fn new(name: String, starts: u32, config: Config, draw: Draw, bugs: Bugs) -> Membership {
        let own = Status { incarnation: Incarnation { starts, refutations: 0 }, state: State::Alive };
        let mut membership = Membership {
            name,
            own,
            config,
            draw,
            bugs,
            others: BTreeMap::new(),
            turn: Vec::new(),
            news: News::new(bugs),
            changes: Vec::new(),
        };
        membership.set_own(own);
        membership
    }

    /// Returns what the member says of itself.
    pub fn own(&self) -> Update {
        Update { member: self.name.clone(), status: self.own }
    }

    /// Returns the number of members that take part, with this one.
    pub fn count(&self) -> usize {
        1 + self.live().count()
    }

    /// Returns all that the member knows, itself included.
    pub fn table(&self) -> Vec<Update> {
        let other =
            |(member, known): (&String, &Known)| Update { member: member.clone(), status: known.status };
        std::iter::once(self.own()).chain(self.others.iter().map(other)).collect()
    }

    /// Returns the changes since the last call, in their order.
    pub fn changes(&mut self) -> Vec<Update> {
        std::mem::take(&mut self.changes)
    }

    /// Returns the other members that take part.
    fn live(&self) -> impl Iterator<Item = &String> {
        self.others.iter().filter(|(_, known)| known.status.state.takes_part()).map(|(member, _)| member)
    }

    /// Returns what a message to this member carries.
    pub fn gossip(&mut self, to: &str) -> Gossip {
        let copies = self.config.copies(self.count());
        let updates = self.news.take(self.config.piggyback, copies);
        Gossip { from: self.own(), you: self.others.get(to).map(|known| known.status), updates }
    }

    /// Takes in what a message carries.
    pub fn receive(&mut self, mut gossip: Gossip, now: Duration) {
        if self.bugs.has(Bug::RefutesForOthers) {
            let known = self.others.get(&gossip.from.member).map(|known| known.status);
            refute_for(known, &mut gossip.from);
        }
        if let Some(status) = gossip.you {
            self.refute(status);
        }
        self.learn(gossip.from, now);
        gossip.updates.into_iter().for_each(|update| self.learn(update, now));
    }

    /// Takes in all that another member knows. Members that it has declared faulty are only suspected: it may have been cut off
    /// from them, and they can refute that.
    pub fn merge(&mut self, table: Vec<Update>, now: Duration) {
        for mut update in table {
            if update.status.state == State::Faulty {
                if update.member != self.name && !self.others.contains_key(&update.member) {
                    continue;
                }
                update.status.state = State::Suspect;
            }
            self.learn(update, now);
        }
    }

    /// Takes in an update if it is newer than what is known (section 4.2), and will pass it on.
    fn learn(&mut self, update: Update, now: Duration) {
        let Update { member, status } = &update;
        if *member == self.name {
            return self.refute(*status);
        }
        let is_news = match self.others.get(member) {
            Some(known) if self.bugs.has(Bug::AliveWins) => {
                *status > known.status
                    || (status.state, status.incarnation) == (State::Alive, known.status.incarnation)
            }
            Some(known) => *status > known.status,
            // It was forgotten, or will soon be.
            None => status.state.takes_part(),
        };
        if is_news {
            self.others.insert(member.clone(), Known { status: *status, since: now });
            self.news.add(&update);
            self.changes.push(update);
        }
    }

    /// Contradicts others that believe something newer of this member than it says itself, with a higher incarnation. They
    /// know a higher one than its own if it has lost its disk.
    fn refute(&mut self, said: Status) {
        if self.own.state != State::Alive || said <= self.own || self.bugs.has(Bug::NeverRefutes) {
            return;
        }
        let Incarnation { starts, refutations } = said.incarnation;
        let incarnation = Incarnation { starts, refutations: refutations + 1 };
        self.set_own(Status { incarnation, state: State::Alive });
    }

    /// Leaves: from now on the member tells the others that it is no longer there.
    pub fn leave(&mut self) {
        self.set_own(Status { state: State::Left, ..self.own });
    }

    fn set_own(&mut self, status: Status) {
        self.own = status;
        let own = self.own();
        self.news.add(&own);
        self.changes.push(own);
    }

    /// Returns the member to probe in the next period, with its incarnation. All are probed in a random order, and again in
    /// another one (section 4.3).
    pub fn next_target(&mut self) -> Option<(String, Incarnation)> {
        if self.bugs.has(Bug::RandomTargets) {
            self.turn.clear();
        }
        loop {
            if self.turn.is_empty() {
                self.turn = self.some(self.others.len(), "");
            }
            let target = self.turn.pop()?;
            let known = self.others.get(&target).filter(|known| known.status.state.takes_part());
            if let Some(known) = known {
                return Some((target, known.status.incarnation));
            }
        }
    }

    /// Returns the members that are asked to ping one that has not answered.
    pub fn helpers(&self, target: &str) -> Vec<String> {
        let count =
            if self.bugs.has(Bug::MoreHelpers) { self.config.helpers + 2 } else { self.config.helpers };
        self.some(count, target)
    }

    /// Returns up to `count` members that take part, in random order, without this one and `except`.
    fn some(&self, count: usize, except: &str) -> Vec<String> {
        let mut members: Vec<String> = self.live().filter(|member| *member != except).cloned().collect();
        let count = count.min(members.len());
        for at in 0..count {
            let other = at + (self.draw)(members.len() - at);
            members.swap(at, other);
        }
        members.truncate(count);
        members
    }

    /// Suspects a member that has not answered, unless there is newer news of it.
    pub fn suspect(&mut self, member: String, incarnation: Incarnation, now: Duration) {
        let state = if self.bugs.has(Bug::ConfirmsAtOnce) { State::Faulty } else { State::Suspect };
        self.learn(Update { member, status: Status { incarnation, state } }, now);
    }

    /// Declares those faulty that were suspected for long enough, and forgets those that failed or left long ago.
    pub fn expire(&mut self, now: Duration) {
        let patience = self.config.suspicion_time(self.count());
        let is_late = |known: &Known| known.status.state == State::Suspect && now - known.since >= patience;
        let late = self.others.iter().filter(|(_, known)| is_late(known));
        let late: Vec<Update> = late
            .map(|(member, Known { status, .. })| Update {
                member: member.clone(),
                status: Status { state: State::Faulty, ..*status },
            })
            .collect();
        late.into_iter().for_each(|update| self.learn(update, now));
        let forget = if self.bugs.has(Bug::ForgetsAtOnce) { Duration::ZERO } else { self.config.forget };
        self.others.retain(|_, known| known.status.state.takes_part() || now - known.since < forget);
    }

    /// Returns a member with which to exchange all that is known. One that was declared faulty may only have been cut off,
    /// and one that has left may have returned. `seeds` are the addresses by which this member joins.
    pub fn sync_partner(&self, seeds: &[String]) -> Option<String> {
        let known = self.others.keys().chain(seeds).filter(|member| **member != self.name);
        let mut partners: Vec<&String> = known.collect::<BTreeSet<_>>().into_iter().collect();
        if self.bugs.has(Bug::GivesUpFaulty) && self.count() > 1 {
            partners = self.live().collect();
        }
        if partners.is_empty() { None } else { Some(partners[(self.draw)(partners.len())].clone()) }
    }
}
