//! procfs, sysfs and `/dev`. They describe the node, and are the same on every machine.

mod dev;
mod process;
mod process_text;
mod procfs;
mod sysfs;

use std::cell::{Cell, RefCell};
use std::ffi::c_int;
use std::rc::Rc;

use super::Device;
use super::listing::Listing;
use super::lower::part;
use super::mounts::{Mount, SHARED_MEMORY};
use super::open::{changes, status_flags};
use super::place::{Entry, Place, names};
use super::status::{Status, ino_of_path};
use crate::linux::kernel::abi::Flags;
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::failure::{Result, ensure, errno};
use crate::linux::kernel::file::{File, Kind};
use crate::linux::kernel::terminal::Terminal;
use crate::model::disk::Volume;

/// Their directories in the root.
pub(super) const ROOTS: [&str; 3] = ["dev", "proc", "sys"];

type Reader = Rc<dyn Fn(&Caller<'_>) -> Result<Vec<u8>>>;
type Writer = Rc<dyn Fn(&str) -> Result<()>>;

#[derive(Clone)]
pub(super) enum Pseudo {
    Directory(Vec<String>),
    Text(Reader),
    Setting(Reader, Writer),
    /// With a number for each open file.
    Reports(crate::model::container::ReportReader, u64),
    Link(String),
    /// A link that leads to a file whatever its name is now, such as `/proc/PID/fd/0`.
    MagicLink(Option<Box<Place>>),
    Device(Device),
    /// `/dev/ptmx`
    Multiplexer,
    /// `/dev/tty`
    ControllingTerminal,
    Terminal(Rc<Terminal>),
}

/// An open file or directory of these file systems.
pub(crate) struct PseudoFile {
    pub(super) place: Place,
    /// The text as it was when it was last read from its start.
    content: RefCell<Vec<u8>>,
    pub(in crate::linux::kernel) position: Cell<u64>,
    pub(super) listing: Listing,
}

/// A file whose text follows from the caller's node, by its path below some directory.
type Computed = (&'static str, fn(&Caller<'_>) -> String);

impl Pseudo {
    fn directory<T: ToString>(names: impl IntoIterator<Item = T>) -> Pseudo {
        Pseudo::Directory(names.into_iter().map(|name| name.to_string()).collect())
    }

    fn text(content: impl Fn(&Caller<'_>) -> String + 'static) -> Pseudo {
        Pseudo::Text(Rc::new(move |caller| Ok(content(caller).into())))
    }

    /// Returns a file with one line.
    fn line(content: &(impl ToString + ?Sized)) -> Pseudo {
        let line = content.to_string() + "\n";
        Pseudo::text(move |_| line.clone())
    }

    /// Looks up a path among files with one fixed line and computed ones, and the directories that they imply.
    fn in_tree(path: &[&str], fixed: &[(&str, &str)], computed: &[Computed]) -> Option<Pseudo> {
        let path = path.join("/");
        if let Some((_, line)) = fixed.iter().find(|(file, _)| *file == path) {
            return Some(Pseudo::line(line));
        }
        if let Some((_, content)) = computed.iter().find(|(file, _)| *file == path) {
            return Some(Pseudo::text(*content));
        }
        let prefix = if path.is_empty() { path } else { path + "/" };
        let files = fixed.iter().map(|(file, _)| *file).chain(computed.iter().map(|(file, _)| *file));
        let below: Vec<&str> = files.filter_map(|file| file.strip_prefix(&prefix)).collect();
        (!below.is_empty())
            .then(|| Pseudo::directory(below.into_iter().filter_map(|rest| names(rest).next())))
    }

    /// Adds names to a directory.
    fn with<T: ToString>(mut self, more: impl IntoIterator<Item = T>) -> Pseudo {
        if let Pseudo::Directory(names) = &mut self {
            names.extend(more.into_iter().map(|name| name.to_string()));
        }
        self
    }

    fn mode(&self) -> u32 {
        match self {
            Pseudo::Directory(_) => libc::S_IFDIR | 0o555,
            Pseudo::Text(_) => libc::S_IFREG | 0o444,
            Pseudo::Setting(..) => libc::S_IFREG | 0o644,
            Pseudo::Link(_) | Pseudo::MagicLink(_) => libc::S_IFLNK | 0o777,
            _ => libc::S_IFCHR | 0o666,
        }
    }
}

impl PseudoFile {
    pub(super) fn open(place: Place, flags: c_int) -> Rc<File> {
        let file = PseudoFile {
            place,
            content: RefCell::default(),
            position: 0.into(),
            listing: Listing::default(),
        };
        File::new(Kind::Pseudo(Box::new(file)), flags)
    }

    /// Returns the pid, if this is the directory of a process.
    pub(in crate::linux::kernel) fn pid(&self) -> Option<libc::pid_t> {
        self.place.path.strip_prefix("/proc/")?.parse().ok()
    }

    pub(in crate::linux::kernel) fn read(
        &self,
        caller: &Caller<'_>,
        offset: Option<u64>,
        limit: usize,
    ) -> Result<Vec<u8>> {
        let Entry::Pseudo(Pseudo::Text(read) | Pseudo::Setting(read, _)) = &self.place.entry else {
            return if self.place.is_reports() { Ok(Vec::new()) } else { errno(libc::EISDIR) };
        };
        let start = offset.unwrap_or(self.position.get());
        if start == 0 || self.content.borrow().is_empty() {
            self.content.replace(read(caller)?);
        }
        let bytes = part(&self.content.borrow(), start, limit);
        if offset.is_none() {
            self.position.set(start + bytes.len() as u64);
        }
        Ok(bytes)
    }

    pub(in crate::linux::kernel) fn write(&self, bytes: &[u8]) -> Result<usize> {
        if let Entry::Pseudo(Pseudo::Reports(reader, serial)) = &self.place.entry {
            return Ok(super::reports::write(reader, *serial, bytes));
        }
        let Entry::Pseudo(Pseudo::Setting(_, write)) = &self.place.entry else { return errno(libc::EINVAL) };
        write(&String::from_utf8_lossy(bytes)).map(|()| bytes.len())
    }
}

impl Caller<'_> {
    /// Returns what is at a path in one of the [`ROOTS`].
    pub(super) fn pseudo_place(&self, path: String) -> Result<Place> {
        let parts: Vec<&str> = names(&path).collect();
        let task = if let ["proc", id, ..] = parts[..] { self.named_task(id) } else { None };
        let (mount, found) = match (&parts[..], &task) {
            (["dev", "shm"], _) => return self.kernel.files.provide_shared(SHARED_MEMORY, Volume::Memory),
            (["dev", "pts", rest @ ..], _) => (Mount::Terminals, self.in_devpts(rest)),
            (["dev", rest @ ..], _) => (Mount::Dev, dev::look_up(rest)),
            (["sys", rest @ ..], _) => (Mount::Sys, self.in_sysfs(rest)),
            ([_, _, rest @ ..], Some(task)) => (Mount::Proc, self.in_task(task, rest)),
            (parts, _) => (Mount::Proc, self.in_procfs(&parts[1..])),
        };
        let Some(found) = found else { return Ok(Place::missing(path)) };
        let mut status = Status::new(mount, ino_of_path(&path), found.mode());
        match &found {
            Pseudo::Terminal(terminal) => return Ok(self.terminal_place(terminal)),
            Pseudo::Device(device) => status.rdev = device.number(),
            Pseudo::ControllingTerminal => status.rdev = libc::makedev(5, 0),
            Pseudo::Multiplexer => status.rdev = libc::makedev(5, 2),
            // Programs count their threads by this.
            Pseudo::Directory(threads) if path.ends_with("/task") => status.links = 2 + threads.len() as u32,
            _ => {}
        }
        if let Some(task) = task {
            status.attributes.uid = task.process.identity.get().user;
            status.attributes.gid = task.process.identity.get().group;
            if matches!(parts.last(), Some(&("auxv" | "environ" | "fd" | "io"))) {
                status.attributes.mode = Some(status.permissions() & 0o700);
            }
        }
        Ok(Place { path, entry: Entry::Pseudo(found), status })
    }

    pub(super) fn open_pseudo(&self, place: Place, flags: Flags) -> Result<Rc<File>> {
        let kept = status_flags(flags);
        match &place.entry {
            Entry::Pseudo(Pseudo::Device(device)) => Ok(File::new(Kind::Device(*device), kept)),
            Entry::Pseudo(Pseudo::Reports(reader, _)) => {
                Ok(self.kernel.files.open_reports(&place, reader, kept))
            }
            Entry::Pseudo(Pseudo::Multiplexer) => {
                let terminal = self.kernel.files.terminals.create();
                self.terminal_status(&terminal);
                Ok(terminal.open(true, kept))
            }
            Entry::Pseudo(Pseudo::Terminal(terminal)) => {
                self.open_terminal(terminal, kept, !flags.has(libc::O_NOCTTY))
            }
            Entry::Pseudo(Pseudo::ControllingTerminal) => {
                match self.kernel.files.terminals.controlling(self.process) {
                    Some(terminal) => self.open_terminal(&terminal, kept, false),
                    None if self.process.is_linked() => Ok(File::new(Kind::Device(Device::Errors), kept)),
                    None => errno(libc::ENXIO),
                }
            }
            entry => {
                // As in a container, not even root changes the settings of the kernel.
                ensure(!changes(flags) || matches!(entry, Entry::Pseudo(Pseudo::Setting(..))), libc::EROFS)?;
                Ok(PseudoFile::open(place, kept))
            }
        }
    }
}
