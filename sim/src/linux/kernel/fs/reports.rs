//! The file [`REPORTS`], whose writes go to the test at once, and so escape every fault of the disk.

use std::rc::Rc;

use super::inode_file::{Backing, InodeFile, LowerFile};
use super::lower::Content;
use super::mounts::Mount;
use super::open::{changes, status_flags};
use super::place::{Entry, Place, basename, parent};
use super::pseudo::Pseudo;
use super::status::{Status, ino_of_path};
use super::{Files, PseudoFile};
use crate::engine::with_world;
use crate::guard;
use crate::linux::kernel::abi::Flags;
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::failure::Result;
use crate::linux::kernel::file::{File, Kind};
use crate::linux::kernel::{Kernel, running_node};
use crate::model::container::{REPORTS, ReportReader};
use crate::model::disk::Volume;

/// The name of the library that the Antithesis SDKs prefer to the file.
const SDK_LIBRARY: &str = "libvoidstar.so";

/// The two ways in which a node's programs send reports.
pub(super) struct Reports {
    reader: ReportReader,
    redirect: Redirect,
}

/// Returns the content that replaces that of [`SDK_LIBRARY`], unless that is no library.
type Redirect = fn(&[u8]) -> Option<Vec<u8>>;

impl Kernel {
    /// Gives the running node the file, in a directory of its disk.
    pub(crate) fn provide_reports(&self, reader: &ReportReader, redirect: Redirect) -> Result<()> {
        self.files.reports.get_or_init(|| Reports { reader: reader.clone(), redirect });
        self.files.provide_shared(parent(REPORTS), Volume::Root).map(drop)
    }
}

impl Files {
    pub(super) fn reports_at(&self, path: &str) -> Option<Place> {
        let Reports { reader, .. } = self.reports.get().filter(|_| path == REPORTS)?;
        let mut status = Status::new(Mount::Dev, ino_of_path(path), libc::S_IFREG | 0o666);
        // Treat every user as the file's owner, because the Antithesis C++ SDK writes nothing
        // unless `fchmod` succeeds.
        status.attributes.is_owned = false;
        Some(Place {
            path: path.to_owned(),
            entry: Entry::Pseudo(Pseudo::Reports(reader.clone(), 0)),
            status,
        })
    }

    pub(super) fn open_reports(&self, place: &Place, reader: &ReportReader, flags: i32) -> Rc<File> {
        // Each start of a node counts from 0 again.
        let starts = with_world(|world| world.nodes[running_node().index()].starts);
        let entry = Entry::Pseudo(Pseudo::Reports(reader.clone(), starts << 40 | self.next_serial()));
        // The Antithesis C++ SDK never flushes by itself.
        let status = place.status.like_terminal();
        PseudoFile::open(Place { entry, status, ..place.clone() }, flags)
    }
}

impl Caller<'_> {
    /// Opens a changed copy of `place`, if `path` asks for [`SDK_LIBRARY`] in any directory.
    pub(super) async fn open_sdk_library(
        &self,
        path: &str,
        place: &Place,
        flags: Flags,
    ) -> Result<Option<Rc<File>>> {
        let files = &self.kernel.files;
        let is_library = basename(path) == SDK_LIBRARY
            && place.is_in_overlay()
            && place.status.is_regular()
            && !changes(flags);
        let Some(reports) = files.reports.get().filter(|_| is_library) else { return Ok(None) };
        let reading = Flags(libc::O_RDONLY);
        let stub = self.open_inode(place, reading).await?;
        let Kind::Inode(stub) = &stub.kind else { return Ok(None) };
        let stub = stub.read(reading, Some(0), place.status.size as usize).await?;
        let Some(bytes) = (reports.redirect)(&stub) else { return Ok(None) };
        let status = Status { size: bytes.len() as u64, ..place.status };
        let file = LowerFile { origin: place.path.as_str().into(), status, content: Content::Bytes(bytes) };
        InodeFile::open(files, &place.path, Backing::Lower(Rc::new(file)), status_flags(flags)).map(Some)
    }
}

impl File {
    pub(in crate::linux::kernel) fn is_reports(&self) -> bool {
        matches!(&self.kind, Kind::Pseudo(file) if file.place.is_reports())
    }
}

impl Place {
    pub(super) fn is_reports(&self) -> bool {
        matches!(self.entry, Entry::Pseudo(Pseudo::Reports(..)))
    }
}

pub(super) fn write(reader: &ReportReader, serial: u64, bytes: &[u8]) -> usize {
    guard::inside(|| reader(serial, bytes));
    bytes.len()
}
