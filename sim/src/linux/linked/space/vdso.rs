//! The vDSO: code of Linux in each program that reads the clocks without a system call.
//!
//! rustix and libc call it through pointers that they may have kept since before the fork. So its functions are overwritten
//! by the system calls that they stand for, which the trap sees.

use std::ffi::CStr;
use std::fs::OpenOptions;
use std::os::unix::fs::FileExt;
use std::slice::from_raw_parts;

use libc::{Elf64_Ehdr, Elf64_Shdr, Elf64_Sym};

use crate::linux::linked::arch::vdso_replacement;

const DYNAMIC_SYMBOLS: u32 = 11;

/// Replaces the functions in this fork. The error says what the host forbids.
pub(super) fn redirect() -> Result<(), &'static str> {
    const FORBIDDEN: &str = "change its vDSO through /proc/self/mem";
    // SAFETY: only returns a number.
    let base = unsafe { libc::getauxval(libc::AT_SYSINFO_EHDR) } as usize;
    if base == 0 {
        return Ok(());
    }
    // SAFETY: Linux maps the whole file there, and its addresses are offsets.
    let (symbols, names) = unsafe {
        let header = &*(base as *const Elf64_Ehdr);
        let sections =
            from_raw_parts((base + header.e_shoff as usize) as *const Elf64_Shdr, header.e_shnum.into());
        let table = sections.iter().find(|it| it.sh_type == DYNAMIC_SYMBOLS).ok_or(FORBIDDEN)?;
        let count = table.sh_size as usize / size_of::<Elf64_Sym>();
        let names = base + sections[table.sh_link as usize].sh_offset as usize;
        (from_raw_parts((base + table.sh_offset as usize) as *const Elf64_Sym, count), names)
    };
    // The pages cannot be made writable, but a debugger's write gives this process a copy.
    let memory = OpenOptions::new().write(true).open("/proc/self/mem").map_err(|_| FORBIDDEN)?;
    for symbol in symbols {
        // SAFETY: a name in the table of names.
        let name = unsafe { CStr::from_ptr((names + symbol.st_name as usize) as *const _) };
        let start = base + symbol.st_value as usize;
        if let Some(code) = vdso_replacement(name, start..start + symbol.st_size as usize)? {
            memory.write_all_at(&code, start as u64).map_err(|_| FORBIDDEN)?;
        }
    }
    Ok(())
}
