//! Faults that a test aims at a disk: damaged files, and the moment of a sync.

use std::io;
use std::path::{Path, PathBuf};

use futures::FutureExt;
use futures::channel::oneshot;

use super::World;
use crate::engine::containers::MountPoint;
use crate::engine::lifecycle::{self, StopKind};
use crate::engine::{with_shared_world, with_world};
use crate::model::disk::{Calm, Disk, FileSystem, OpenOptions, PowerLoss, Request, Volume};
use crate::model::random::{mix, scale};
use crate::{NodeId, Seed};

/// A way in which a file on a disk is damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Damage {
    /// One bit flips.
    BitRot,
    /// The file loses its end.
    Truncation,
}

/// A file with the number of its bytes that are not zero.
struct Used {
    path: PathBuf,
    bytes: u64,
}

impl World {
    /// Sets the file system model for all executables and linked processes, including those added
    /// later. To set it for a single node of any kind, use [`Disk::set_file_system`].
    ///
    /// With the default, [`FileSystem::Ext4`], a failed directory sync makes the disk read-only until the fault is removed
    /// or the node restarts.
    pub fn set_file_system(self, model: FileSystem) {
        with_shared_world(|world| world.set_file_system(model));
    }

    /// Like [`sync_disk`](World::sync_disk), but also syncs the shared volumes that the node
    /// mounts.
    #[doc(hidden)]
    pub fn sync_container(self, node: NodeId) -> io::Result<()> {
        let volumes: Vec<NodeId> = with_world(|world| {
            let mounts = world.executables.containers.mount_points.iter();
            mounts.filter(|it| it.node == node).map(MountPoint::volume).collect()
        });
        volumes.into_iter().chain([node]).try_for_each(|disk| self.sync_disk(disk))
    }

    /// Like [`power_off`](World::power_off), but `how` says what is lost. Each `salt` gives other random decisions from
    /// here on, and so another of the states that the disk may be left in.
    #[doc(hidden)]
    pub fn power_off_losing(self, node: NodeId, how: PowerLoss, salt: u64) {
        with_world(|world| world.chance.reseed(Seed(salt)));
        lifecycle::stop_losing(node, StopKind::PowerLoss, how);
    }

    /// Completes when a node next begins a sync. A power loss then falls between a write and its sync.
    pub fn next_sync(self, node: NodeId) -> impl Future<Output = ()> {
        let (watcher, begun) = oneshot::channel();
        with_shared_world(|world| world.nodes[node.index()].sync_watchers.push(watcher));
        begun.map(drop)
    }

    /// Returns the path that a node has just synced. Call it from the callback of [`set_crash_points`](World::set_crash_points).
    ///
    /// Paths are only recorded while a callback is installed, so this is `None` for a sync that started earlier.
    pub fn synced_path(self, node: NodeId) -> Option<PathBuf> {
        with_world(|world| world.nodes[node.index()].synced_path.clone())
    }

    /// Makes all that was written to the disk of a node durable, at once.
    ///
    /// # Errors
    /// If a fault of the disk fails every sync.
    pub fn sync_disk(self, node: NodeId) -> io::Result<()> {
        let now = with_world(|world| world.now);
        self.disk(node, |disk| {
            let ticket = disk.submit(Request::SyncEverything, now, &mut Calm);
            disk.finish(ticket, &mut Calm).map(drop)
        })
    }

    /// Damages one of the files for which `is_data` is true, durably, and returns its path. The node should be down.
    ///
    /// `random` chooses the file, a large one more likely, and a byte that is not zero: preallocated space has no data.
    /// Does nothing if the disk is [protected](Disk::protect) or has no such byte.
    pub fn damage_file(
        self,
        node: NodeId,
        damage: Damage,
        random: u64,
        is_data: &dyn Fn(&Path) -> bool,
    ) -> Option<PathBuf> {
        let (path, offset) = self.disk(node, |disk| {
            let mut files = Vec::new();
            if !disk.is_protected() {
                list(disk, Path::new("/"), is_data, &mut files);
            }
            let mut position = scale(random, files.iter().map(|file| file.bytes.isqrt()).sum());
            let is_chosen =
                |file: &Used| position.checked_sub(file.bytes.isqrt()).map(|rest| position = rest).is_none();
            let Used { path, bytes } = files.into_iter().find(is_chosen)?;
            let used = (0..).zip(disk.content(&path).ok()?).filter(|(_, byte)| *byte != 0);
            let (offset, byte) = { used }.nth(scale(mix(random), bytes) as usize)?;
            let file = disk.open(&path, OpenOptions::new().write(true), &mut Calm).ok()?;
            let changed = match damage {
                Damage::BitRot => disk.write_all_at(file, &[byte ^ 1 << (random % 8)], offset, &mut Calm),
                Damage::Truncation => disk.set_len(file, offset, &mut Calm),
            };
            // If a fault fails the sync, the damage is still in the page cache.
            _ = disk.sync_file(file, &mut Calm);
            disk.close(file);
            changed.ok().map(|()| (path, offset))
        })?;
        let (kind, what) = match damage {
            Damage::BitRot => ("flipped bit", "has a flipped bit at byte"),
            Damage::Truncation => ("truncated file", "is truncated at byte"),
        };
        self.activity(|activity| activity.add_fault(kind));
        with_world(|world| world.nodes[node.index()].observed.was_damaged = true);
        self.note_on(node, &format!("fault: {} {what} {offset}", path.display()));
        Some(path)
    }

    /// Returns whether the disk of a node has a file for which `is_data` holds.
    #[doc(hidden)]
    pub fn has_data(self, node: NodeId, is_data: &dyn Fn(&Path) -> bool) -> bool {
        let mut files = Vec::new();
        self.disk(node, |disk| list(disk, Path::new("/"), is_data, &mut files));
        !files.is_empty()
    }
}

/// Adds the files below a directory, except those in memory.
fn list(disk: &mut Disk, directory: &Path, is_data: &dyn Fn(&Path) -> bool, files: &mut Vec<Used>) {
    for entry in disk.read_dir(directory, &mut Calm).unwrap_or_default() {
        let path = directory.join(entry.name);
        let inode = disk.number(&path).ok().and_then(|number| disk.inode(number));
        if inode.is_some_and(|it| it.attributes.volume == Volume::Memory) {
            continue;
        }
        if entry.is_dir {
            list(disk, &path, is_data, files);
        } else if is_data(&path)
            && let Ok(content) = disk.content(&path)
        {
            files.push(Used { path, bytes: content.iter().filter(|byte| **byte != 0).count() as u64 });
        }
    }
}
