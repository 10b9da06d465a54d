//! Disk faults: which, where and how often.
//!
//! A rule makes operations on certain paths fail, with a probability or a number of times. A disk has no
//! rules at first.

use super::draw::{Draw, happens};
use crate::model::random::{FaultKind, Ratio};
use std::fmt;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

/// A fault of a single disk operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// A read or a directory listing fails with EIO.
    ReadError,
    /// A write, `set_len`, create, rename or remove fails with EIO and has no effect. A write of several blocks
    /// may first copy some of them. As on Linux, it then returns their length, and the next write gets EIO.
    WriteError,
    /// An fsync of a file fails with EIO **and marks the dirty pages clean**: they can still be read from the
    /// page cache, but the next fsync succeeds although the data never reached the platter ("fsyncgate").
    /// Every other handle of the file that is open then fails its next fsync too. An
    /// fsync of a directory fails with EIO, and its changes remain unsynced. On ext4 it can also
    /// make the disk read-only: see [`World::set_file_system`](crate::World::set_file_system).
    SyncError,
    /// A read returns fewer bytes than available, at least one.
    ShortRead,
    /// A write of several blocks accepts only some of them, at least one.
    ShortWrite,
    /// A write or `set_len` that extends the file fails with ENOSPC and has no effect. To fill the disk, call
    /// [`Disk::leave_blocks`](super::Disk::leave_blocks).
    NoSpace,
    /// A block that an fsync acknowledges never reaches the platter. *Destructive.*
    LostWrite,
    /// A block that an fsync acknowledges is written over another block of the disk. *Destructive.*
    MisdirectedWrite,
    /// A bit of a block flips on the platter before the block is read into the page cache. *Destructive.*
    BitRot,
    /// The whole disk does not answer for this long, beginning with the affected operation.
    Stall(Duration),
}

impl Fault {
    /// Returns whether the fault destroys data that an fsync has acknowledged. Protected disks are exempt
    /// from these faults: see [`Disk::protect`](super::Disk::protect).
    #[must_use]
    pub fn is_destroying(self) -> bool {
        matches!(self, Fault::LostWrite | Fault::MisdirectedWrite | Fault::BitRot)
    }

    /// Returns the kind of the fault.
    #[must_use]
    pub fn kind(self) -> FaultKind {
        match self {
            Fault::ReadError => FaultKind::ReadError,
            Fault::WriteError => FaultKind::WriteError,
            Fault::SyncError => FaultKind::SyncError,
            Fault::ShortRead => FaultKind::ShortRead,
            Fault::ShortWrite => FaultKind::ShortWrite,
            Fault::NoSpace => FaultKind::NoSpace,
            Fault::LostWrite => FaultKind::LostWrite,
            Fault::MisdirectedWrite => FaultKind::MisdirectedWrite,
            Fault::BitRot => FaultKind::BitRot,
            Fault::Stall(_) => FaultKind::Stall,
        }
    }

    /// Returns the name under which decisions about this fault are recorded.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.kind().name()
    }
}

/// The paths to which a rule applies.
#[derive(Clone)]
enum Place {
    Anywhere,
    Under(PathBuf),
    When(Rc<dyn Fn(&Path) -> bool>),
}

impl fmt::Debug for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Place::Anywhere => f.write_str("anywhere"),
            Place::Under(path) => write!(f, "under {}", path.display()),
            Place::When(_) => f.write_str("where a predicate holds"),
        }
    }
}

/// A fault, with the paths and the frequency of its occurrence. By default it affects every operation of its
/// kind.
#[derive(Debug, Clone)]
pub struct FaultRule {
    fault: Fault,
    place: Place,
    rate: Ratio,
    skip: u64,
    left: Option<u64>,
}

impl FaultRule {
    /// Creates a rule that applies to all paths, every time.
    #[must_use]
    pub fn new(fault: Fault) -> FaultRule {
        FaultRule { fault, place: Place::Anywhere, rate: Ratio::ONE, skip: 0, left: None }
    }

    /// Restricts the rule to this file, or to everything below this directory. Paths are absolute.
    #[must_use]
    pub fn under(mut self, path: impl Into<PathBuf>) -> FaultRule {
        self.place = Place::Under(path.into());
        self
    }

    /// Restricts the rule to paths for which the predicate is true. The predicate must not access the world.
    #[must_use]
    pub fn when(mut self, predicate: impl Fn(&Path) -> bool + 'static) -> FaultRule {
        self.place = Place::When(Rc::new(predicate));
        self
    }

    /// Sets the probability of the fault for each operation.
    #[must_use]
    pub fn rate(mut self, rate: Ratio) -> FaultRule {
        self.rate = rate;
        self
    }

    /// Lets the fault occur once.
    #[must_use]
    pub fn once(self) -> FaultRule {
        self.times(1)
    }

    /// Lets the fault occur this many times.
    #[must_use]
    pub fn times(mut self, times: u64) -> FaultRule {
        self.left = Some(times);
        self
    }

    /// Lets the fault occur only on the `n`-th operation that it applies to, counted from 1.
    #[must_use]
    pub fn nth(mut self, n: u64) -> FaultRule {
        self.skip = n.saturating_sub(1);
        self.once()
    }

    fn concerns(&self, path: &str) -> bool {
        match &self.place {
            Place::Anywhere => true,
            Place::Under(prefix) => Path::new(path).starts_with(prefix),
            Place::When(predicate) => predicate(Path::new(path)),
        }
    }

    /// Counts an operation to which the rule applies, and returns whether the fault occurs.
    fn strikes(&mut self, draw: &mut dyn Draw) -> bool {
        if self.skip > 0 {
            self.skip -= 1;
            return false;
        }
        let fault_occurs = happens(draw, self.fault.name(), self.rate);
        if let (true, Some(left)) = (fault_occurs, &mut self.left) {
            *left -= 1;
        }
        fault_occurs
    }
}

/// Identifies a rule, for its removal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FaultId(u64);

/// The rules of one disk.
#[derive(Debug, Default)]
pub(super) struct Faults {
    rules: Vec<(FaultId, FaultRule)>,
    next: u64,
    /// Whether the disk is exempt from destructive faults.
    pub(super) protected: bool,
}

impl Faults {
    pub(super) fn add(&mut self, rule: FaultRule) -> FaultId {
        let id = FaultId(self.next);
        self.next += 1;
        if rule.left != Some(0) {
            self.rules.push((id, rule));
        }
        id
    }

    pub(super) fn remove(&mut self, id: FaultId) -> bool {
        let before = self.rules.len();
        self.rules.retain(|(other, _)| *other != id);
        self.rules.len() < before
    }

    pub(super) fn clear(&mut self) {
        self.rules.clear();
    }

    /// Returns whether there are rules.
    pub(super) fn any(&self) -> bool {
        !self.rules.is_empty()
    }

    /// Returns whether `fault` occurs in an operation on `path`.
    pub(super) fn strike(&mut self, fault: Fault, path: &str, draw: &mut dyn Draw) -> bool {
        self.first(path, draw, |other| other == fault).is_some()
    }

    /// Returns the duration of a stall that begins with an operation on `path`, if one does.
    pub(super) fn stall(&mut self, path: &str, draw: &mut dyn Draw) -> Option<Duration> {
        match self.first(path, draw, |fault| matches!(fault, Fault::Stall(_))) {
            Some(Fault::Stall(time)) => Some(time),
            _ => None,
        }
    }

    fn first(&mut self, path: &str, draw: &mut dyn Draw, wanted: impl Fn(Fault) -> bool) -> Option<Fault> {
        let protected = self.protected;
        let at = self.rules.iter_mut().position(|(_, rule)| {
            let armed = wanted(rule.fault) && !(protected && rule.fault.is_destroying());
            armed && rule.concerns(path) && rule.strikes(draw)
        })?;
        let fault = self.rules[at].1.fault;
        if self.rules[at].1.left == Some(0) {
            self.rules.remove(at);
        }
        Some(fault)
    }
}
