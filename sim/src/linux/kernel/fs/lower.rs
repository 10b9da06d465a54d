//! Provides the read-only layer under a node's disk: the host files that the node can see, and the
//! generated files in [`etc`].
//!
//! Inode numbers and owners are the same on every machine, and so are the times of installed files.

use std::cell::{Cell, RefCell};

use rustc_hash::FxHashMap;

use super::etc::{self, Setting};
use super::host::{self, Metadata};
use super::image::Sources;
use super::mounts::Mount;
use super::place::{is_within, parent};
use super::status::{Status, ino_of_path};
use crate::engine::with_world;
use crate::linux::kernel::failure::Result;
use crate::linux::quirks::python;
use crate::model::disk::{Attributes, Timestamp};

/// The directories of the host that each node sees.
const SYSTEM: [&str; 7] = ["/etc", "/usr", "/lib", "/lib64", "/bin", "/sbin", "/nix/store"];

#[derive(Default)]
pub(super) struct Lower {
    /// A container's image and mounts, which replace the host's files. `None` for other nodes.
    pub(super) sources: Option<Sources>,
    /// What the test has named: the working directory and readable paths. It belongs to the node's user.
    pub(super) given: RefCell<Vec<String>>,
    /// The installation of the node's program.
    pub(super) installed: RefCell<Vec<String>>,
    /// A directory that the node does not see. Its parent has a fixed time, so that its creation does not show either.
    pub(super) hidden: RefCell<Option<String>>,
    /// The user of an executable's node.
    pub(super) user: Cell<Option<u32>>,
    /// What is known about installed files. The test may change the others while the node runs.
    known: RefCell<FxHashMap<String, Option<Metadata>>>,
}

/// The content of an open file.
pub(super) enum Content {
    Host(host::File),
    Bytes(Vec<u8>),
}

/// Why a node sees a path.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Region {
    Given,
    Installed,
    /// It leads to one of the others.
    Ancestor,
}

/// Returns whether a path is in a system directory.
pub(crate) fn is_system(path: &str) -> bool {
    SYSTEM.iter().any(|directory| is_within(path, directory))
}

/// Converts a host file's timestamp to the timestamp shown in a world with this epoch. Without a
/// host timestamp, returns the fixed time used for installed files.
///
/// The world's clock may be years behind the host's, so timestamps are shifted back by a fixed
/// offset. That keeps their order, on which `make` relies. Those that would fall before 1980, which
/// ZIP cannot represent, are scaled into a short range instead.
pub(super) fn shown_time(real: Option<Timestamp>, epoch: Timestamp) -> Timestamp {
    const DAY: i128 = 86_400 * 1_000_000_000;
    const YEAR_1980: i128 = 3653 * DAY;
    const YEAR_2048: i128 = 28_489 * DAY;
    let oldest = YEAR_1980.min(epoch.as_nanos() - 60 * DAY);
    Timestamp::from_nanos(real.map_or(oldest, |real| {
        let moved = real.as_nanos() - (YEAR_2048 - epoch.as_nanos()).max(0);
        moved.max(oldest + DAY + real.as_nanos() / 1000)
    }))
}

impl Lower {
    fn region(&self, path: &str) -> Option<Region> {
        let (given, installed) = (self.given.borrow(), self.installed.borrow());
        if given.iter().any(|top| is_within(path, top) && !SYSTEM.contains(&top.as_str())) {
            return Some(Region::Given);
        }
        let tops = || SYSTEM.into_iter().chain(installed.iter().chain(&*given).map(String::as_str));
        if tops().any(|top| is_within(path, top)) {
            return Some(Region::Installed);
        }
        tops().any(|top| is_within(top, path)).then_some(Region::Ancestor)
    }

    fn setting(&self, path: &str) -> Option<Setting> {
        etc::setting(path.strip_prefix("/etc/")?, self.user.get())
    }

    fn metadata(&self, path: &str, region: Region) -> Option<Metadata> {
        if region == Region::Given {
            return host::metadata(path);
        }
        let known = self.known.borrow().get(path).copied();
        known.unwrap_or_else(|| {
            *self.known.borrow_mut().entry(path.to_owned()).or_insert(host::metadata(path))
        })
    }

    pub(super) fn status(&self, path: &str) -> Option<Status> {
        if let Some(sources) = &self.sources {
            return sources.status(path);
        }
        self.status_in(path, self.region(path)?)
    }

    fn status_in(&self, path: &str, region: Region) -> Option<Status> {
        let hidden = self.hidden.borrow();
        if hidden.as_deref() == Some(path) {
            return None;
        }
        let own =
            |mode, text: &str| Metadata { mode, size: text.len() as u64, modified: Timestamp::default() };
        let Metadata { mut mode, size, modified } = match self.setting(path) {
            Some(Setting::Text(text)) => own(libc::S_IFREG | 0o644, &text),
            Some(Setting::Link(target)) => own(libc::S_IFLNK | 0o777, target),
            Some(Setting::Missing) => return None,
            None => self.metadata(path, region)?,
        };
        if region == Region::Ancestor && mode & libc::S_IFMT == libc::S_IFDIR {
            mode = libc::S_IFDIR | 0o755;
        }
        let is_given = region == Region::Given;
        let has_own_time = is_given && hidden.as_deref().map(parent) != Some(path);
        let time = Some(shown_time(has_own_time.then_some(modified), with_world(|world| world.epoch).into()));
        let uid = self.user.get().filter(|_| is_given).unwrap_or(0);
        let mut status = Status { size, ..Status::new(Mount::Root, ino_of_path(path), mode) };
        status.attributes = Attributes {
            uid,
            gid: uid,
            is_owned: false,
            accessed: time,
            modified: time,
            changed: time,
            created: time,
            ..status.attributes
        };
        Some(status)
    }

    /// Describes a shared library or the test's program, wherever it is.
    pub(super) fn status_of_program(&self, path: &str) -> Option<Status> {
        self.status_in(path, Region::Installed).filter(Status::is_regular)
    }

    /// Returns the names that a directory may have. Those without a [`status`](Lower::status) do not exist.
    pub(super) fn names(&self, directory: &str) -> Vec<String> {
        let directory = if directory.is_empty() { "/" } else { directory };
        if let Some(sources) = &self.sources {
            return sources.names(directory);
        }
        let mut names = match self.region(directory) {
            Some(Region::Given | Region::Installed) => host::names(directory),
            Some(Region::Ancestor) => {
                let (given, installed) = (self.given.borrow(), self.installed.borrow());
                let tops = SYSTEM.into_iter().chain(installed.iter().chain(&*given).map(String::as_str));
                let below = tops.filter(|top| is_within(top, directory)).map(|top| &top[directory.len()..]);
                below
                    .filter_map(|rest| rest.split('/').find(|name| !name.is_empty()))
                    .map(str::to_owned)
                    .collect()
            }
            None => Vec::new(),
        };
        if directory == "/etc" {
            names.extend(etc::NAMES.map(str::to_owned));
        }
        names
    }

    pub(super) fn read_link(&self, path: &str) -> Result<String> {
        if let Some(sources) = &self.sources {
            return sources.read_link(path);
        }
        match self.setting(path) {
            Some(Setting::Link(target)) => Ok(target.to_owned()),
            _ => host::read_link(path),
        }
    }

    pub(super) fn open(&self, path: &str) -> Result<Content> {
        if let Some(sources) = &self.sources {
            return sources.open(path);
        }
        self.own_content(path)
            .map_or_else(|| host::File::open(path).map(Content::Host), |it| Ok(Content::Bytes(it)))
    }

    pub(super) fn read(&self, path: &str) -> Result<Vec<u8>> {
        if let Some(sources) = &self.sources {
            return sources.read(path);
        }
        self.own_content(path).map_or_else(|| host::read(path), Ok)
    }

    /// Returns the content of a file that differs from the machine's.
    fn own_content(&self, path: &str) -> Option<Vec<u8>> {
        match self.setting(path) {
            Some(Setting::Text(text)) => Some(text.into()),
            _ => self.python_bytecode(path),
        }
    }

    /// Returns the contents of a `.pyc` file in Python's library, patched to record the
    /// modification time that the node sees for its source file.
    fn python_bytecode(&self, path: &str) -> Option<Vec<u8>> {
        let source = python::source_of_cache(path)?;
        let on_host = self.metadata(&source, self.region(&source)?)?.modified;
        python::redate_cache(host::read(path).ok()?, on_host, self.status(&source)?.attributes.modified?)
    }
}

/// Returns what is left of some bytes from an offset on, at most `limit`.
pub(super) fn part(bytes: &[u8], offset: u64, limit: usize) -> Vec<u8> {
    let rest = bytes.get(offset as usize..).unwrap_or_default();
    rest[..limit.min(rest.len())].to_vec()
}

impl Content {
    pub(super) fn read_at(&self, offset: u64, limit: usize) -> Result<Vec<u8>> {
        match self {
            Content::Bytes(bytes) => Ok(part(bytes, offset, limit)),
            Content::Host(file) => {
                let mut bytes = vec![0; limit];
                let count = file.read_at(&mut bytes, offset)?;
                bytes.truncate(count);
                Ok(bytes)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_keep_their_order_and_lie_before_the_epoch() {
        let at = |seconds| Timestamp { seconds, nanos: 0 };
        for epoch in [0, 946_684_800, 1_577_836_800, 1_800_000_000, 4_000_000_000].map(at) {
            let real = (0..2_400).flat_map(|step| [step * 1_000_000, step * 1_000_000 + 1]).map(at).map(Some);
            let shown = [None].into_iter().chain(real).map(|real| shown_time(real, epoch));
            assert!(shown.chain([epoch]).is_sorted_by(|earlier, later| earlier < later), "{epoch:?}");
        }
    }
}
