//! What executables need of x86-64.

mod access;
mod counter;
mod cpuid;
mod decoder;
mod frame;
mod image;
mod processor;
mod sites;
mod tracee;

use std::ffi::c_int;

pub(super) use self::access::{Instruction, find_accesses, go_functions};
pub(super) use self::counter::match_counter_mode;
pub(super) use self::cpuid::describe_processor;
pub(super) use self::decoder::LONGEST_INSTRUCTION;
pub(super) use self::frame::MAX_SIGNAL_FRAME;
pub(super) use self::image::{CALL_LENGTH, VERSION_HASH, launcher_code, sdk_library_code, vdso_code};
pub(super) use self::processor::{note_generated, note_stop};
pub(super) use self::sites::host_instructions;
pub(super) use self::tracee::{CALL_SIGNAL, Cpu, set_watchpoints};
use super::thread::Thread;
use crate::linux::kernel::{Memory, Result, errno};

pub(super) const MACHINE: u16 = libc::EM_X86_64;
pub(super) const LARGEST_PAGE: u64 = 4096;
/// The address of the image: below position-independent programs, where sanitizers accept a mapping.
pub(super) const IMAGE: u64 = 0x5500_0000_0000;
pub(super) const MAP_32BIT: c_int = libc::MAP_32BIT;
/// Whether the thread pointer precedes the address of the child's id among the arguments of `clone`.
pub(super) const CLONE_TAKES_TLS_FIRST: bool = false;

/// The part of an instruction that is overwritten to make it stop.
pub(super) type Patch = [u8; 1];
/// `int3`, and how far the program counter is past it at the stop.
pub(super) const BREAKPOINT: Patch = [0xcc];
/// `mov al, 1` and `ret`.
pub(super) const RETURN_TRUE: &[Patch] = &[[0xb0], [0x01], [0xc3]];
pub(super) const PAST_BREAKPOINT: u64 = 1;

/// Returns the end of the addresses of a process, where its stack is.
pub(crate) fn top() -> u64 {
    0x7fff_ffff_f000
}

/// Returns `AT_HWCAP`: the features that every x86-64 CPU has.
pub(super) fn hardware_capabilities() -> u64 {
    0x078b_fbff
}

impl Thread {
    /// Sets the registers in which a new thread differs from its creator.
    pub(super) fn return_from_clone(&mut self, thread_pointer: Option<u64>) {
        self.registers.rax = 0;
        self.registers.fs_base = thread_pointer.unwrap_or(self.registers.fs_base);
    }

    pub(super) fn arch_prctl(&mut self, option: u64, address: u64, memory: &dyn Memory) -> Result {
        const SET_GS: c_int = 0x1001;
        const SET_FS: c_int = 0x1002;
        const GET_FS: c_int = 0x1003;
        const GET_GS: c_int = 0x1004;
        match option as c_int {
            SET_GS | SET_FS if address >= top() => return errno(libc::EPERM),
            SET_GS => self.registers.gs_base = address,
            SET_FS => self.registers.fs_base = address,
            GET_FS => memory.put(address, &self.registers.fs_base)?,
            GET_GS => memory.put(address, &self.registers.gs_base)?,
            // Reject all other options, as Linux does on a CPU without shadow stacks and AMX.
            _ => return errno(libc::EINVAL),
        }
        Ok(0)
    }
}
