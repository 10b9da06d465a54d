//! Decides which host files the code in a simulated world may change.
//!
//! Nodes have simulated disks, so they may not change any host file. Test code does use host files.
//! But if it drops a node's value, such as a temporary directory, the destructor would act on the
//! host instead of the node's disk. So once a node exists, the test has full access only to files
//! that it created in this world.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::{CONTEXT, WorldState};
use crate::guard::changes::{Change, Permission, RealFile};
use crate::guard::{self, Owner};
use crate::model::disk::Disk;

/// Tracks the host files that were created in this world, which the test may change freely.
pub(crate) struct RealFiles {
    /// The files and folders that the code of this world has created.
    created: BTreeSet<PathBuf>,
    /// Whether the test has been told why a change was denied.
    has_explained: bool,
}

impl RealFiles {
    pub(crate) const fn new() -> RealFiles {
        RealFiles { created: BTreeSet::new(), has_explained: false }
    }
}

/// Decides whether the running code may change a file. Returns `None` if no world runs.
pub(crate) fn permission(change: Change, file: &dyn Fn() -> RealFile) -> Option<Permission> {
    let is_guarded = guard::is_guarded();
    let in_world = CONTEXT.if_used(|context| {
        let world = &mut *context.world.try_borrow_mut().ok().filter(|_| context.running.get())?;
        let is_test = guard::dropped().unwrap_or(Owner::of(context.node.get())) == Owner::Test;
        let is_dead = !is_test && (guard::dropped().is_some() || context.fenced.get());
        if is_guarded && !is_test {
            return Some(match context.host.get() {
                _ if is_dead => Permission::Denied,
                Some(_) => Permission::RefusedOnThreads,
                None => Permission::Refused,
            });
        }
        let file = file();
        if file.path.ancestors().any(|above| world.real_files.created.contains(above)) {
            return Some(Permission::Granted);
        }
        if is_dead {
            return Some(Permission::Denied);
        }
        let found = std::fs::symlink_metadata(&file.path).ok();
        if is_guarded && may_be_meant_for_a_node(world, change, &file, found.as_ref()) {
            explain(&mut world.real_files, &file.path);
            return Some(Permission::Denied);
        }
        if found.is_none() && change != Change::Remove {
            world.real_files.created.insert(file.path);
        }
        Some(Permission::Granted)
    });
    in_world.flatten()
}

/// Returns whether a change to a host file might be meant for a simulated disk, because test code
/// is running the destructor of a node's value. `found` is the host file's metadata, if it exists.
fn may_be_meant_for_a_node(
    world: &WorldState,
    change: Change,
    file: &RealFile,
    found: Option<&std::fs::Metadata>,
) -> bool {
    let on_a_disk = |is_there: fn(&Disk, &Path) -> bool| {
        let mut disks = world.nodes.iter().skip(1).filter_map(|node| node.disk.as_deref());
        disks.any(|disk| is_there(disk, &file.path) || is_there(disk, &file.on_disk))
    };
    let exists = |disk: &Disk, path: &Path| disk.metadata(path).is_ok();
    match change {
        // A node need not have the file any more, for example after a power loss.
        Change::Remove => found.is_some() && world.nodes.len() > 1,
        Change::Add => found.is_none_or(|found| !found.is_dir()) && on_a_disk(exists),
        Change::Write => on_a_disk(exists) || (found.is_some() && on_a_disk(is_in_innermost_folder)),
    }
}

/// Returns whether a path is in a folder that a node uses. It has those above only to reach them.
fn is_in_innermost_folder(disk: &Disk, path: &Path) -> bool {
    let is_common = |folder: &Path| ["", ".", "/", "/tmp"].iter().any(|common| folder == Path::new(common));
    let entries = path.parent().filter(|folder| !is_common(folder)).and_then(|folder| disk.list(folder).ok());
    entries.is_some_and(|entries| entries.iter().all(|entry| !entry.is_dir))
}

fn explain(files: &mut RealFiles, path: &Path) {
    if !std::mem::replace(&mut files.has_explained, true) {
        eprintln!(
            "stormglass: the test may not change {}: the call may come from the destructor of a node's value. If the test \
             means the host's file, change it outside of the world or in `guard::suspend`",
            path.display()
        );
    }
}
