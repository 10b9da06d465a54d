//! The node's disk over the lower layer. What a program changes is first copied to the disk, and keeps its inode number.

use super::disks::{self, with_disk_of};
use super::place::{Entry, Place, basename, join, names, parent};
use super::{Files, now};
use crate::linux::kernel::failure::{Result, ensure, errno};
use crate::model::container::REPORTS;
use crate::model::disk::{Attributes, Copied};

impl Files {
    /// Returns what has a name in a directory of the overlay.
    pub(super) fn child(&self, directory: &Place, name: &str) -> Result<Place> {
        let path = join(&directory.path, name);
        if let Some(number) = self.container().and_then(|_| disks::mounted_at(&path)) {
            return Ok(Place { path, ..Place::of_inode(number)? });
        }
        if let Some(reports) = self.reports_at(&path) {
            return Ok(reports);
        }
        let origin = match &directory.entry {
            Entry::Disk(number) => match with_disk_of(*number, |disk| disk.child(*number, name))?? {
                Some(inode) => return Ok(Place::on_disk(path, &inode)),
                None => with_disk_of(*number, |disk| disk.origin_of_child(*number, name))?,
            },
            Entry::Lower(origin) => Some(join(origin, name)),
            _ => None,
        };
        Ok(match origin.and_then(|origin| self.lower.status(&origin).zip(Some(origin))) {
            Some((status, origin)) => Place { path, entry: Entry::Lower(origin.into()), status },
            None => Place::missing(path),
        })
    }

    /// Returns what is at a path of the overlay that has no links.
    pub(super) fn locate(&self, path: &str) -> Result<Place> {
        names(path).try_fold(Place::of_inode(0)?, |place, name| self.child(&place, name))
    }

    /// Returns a place as it is now: it may have been changed, moved or removed.
    pub(super) fn refreshed(&self, place: &Place) -> Result<Place> {
        let origin = match &place.entry {
            Entry::Disk(number) => return Place::of_inode(*number),
            Entry::Lower(origin) => origin,
            _ => return Ok(place.clone()),
        };
        let mut above = &**origin;
        while above != "/" {
            if let Some(number) = disks::copy_of(above)? {
                let copy = Place::of_inode(number)?;
                return Ok(match origin.get(above.len() + 1..) {
                    Some(rest) => Place { path: join(&copy.path, rest), ..place.clone() },
                    None => copy,
                });
            }
            above = parent(above);
        }
        Ok(place.clone())
    }

    /// Returns the names that a directory may have in the lower layer.
    pub(super) fn lower_names(&self, directory: &Place) -> Result<Vec<String>> {
        let origin = match &directory.entry {
            Entry::Disk(number) => with_disk_of(*number, |disk| disk.origin(*number))?,
            Entry::Lower(origin) => Some(origin.clone()),
            _ => None,
        };
        let mut names = origin.map_or_else(Vec::new, |origin| self.lower.names(&origin));
        let targets = self.container().into_iter().flat_map(|it| &it.mounts).map(|it| it.target.as_str());
        let inner = targets.chain([REPORTS]).filter(|path| *path != "/" && parent(path) == directory.path);
        names.extend(inner.map(|path| basename(path).to_owned()));
        Ok(names)
    }

    /// Fails if entries of the lower layer show in a directory. The disk looks for its own.
    pub(super) fn check_empty(&self, directory: &Place) -> Result<()> {
        let mut names = self.lower_names(directory)?.into_iter();
        names.try_for_each(|name| ensure(!self.child(directory, &name)?.exists(), libc::ENOTEMPTY))
    }

    /// Makes sure that the disk has an entry of the overlay, and returns its number there. The content of a file follows
    /// when it is opened, so removing or renaming a large tree copies little.
    pub(super) fn copy_up(&self, place: &Place) -> Result<u64> {
        let origin = match &place.entry {
            Entry::Disk(number) => return Ok(*number),
            Entry::Lower(origin) => origin,
            Entry::Missing => return errno(libc::ENOENT),
            Entry::Pseudo(_) | Entry::Anonymous(_) => return errno(libc::EPERM),
        };
        if let Some(number) = disks::copy_of(origin)? {
            return Ok(number);
        }
        let status = &place.status;
        let what = match status.file_type {
            libc::S_IFDIR => Copied::Directory,
            libc::S_IFLNK => Copied::Symlink { target: self.lower.read_link(origin)? },
            _ => Copied::File { length: status.size },
        };
        let attributes =
            Attributes { lower_ino: Some(status.ino), is_metacopy: status.is_regular(), ..status.attributes };
        let directory = self.provide_directory(parent(&place.path))?;
        let number =
            with_disk_of(directory, |disk| disk.copy_up(directory, basename(&place.path), what, attributes))?;
        for file in self.descriptions(status.id()) {
            file.inode().map_or(Ok(()), |file| file.move_to_disk(number))?;
        }
        Ok(number)
    }

    /// Copies the content of a file to the disk, if that has only its metadata.
    pub(super) fn copy_content(&self, number: u64) -> Result<()> {
        let origin = with_disk_of(number, |disk| {
            disk.inode(number).filter(|it| it.attributes.is_metacopy).and_then(|_| disk.origin(number))
        })?;
        let Some(origin) = origin else { return Ok(()) };
        let content = self.lower.read(&origin)?;
        with_disk_of(number, |disk| disk.fill(number, &content))
    }

    /// Prepares an entry for losing its name, under which the lower layer must not show afterwards.
    pub(super) fn detach_from_lower(&self, place: &Place) -> Result<u64> {
        let number = self.copy_up(place)?;
        let origin = with_disk_of(number, |disk| disk.origin(number))?;
        if place.is_directory() || origin.is_some_and(|origin| self.lower.status(&origin).is_some()) {
            with_disk_of(number, |disk| disk.hide_origin(number))?;
        }
        Ok(number)
    }

    /// Makes sure that the disk has a directory and those above it, and returns its number. Missing ones appear durably.
    pub(super) fn provide_directory(&self, path: &str) -> Result<u64> {
        let (mut above, mut number) = (Place::of_inode(0)?, 0);
        for name in names(path) {
            let place = self.child(&above, name)?;
            number = if place.exists() {
                ensure(place.is_directory(), libc::ENOTDIR)?;
                self.copy_up(&place)?
            } else {
                let attributes =
                    Attributes { volume: above.status.attributes.volume, ..Attributes::default() };
                with_disk_of(number, |disk| disk.copy_up(number, name, Copied::Directory, attributes))?
            };
            above = Place::of_inode(number)?;
        }
        Ok(number)
    }
}

/// Changes the attributes of an inode of the disk, and its time of change.
pub(super) fn change_attributes(number: u64, change: impl FnOnce(&mut Attributes)) -> Result<()> {
    let now = now();
    with_disk_of(number, |disk| {
        if let Some(attributes) = disk.attributes_mut(number) {
            attributes.changed = Some(now);
            change(attributes);
        }
    })
}

/// Notes that the content of a file or directory of the disk has changed now.
pub(super) fn touch(number: u64) -> Result<()> {
    change_attributes(number, |it| it.modified = it.changed)
}
