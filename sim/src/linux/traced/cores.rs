//! Core files of the processes of a node. Linux cannot write them: a real process has only one of the simulated threads.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, symlink};
use std::path::{Path, PathBuf};

use libc::pid_t;

use super::layout;
use super::loader::{HEADER as ELF_HEADER, SEGMENT_HEADER};
use super::space::Space;
use super::stack::bytes_of;
use super::stops::{Stopped, View};
use crate::engine::with_world;
use crate::linux::syscall::{Registers, page_size};
use crate::process::debugger::Debuggee;
use crate::process::exec::CORES;

/// The most bytes that are copied at once.
const CHUNK: u64 = 64 << 10;

/// The core files of one start of a node, if the world writes any.
pub(super) struct Cores {
    folder: Option<PathBuf>,
    /// The processes that have a file. The first one is of their failure.
    written: RefCell<BTreeSet<pid_t>>,
}

/// A readable mapping.
struct Segment {
    addresses: Range<u64>,
    flags: u32,
}

impl Cores {
    pub(super) fn new() -> Cores {
        Cores { folder: CORES.with_borrow(Clone::clone), written: RefCell::default() }
    }

    /// Writes a core file of a process, whose current thread has got a signal unless that is 0.
    pub(super) fn write(&self, view: &View<'_>, signal: i32) {
        let Some(folder) = &self.folder else { return };
        let Stopped { process, space, .. } = &view.current;
        if !self.written.borrow_mut().insert(process.pid) {
            return;
        }
        let statuses =
            view.stopped_threads().into_iter().map(|it| status(it.thread.tid, signal, it.registers));
        let mut notes: Vec<u8> = statuses.flat_map(|status| note(libc::NT_PRSTATUS, &status)).collect();
        notes.extend(note(libc::NT_AUXV, &space.auxiliary.borrow()));

        let node = with_world(|world| world.node_name(process.node).replace('/', "_"));
        let path = folder.join(format!("{node}-{}.core", process.pid));
        let link = path.with_extension("program");
        _ = fs::remove_file(&link);
        let linked = program_on_host(view, &path).and_then(|program| symlink(program, link));
        if let Err(error) = linked.and_then(|()| write_file(&path, space, &notes)) {
            eprintln!("stormglass: {}: {error}", path.display());
        }
    }
}

/// Returns the path of a process's program. One from an image or from the node's disk is copied next to the core file.
fn program_on_host(view: &View<'_>, core: &Path) -> io::Result<PathBuf> {
    let program = PathBuf::from(OsStr::from_bytes(&view.current.process.program()));
    match view.code().first() {
        Some(code) if view.describe().is_in_container || !program.exists() => {
            let copy = std::path::absolute(core.with_extension("elf"))?;
            fs::write(&copy, fs::read(format!("/proc/self/fd/{}", code.file.as_raw_fd()))?).map(|()| copy)
        }
        _ => Ok(program),
    }
}

/// Returns an `elf_prstatus`.
fn status(tid: pid_t, signal: i32, registers: Registers) -> Vec<u8> {
    let mut words = [0; 14];
    (words[0], words[1], words[4]) = (signal as u64, (signal as u64) << 32, tid as u64);
    bytes_of(&[&words[..], &registers.words(), &[0]].concat())
}

fn note(kind: i32, content: &[u8]) -> Vec<u8> {
    let head = [5, content.len() as u32, kind as u32].map(u32::to_le_bytes);
    [head.as_flattened(), b"CORE\0\0\0\0", content].concat()
}

fn segments(space: &Space) -> io::Result<Vec<Segment>> {
    let parse = |line: &str| {
        let (addresses, rest) = line.split_once(' ')?;
        let (start, end) = addresses.split_once('-')?;
        let addresses = u64::from_str_radix(start, 16).ok()?..u64::from_str_radix(end, 16).ok()?;
        let rights = [libc::PF_R, libc::PF_W, libc::PF_X].into_iter().zip(rest.bytes());
        let flags = rights.filter(|(_, letter)| *letter != b'-').map(|(flag, _)| flag).sum();
        (flags & libc::PF_R != 0
            && addresses.end <= layout::top()
            && addresses.end - addresses.start <= super::LARGEST_READ)
            .then_some(Segment { addresses, flags })
    };
    let maps = fs::read(space.tracee.proc_file("maps")?)?;
    // The number of headers has 16 bits.
    Ok(String::from_utf8_lossy(&maps).lines().filter_map(parse).take(0xfff0).collect())
}

fn write_file(path: &Path, space: &Space, notes: &[u8]) -> io::Result<()> {
    let (file, segments) = (File::create(path)?, segments(space)?);
    let count = segments.len() + 1;
    let notes_at = (ELF_HEADER + count * SEGMENT_HEADER) as u64;
    let kind = u64::from(libc::ET_CORE) | u64::from(super::arch::MACHINE) << 16 | 1 << 32;
    let sizes = (ELF_HEADER as u64) << 32 | (SEGMENT_HEADER as u64) << 48;
    let mut headers = vec![super::image::IDENT, 0, kind, 0, ELF_HEADER as u64, 0, sizes, count as u64];
    headers.extend([libc::PT_NOTE.into(), notes_at, 0, 0, notes.len() as u64, 0, 4]);
    let mut offset = (notes_at + notes.len() as u64).next_multiple_of(page_size());
    for Segment { addresses, flags } in segments {
        let (kind, length) =
            (u64::from(libc::PT_LOAD) | u64::from(flags) << 32, addresses.end - addresses.start);
        headers.extend([kind, offset, addresses.start, 0, length, length, page_size()]);
        copy(space, addresses, &file, offset)?;
        offset += length;
    }
    file.set_len(offset)?;
    file.write_all_at(&[&bytes_of(&headers), notes].concat(), 0)
}

/// Copies memory to the file, and leaves holes for zeros.
fn copy(space: &Space, addresses: Range<u64>, file: &File, offset: u64) -> io::Result<()> {
    let (zeros, mut bytes) = (vec![0; CHUNK as usize], Vec::new());
    let (mut address, mut step) = (addresses.start, CHUNK);
    while address < addresses.end {
        bytes.clear();
        match space.tracee.read(address, step.min(addresses.end - address) as usize, &mut bytes) {
            Ok(()) if zeros.starts_with(&bytes) => {}
            Ok(()) => {
                space.code.borrow().hide_breakpoints(address, &mut bytes);
                file.write_all_at(&bytes, offset + address - addresses.start)?;
            }
            // A mapping may be longer than its file.
            Err(_) if step > page_size() => step = page_size(),
            Err(_) => break,
        }
        address += bytes.len() as u64;
    }
    Ok(())
}
