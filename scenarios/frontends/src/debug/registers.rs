//! The registers of x86-64 Linux in gdb's protocol.
//!
//! The crate `gdbstub_arch` does not list the registers in its description, which lldb needs, and lacks the thread pointer.

use std::ops::Range;
use std::sync::LazyLock;

use gdbstub::arch::{Arch, Registers};
use stormglass_sim::process::debugger::ThreadRegisters;

/// The fields of `user_regs_struct`.
const GENERAL: &str = "r15 r14 r13 r12 rbp rbx r11 r10 r9 r8 rax rcx rdx rsi rdi orig_rax rip cs eflags rsp ss fs_base gs_base ds es fs gs";

/// The control registers of x87, and their bytes in the format of `xsave`. That has the tags only in a short form.
const X87_CONTROL: [(&str, Range<usize>); 8] = [
    ("fctrl", 0..2),
    ("fstat", 2..4),
    ("ftag", 4..5),
    ("fiseg", 12..16),
    ("fioff", 8..12),
    ("foseg", 20..24),
    ("fooff", 16..20),
    ("fop", 6..8),
];

const VECTOR_TYPE: &str = r#"<vector id="v4f" type="ieee_single" count="4"/><vector id="v2d" type="ieee_double" count="2"/>
<union id="vec128"><field name="v4_float" type="v4f"/><field name="v2_double" type="v2d"/><field name="uint128" type="uint128"/></union>"#;

struct Register {
    /// The group in which gdb expects it.
    feature: &'static str,
    name: String,
    size: usize,
    kind: &'static str,
    /// Its bytes among the vector registers; `None` if it is one of [`GENERAL`].
    in_vectors: Option<Range<usize>>,
}

static ALL: LazyLock<Vec<Register>> = LazyLock::new(|| {
    let mut all = Vec::new();
    let mut add = |feature, names: &str, size, kind, in_vectors: Option<Range<usize>>| {
        let register = |name: &str| Register {
            feature,
            name: name.to_owned(),
            size,
            kind,
            in_vectors: in_vectors.clone(),
        };
        all.extend(names.split(' ').map(register));
    };
    add("core", "rax rbx rcx rdx rsi rdi", 8, "int64", None);
    add("core", "rbp rsp", 8, "data_ptr", None);
    add("core", "r8 r9 r10 r11 r12 r13 r14 r15", 8, "int64", None);
    add("core", "rip", 8, "code_ptr", None);
    add("core", "eflags cs ss ds es fs gs", 4, "int32", None);
    (0..8).for_each(|n| add("core", &format!("st{n}"), 10, "i387_ext", Some(32 + 16 * n..42 + 16 * n)));
    X87_CONTROL.into_iter().for_each(|(name, bytes)| add("core", name, 4, "int32", Some(bytes)));
    (0..16).for_each(|n| add("sse", &format!("xmm{n}"), 16, "vec128", Some(160 + 16 * n..176 + 16 * n)));
    add("sse", "mxcsr", 4, "int32", Some(24..28));
    add("linux", "orig_rax", 8, "int64", None);
    add("segments", "fs_base gs_base", 8, "int64", None);
    all
});

static DESCRIPTION: LazyLock<String> = LazyLock::new(|| {
    let mut xml = r#"<target version="1.0"><architecture>i386:x86-64</architecture><osabi>GNU/Linux</osabi>"#
        .to_owned();
    for group in ALL.chunk_by(|one, next| one.feature == next.feature) {
        xml += &format!(r#"<feature name="org.gnu.gdb.i386.{}">{VECTOR_TYPE}"#, group[0].feature);
        for Register { name, size, kind, .. } in group {
            xml += &format!(r#"<reg name="{name}" bitsize="{}" type="{kind}"/>"#, 8 * size);
        }
        xml += "</feature>";
    }
    xml + "</target>"
});

pub(super) enum Amd64 {}

impl Arch for Amd64 {
    type Usize = u64;
    type Registers = RegisterFile;
    type BreakpointKind = usize;
    type RegId = ();

    fn target_description_xml() -> Option<&'static str> {
        Some(&DESCRIPTION)
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct RegisterFile {
    pc: u64,
    bytes: Vec<u8>,
}

impl RegisterFile {
    pub(super) fn of(thread: &ThreadRegisters) -> RegisterFile {
        let general = |name: &str| {
            GENERAL.split(' ').zip(&thread.general).find(|(it, _)| *it == name).map_or(0, |(_, word)| *word)
        };
        let mut bytes = Vec::new();
        for register in ALL.iter() {
            let end = bytes.len() + register.size;
            match register.in_vectors.clone() {
                Some(range) => bytes.extend(thread.vectors.get(range).unwrap_or_default()),
                None => bytes.extend(general(&register.name).to_le_bytes()),
            }
            bytes.resize(end, 0);
        }
        RegisterFile { pc: general("rip"), bytes }
    }
}

impl Registers for RegisterFile {
    type ProgramCounter = u64;

    fn pc(&self) -> u64 {
        self.pc
    }

    fn gdb_serialize(&self, write_byte: impl FnMut(Option<u8>)) {
        self.bytes.iter().copied().map(Some).for_each(write_byte);
    }

    /// Ignores the values, because the write is refused next. An error here would end the session.
    fn gdb_deserialize(&mut self, _: &[u8]) -> Result<(), ()> {
        Ok(())
    }
}
