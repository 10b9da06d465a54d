//! Mounts a container's image, volumes and bind mounts.

use std::net::Ipv4Addr;
use std::rc::Rc;

use super::disks::{self, VOLUMES, with_disk_of};
use super::image::Sources;
use super::mapping::{Mappings, Mirrors};
use super::mounts::SHARED_MEMORY;
use super::place::{Place, is_within, join, names, parent};
use super::{Files, inotify, locks, with_disk};
use crate::engine::containers::MountPoint;
use crate::engine::lifecycle::StopKind;
use crate::engine::with_world;
use crate::linux::kernel::failure::{Failure, Result, ensure, refuse};
use crate::linux::kernel::{Kernel, running_node};
use crate::model::container::{Container, Mount, REPORTS, Source, Storage};
use crate::model::disk::{Attributes, Calm, Copied};
use crate::{NodeId, world};

/// What the kernels of all containers share, so that it works across a shared volume.
#[derive(Default)]
struct Common {
    locks: Rc<locks::Locks>,
    watches: Rc<inotify::Watches>,
    mirrors: Rc<Mirrors>,
}

impl Kernel {
    pub(crate) fn of_container(container: &Rc<Container>) -> Kernel {
        // Each start has a new network namespace, in which no earlier connection holds a port.
        with_world(|world| world.close_streams(running_node(), StopKind::PowerLoss));
        let common = with_world(|world| {
            world.executables.containers.common.get_or_insert_with(|| Rc::new(Common::default())).clone()
        });
        let Common { locks, watches, mirrors } = common.downcast_ref().expect("only this function sets it");
        let mut files = Files {
            locks: locks.clone(),
            watches: watches.clone(),
            mappings: Mappings::sharing(mirrors.clone()),
            ..Files::default()
        };
        files.lower.sources = Some(Sources::new(container.clone()));
        Kernel { files: files.into(), ..Kernel::default() }
    }
}

/// Returns the node that holds a shared volume.
fn volume_node(name: &str) -> NodeId {
    let name = format!("volume {name}");
    with_world(|world| world.names.get(name.as_str()).copied()).unwrap_or_else(|| {
        // A reserved address, which no story gives to a node.
        let address = Ipv4Addr::from_bits(0xf000_0000 + with_world(|world| world.nodes.len() as u32));
        let node = world::add_node(&name, Some(address.into()), None);
        with_world(|world| {
            world.executables.containers.volumes.insert(node, None);
            world.add_file_system(node);
            world.with_disk(node, |disk, _, _| disk.number_inodes_from((node.index() as u64) << 32));
        });
        node
    })
}

/// Empties a tmpfs, except for what leads to another mount.
fn empty(directory: &str, container: &Container) -> Result<()> {
    with_disk(|disk| {
        for entry in disk.list(directory.as_ref()).unwrap_or_default() {
            let path = join(directory, &entry.name);
            if container.mounts.iter().any(|it| is_within(&it.target, &path)) {
                continue;
            }
            _ = if entry.is_dir {
                disk.remove_dir_all(path, &mut Calm)
            } else {
                disk.remove_file(path, &mut Calm)
            };
        }
    })
}

impl Files {
    pub(super) fn container(&self) -> Option<&Container> {
        self.lower.sources.as_ref().map(|it| &*it.container)
    }

    /// Returns the working directory.
    pub(super) fn mount_container(&self, sources: &Sources, cwd: &str) -> Result<Place> {
        let node = running_node();
        with_world(|world| world.executables.containers.mount_points.retain(|it| it.node != node));
        empty(SHARED_MEMORY, &sources.container)?;
        // It fails only for an image in which that is no directory.
        _ = self.provide_directory("/etc");
        let mut mounts = Vec::from_iter(&sources.container.mounts);
        mounts.sort_by_key(|mount| &mount.target);
        for mount in mounts {
            match self.add_mount(sources, mount) {
                Err(Failure::Errno(libc::ENOTDIR)) => {
                    return refuse(format!("cannot mount {}: it is below a file or a link", mount.target));
                }
                result => result?,
            }
        }
        Place::of_inode(self.provide_directory(cwd)?)
    }

    fn add_mount(&self, sources: &Sources, mount: &Mount) -> Result<()> {
        let Mount { target, source, storage, .. } = mount;
        let above = self.provide_directory(parent(target))?;
        if let Storage::Shared { name, subpath } = storage {
            return self.mount_volume(sources, target, source, volume_node(name), subpath);
        }
        if disks::of_inode(above).is_none() {
            return if *storage == Storage::Memory { empty(target, &sources.container) } else { Ok(()) };
        }
        // The node's disk has nothing below a shared volume, so this gets a disk of its own: a tmpfs a new one at each start.
        let name = with_world(|world| match &world.nodes[running_node().index()] {
            node if *storage == Storage::Memory => {
                format!("{target} of {}, start {}", node.name, node.starts)
            }
            node => format!("{target} of {}", node.name),
        });
        self.mount_volume(sources, target, source, volume_node(&name), "")
    }

    fn mount_volume(
        &self,
        sources: &Sources,
        target: &str,
        source: &Source,
        volume: NodeId,
        subpath: &str,
    ) -> Result<()> {
        let path = format!("{VOLUMES}{}", volume.index());
        sources.add_volume(&path, source);
        let number = disks::copy_of(&path)?.map_or_else(|| self.create_volume(volume, &path), Ok)?;
        let point =
            |path, number| MountPoint { node: running_node(), target: target.to_owned(), path, number };
        with_world(|world| world.executables.containers.mount_points.push(point(path.clone(), number)));
        // The part is looked up through the mount of the whole, which it then replaces.
        let part = format!("{target}{subpath}");
        let number = self.copy_up(&self.locate(&part)?).or_else(|_| self.provide_directory(&part))?;
        with_world(|world| {
            world.executables.containers.mount_points.pop();
            world.executables.containers.mount_points.push(point(path + subpath, number));
        });
        Ok(())
    }

    /// Creates the top of a shared volume on its disk.
    fn create_volume(&self, volume: NodeId, path: &str) -> Result<u64> {
        let status = self.lower.status(path).ok_or(Failure::Errno(libc::ENOENT))?;
        let above = disks::with(Some(volume), |disk| {
            names(VOLUMES)
                .fold(0, |above, name| disk.copy_up(above, name, Copied::Directory, Attributes::default()))
        })?;
        let what = if status.is_regular() { Copied::File { length: status.size } } else { Copied::Directory };
        let attributes = Attributes { is_metacopy: status.is_regular(), ..status.attributes };
        with_disk_of(above, |disk| disk.copy_up(above, &volume.index().to_string(), what, attributes))
    }

    /// Fails for a place on a read-only mount.
    pub(super) fn check_writable(&self, place: &Place) -> Result<()> {
        let is_read_only =
            self.container().and_then(|it| it.mount_of(&place.path)).is_some_and(|it| it.is_read_only);
        let is_exempt = || {
            place.status.attributes.seals.is_some()
                || [SHARED_MEMORY, parent(REPORTS)].iter().any(|top| is_within(&place.path, top))
        };
        ensure(!is_read_only || !place.is_in_overlay() || is_exempt(), libc::EROFS)
    }

    /// Returns the mounts that programs see as such, besides the root.
    pub(super) fn mounts(&self) -> impl Iterator<Item = &Mount> {
        self.container().into_iter().flat_map(|it| &it.mounts).filter(|it| it.storage != Storage::Root)
    }
}
