//! Listing a directory.

use std::cell::RefCell;
use std::collections::BTreeSet;

use super::mounts::Mount;
use super::place::{Entry, Place, decode};
use super::pseudo::{self, Pseudo};
use super::{disks, with_disk};
use crate::linux::kernel::abi::{DirFd, Fd, Ptr, from_bytes};
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::failure::{Result, ensure, errno};
use crate::linux::kernel::file::Kind;
use crate::linux::kernel::identity::random_bytes;
use crate::model::random::{mix, name_hash};

/// The entries of an open directory, as they were when its position was last 0. The position is an index.
#[derive(Default)]
pub(super) struct Listing(RefCell<Vec<Listed>>);

struct Listed {
    name: Vec<u8>,
    ino: u64,
    /// `DT_REG` or one of its relatives.
    kind: u8,
}

impl Listed {
    /// Returns its `linux_dirent64`, or the older `linux_dirent`, which has the type at its end.
    fn record(&self, next: u64, is_old: bool) -> Vec<u8> {
        const TYPE_AT: usize = 18;
        let length = (TYPE_AT + self.name.len() + 2).next_multiple_of(8);
        let mut record =
            [&self.ino.to_ne_bytes()[..], &next.to_ne_bytes(), &(length as u16).to_ne_bytes(), &self.name]
                .concat();
        record.resize(length - 1, 0);
        record.insert(if is_old { length - 1 } else { TYPE_AT }, self.kind);
        record
    }
}

impl Caller<'_> {
    async fn names_in(&self, directory: &Place) -> Result<BTreeSet<String>> {
        let mut names = BTreeSet::from_iter(self.kernel.files.lower_names(directory)?);
        match &directory.entry {
            Entry::Disk(number) => names.extend(disks::names(*number, &directory.path).await?),
            Entry::Pseudo(Pseudo::Directory(_)) => {
                if let Entry::Pseudo(Pseudo::Directory(current)) =
                    self.pseudo_place(directory.path.clone())?.existing()?.entry
                {
                    names.extend(current);
                }
            }
            _ => {}
        }
        if directory.path == "/" && self.process.is_linked() {
            // A linked process begins here, and takes the directory for its own. So what every node has is not listed.
            let is_used =
                with_disk(|disk| disk.list("/tmp".as_ref()).is_ok_and(|entries| !entries.is_empty()))?;
            let is_on_disk =
                |name: &str| self.child(directory, name).is_ok_and(|it| matches!(it.entry, Entry::Disk(_)));
            names.retain(|name| is_on_disk(name) && (name != "tmp" || is_used));
        } else if directory.path == "/" {
            names.extend(pseudo::ROOTS.map(str::to_owned));
        }
        Ok(names)
    }

    /// Returns the entries of a directory in an order that the seed decides, as the hashes of a file system do.
    async fn list(&self, directory: &Place) -> Result<Vec<Listed>> {
        let mut names: Vec<String> = [".", ".."].map(str::to_owned).into();
        names.extend(self.names_in(directory).await?);
        if directory.status.mount == Mount::Proc {
            names.sort_by_key(|name| name.parse::<u64>().ok());
        } else {
            let draw = || from_bytes(&random_bytes(8)).unwrap_or_default();
            let key = *self.kernel.files.orders.borrow_mut().entry(self.process.node).or_insert_with(draw);
            names.sort_by_cached_key(|name| mix(name_hash(name) ^ key));
        }
        let listed = |name: &String| {
            let status = match name.as_str() {
                "." => directory.status,
                ".." => self.parent_of(directory).ok()?.status,
                _ => self.child(directory, name).and_then(Place::existing).ok()?.status,
            };
            Some(Listed { name: decode(name), ino: status.ino, kind: (status.file_type >> 12) as u8 })
        };
        Ok(names.iter().filter_map(listed).collect())
    }

    pub(in crate::linux::kernel) async fn getdents(
        &self,
        fd: Fd,
        out: Ptr<u8>,
        room: u32,
        is_old: bool,
    ) -> Result {
        let file = self.opened_file(fd)?;
        let directory = self.directory(DirFd(fd.0))?;
        let (listing, position) = match &file.kind {
            Kind::Inode(file) => (&file.listing, &file.position),
            Kind::Pseudo(file) => (&file.listing, &file.position),
            _ => return errno(libc::ENOTDIR),
        };
        if position.get() == 0 || listing.0.borrow().is_empty() {
            listing.0.replace(self.list(&directory).await?);
        }
        let (mut records, mut next) = (Vec::new(), position.get());
        for listed in listing.0.borrow().iter().skip(next as usize) {
            let record = listed.record(next + 1, is_old);
            if records.len() + record.len() > room as usize {
                ensure(!records.is_empty(), libc::EINVAL)?;
                break;
            }
            records.extend(record);
            next += 1;
        }
        self.memory.put_array(out, &records)?;
        position.set(next);
        self.kernel.files.notify(&directory, libc::IN_ACCESS);
        Ok(records.len() as i64)
    }
}
