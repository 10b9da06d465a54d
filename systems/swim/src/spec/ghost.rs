//! What an observer has seen: the incarnations of all members, and what each knows of the others.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use stormglass_base::probe::{self, Property};

use crate::message::{Incarnation, State, Status, Update};

/// One observed event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// The process of a member has started.
    Started {
        /// The member.
        member: String,
        /// Its first incarnation.
        incarnation: Incarnation,
    },
    /// A member has changed its view.
    Learned {
        /// The member.
        by: String,
        /// What is new, of another member or of itself.
        update: Update,
        /// The time on the clock of the member.
        clock: Duration,
        /// The number of members that take part, as it knows them.
        count: usize,
    },
    /// A member sends a message with these updates.
    Sent {
        /// The member.
        by: String,
        /// The updates.
        updates: Vec<Update>,
    },
    /// A member begins to probe another.
    Probed {
        /// The member.
        by: String,
        /// The other.
        target: String,
    },
    /// A probe has ended without an answer.
    Unanswered,
    /// A member is about to start with an empty disk.
    LostDisk(String),
    /// From now on each member that is up reaches each other one, at least through a third; or that ends.
    Reachable(bool),
}

/// Everything observed so far.
#[derive(Debug, Default)]
pub struct Ghost {
    incarnations: BTreeMap<String, Incarnation>,
    /// Members that have started with an empty disk at any time.
    lost_disks: BTreeSet<String>,
    views: BTreeMap<String, View>,
    /// Every update that a member has learned.
    known: BTreeSet<Update>,
    probes: u64,
    unanswered: u64,
    all_are_reachable: bool,
}

/// The view of the running process of a member.
#[derive(Debug, Default)]
struct View {
    others: BTreeMap<String, (Status, Duration)>,
    sent: BTreeMap<Update, u32>,
    probes: u64,
    /// For each member that takes part, the number of probes at its last one, or when it began to take part.
    probed: BTreeMap<String, u64>,
    /// The largest number of members that took part at once.
    largest: usize,
}

impl Ghost {
    /// Returns the highest incarnation that a member has had.
    pub fn incarnation(&self, member: &str) -> Option<Incarnation> {
        self.incarnations.get(member).copied()
    }

    /// Returns whether a member has ever lost its disk.
    pub fn has_lost_disk(&self, member: &str) -> bool {
        self.lost_disks.contains(member)
    }

    /// Returns what a running member knows of another, or has known before it forgot it.
    pub fn known(&self, by: &str, member: &str) -> Option<Status> {
        self.views.get(by)?.others.get(member).map(|(status, _)| *status)
    }

    /// Returns whether any member has learned this update.
    pub fn is_known(&self, update: &Update) -> bool {
        self.known.contains(update)
    }

    /// Returns since when a member suspects another in the incarnation of this update.
    pub fn suspected_since(&self, by: &str, update: &Update) -> Option<Duration> {
        let (status, since) = self.views.get(by)?.others.get(&update.member)?;
        let suspicion = Status { state: State::Suspect, ..update.status };
        (*status == suspicion).then_some(*since)
    }

    /// Returns the largest number of members that took part at once, in the view of a member.
    pub fn largest(&self, by: &str) -> usize {
        self.views.get(by).map_or(0, |view| view.largest)
    }

    /// Returns how often a member has sent an update.
    pub fn sent(&self, by: &str, update: &Update) -> u32 {
        self.views.get(by).and_then(|view| view.sent.get(update)).copied().unwrap_or_default()
    }

    /// Returns the last update that a member has learned about each one.
    pub fn latest(&self, by: &str) -> impl Iterator<Item = Update> {
        let known = self.views.get(by).into_iter().flat_map(|view| &view.others);
        known.map(|(member, (status, _))| Update { member: member.clone(), status: *status })
    }

    /// Returns a member that another one has ever declared faulty.
    pub fn given_up(&self) -> Option<&Update> {
        self.known.iter().find(|update| update.status.state == State::Faulty)
    }

    /// Returns the member that another one has not probed for the largest number of its probes, and that number.
    pub fn longest_without_probe(&self, by: &str) -> Option<(&str, u64)> {
        let view = self.views.get(by)?;
        let (member, last) = view.probed.iter().min_by_key(|(_, last)| **last)?;
        Some((member, view.probes - last))
    }

    /// Returns the number of probes, and of those that had no answer.
    pub fn probes(&self) -> (u64, u64) {
        (self.probes, self.unanswered)
    }

    /// Returns whether each member that is up reaches each other one.
    pub fn all_are_reachable(&self) -> bool {
        self.all_are_reachable
    }

    /// Returns whether a member knows exactly these members as alive, and `left` as those that have left.
    pub fn knows(&self, by: &str, alive: &[String], left: &[String]) -> bool {
        let Some(view) = self.views.get(by) else { return false };
        let state = |member: &String| view.others.get(member).map(|(status, _)| status.state);
        alive.iter().all(|member| state(member) == Some(State::Alive))
            && left.iter().all(|member| state(member).is_none_or(|state| state == State::Left))
            && view
                .others
                .iter()
                .all(|(member, (status, _))| !status.state.takes_part() || alive.contains(member))
    }

    /// Describes the views, for the message of a run that does not end.
    pub fn progress(&self) -> String {
        let view = |(by, view): (&String, &View)| {
            let others =
                view.others.iter().map(|(member, (status, _))| format!("{member} {:?}", status.state));
            format!("{by} knows {}", others.collect::<Vec<_>>().join(", "))
        };
        self.views.iter().map(view).collect::<Vec<_>>().join("; ")
    }
}

impl View {
    fn learn(&mut self, update: &Update, is_own: bool, clock: Duration, count: usize) {
        let before = self.others.insert(update.member.clone(), (update.status, clock));
        let took_part = before.is_some_and(|(status, _)| status.state.takes_part());
        self.largest = self.largest.max(count);
        if is_own || !update.status.state.takes_part() {
            self.probed.remove(&update.member);
        } else if !took_part {
            self.probed.insert(update.member.clone(), self.probes);
        }
    }
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = ();
    type Outcome = ();

    const PROPERTIES: &'static [(&'static str, Property<Ghost>)] = &super::ALL;

    fn record(&mut self, seen: Observation) {
        match seen {
            Observation::Started { member, incarnation } => {
                self.views.insert(member.clone(), View::default());
                let highest = self.incarnations.entry(member).or_default();
                *highest = incarnation.max(*highest);
            }
            Observation::Learned { by, update, clock, count } => {
                if by == update.member {
                    let highest = self.incarnations.entry(by.clone()).or_default();
                    *highest = update.status.incarnation.max(*highest);
                }
                self.views.entry(by.clone()).or_default().learn(&update, by == update.member, clock, count);
                self.known.insert(update);
            }
            Observation::Sent { by, updates } => {
                let view = self.views.entry(by).or_default();
                updates.into_iter().for_each(|update| *view.sent.entry(update).or_default() += 1);
            }
            Observation::Probed { by, target } => {
                self.probes += 1;
                let view = self.views.entry(by).or_default();
                view.probes += 1;
                view.probed.insert(target, view.probes);
            }
            Observation::Unanswered => self.unanswered += 1,
            Observation::LostDisk(member) => _ = self.lost_disks.insert(member),
            Observation::Reachable(are_reachable) => self.all_are_reachable = are_reachable,
        }
    }

    fn milestone(seen: &Observation) -> Option<String> {
        let Observation::Learned { update, .. } = seen else { return None };
        Some(format!("marks {} as {:?}", update.member, update.status.state))
    }

    fn returned(_: &(), (): &()) -> Observation {
        Observation::Reachable(false)
    }
}
