//! A host: has no machine at first, becomes the backup of a primary, and the primary when the other fails.

use std::cmp::Ordering;
use std::rc::Rc;
use std::time::Duration;

use super::backup::Backup;
use super::{Machine, Primary};
use crate::bugs::{Bug, Bugs};
use crate::message::{Log, Offer, Received, TestAndSet};

/// What a host does.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Role {
    /// It has no machine.
    #[default]
    Free,
    /// It replays the log of the primary.
    Backup,
    /// It executes events.
    Primary,
}

/// What an observer sees of a host.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct View {
    /// What it does.
    pub role: Role,
    /// The number of times that a host has gone on alone before.
    pub generation: u64,
    /// The other host, if there are two.
    pub other: Option<u32>,
    /// The machine.
    pub machine: Rc<Machine>,
    /// The number of the last entry that the backup has, as far as this host knows.
    pub received: u64,
    /// Whether this backup can go on if the primary fails.
    pub is_complete: bool,
}

/// One host.
#[derive(Debug)]
pub struct Host {
    id: u32,
    process: u64,
    state: State,
    /// What it has asked the shared disk, until it knows the answer.
    asked: Option<TestAndSet>,
    bugs: Bugs,
}

#[derive(Debug)]
enum State {
    Free {
        /// The number of its offers.
        offer: Option<u64>,
        /// Whether this host knows that the machine was started before.
        was_started: bool,
    },
    Backup(Backup),
    Primary(Primary),
}

impl Host {
    /// Creates a host without a machine. `process` is random, and another one at each start.
    pub fn new(id: u32, process: u64, bugs: Bugs) -> Host {
        Host { id, process, state: State::Free { offer: None, was_started: false }, asked: None, bugs }
    }

    /// Returns the machine if it runs here.
    pub fn primary(&mut self) -> Option<&mut Primary> {
        match &mut self.state {
            State::Primary(primary) => Some(primary),
            _ => None,
        }
    }

    /// Returns whether this host knows that the machine was started.
    pub fn knows_machine(&self) -> bool {
        !matches!(self.state, State::Free { was_started: false, .. })
    }

    /// Returns the host of the primary, as far as this backup knows.
    pub fn other(&self) -> Option<u32> {
        match &self.state {
            State::Backup(backup) => Some(backup.primary),
            _ => None,
        }
    }

    /// Offers to run a backup, if the host has no machine. `number` is random, and kept from the first offer on.
    pub fn offer(&mut self, number: u64) -> Option<Offer> {
        let State::Free { offer, .. } = &mut self.state else { return None };
        Some(Offer { host: self.id, number: *offer.get_or_insert(number) })
    }

    /// Becomes the backup of a primary that has accepted the offer with this number. Returns whether it is, with this copy of the
    /// machine.
    pub fn become_backup(
        &mut self,
        number: u64,
        primary: u32,
        generation: u64,
        machine: Machine,
        now: Duration,
    ) -> bool {
        let accepts = match &self.state {
            State::Free { offer, .. } => *offer == Some(number),
            // The primary may have made another copy, since it has received no reply.
            State::Backup(backup) => {
                match (generation, machine.executed).cmp(&(backup.generation, backup.copied_at)) {
                    Ordering::Less => false,
                    Ordering::Equal => return true,
                    Ordering::Greater => !backup.has_begun(),
                }
            }
            State::Primary(_) => false,
        };
        if accepts {
            self.state = State::Backup(Backup::new(primary, generation, machine, now, self.bugs));
        }
        accepts
    }

    /// Accepts entries as the backup. Returns how far it is.
    pub fn receive(&mut self, log: Log, now: Duration) -> Option<Received> {
        match &mut self.state {
            State::Backup(backup) => backup.receive(log, now),
            _ => None,
        }
    }

    /// Returns whether this backup has entries to replay.
    pub fn has_log(&self) -> bool {
        matches!(&self.state, State::Backup(backup) if backup.has_log())
    }

    /// Replays the next entry, if there is one. The host needed this time for it.
    pub fn replay(&mut self, time: Duration, now: Duration) {
        if let State::Backup(backup) = &mut self.state {
            backup.replay(time);
            self.go_live(now);
        }
    }

    /// Returns whether this is a backup that does not hear from the primary, and cannot go on because it lacks entries.
    pub fn is_useless(&self, now: Duration) -> bool {
        matches!(&self.state, State::Backup(backup) if backup.misses_primary(now) && !backup.is_complete())
    }

    /// Returns what to ask the shared disk when this host should go on alone: it does not hear from the other, or does not know
    /// of a machine. It asks until it knows the answer, even if it hears from the other again: the flag may be set.
    pub fn test(&mut self, now: Duration) -> Option<TestAndSet> {
        if self.asked.is_none() {
            let (host, process) = (self.id, self.process);
            let generation = self.generation_to_end(now);
            self.asked = generation.map(|generation| TestAndSet { generation, host, process });
        }
        self.asked
    }

    /// Returns the generation in which this host should go on alone.
    fn generation_to_end(&self, now: Duration) -> Option<u64> {
        match &self.state {
            State::Free { was_started: false, .. } => Some(0),
            State::Backup(backup) if backup.misses_primary(now) && backup.is_complete() => {
                Some(backup.generation)
            }
            State::Primary(primary) if primary.misses_backup(now) => Some(primary.generation),
            _ => None,
        }
    }

    /// Goes on alone, or halts if the other host does.
    pub fn decide(&mut self, test: TestAndSet, has_won: bool, now: Duration) {
        self.asked = None;
        if test.generation != self.generation() {
            return;
        }
        let ignores_flag = test.generation > 0 && self.bugs.has(Bug::IgnoresFlag);
        if !has_won && !ignores_flag {
            return self.halt();
        }
        match &mut self.state {
            State::Free { .. } => {
                self.state = State::Primary(Primary::new(Rc::default(), 1, now, self.bugs));
            }
            State::Backup(backup) => backup.has_won = true,
            State::Primary(primary) => primary.go_on(),
        }
        self.go_live(now);
    }

    /// Makes a backup that has won the primary, once it has replayed the log.
    fn go_live(&mut self, now: Duration) {
        if let State::Backup(backup) = &mut self.state
            && backup.is_drained()
        {
            let (machine, generation) = (std::mem::take(&mut backup.machine), backup.generation + 1);
            self.state = State::Primary(Primary::new(machine, generation, now, self.bugs));
        }
    }

    /// Gives up the machine. The host can become the backup of another.
    pub fn halt(&mut self) {
        let offer = if let State::Free { offer, .. } = &self.state { *offer } else { None };
        self.state = State::Free { offer, was_started: true };
    }

    fn generation(&self) -> u64 {
        match &self.state {
            State::Free { .. } => 0,
            State::Backup(backup) => backup.generation,
            State::Primary(primary) => primary.generation,
        }
    }

    /// Returns what an observer sees.
    pub fn view(&self) -> View {
        let generation = self.generation();
        match &self.state {
            State::Free { .. } => View::default(),
            State::Backup(backup) => View {
                role: Role::Backup,
                generation,
                other: Some(backup.primary),
                machine: backup.machine.clone(),
                received: backup.received,
                is_complete: backup.is_complete(),
            },
            State::Primary(primary) => View {
                role: Role::Primary,
                generation,
                other: primary.backup,
                machine: primary.machine.clone(),
                received: primary.channel.received(),
                is_complete: false,
            },
        }
    }
}
