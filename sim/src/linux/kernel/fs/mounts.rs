//! The file systems of a node.

use std::fmt::Write;

use super::place::Place;
use super::status::BLOCK;
use super::{Files, disks};
use crate::linux::kernel::abi::{Ptr, c_struct, zeroed};
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::failure::Result;
use crate::model::container::Storage;

/// The free space of a disk without a capacity.
const TERABYTE: u64 = 1 << 40;

/// A program that sees less free space than this has met a full disk.
const LOW_SPACE: u64 = 1 << 20;

pub(super) const SHARED_MEMORY: &str = "/dev/shm";

/// A file system. Its number is that of its mount, and the minor number of its device.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Mount {
    #[default]
    Root = 1,
    /// A working directory that only the node has. Some servers refuse to keep data on the device of the root.
    Data,
    SharedMemory,
    Proc,
    Sys,
    Dev,
    Terminals,
    Pipes,
    Sockets,
    Anonymous,
}

c_struct! {
    pub(in crate::linux::kernel) struct Statfs {
        magic: u64,
        block_size: u64,
        blocks: u64,
        free_blocks: u64,
        available_blocks: u64,
        inodes: u64,
        free_inodes: u64,
        id: u64,
        max_name: u64,
        fragment_size: u64,
        flags: u64,
        spare: [u64; 4],
    }
}

impl Mount {
    /// Returns the name and the magic number of its type.
    fn kind(self) -> (&'static str, u64) {
        match self {
            Mount::Root | Mount::Data => ("ext4", 0xef53),
            Mount::SharedMemory | Mount::Dev => ("tmpfs", 0x0102_1994),
            Mount::Proc => ("proc", 0x9fa0),
            Mount::Sys => ("sysfs", 0x6265_6572),
            Mount::Terminals => ("devpts", 0x1cd1),
            Mount::Pipes => ("pipefs", 0x5049_5045),
            Mount::Sockets => ("sockfs", 0x534f_434b),
            Mount::Anonymous => ("anon_inodefs", 0x0904_1934),
        }
    }

    /// Returns the mount that stands for all between which files can be moved and linked.
    pub(super) fn storage(self) -> Mount {
        if self == Mount::Data { Mount::Root } else { self }
    }
}

impl Files {
    /// Returns `/proc/mounts`, or with details `/proc/PID/mountinfo`.
    pub(super) fn mount_table(&self, has_details: bool) -> String {
        let fixed = [
            (Mount::Root, "/"),
            (Mount::Proc, "/proc"),
            (Mount::Sys, "/sys"),
            (Mount::Dev, "/dev"),
            (Mount::Terminals, "/dev/pts"),
            (Mount::SharedMemory, SHARED_MEMORY),
        ];
        let own = self.mounts().map(|it| {
            (if it.storage == Storage::Memory { Mount::SharedMemory } else { Mount::Data }, &*it.target)
        });
        let mut text = String::new();
        for (mount, path) in fixed
            .into_iter()
            .chain(own)
            .chain(self.data_directory.borrow().as_deref().map(|it| (Mount::Data, it)))
        {
            let (id, kind) = (mount as u32, mount.kind().0);
            let path = path
                .replace('\\', "\\134")
                .replace(' ', "\\040")
                .replace('\t', "\\011")
                .replace('\n', "\\012");
            let source = match mount {
                Mount::Root => "/dev/root",
                Mount::Data => "/dev/data",
                _ => kind,
            };
            _ = match has_details {
                true => writeln!(text, "{id} 1 0:{id} / {path} rw,nosuid,noatime - {kind} {source} rw"),
                false => writeln!(text, "{source} {path} {kind} rw,nosuid,noatime 0 0"),
            };
        }
        text
    }
}

impl Caller<'_> {
    pub(in crate::linux::kernel) fn statfs(&self, place: &Place, out: Ptr<Statfs>) -> Result {
        const FLAGS_ARE_VALID: u64 = 0x20;
        let mount = place.status.mount;
        let mut found = Statfs {
            magic: mount.kind().1,
            block_size: BLOCK,
            id: mount as u64,
            max_name: 255,
            fragment_size: BLOCK,
            flags: FLAGS_ARE_VALID | libc::ST_NOATIME | libc::ST_NOSUID,
            ..zeroed()
        };
        if place.is_in_overlay() {
            let is_low = disks::with(place.status.disk, |disk| {
                let is_on_disk = mount != Mount::SharedMemory;
                let limit = disk.free_bytes().filter(|_| is_on_disk);
                let used = if is_on_disk { disk.occupied_bytes() } else { 0 };
                let free = limit.unwrap_or(TERABYTE.saturating_sub(used).max(TERABYTE / 2));
                // Another program has taken the missing blocks of a full disk, which keeps its size.
                let least = if disk.config().capacity.is_some() { 0 } else { TERABYTE };
                found.blocks = used.saturating_add(free).max(least) / BLOCK;
                found.free_blocks = free / BLOCK;
                found.available_blocks = free / BLOCK;
                found.inodes = TERABYTE / BLOCK;
                found.free_inodes = found.inodes - disk.inode_count();
                is_on_disk && (disk.is_filled() || free < LOW_SPACE)
            })?;
            // A server may stop when it sees that space is low, before any of its calls has failed.
            if is_low {
                disks::note_disk_fault();
            }
        }
        self.memory.put(out, &found).map(|()| 0)
    }
}
