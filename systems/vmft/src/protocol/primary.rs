//! The primary: executes events, logs them, and holds back what the machine sends until the backup has the log.

use std::rc::Rc;
use std::time::Duration;

use super::channel::Channel;
use super::{BUFFER, DETECT, LAG, Machine, QUEUE};
use crate::bugs::{Bug, Bugs};
use crate::message::{DiskWrite, Entry, Event, Log, Received};

/// What the machine sends to the client whose packet it has received. It must wait until it is released.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Output {
    /// The generation in which this host became the primary.
    since: u64,
    /// The number of the entry.
    pub entry: u64,
    /// The value.
    pub value: Option<String>,
}

/// A message on the logging channel.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sent {
    /// The receiver.
    pub backup: u32,
    /// The message.
    pub log: Log,
    round: u64,
}

/// The machine as it runs on the primary.
#[derive(Debug)]
pub struct Primary {
    pub(super) generation: u64,
    since: u64,
    /// Shared with observers, so that it is copied only when it changes.
    pub(super) machine: Rc<Machine>,
    /// What the machine's clock is ahead of the host's, in milliseconds.
    ahead: u64,
    /// The host that replays the log.
    pub(super) backup: Option<u32>,
    /// Whether a copy of the machine is on its way to another host.
    is_copied: bool,
    /// The number of the last entry whose output did not wait for the backup.
    needed: u64,
    pub(super) channel: Channel,
    /// Whether the backup still lacks much of what was executed while the machine was copied.
    is_catching_up: bool,
    /// When the backup was last heard of; `None` if it has said that it is no backup any longer.
    heard: Option<Duration>,
    /// The pause after each event, with which the backup keeps up.
    pause: Duration,
    bugs: Bugs,
}

impl Primary {
    /// Continues the execution of the machine where its log ends.
    pub(super) fn new(mut machine: Rc<Machine>, generation: u64, now: Duration, bugs: Bugs) -> Primary {
        if bugs.has(Bug::ForgetsWrites) {
            Rc::make_mut(&mut machine).writes.clear();
        }
        Primary {
            generation,
            since: generation,
            ahead: clock_ahead(&machine, now, bugs),
            backup: None,
            is_copied: false,
            needed: 0,
            channel: Channel::new(machine.executed),
            is_catching_up: false,
            heard: Some(now),
            pause: Duration::ZERO,
            machine,
            bugs,
        }
    }

    /// Returns whether the machine may execute an event: the backup is not too far behind, or has just begun.
    pub fn is_running(&self) -> bool {
        self.backup.is_none() || self.is_catching_up || self.channel.len() < BUFFER
    }

    /// Returns whether the machine accepts updates: the disk keeps up.
    pub fn accepts_updates(&self) -> bool {
        self.machine.writes.len() < QUEUE
    }

    /// Delivers an event to the machine, with what the machine reads meanwhile.
    pub fn execute(&mut self, event: Event, random: u64, now: Duration) -> Output {
        if event == Event::Timer {
            self.adjust_pause();
        }
        let clock = millis(now).wrapping_add(self.ahead);
        let entry = Entry { number: self.machine.executed + 1, event, clock, random };
        let (since, number, value) =
            (self.since, entry.number, Rc::make_mut(&mut self.machine).execute(&entry));
        if self.backup.is_some() || self.is_copied {
            self.channel.push(entry);
        }
        Output { since, entry: number, value }
    }

    /// Returns the pause after each event.
    pub fn pause(&self) -> Duration {
        self.pause
    }

    /// Slows the machine to less than the speed of the backup while that would need too long to catch up, and to half of it after
    /// a long copy.
    fn adjust_pause(&mut self) {
        let time = self.channel.time();
        let behind = time * self.channel.len() as u32;
        if behind > LAG && !self.bugs.has(Bug::NeverSlows) {
            self.pause = if self.is_catching_up { 2 * time } else { time };
        } else if behind < LAG / 2 {
            // Timers have a resolution of a millisecond.
            let pause = self.pause * 7 / 8;
            self.pause = if pause < Duration::from_millis(1) { Duration::ZERO } else { pause };
        }
    }

    /// Returns whether the world may see what follows from an entry: the backup has the entry, too (*Output Rule*).
    fn is_durable(&self, entry: u64) -> bool {
        self.backup.is_none() || entry <= self.channel.received() || self.bugs.has(Bug::AnswersBeforeAck)
    }

    /// Returns whether an output may be sent, or `None` while it must wait. It may never be sent if this host has lost the
    /// machine since.
    pub fn releases(&self, output: &Output) -> Option<bool> {
        let is_known = output.since == self.since;
        (!is_known || self.is_durable(output.entry)).then_some(is_known)
    }

    /// Returns the writes that the shared disk may receive, if there are any.
    pub fn next_writes(&self) -> Option<Vec<DiskWrite>> {
        let writes = self.machine.writes.iter().take_while(|write| self.is_durable(write.entry));
        Some(writes.cloned().collect()).filter(|writes: &Vec<DiskWrite>| !writes.is_empty())
    }

    /// Returns the next message to the backup: the entries that were not sent, or a heartbeat.
    pub fn next_log(&mut self, is_heartbeat: bool) -> Option<Sent> {
        let (backup, round) = (self.backup?, self.channel.round());
        let (after, entries) = self.channel.next();
        let log = Log { generation: self.generation, after, entries, needed: self.needed };
        (is_heartbeat || !log.entries.is_empty()).then_some(Sent { backup, log, round })
    }

    /// Notes the reply to a message.
    pub fn acknowledged(&mut self, sent: &Sent, reply: Option<Received>, now: Duration) {
        // A generation has one backup.
        if sent.log.generation != self.generation {
            return;
        }
        self.heard = reply.map(|_| now);
        if let Some(received) = reply {
            self.channel.acknowledged(sent.log.after, sent.round, received);
            self.is_catching_up &= self.channel.len() >= BUFFER / 2;
        }
    }

    /// Returns a copy of the machine for a host that can run a backup, if there is none, and the generation. The machine goes on
    /// until [`copied`](Primary::copied) is called.
    pub fn start_backup(&mut self) -> Option<(u64, Machine)> {
        if self.backup.is_some() || self.is_copied {
            return None;
        }
        (self.is_copied, self.channel) = (true, Channel::new(self.machine.executed));
        Some((self.generation, Machine::clone(&self.machine)))
    }

    /// Ends the copying. If the host has the copy, the output waits for it from now on.
    pub fn copied(&mut self, host: u32, has_copy: bool, now: Duration) {
        (self.is_copied, self.is_catching_up) = (false, self.channel.len() >= BUFFER / 2);
        if has_copy {
            (self.backup, self.needed, self.heard) = (Some(host), self.machine.executed, Some(now));
        }
    }

    /// Returns whether nothing is heard of the backup.
    pub(super) fn misses_backup(&self, now: Duration) -> bool {
        self.backup.is_some() && self.heard.is_none_or(|heard| now.saturating_sub(heard) > DETECT)
    }

    /// Continues without the backup.
    pub(super) fn go_on(&mut self) {
        (self.generation, self.backup) = (self.generation + 1, None);
        self.channel = Channel::new(self.machine.executed);
    }
}

/// Returns what the machine's clock is ahead of the host's, so that it continues where the log ends.
fn clock_ahead(machine: &Machine, now: Duration, bugs: Bugs) -> u64 {
    if bugs.has(Bug::OwnClock) { 0 } else { machine.clock.wrapping_sub(millis(now)) }
}

fn millis(time: Duration) -> u64 {
    time.as_millis() as u64
}
