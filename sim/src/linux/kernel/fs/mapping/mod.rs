//! Files that are mapped into memory.
//!
//! A mapped file of a disk has a copy in a `memfd`, which Linux maps. Writes to the file are repeated there. Stores are found
//! by comparing, before the file is read or synced and when its process ends, and then dirty the disk's cache as writes do.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ffi::c_int;
use std::ops::Range;
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::fs::FileExt;
use std::rc::{Rc, Weak};

use super::FileId;
use super::disks::DiskFile;
use crate::NodeId;
use crate::engine::lifecycle::NodeStatus;
use crate::engine::with_world;
use crate::linux::kernel::failure::{Result, ensure};
use crate::linux::kernel::file::File;
use crate::linux::kernel::process::Process;
use crate::linux::kernel::{Kernel, on_node};
use crate::model::collect::CollectByInsert;
use crate::model::disk::Disk;

mod calls;
mod full_disk;
pub(super) mod origins;
mod write_back;

pub(crate) use calls::Mapping;

/// The unit in which changes are compared. The pages of every host are multiples of it.
const PAGE: u64 = 4096;
const ZEROS: [u8; PAGE as usize] = [0; PAGE as usize];

/// The ranges of memory in which files of disks are.
#[derive(Default)]
pub(super) struct Mappings {
    regions: RefCell<Vec<Region>>,
    shared: Rc<Mirrors>,
    /// The virtual time at which to look again for files that are due for write-back.
    next_scan: Cell<u64>,
}

/// The mapped files of shared volumes, of all nodes.
#[derive(Default)]
pub(super) struct Mirrors(RefCell<BTreeMap<FileId, Weak<Mirror>>>);

#[derive(Clone)]
struct Region {
    /// The linked process that has mapped it. Executables have an address space instead.
    pid: Option<libc::pid_t>,
    space: u64,
    is_shared: bool,
    /// Whether `mprotect` can let stores reach the file.
    may_write: bool,
    addresses: Range<u64>,
    /// Where its first byte is in the file.
    offset: u64,
    /// It stays open, with its locks.
    file: Rc<File>,
    mirror: Rc<Mirror>,
}

/// The copy of a mapped file.
struct Mirror {
    id: FileId,
    /// Keeps the file open.
    file: Rc<DiskFile>,
    memory: std::fs::File,
    /// The pages as the disk has seen them last. Missing ones are zeros.
    known: RefCell<BTreeMap<u64, Box<[u8]>>>,
    /// Whether stores can reach it.
    is_writable: Cell<bool>,
    /// The virtual time of the last periodic write-back, or of this mirror's creation before the
    /// first one.
    written_back_at: Cell<u64>,
    space: Cell<full_disk::Space>,
}

/// Calls `act` with the disk of a node, also when its process has just ended.
fn with_disk_of<R>(node: NodeId, act: impl FnOnce(&mut Disk) -> R) -> R {
    with_world(|world| world.with_disk(node, |disk, _, _| act(disk)))
}

/// Creates an anonymous in-memory file on the host.
pub(crate) fn memory_file() -> Result<std::fs::File> {
    // SAFETY: a valid name.
    let number = unsafe { libc::memfd_create(c"mapped file".as_ptr(), libc::MFD_CLOEXEC) };
    ensure(number >= 0, libc::ENOMEM)?;
    // SAFETY: just opened, and owned by nothing else.
    Ok(unsafe { std::fs::File::from_raw_fd(number) })
}

/// Returns a number that is equal for all real descriptors of a file. It differs from run to run.
pub(crate) fn memory_file_number(file: c_int) -> u64 {
    // SAFETY: the caller has the fd open, and it is not closed here.
    let file = std::mem::ManuallyDrop::new(unsafe { std::fs::File::from_raw_fd(file) });
    file.metadata().map_or(0, |it| {
        std::os::unix::fs::MetadataExt::ino(&it) ^ std::os::unix::fs::MetadataExt::dev(&it) << 40
    })
}

impl Region {
    /// Returns the position in the file of the nearest address of this region.
    fn offset_of(&self, address: u64) -> u64 {
        self.offset + (address.clamp(self.addresses.start, self.addresses.end) - self.addresses.start)
    }

    fn is_of(&self, process: &Process) -> bool {
        self.space == process.family.space.get() && self.pid.is_none_or(|pid| pid == process.pid)
    }

    fn overlaps(&self, process: &Process, range: &Range<u64>) -> bool {
        self.space == process.family.space.get()
            && self.addresses.start < range.end
            && range.start < self.addresses.end
    }
}

impl Mirror {
    fn new(id: FileId, file: Rc<DiskFile>) -> Result<Rc<Mirror>> {
        let memory = memory_file()?;
        let mirror = Mirror {
            id,
            file,
            memory,
            known: RefCell::default(),
            is_writable: false.into(),
            written_back_at: with_world(|world| world.now).into(),
            space: Cell::default(),
        };
        if mirror.is_on_filled_disk() {
            mirror.space.set(full_disk::Space::Watched);
        }
        mirror.refresh(0..u64::MAX);
        Ok(Rc::new(mirror))
    }

    /// Copies the length and a range of the file into memory.
    fn refresh(&self, range: Range<u64>) {
        let mut known = self.known.borrow_mut();
        with_disk_of(self.id.node, |disk| {
            let length = disk.inode(self.file.number).map_or(0, |inode| inode.length);
            self.memory.set_len(length).expect("a memfd has any length");
            known.split_off(&length.div_ceil(PAGE));
            known.entry(length / PAGE).and_modify(|page| page[(length % PAGE) as usize..].fill(0));
            let (mut at, end, mut page) = (range.start, range.end.min(length), ZEROS);
            while at < end {
                let within = (at % PAGE) as usize;
                let bytes = &mut page[..(end - at).min(PAGE - at % PAGE) as usize];
                disk.peek(self.file.number, at, bytes);
                // Leave holes as they are.
                if known.contains_key(&(at / PAGE)) || *bytes != ZEROS[..bytes.len()] {
                    known.entry(at / PAGE).or_insert_with(|| ZEROS.into())[within..][..bytes.len()]
                        .copy_from_slice(bytes);
                    self.memory.write_all_at(bytes, at).expect("the host has no memory for a mapped file");
                }
                at += bytes.len() as u64;
            }
        });
    }

    /// Hands the stores in a range to the disk.
    fn collect(&self, range: Range<u64>) {
        let (mut known, mut page, mut at) = (self.known.borrow_mut(), ZEROS, range.start / PAGE * PAGE);
        while self.is_writable.get() && at < range.end {
            // SAFETY: only returns a number: the next offset that is not in a hole.
            let Ok(data) =
                u64::try_from(unsafe { libc::lseek(self.memory.as_raw_fd(), at as i64, libc::SEEK_DATA) })
            else {
                break;
            };
            at = data / PAGE * PAGE;
            if at >= range.end {
                break;
            }
            let count = self.memory.read_at(&mut page, at).unwrap_or(0);
            let (now, before) =
                (&page[..count], known.get(&(at / PAGE)).map_or(&ZEROS[..count], |it| &it[..count]));
            if now != before {
                let differs = |index: &usize| now[*index] != before[*index];
                let (first, last) =
                    ((0..count).find(differs).unwrap_or(0), (0..count).rfind(differs).unwrap_or(0));
                let time = Some(on_node(self.id.node, super::now));
                let fits = with_disk_of(self.id.node, |disk| {
                    disk.attributes_mut(self.file.number)
                        .into_iter()
                        .for_each(|it| (it.modified, it.changed) = (time, time));
                    let (offset, stored) = (at + first as u64, &now[first..=last]);
                    if self.space.get() == full_disk::Space::Unwatched {
                        disk.poke_earlier(self.file.number, offset, stored);
                        return true;
                    }
                    disk.poke(self.file.number, offset, stored)
                });
                if !fits {
                    self.space.set(full_disk::Space::Exceeded);
                }
                known.entry(at / PAGE).or_insert_with(|| ZEROS.into())[..count].copy_from_slice(now);
            }
            at += PAGE;
        }
    }
}

impl super::Files {
    /// Returns the memfds of all mapped files.
    pub(in crate::linux::kernel) fn memory_files(&self) -> Vec<c_int> {
        self.mappings.mirrors(|_| true).iter().map(|mirror| mirror.memory.as_raw_fd()).collect()
    }
}

impl Kernel {
    pub(crate) fn collect_mapped_writes(&self, node: NodeId) {
        self.files.mappings.collect_all(node);
    }
}

impl Mappings {
    pub(super) fn sharing(shared: Rc<Mirrors>) -> Mappings {
        Mappings { shared, ..Mappings::default() }
    }

    fn new_mirror(&self, id: FileId, file: Rc<DiskFile>) -> Result<Rc<Mirror>> {
        let mirror = Mirror::new(id, file)?;
        if super::is_on_shared_volume(mirror.file.number) {
            self.shared.0.borrow_mut().insert(id, Rc::downgrade(&mirror));
        }
        Ok(mirror)
    }

    fn mirror(&self, id: FileId) -> Option<Rc<Mirror>> {
        let own = self
            .regions
            .borrow()
            .iter()
            .find(|region| region.mirror.id == id)
            .map(|region| region.mirror.clone());
        own.or_else(|| self.shared.0.borrow().get(&id)?.upgrade())
    }

    pub(super) fn has(&self, id: FileId) -> bool {
        self.mirror(id).is_some()
    }

    /// Returns whether a mapping can change a file.
    pub(super) fn is_writable(&self, id: FileId) -> bool {
        self.regions.borrow().iter().any(|region| region.mirror.id == id && region.may_write)
    }

    /// Returns the files of some regions, each once.
    fn mirrors(&self, matches: impl Fn(&Region) -> bool) -> Vec<Rc<Mirror>> {
        let regions = self.regions.borrow();
        let by_id: BTreeMap<_, _> = regions
            .iter()
            .filter(|it| matches(it))
            .map(|it| (it.mirror.id, it.mirror.clone()))
            .collect_by_insert();
        by_id.into_values().collect()
    }

    /// Shows the mappings of a file, if it has any, what was written to a range.
    pub(super) fn refresh(&self, id: FileId, range: Range<u64>) {
        self.mirror(id).inspect(|mirror| mirror.refresh(range));
    }

    /// Shows the disk what was stored to a range of a file, if it has mappings.
    pub(super) fn collect(&self, id: FileId, range: Range<u64>) {
        self.mirror(id).inspect(|mirror| mirror.collect(range));
    }

    pub(super) fn collect_all(&self, node: NodeId) {
        self.mirrors(|region| region.file.node == node).iter().for_each(|mirror| mirror.collect(0..u64::MAX));
    }

    pub(super) fn end_process(&self, process: &Process) {
        for mirror in self.mirrors(|region| region.is_of(process)) {
            // A process that ends during its own turn comes here after its disk has crashed, or has lost its cache.
            let is_open = |disk: &mut Disk| disk.number_of_open(mirror.file.handle).is_ok();
            let has_cache = with_world(|world| world.nodes[process.node.index()].life) == NodeStatus::Down;
            if has_cache || with_disk_of(mirror.id.node, is_open) {
                mirror.write_back_if_due();
                mirror.collect(0..u64::MAX);
            }
        }
        let ended: Vec<Region> =
            self.regions.borrow_mut().extract_if(.., |region| region.is_of(process)).collect();
        drop(ended);
    }

    pub(super) fn copy(&self, from: u64, space: u64) {
        let regions = self.regions.borrow().clone().into_iter().filter(|region| region.space == from);
        self.regions.borrow_mut().extend(regions.map(|region| Region { space, ..region }));
    }

    /// Forgets a range of memory.
    fn remove(&self, process: &Process, range: &Range<u64>) {
        let cut: Vec<Region> =
            self.regions.borrow_mut().extract_if(.., |region| region.overlaps(process, range)).collect();
        for region in cut {
            region.mirror.collect(0..u64::MAX);
            let sides = [region.addresses.start..range.start, range.end..region.addresses.end];
            let left = sides.into_iter().filter(|side| !side.is_empty());
            self.regions.borrow_mut().extend(left.map(|addresses| Region {
                offset: region.offset_of(addresses.start),
                addresses,
                ..region.clone()
            }));
        }
    }
}
