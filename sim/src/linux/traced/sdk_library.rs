//! Builds the shared library that a program gets in place of its `libvoidstar.so`.
//!
//! The Antithesis SDKs prefer that library to their output file, and the one that images ship discards all assertions.
//! Hiding it would not do, since instrumented programs are linked against it. This one writes them to [`REPORTS`].
#![expect(unsafe_code, reason = "machine code is copied into other processes")]

use std::arch::naked_asm;

use object::elf;

use super::arch::{self, LARGEST_PAGE};
use super::image::IDENT;
use super::loader::{HEADER, SEGMENT_HEADER};
use crate::model::container::REPORTS;

/// The offsets in the code of its three functions.
const RETURN_ZERO: u64 = 0;
const GET_RANDOM: u64 = 16;
const SEND_MESSAGE: u64 = 64;

/// The exported functions, with the offsets of their code. Those for coverage do nothing.
///
/// The functions of the second version of the coverage interface are left out: SDKs look them up, and use the first
/// version without them.
const FUNCTIONS: [(&str, u64); 12] = [
    ("fuzz_json_data", SEND_MESSAGE),
    ("fuzz_json_data_unfilterable", SEND_MESSAGE),
    ("fuzz_get_random", GET_RANDOM),
    ("fuzz_flush", RETURN_ZERO),
    ("fuzz_set_source_name", RETURN_ZERO),
    ("init_coverage_module", RETURN_ZERO),
    ("notify_coverage", RETURN_ZERO),
    ("__sanitizer_cov_trace_pc", RETURN_ZERO),
    ("__sanitizer_cov_trace_pc_guard", RETURN_ZERO),
    ("__sanitizer_cov_trace_pc_guard_init", RETURN_ZERO),
    ("__sanitizer_cov_trace_pc_guard_internal", RETURN_ZERO),
    ("__sanitizer_cov_pcs_init", RETURN_ZERO),
];

/// The offsets of the parts that follow the headers in the file.
const DYNAMIC: u64 = 0x140;
const HASH_TABLE: u64 = 0x1c0;
const SYMBOLS: u64 = 0x200;
const NAMES: u64 = 0x340;
const CODE: u64 = 0x500;

const SYMBOL_SIZE: u64 = 24;

/// The bytes of a file, which grows at its end.
#[derive(Default)]
struct Writer(Vec<u8>);

impl Writer {
    fn skip_to(&mut self, offset: u64) {
        assert!(self.0.len() as u64 <= offset, "the parts of the library overlap");
        self.0.resize(offset as usize, 0);
    }

    /// Appends numbers that each have `size` bytes.
    fn numbers(&mut self, size: usize, numbers: &[u64]) {
        for number in numbers {
            self.0.extend(&number.to_le_bytes()[..size]);
        }
    }

    fn segment(&mut self, kind: u32, flags: u32, offset: u64, address: u64, size: u64) {
        self.numbers(4, &[kind.into(), flags.into()]);
        self.numbers(8, &[offset, address, address, size, size, LARGEST_PAGE]);
    }
}

/// Returns the ELF file.
pub(super) fn file() -> Vec<u8> {
    let start = functions as *const u8;
    // SAFETY: this function is data that begins with its length, and code is readable.
    let code = unsafe { std::slice::from_raw_parts(start.add(8), start.cast::<usize>().read_unaligned()) };
    let code = [code, b"\n", REPORTS.as_bytes(), b"\0"].concat();

    let mut file = Writer::default();
    file.numbers(8, &[IDENT, 0]);
    file.numbers(2, &[elf::ET_DYN.into(), arch::MACHINE.into(), elf::EV_CURRENT.into(), 0]);
    file.numbers(8, &[0, HEADER as u64, 0]);
    file.numbers(2, &[0, 0, HEADER as u64, SEGMENT_HEADER as u64, 4, 0, 0, 0]);
    let writable = elf::PF_R | elf::PF_W;
    file.segment(elf::PT_LOAD, elf::PF_R | elf::PF_X, 0, 0, CODE + code.len() as u64);
    // Older versions of glibc write to the dynamic section, so it is mapped a second time.
    for kind in [elf::PT_LOAD, elf::PT_DYNAMIC] {
        file.segment(kind, writable, DYNAMIC, LARGEST_PAGE + DYNAMIC, HASH_TABLE - DYNAMIC);
    }
    file.segment(elf::PT_GNU_STACK, writable, 0, 0, 0);

    file.skip_to(DYNAMIC);
    file.numbers(8, &[elf::DT_HASH as u64, HASH_TABLE, elf::DT_SYMTAB as u64, SYMBOLS]);
    file.numbers(8, &[elf::DT_SYMENT as u64, SYMBOL_SIZE, elf::DT_STRTAB as u64, NAMES]);
    file.numbers(8, &[elf::DT_STRSZ as u64, CODE - NAMES]);

    // The table has one bucket, whose chain leads from the last symbol down to symbol 0, which is empty.
    let count = FUNCTIONS.len() as u64;
    file.skip_to(HASH_TABLE);
    file.numbers(4, &[1, count + 1, count, 0]);
    file.numbers(4, &(0..count).collect::<Vec<_>>());

    file.skip_to(SYMBOLS + SYMBOL_SIZE);
    let mut names = vec![0];
    for (name, offset) in FUNCTIONS {
        file.numbers(4, &[names.len() as u64]);
        // Any section but 0 marks a symbol as defined.
        file.numbers(2, &[(elf::STB_GLOBAL << 4 | elf::STT_FUNC).into(), 1]);
        file.numbers(8, &[CODE + offset, 0]);
        names.extend(name.bytes().chain([0]));
    }
    file.skip_to(NAMES);
    file.0.extend(names);
    file.skip_to(CODE);
    [file.0, code].concat()
}

/// The label 9 at its end is the place of a line break, which the path of the reports follows.
#[unsafe(naked)]
extern "C" fn functions() {
    naked_asm!(
        ".quad 9f - 2f",
        "2:",
        arch::sdk_library_code!(),
        "9:",
        GET_RANDOM = const GET_RANDOM,
        SEND_MESSAGE = const SEND_MESSAGE,
        flags = const libc::O_WRONLY | libc::O_CLOEXEC,
        getrandom = const libc::SYS_getrandom,
        openat = const libc::SYS_openat,
        write = const libc::SYS_write,
        close = const libc::SYS_close,
    )
}
