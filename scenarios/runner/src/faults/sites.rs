//! Names *fault sites*, which are a program's kinds of disk changes and its named points, and applies the faults that are aimed at one.

use std::path::Path;
use std::time::Duration;

use stormglass_sim::activity::{Action, DiskOperation, Event};
use stormglass_sim::fs::PowerLoss;
use stormglass_sim::{NodeId, World};

use super::active;
use super::log::{FaultLog, FaultRecord, FaultScope, ReachedSite};
use crate::support::printable;
use crate::weather::Kind;

/// The most sites that the log of one run names.
const MAX_LOGGED: usize = 200;

/// A fault at one visit of a site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SiteFault {
    Crash(Side),
    /// The number selects what survives: nothing unsynced with 0, and a random part of it with any other.
    PowerLoss(Side, u64),
    /// The change fails with EIO.
    Error,
    /// The disk has no free block from this change on.
    FullDisk,
}

/// Whether a fault strikes before a change or right after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Side {
    Before,
    After,
}

impl SiteFault {
    /// The bound on the values of decisions.
    pub(crate) const CODES: u64 = 1 << 16;

    /// Returns the value of the decision that injects it. Findings store these, and 0 stands for no fault.
    pub(crate) fn code(self) -> u64 {
        match self {
            Self::Error => 1,
            Self::FullDisk => 2,
            Self::Crash(side) => 3 + side as u64,
            Self::PowerLoss(side, state) => 5 + side as u64 + 2 * state,
        }
    }

    pub(crate) fn from_code(code: u64) -> Option<Self> {
        let side = if code % 2 == 1 { Side::Before } else { Side::After };
        Some(match code {
            0 => return None,
            1 => Self::Error,
            2 => Self::FullDisk,
            3 | 4 => Self::Crash(side),
            _ => Self::PowerLoss(side, (code - 5) / 2),
        })
    }

    pub(crate) fn kind(self, operation: DiskOperation) -> Kind {
        match self {
            Self::Crash(_) => Kind::Crashes,
            Self::PowerLoss(..) => Kind::PowerLosses,
            Self::Error => error_at(operation),
            Self::FullDisk => Kind::FullDisks,
        }
    }

    /// Applies the fault. An error and a full disk last until [`repair_disk`].
    pub(crate) fn apply(self, world: World, node: NodeId, operation: DiskOperation, path: &str) {
        match self {
            Self::Crash(_) => active::stop(world, node, Kind::Crashes),
            Self::PowerLoss(_, 0) => active::cut_power(world, node, PowerLoss::LoseAll, 0),
            Self::PowerLoss(_, state) => active::cut_power(world, node, PowerLoss::Mixed, state),
            Self::Error => active::fail_once_at(world, node, error_at(operation), path),
            Self::FullDisk => active::fill_disk(world, node),
        }
    }
}

pub(crate) use super::active::repair_disk;

pub(super) fn is_site(action: &Action) -> bool {
    matches!(action, Action::Changes { .. }) || action.point().is_some()
}

/// Returns the kind of error with which an operation fails.
pub(super) fn error_at(operation: DiskOperation) -> Kind {
    if operation == DiskOperation::Sync { Kind::SyncErrors } else { Kind::WriteErrors }
}

/// Returns whether an operation may need a free block.
pub(crate) fn needs_space(operation: DiskOperation) -> bool {
    matches!(operation, DiskOperation::Create | DiskOperation::Write)
}

/// Returns a path below `folder` as a relative one.
pub fn relative_path<'a>(path: &'a str, folder: &Path) -> &'a str {
    match Path::new(path).strip_prefix(folder).ok().and_then(Path::to_str) {
        Some("") => ".",
        relative => relative.unwrap_or(path),
    }
}

/// Returns a name such as `write data/*.seg`. It masks the words of the path that look generated: those with a digit,
/// and those with mixed case, such as the one that `mkstemp` makes.
pub(crate) fn site_name(operation: DiskOperation, path: &str) -> String {
    let is_generated = |word: &str| {
        let has = |is_of_class: fn(char) -> bool| word.chars().skip(1).any(is_of_class);
        word.contains(|c: char| c.is_ascii_digit())
            || word.len() >= 6 && has(char::is_uppercase) && word.contains(char::is_lowercase)
    };
    let mut name = format!("{} ", operation.verb());
    for piece in path.split_inclusive(|c: char| !c.is_alphanumeric()) {
        let word = piece.trim_end_matches(|c: char| !c.is_alphanumeric());
        name.extend([if is_generated(word) { "*" } else { word }, &piece[word.len()..]]);
    }
    name
}

impl FaultLog {
    /// Notes that a run has reached the site with this key.
    pub(crate) fn reach_site(&mut self, key: u64, name: impl FnOnce() -> String) {
        if self.sites.len() < MAX_LOGGED {
            self.sites.entry(key).or_insert_with(|| ReachedSite { name: name(), is_struck: false });
        }
    }

    /// Notes the site of a server's event. The disk change before it tells the first write to a file from later ones.
    pub(super) fn reach_site_of(&mut self, event: &Event) {
        if let Some(point) = event.action.point() {
            return self.reach_site(event.shape, || printable(&format!("point {point}")));
        }
        let Action::Changes { operation, path, previous } = &event.action else { return };
        if self.swept.contains(&event.node) {
            return;
        }
        self.reach_site(event.shape, || {
            let context = match previous {
                None => "a start".to_owned(),
                Some((earlier, other)) if site_name(*earlier, other) == site_name(*earlier, path) => {
                    earlier.verb().to_owned()
                }
                Some((earlier, other)) => site_name(*earlier, other),
            };
            format!("{} after {context}", site_name(*operation, path))
        });
    }

    pub(crate) fn strike_site(&mut self, key: u64) {
        self.sites.entry(key).and_modify(|site| site.is_struck = true);
    }

    /// Logs a fault of a sweep. `place` says where it has struck.
    pub(crate) fn add_site_fault(&mut self, world: World, node: NodeId, kind: Kind, place: &str) {
        self.struck.push(kind);
        if kind.restarts() {
            self.struck.push(Kind::CrashPoints);
        }
        self.entries.push(FaultRecord {
            kind,
            during: world.now()..world.now(),
            events: (world.events(), Some(world.events())),
            is_active: false,
            text: printable(&format!("{}, {place}", world.name(node))),
            targets: vec![FaultScope { nodes: vec![world.name(node)], ..FaultScope::default() }],
            storm_began: Duration::ZERO,
            random: 0,
            applied: None,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_names_are_of_one_site() {
        let name = |path| site_name(DiskOperation::Write, path);
        assert_eq!(name("db1/0a.wal"), "write */*.wal");
        assert_eq!(name("objects/tmp_obj_XyZabc"), "write objects/tmp_obj_*");
        assert_eq!(name("Données/COMMIT_EDITMSG"), "write Données/COMMIT_EDITMSG");
    }

    #[test]
    fn each_code_stands_for_one_fault() {
        assert!((1..50).all(|code| SiteFault::from_code(code).map(SiteFault::code) == Some(code)));
        assert_eq!(SiteFault::from_code(0), None);
        assert_eq!(SiteFault::from_code(8), Some(SiteFault::PowerLoss(Side::After, 1)));
    }
}
