//! Provides the read-only layer under a container's disk. It exposes the image and the other
//! mounts, and no other host files.

use std::cell::RefCell;
use std::rc::Rc;

use super::etc::{self, Setting};
use super::lower::{self, shown_time};
use super::mounts::Mount as FileSystem;
use super::place::parent;
use super::status::{Status, ino_of_path};
use super::{disks, host};
use crate::engine::with_world;
use crate::linux::kernel::failure::{Failure, Result, refuse};
use crate::linux::kernel::running_node;
use crate::model::container::{Container, Content, Mount, Source, Storage, below};
use crate::model::disk::{Attributes, Timestamp, Volume};

/// The files of `/etc` that a container engine provides.
const SETTINGS: [&str; 4] = ["hostname", "hosts", "mtab", "resolv.conf"];

pub(super) struct Sources {
    pub(super) container: Rc<Container>,
    /// The shared volumes, at their paths in the lower layer.
    volumes: RefCell<Vec<Mount>>,
}

impl Sources {
    pub(super) fn new(container: Rc<Container>) -> Sources {
        Sources { container, volumes: RefCell::default() }
    }

    pub(super) fn add_volume(&self, path: &str, source: &Source) {
        let mount = Mount {
            target: path.to_owned(),
            source: source.clone(),
            storage: Storage::Volume,
            is_read_only: false,
        };
        self.volumes.borrow_mut().push(mount);
    }

    /// Calls `act` with the mount that has a path, and with the rest of the path.
    fn with_mount<R>(&self, path: &str, act: impl FnOnce(&Mount, &str) -> Option<R>) -> Option<R> {
        let volumes = self.volumes.borrow();
        let mount = match below(path, "/dev") {
            Some(_) => volumes.iter().find(|it| below(path, &it.target).is_some())?,
            None => self.container.mount_of(path)?,
        };
        act(mount, below(path, &mount.target)?)
    }

    fn setting(&self, path: &str) -> Option<Setting> {
        let name = path.strip_prefix("/etc/").filter(|name| SETTINGS.contains(name))?;
        let mut setting =
            etc::setting(name, None).filter(|_| self.container.mounts.iter().all(|it| it.target != path))?;
        if let ("hosts", Setting::Text(text)) = (name, &mut setting) {
            if let Some(domain) = &self.container.domain_name {
                with_world(|world| {
                    let (ip, host) =
                        (world.nodes[running_node().index()].ip, world.host_name(running_node()));
                    *text =
                        text.replace(&format!("{ip} {host}\n"), &format!("{ip} {host}.{domain} {host}\n"));
                });
            }
            self.container
                .extra_hosts
                .iter()
                .for_each(|(name, ip)| text.insert_str(0, &format!("{ip} {name}\n")));
        }
        Some(setting)
    }

    pub(super) fn status(&self, path: &str) -> Option<Status> {
        let new = |mode, size| Status {
            size,
            disk: disks::of_origin(path),
            ..Status::new(FileSystem::Root, ino_of_path(path), mode)
        };
        match self.setting(path) {
            Some(Setting::Text(text)) => return Some(new(libc::S_IFREG | 0o644, text.len() as u64)),
            Some(Setting::Link(target)) => return Some(new(libc::S_IFLNK | 0o777, target.len() as u64)),
            _ => {}
        }
        self.with_mount(path, |mount, rest| {
            let (mut status, time) = match &mount.source {
                Source::Empty if !rest.is_empty() => return None,
                Source::Empty => (
                    new(libc::S_IFDIR | if mount.storage == Storage::Memory { 0o1777 } else { 0o755 }, 0),
                    None,
                ),
                Source::Machine(top) => {
                    let (real, hidden) = ([top, rest].concat(), &self.container.hidden);
                    if hidden.contains(&real) {
                        return None;
                    }
                    let found = host::metadata(&real)?;
                    // The time of a directory would tell when a hidden entry has appeared.
                    let modified = hidden.iter().all(|it| parent(it) != real).then_some(found.modified);
                    let time = shown_time(modified, with_world(|world| world.epoch).into());
                    (new(found.mode, found.size), Some(time))
                }
                Source::Image(tree) => {
                    let entry = tree.get(rest)?;
                    let mut status = match &entry.content {
                        Content::Directory(_) => new(libc::S_IFDIR | entry.mode, 0),
                        Content::Symlink(target) => new(libc::S_IFLNK | 0o777, target.len() as u64),
                        Content::File { size, .. } => new(libc::S_IFREG | entry.mode, *size),
                    };
                    (status.attributes.uid, status.attributes.gid) = (entry.uid, entry.gid);
                    (status, Some(Timestamp { seconds: entry.modified, nanos: 0 }))
                }
            };
            (status.mount, status.attributes.volume) = match mount.storage {
                Storage::Root => (FileSystem::Root, Volume::Root),
                Storage::Memory => (FileSystem::SharedMemory, Volume::Memory),
                _ => (FileSystem::Data, Volume::Data),
            };
            // Only files from the image keep their owner. Host user ids mean nothing in a
            // container.
            let is_owned = matches!(mount.source, Source::Image(_));
            status.attributes = Attributes {
                is_owned,
                accessed: time,
                modified: time,
                changed: time,
                created: time,
                ..status.attributes
            };
            Some(status)
        })
    }

    pub(super) fn names(&self, directory: &str) -> Vec<String> {
        let own = self.with_mount(directory, |mount, rest| match &mount.source {
            Source::Empty => None,
            Source::Machine(top) => Some(host::names(&[top, rest].concat())),
            Source::Image(tree) => match &tree.get(rest)?.content {
                Content::Directory(entries) => Some(entries.keys().cloned().collect()),
                _ => None,
            },
        });
        let settings = SETTINGS.into_iter().filter(|_| directory == "/etc").map(str::to_owned);
        own.into_iter().flatten().chain(settings).collect()
    }

    pub(super) fn read_link(&self, path: &str) -> Result<String> {
        if let Some(Setting::Link(target)) = self.setting(path) {
            return Ok(target.to_owned());
        }
        self.with_mount(path, |mount, rest| match &mount.source {
            Source::Empty => None,
            Source::Machine(top) => host::read_link(&[top, rest].concat()).ok(),
            Source::Image(tree) => match &tree.get(rest)?.content {
                Content::Symlink(target) => Some(target.clone()),
                _ => None,
            },
        })
        .ok_or(Failure::Errno(libc::ENOENT))
    }

    pub(super) fn open(&self, path: &str) -> Result<lower::Content> {
        match self.setting(path) {
            Some(Setting::Text(text)) => Ok(lower::Content::Bytes(text.into())),
            _ => host::File::open(&self.stored(path)?).map(lower::Content::Host),
        }
    }

    pub(super) fn read(&self, path: &str) -> Result<Vec<u8>> {
        match self.setting(path) {
            Some(Setting::Text(text)) => Ok(text.into()),
            _ => host::read(&self.stored(path)?),
        }
    }

    /// Returns the host path that stores the contents of the container's regular file at `path`.
    fn stored(&self, path: &str) -> Result<String> {
        self.with_mount(path, |mount, rest| match &mount.source {
            Source::Empty => None,
            Source::Machine(top) => Some(Ok([top, rest].concat())),
            Source::Image(tree) => match &tree.get(rest)?.content {
                Content::File { stored, size } => Some(match host::metadata(stored) {
                    Some(found) if found.size == *size => Ok(stored.clone()),
                    _ => refuse(format!(
                        "{path} is damaged or missing in the cache of images: remove {}",
                        parent(stored)
                    )),
                }),
                _ => None,
            },
        })
        .ok_or(Failure::Errno(libc::ENOENT))?
    }
}
