//! The code that the simulator puts into each real process: an ELF file of two pages, followed by the [`SharedPage`].
//!
//! The first page is all that Linux itself ever executes. It has the code with which the tracer makes real calls. The second
//! page is a vDSO, which reads the node's clocks from the shared page without a stop.
#![expect(unsafe_code, reason = "machine code is copied into other processes")]

use std::arch::naked_asm;
use std::mem::offset_of;
use std::ops::Range;
use std::sync::atomic::{AtomicI64, AtomicU64};

use object::elf;

use super::arch::{self, IMAGE as START, LARGEST_PAGE as PAGE};
use super::loader::{HEADER, SEGMENT_HEADER};
use crate::linux::timing;

/// The first word of an ELF file.
pub(super) const IDENT: u64 =
    u64::from_le_bytes([0x7f, b'E', b'L', b'F', elf::ELFCLASS64, elf::ELFDATA2LSB, elf::EV_CURRENT, 0]);

pub(super) const VDSO: u64 = START + PAGE;
pub(super) const SHARED: u64 = VDSO + PAGE;
pub(super) const ADDRESSES: Range<u64> = START..SHARED + PAGE;

/// Makes the call that the registers describe, and stops.
pub(super) const CALL: u64 = START + 0x100;
/// Receives a descriptor, maps it as the registers describe, closes it, and stops.
pub(super) const MAP_FILE: u64 = CALL + arch::CALL_LENGTH;

/// The descriptors of a real process: the socket through which it receives files, the shared page, and a received file.
pub(super) const SOCKET: u64 = 0;
pub(super) const PAGE_FILE: u64 = 1;
pub(super) const RECEIVED: u64 = 2;

/// The number of the call with which the vDSO asks for more readings.
pub(super) const MORE_READINGS: i64 = 0x5347;

/// The memory that the tracer shares with all real processes of a node. Only one of them runs at a time.
#[repr(C)]
pub(super) struct SharedPage {
    /// The last reading of the monotonic clock, in nanoseconds.
    pub(super) now: AtomicU64,
    /// The wall clock minus the monotonic one.
    pub(super) wall_offset: AtomicU64,
    /// The time that the next reading takes.
    pub(super) tick: AtomicU64,
    /// The number of readings that are left.
    pub(super) readings: AtomicI64,
    /// The index of the simulated CPU on which the current thread runs.
    pub(super) processor: AtomicU64,
    /// A `msghdr`, and the room for its descriptor.
    pub(super) message: [AtomicU64; 7],
    pub(super) control: [AtomicU64; 3],
    /// An `itimerval`.
    pub(super) timer: [AtomicU64; 4],
}

/// Returns the ELF file.
pub(super) fn file() -> Vec<u8> {
    let mut bytes = Vec::new();
    for part in [launcher as *const u8, vdso as *const u8] {
        // SAFETY: each of these functions is data that begins with its length, and code is readable.
        bytes.extend(unsafe {
            std::slice::from_raw_parts(part.add(8), part.cast::<usize>().read_unaligned())
        });
        bytes.resize(bytes.len().next_multiple_of(PAGE as usize), 0);
    }
    assert_eq!(bytes.len() as u64, SHARED - START);
    bytes
}

#[unsafe(naked)]
extern "C" fn launcher() {
    naked_asm!(
        ".quad 3f - 2f",
        // The header of an executable, and its two segments: all of the file, and a stack that is not executable.
        "2: .quad {IDENT}, 0",
        ".short {ET_EXEC}, {MACHINE}; .long 1; .quad {call}, {HEADER}, 0; .long 0; .short {HEADER}, {SEGMENT}, 2, 0, 0, 0",
        ".long {PT_LOAD}, {RX}; .quad 0, {start}, {start}, 2 * {PAGE}, 2 * {PAGE}, {PAGE}",
        ".long {PT_GNU_STACK}, {RW}; .quad 0, 0, 0, 0, 0, 16",
        ".zero {call} - {start} - {HEADER} - 2 * {SEGMENT}",
        arch::launcher_code!(),
        "3:",
        MACHINE = const arch::MACHINE,
        PT_LOAD = const elf::PT_LOAD,
        ET_EXEC = const elf::ET_EXEC,
        PT_GNU_STACK = const elf::PT_GNU_STACK,
        RW = const elf::PF_R | elf::PF_W,
        RX = const elf::PF_R | elf::PF_X,
        IDENT = const IDENT,
        HEADER = const HEADER,
        SEGMENT = const SEGMENT_HEADER,
        PAGE = const PAGE,
        start = const START,
        call = const CALL,
        socket = const SOCKET,
        received = const RECEIVED,
        message = const SHARED + offset_of!(SharedPage, message) as u64,
        dont_wait = const libc::MSG_DONTWAIT,
        recvmsg = const libc::SYS_recvmsg,
        mmap = const libc::SYS_mmap,
        close = const libc::SYS_close,
    )
}

/// Its addresses equal its offsets, which glibc needs. Its symbols have versions, which Go needs.
#[unsafe(naked)]
extern "C" fn vdso() {
    naked_asm!(
        ".quad 99f - 20f",
        // The header of a shared library, and its two segments: all of the file, and the dynamic section.
        "20: .quad {IDENT}, 0",
        ".short {ET_DYN}, {MACHINE}; .long 1; .quad 0, {HEADER}, 0; .long 0; .short {HEADER}, {SEGMENT}, 2, 64, 0, 0",
        ".long {PT_LOAD}, {RX}; .quad 0, 0, 0, {PAGE}, {PAGE}, {PAGE}",
        ".long {PT_DYNAMIC}, {PF_R}; .quad 21f - 20b, 21f - 20b, 21f - 20b, 22f - 21f, 22f - 21f, 8",
        // The dynamic section: name, hash table, strings and their size, symbols and their size, versions, definitions.
        "21: .quad {DT_SONAME}, 30f - 26f, {DT_HASH}, 23f - 20b, {DT_STRTAB}, 26f - 20b, {DT_STRSZ}, 36f - 26f",
        ".quad {DT_SYMTAB}, 22f - 20b, {DT_SYMENT}, 24",
        ".quad {DT_VERSYM}, 25f - 20b, {DT_VERDEF}, 24f - 20b, {DT_VERDEFNUM}, 2, 0, 0",
        // The symbols: none, and four global functions.
        "22: .zero 24",
        ".long 32f - 26f; .byte {FUNCTION}, 0; .short 1; .quad 40f - 20b, 0",
        ".long 33f - 26f; .byte {FUNCTION}, 0; .short 1; .quad 50f - 20b, 0",
        ".long 34f - 26f; .byte {FUNCTION}, 0; .short 1; .quad 60f - 20b, 0",
        ".long 35f - 26f; .byte {FUNCTION}, 0; .short 1; .quad 70f - 20b, 0",
        // The hash table has one chain with all symbols.
        "23: .long 1, 5, 1, 0, 2, 3, 4, 0",
        // The definitions of versions, each with the hash of its name: the file's own, and that of all symbols.
        "24: .short 1, 1, 1, 1; .long 0x0deebfa1, 20, 28, 30f - 26f, 0",
        ".short 1, 0, 2, 1; .long {VERSION_HASH}, 20, 0, 31f - 26f, 0",
        "25: .short 0, 2, 2, 2, 2",
        "26: .byte 0",
        "30: .asciz \"linux-vdso.so.1\"",
        arch::vdso_code!(),
        "99:",
        MACHINE = const arch::MACHINE,
        PT_LOAD = const elf::PT_LOAD,
        VERSION_HASH = const arch::VERSION_HASH,
        ET_DYN = const elf::ET_DYN,
        PT_DYNAMIC = const elf::PT_DYNAMIC,
        PF_R = const elf::PF_R,
        DT_SONAME = const elf::DT_SONAME,
        DT_HASH = const elf::DT_HASH,
        DT_STRTAB = const elf::DT_STRTAB,
        DT_STRSZ = const elf::DT_STRSZ,
        DT_SYMTAB = const elf::DT_SYMTAB,
        DT_SYMENT = const elf::DT_SYMENT,
        DT_VERSYM = const elf::DT_VERSYM,
        DT_VERDEF = const elf::DT_VERDEF,
        DT_VERDEFNUM = const elf::DT_VERDEFNUM,
        FUNCTION = const elf::STB_GLOBAL << 4 | elf::STT_FUNC,
        RX = const elf::PF_R | elf::PF_X,
        IDENT = const IDENT,
        HEADER = const HEADER,
        SEGMENT = const SEGMENT_HEADER,
        PAGE = const PAGE,
        shared = const SHARED,
        now = const offset_of!(SharedPage, now),
        wall_offset = const offset_of!(SharedPage, wall_offset),
        tick = const offset_of!(SharedPage, tick),
        readings = const offset_of!(SharedPage, readings),
        processor = const offset_of!(SharedPage, processor),
        grown = const timing::nanos(timing::REPEATED_CLOCK_READ_TIME),
        more = const MORE_READINGS,
        clock_gettime = const libc::SYS_clock_gettime,
    )
}
