//! A state machine whose state is a checksum of all applied commands, so that the states of any two servers,
//! and snapshots, can be compared.

use std::cell::RefCell;
use std::rc::Rc;

use stormglass_raft::message::{Index, ServerId, Term};
use stormglass_raft::server::StateMachine;
use stormglass_sim::notify_watchers;

/// What the state machines of all servers have applied, and the first difference between them.
#[derive(Debug, Default)]
pub(super) struct Entries {
    /// The value applied at each index, and the checksum up to it.
    entries: Vec<Option<(u64, u64)>>,
    /// The first difference between two servers.
    pub(super) difference: Option<String>,
}

/// The applied entries of a run, shared by the state machines of all servers.
pub(super) type AppliedLog = Rc<RefCell<Entries>>;

impl Entries {
    fn sum(&self, index: Index) -> Option<u64> {
        self.entries.get(usize::try_from(index).ok()?)?.map(|(_, sum)| sum)
    }

    fn check(&mut self, index: Index, value: u64, sum: u64) -> Result<(), String> {
        let at = usize::try_from(index).unwrap_or(usize::MAX);
        if self.entries.len() <= at {
            self.entries.resize(at + 1, None);
        }
        let known = *self.entries[at].get_or_insert((value, sum));
        if known == (value, sum) {
            return Ok(());
        }
        Err(format!(
            "{value} was applied at {index} with checksum {sum:#x}; another server applied {} with {:#x}",
            known.0, known.1
        ))
    }

    fn report(&mut self, what: String) {
        self.difference.get_or_insert(what);
        notify_watchers();
    }
}

/// The state machine of one server.
#[derive(Debug)]
pub(super) struct ChecksumMachine {
    log: AppliedLog,
    server: ServerId,
    last: Index,
    sum: u64,
    bulk: usize,
}

impl ChecksumMachine {
    /// Creates a machine that has applied nothing. Its snapshots have `bulk` extra bytes.
    pub(super) fn new(log: &AppliedLog, server: ServerId, bulk: usize) -> ChecksumMachine {
        ChecksumMachine { log: log.clone(), server, last: 0, sum: 0, bulk }
    }

    fn encode(&self) -> Vec<u8> {
        let mut bytes = [self.last.to_le_bytes(), self.sum.to_le_bytes()].concat();
        bytes.extend((0..self.bulk).map(|at| self.sum.rotate_left(at as u32 % 64) as u8 ^ at as u8));
        bytes
    }
}

/// Returns a command with this value and `more` extra bytes.
pub(super) fn command(value: u64, more: usize) -> Vec<u8> {
    let mut bytes = value.to_le_bytes().to_vec();
    bytes.resize(8 + more, 0xaa);
    bytes
}

fn number(bytes: &[u8]) -> Option<u64> {
    Some(u64::from_le_bytes(bytes.get(..8)?.try_into().ok()?))
}

impl StateMachine for ChecksumMachine {
    fn apply(&mut self, index: Index, _: Term, command: &[u8]) -> Vec<u8> {
        let value = number(command).unwrap_or(u64::MAX);
        self.sum = (self.sum ^ value ^ index << 32).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(23);
        self.last = index;
        let mut log = self.log.borrow_mut();
        if let Err(wrong) = log.check(index, value, self.sum) {
            log.report(format!("at s{}: {wrong}", self.server));
        }
        value.to_le_bytes().to_vec()
    }

    fn read(&self, _: &[u8]) -> Vec<u8> {
        self.last.to_le_bytes().to_vec()
    }

    fn snapshot(&self) -> Vec<u8> {
        self.encode()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        let (last, sum) = (number(snapshot), snapshot.get(8..).and_then(number));
        let (Some(last), Some(sum)) = (last, sum) else { return Err("a snapshot has 16 bytes".into()) };
        (self.last, self.sum) = (last, sum);
        let mut log = self.log.borrow_mut();
        if last > 0 && log.sum(last) != Some(sum) {
            log.report(format!(
                "s{} restored a snapshot up to {last} whose checksum differs from the log's",
                self.server
            ));
        } else if snapshot != self.encode() {
            log.report(format!(
                "s{} restored a snapshot up to {last} that contains parts of another one",
                self.server
            ));
        }
        Ok(())
    }
}
