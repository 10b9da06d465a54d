//! Reading scripts and ELF files, and mapping them into a new address space.

use std::ffi::c_int;

use object::elf::{FileHeader64, ProgramHeader64};
use object::{LittleEndian as LE, pod};

use super::arch;
use super::layout;
use super::space::Space;
use crate::linux::kernel::abi::{DirFd, Flags};
use crate::linux::kernel::{Caller, Executable, Failure, Mapping, Memory, Result, ensure, errno, refuse};
use crate::linux::syscall::page_size;

pub(super) const HEADER: usize = size_of::<FileHeader64<LE>>();
pub(super) const SEGMENT_HEADER: usize = size_of::<ProgramHeader64<LE>>();
/// The longest first line of a script, and the most scripts that may run each other.
const FIRST_LINE: usize = 256;
const MAX_SCRIPTS: usize = 4;

/// The arguments of `execve`.
pub(super) struct Command {
    pub(super) path: Vec<u8>,
    pub(super) arguments: Vec<Vec<u8>>,
    pub(super) environment: Vec<Vec<u8>>,
}

/// A program that was found and checked.
pub(super) struct Plan {
    /// With the arguments that scripts have added.
    pub(super) command: Command,
    pub(super) program: Elf,
    interpreter: Option<Elf>,
}

pub(super) struct Elf {
    pub(super) file: Executable,
    is_movable: bool,
    entry: u64,
    /// The offset of the headers of the segments.
    table: u64,
    segments: Vec<Segment>,
}

struct Segment {
    kind: u32,
    flags: u32,
    offset: u64,
    address: u64,
    length_in_file: u64,
    length: u64,
    alignment: u64,
}

/// Where a program is in memory.
pub(super) struct Loaded {
    /// The first instruction: that of the interpreter, if there is one.
    pub(super) start: u64,
    pub(super) entry: u64,
    pub(super) interpreter: u64,
    pub(super) table: u64,
    pub(super) segments: u64,
    pub(super) has_executable_stack: bool,
}

impl Plan {
    /// Reads a program that is open, and those that it needs to start.
    pub(super) async fn read(
        caller: &Caller<'_>,
        mut file: Executable,
        mut command: Command,
    ) -> Result<Plan> {
        let mut path = command.path.clone();
        for _ in 0..=MAX_SCRIPTS {
            let head = caller.read_executable(&file, 0, FIRST_LINE).await?;
            let Some(rest) = head.strip_prefix(b"#!") else {
                let program = Elf::read(caller, file).await?;
                let interpreter = program.interpreter(caller).await?;
                return Ok(Plan { command, program, interpreter });
            };
            let words = script_words(rest);
            ensure(!words.is_empty(), libc::ENOEXEC)?;
            let script = std::mem::replace(&mut path, words[0].clone());
            command.arguments.splice(..1, words.into_iter().chain([script]));
            file = open(caller, &path).await?;
        }
        errno(libc::ELOOP)
    }

    /// Maps the program into the empty space of the caller.
    pub(super) fn load(&self, caller: &Caller<'_>, space: &Space) -> Result<Loaded> {
        let Plan { program, interpreter, .. } = self;
        let base = if program.is_movable {
            layout::program() / program.alignment() * program.alignment()
        } else {
            0
        };
        space.tracee.expect_program(&program.file.path);
        program.map(caller, space, base)?;
        space.layout.borrow_mut().heap = base + program.end()..base + program.end();
        let has_table = |it: &&Segment| (it.offset..it.offset + it.length_in_file).contains(&program.table);
        let is_executable = |it: &Segment| it.kind == libc::PT_GNU_STACK && it.flags & libc::PF_X != 0;
        let entry = base.wrapping_add(program.entry);
        let mut loaded = Loaded {
            start: entry,
            entry,
            interpreter: 0,
            table: program
                .loads()
                .find(has_table)
                .map_or(0, |it| base + it.address + program.table - it.offset),
            segments: program.segments.len() as u64,
            has_executable_stack: program.segments.iter().any(is_executable),
        };
        if let Some(interpreter) = interpreter {
            let room = space.layout.borrow().find(interpreter.end(), layout::mappings());
            loaded.interpreter = room.filter(|_| interpreter.is_movable).unwrap_or(0);
            interpreter.map(caller, space, loaded.interpreter)?;
            loaded.start = loaded.interpreter.wrapping_add(interpreter.entry);
        }
        Ok(loaded)
    }
}

pub(super) async fn open(caller: &Caller<'_>, path: &[u8]) -> Result<Executable> {
    caller.open_executable(DirFd::CWD, path, Flags::NONE).await
}

/// Returns the interpreter that follows `#!`, and its one argument if it has any.
fn script_words(rest: &[u8]) -> Vec<Vec<u8>> {
    let line = rest.split(|byte| b"\n\0".contains(byte)).next().unwrap_or_default();
    let is_blank = |byte: &u8| b" \t".contains(byte);
    let trim = |text: &[u8]| {
        let start = text.iter().take_while(|byte| is_blank(byte)).count();
        text[start..text.iter().rposition(|byte| !is_blank(byte)).map_or(start, |last| last + 1)].to_vec()
    };
    trim(line).splitn(2, is_blank).map(trim).filter(|word| !word.is_empty()).collect()
}

fn architecture(machine: u16) -> &'static str {
    match machine {
        libc::EM_X86_64 => "x86-64",
        libc::EM_AARCH64 => "arm64",
        _ => "another architecture",
    }
}

impl Elf {
    async fn read(caller: &Caller<'_>, file: Executable) -> Result<Elf> {
        let header = caller.read_executable(&file, 0, HEADER).await?;
        let Ok((header, _)) = pod::from_bytes::<FileHeader64<LE>>(&header) else {
            return errno(libc::ENOEXEC);
        };
        ensure(header.e_ident.magic == object::elf::ELFMAG, libc::ENOEXEC)?;
        let machine = header.e_machine.get(LE);
        if header.e_ident.class != libc::ELFCLASS64 || machine != arch::MACHINE {
            let other = if header.e_ident.class == libc::ELFCLASS64 {
                architecture(machine)
            } else {
                "a 32-bit architecture"
            };
            return refuse(format!(
                "running {}: it is not a program for {}, but for {other}",
                String::from_utf8_lossy(&file.path),
                architecture(arch::MACHINE)
            ));
        }
        let (kind, table, count) =
            (header.e_type.get(LE), header.e_phoff.get(LE), usize::from(header.e_phnum.get(LE)));
        ensure([libc::ET_EXEC, libc::ET_DYN].contains(&kind) && table < layout::top(), libc::ENOEXEC)?;
        let headers = caller.read_executable(&file, table, count * SEGMENT_HEADER).await?;
        let (headers, _) = pod::slice_from_bytes(&headers, count).or(errno(libc::ENOEXEC))?;
        let segment = |it: &ProgramHeader64<LE>| Segment {
            kind: it.p_type.get(LE),
            flags: it.p_flags.get(LE),
            offset: it.p_offset.get(LE),
            address: it.p_vaddr.get(LE),
            length_in_file: it.p_filesz.get(LE),
            length: it.p_memsz.get(LE),
            alignment: it.p_align.get(LE),
        };
        let segments = headers.iter().map(segment).collect();
        let elf =
            Elf { file, is_movable: kind == libc::ET_DYN, entry: header.e_entry.get(LE), table, segments };
        let is_sound = |it: &Segment| {
            [it.offset, it.address, it.length].iter().all(|number| *number < layout::top())
                && it.length_in_file <= it.length
                && it.offset % page_size() == it.address % page_size()
        };
        ensure(elf.loads().next().is_some() && elf.loads().all(is_sound), libc::ENOEXEC).map(|()| elf)
    }

    async fn interpreter(&self, caller: &Caller<'_>) -> Result<Option<Elf>> {
        let Some(name) = self.segments.iter().find(|it| it.kind == libc::PT_INTERP) else { return Ok(None) };
        let path = caller
            .read_executable(&self.file, name.offset, name.length_in_file.min(libc::PATH_MAX as u64) as usize)
            .await?;
        let file = open(caller, path.split(|byte| *byte == 0).next().unwrap_or_default()).await?;
        Elf::read(caller, file).await.map(Some)
    }

    fn loads(&self) -> impl Iterator<Item = &Segment> {
        self.segments.iter().filter(|segment| segment.kind == libc::PT_LOAD)
    }

    fn alignment(&self) -> u64 {
        self.loads()
            .map(|it| it.alignment)
            .filter(|it| it.is_power_of_two())
            .fold(page_size(), u64::max)
            .min(1 << 30)
    }

    fn end(&self) -> u64 {
        self.loads()
            .map(|segment| segment.address + segment.length)
            .max()
            .unwrap_or(0)
            .next_multiple_of(page_size())
    }

    fn map(&self, caller: &Caller<'_>, space: &Space, base: u64) -> Result<()> {
        const FIXED: c_int = libc::MAP_PRIVATE | libc::MAP_FIXED;
        for segment in self.loads() {
            let rights = [
                (libc::PF_R, libc::PROT_READ),
                (libc::PF_W, libc::PROT_WRITE),
                (libc::PF_X, libc::PROT_EXEC),
            ];
            let access: c_int =
                rights.iter().filter(|(flag, _)| segment.flags & flag != 0).map(|(_, it)| it).sum();
            let (address, within) = (base + segment.address, segment.address % page_size());
            let (content_end, end) = (address + segment.length_in_file, address + segment.length);
            let mut zeros = address - within;
            if segment.length_in_file > 0 {
                let mapping = Mapping {
                    address: zeros,
                    length: content_end - zeros,
                    access: Flags(access),
                    flags: Flags(FIXED),
                    offset: segment.offset - within,
                };
                caller.map_executable(&self.file, mapping)?;
                zeros = content_end.next_multiple_of(page_size());
                if end > content_end && access & libc::PROT_WRITE != 0 {
                    space.write(content_end, &vec![0; (zeros - content_end) as usize])?;
                }
            }
            if end > zeros {
                space.change(
                    libc::SYS_mmap,
                    [zeros, end - zeros, access as u64, (FIXED | libc::MAP_ANONYMOUS) as u64, 0, 0],
                )?;
            }
        }
        Ok(())
    }
}

/// Reads the program of a node. Says what is wrong with it, where Linux only has a number.
pub(super) async fn plan(caller: &Caller<'_>, mut command: Command) -> Result<Plan> {
    // Only that of a container has not been searched yet.
    if !command.path.contains(&b'/') {
        let searched =
            command.environment.iter().find_map(|it| it.strip_prefix(b"PATH=")).unwrap_or_default();
        let mut paths = searched.split(|byte| *byte == b':').map(|it| [it, b"/", &command.path].concat());
        command.path = paths.find(|path| caller.may_execute(path)).ok_or(Failure::Errno(libc::ENOENT))?;
    }
    let file = open(caller, &command.path).await?;
    let head = caller.read_executable(&file, 0, 256).await?;
    let interpreter = head.strip_prefix(b"#!").and_then(|rest| script_words(rest).into_iter().next());
    match (Plan::read(caller, file, command).await, interpreter) {
        (Err(Failure::Errno(libc::ENOENT)), Some(path)) if path.ends_with(b"\r") => {
            refuse("its first line ends with CRLF; save the script with the line ends of Unix")
        }
        (Err(Failure::Errno(libc::ENOENT)), Some(path)) => refuse(format!(
            "its interpreter {} is missing, or outside of the folders that the node can read",
            path.escape_ascii()
        )),
        (Err(Failure::Errno(libc::ENOENT)), None) => refuse("the dynamic loader that it names is missing"),
        (Err(Failure::Errno(libc::ENOEXEC)), _) if head.starts_with(b"\xef\xbb\xbf") => {
            refuse("it begins with a byte order mark instead of #!; save the script without one")
        }
        (Err(Failure::Errno(libc::ENOEXEC)), _) => {
            refuse("it is neither a complete ELF file nor a script that begins with #!")
        }
        (result, _) => result,
    }
}
