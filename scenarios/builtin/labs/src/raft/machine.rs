//! The state machine of the stories. It compares what each server applies with what the others have applied.

use std::cell::RefCell;
use std::rc::Rc;

use stormglass_harness::Violation;
use stormglass_sim::notify_watchers;

const SAME: &str = "the states of all servers are equal";

/// What the machines of a run have applied.
#[derive(Debug, Default)]
pub(super) struct Applied {
    /// The length of the command with each value, from 1.
    submitted: Vec<usize>,
    /// The entries, from index 1.
    entries: Vec<Entry>,
    /// The last index that each server has applied since its latest start.
    reached: Vec<u64>,
    /// The same since its first start.
    highest: Vec<u64>,
    pub(super) made_snapshot: bool,
    /// Whether a server has restored a snapshot that it cannot have made itself.
    pub(super) installed_snapshot: bool,
    pub(super) violation: Option<Violation>,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    value: u64,
    /// The server that applied it first.
    server: usize,
    /// The checksum of all values up to this one.
    sum: u64,
}

impl Applied {
    pub(super) fn new(servers: usize) -> Applied {
        Applied { reached: vec![0; servers], highest: vec![0; servers], ..Applied::default() }
    }

    /// Returns the value of a new command, which has `extra` bytes besides the value.
    pub(super) fn fresh(&mut self, extra: usize) -> u64 {
        self.submitted.push(8 + extra);
        self.submitted.len() as u64
    }

    /// Returns the command with this value, if there is one.
    pub(super) fn command(&self, value: u64) -> Option<Vec<u8>> {
        let mut bytes = value.to_le_bytes().to_vec();
        bytes.resize(*self.submitted.get(position(value)?)?, 0xaa);
        Some(bytes)
    }

    pub(super) fn value(&self, index: u64) -> Option<u64> {
        self.entry(index).map(|entry| entry.value)
    }

    /// Returns all applied values in the order of the log.
    pub(super) fn values(&self) -> impl Iterator<Item = u64> {
        self.entries.iter().map(|entry| entry.value)
    }

    pub(super) fn reached(&self, server: usize) -> u64 {
        self.reached[server]
    }

    fn entry(&self, index: u64) -> Option<Entry> {
        self.entries.get(position(index)?).copied()
    }

    fn sum(&self, index: u64) -> u64 {
        self.entry(index).map_or(0, |entry| entry.sum)
    }

    fn snapshot(&self, index: u64) -> Vec<u8> {
        [index.to_le_bytes(), self.sum(index).to_le_bytes()].concat()
    }

    fn reach(&mut self, server: usize, index: u64) {
        self.reached[server] = index;
        self.highest[server] = self.highest[server].max(index);
    }

    fn report(&mut self, claim: &str, server: usize, what: &str) {
        self.violation
            .get_or_insert_with(|| Violation::new("claim", claim, format!("s{} {what}", server + 1)));
        notify_watchers();
    }
}

fn position(from_one: u64) -> Option<usize> {
    usize::try_from(from_one.checked_sub(1)?).ok()
}

fn first_number(bytes: &[u8]) -> Option<u64> {
    bytes.first_chunk().copied().map(u64::from_le_bytes)
}

/// The replicated state machine of one server: the labs' `applyCh` and `Snapshot`. It is empty after each start.
#[derive(Debug)]
pub struct Machine {
    applied: Rc<RefCell<Applied>>,
    server: usize,
    last: u64,
    snapshot_interval: Option<u64>,
}

impl Machine {
    pub(super) fn new(
        applied: Rc<RefCell<Applied>>,
        server: usize,
        snapshot_interval: Option<u64>,
    ) -> Machine {
        applied.borrow_mut().reach(server, 0);
        Machine { applied, server, last: 0, snapshot_interval }
    }

    /// Returns the index of the last entry that was applied or that a restored snapshot contains; at first 0.
    pub fn last_applied(&self) -> u64 {
        self.last
    }

    /// Applies a committed entry. Its index must be the one after [`last_applied`](Machine::last_applied).
    pub fn apply(&mut self, index: u64, command: &[u8]) {
        let (applied, server) = (&mut *self.applied.borrow_mut(), self.server);
        if index != self.last + 1 {
            let what = format!("applied entry {index} after entry {}", self.last);
            return applied.report("entries are applied in order, each once", server, &what);
        }
        let is_submitted = |value: &u64| applied.command(*value).is_some_and(|known| known == command);
        let Some(value) = first_number(command).filter(is_submitted) else {
            let what =
                format!("applied {} bytes at index {index} that are no submitted command", command.len());
            return applied.report("only submitted commands are applied", server, &what);
        };
        match applied.entry(index) {
            Some(first) if first.value != value => {
                let (other, known) = (first.server + 1, first.value);
                let what =
                    format!("applied command {value} at index {index}, where s{other} had applied {known}");
                return applied.report(SAME, server, &what);
            }
            Some(_) => {}
            None => {
                let sum =
                    (applied.sum(self.last) ^ value).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(23);
                applied.entries.push(Entry { value, server, sum });
            }
        }
        self.last = index;
        applied.reach(server, index);
    }

    /// Returns after how many applied entries the server must replace them by a [`snapshot`](Machine::snapshot), or
    /// `None` in a story without snapshots.
    pub fn snapshot_interval(&self) -> Option<u64> {
        self.snapshot_interval
    }

    /// Returns the state up to [`last_applied`](Machine::last_applied).
    pub fn snapshot(&self) -> Vec<u8> {
        let mut applied = self.applied.borrow_mut();
        applied.made_snapshot = true;
        applied.snapshot(self.last)
    }

    /// Replaces the state by a snapshot, from the disk or from the leader. It must not be older than the state.
    pub fn restore(&mut self, snapshot: &[u8]) {
        let (applied, server) = (&mut *self.applied.borrow_mut(), self.server);
        let is_made =
            |index: &u64| *index <= applied.entries.len() as u64 && applied.snapshot(*index) == snapshot;
        let Some(index) = first_number(snapshot).filter(is_made) else {
            return applied.report(
                SAME,
                server,
                &format!("restored {} bytes that are no snapshot", snapshot.len()),
            );
        };
        if index < self.last {
            let what =
                format!("restored a snapshot up to entry {index} after it had applied entry {}", self.last);
            return applied.report("a snapshot does not take the state back", server, &what);
        }
        applied.installed_snapshot |= index > applied.highest[server];
        self.last = index;
        applied.reach(server, index);
    }
}
