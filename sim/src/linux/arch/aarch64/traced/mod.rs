//! What executables need of arm64.

mod access;
mod frame;
mod image;
mod instruction;
mod processor;
mod step;
mod tracee;

use std::ffi::c_int;

pub(super) use self::access::{find_accesses, go_functions};
pub(super) use self::frame::MAX_SIGNAL_FRAME;
pub(super) use self::image::{CALL_LENGTH, VERSION_HASH, launcher_code, sdk_library_code, vdso_code};
pub(super) use self::instruction::{Instruction, LONGEST_INSTRUCTION};
pub(super) use self::processor::{describe_processor, hardware_capabilities, host_instructions};
pub(super) use self::tracee::{CALL_SIGNAL, Cpu};
use super::thread::Thread;
use super::tracee::Tracee;

pub(super) const MACHINE: u16 = libc::EM_AARCH64;
pub(super) const LARGEST_PAGE: u64 = 64 << 10;
/// The address of the image: one that every kernel has, and at which sanitizers accept a mapping.
pub(super) const IMAGE: u64 = 0x1_fff0_0000;
pub(super) const MAP_32BIT: c_int = 0;
/// Whether the thread pointer precedes the address of the child's id among the arguments of `clone`.
pub(super) const CLONE_TAKES_TLS_FIRST: bool = true;

/// The part of an instruction that is overwritten to make it stop.
pub(super) type Patch = [u8; 4];
/// `brk 0`, and how far the program counter is past it at the stop.
pub(super) const BREAKPOINT: Patch = 0xd420_0000_u32.to_le_bytes();
/// `bti c`, `mov w0, #1` and `ret`.
pub(super) const RETURN_TRUE: &[Patch] =
    &[0xd503_245f_u32.to_le_bytes(), 0x5280_0020_u32.to_le_bytes(), 0xd65f_03c0_u32.to_le_bytes()];
pub(super) const PAST_BREAKPOINT: u64 = 0;

/// Returns the end of the addresses of a process, where its stack is. Kernels give it 39 to 48 bits.
pub(crate) fn top() -> u64 {
    // These bytes are near the top of the simulator's own stack.
    processor::of_host(libc::AT_RANDOM).next_power_of_two()
}

/// Generated code needs no care, because programs learn of the CPU's features from `AT_HWCAP`.
pub(super) fn note_generated(_: &Tracee, _access: u64) {}

pub(super) fn note_stop(_: &Tracee) {}

/// Returns false, because hardware watchpoints are not supported here.
pub(super) fn set_watchpoints(_: &Tracee, _: &[std::ops::Range<u64>]) -> bool {
    false
}

impl Thread {
    /// Sets the registers in which a new thread differs from its creator.
    pub(super) fn return_from_clone(&mut self, thread_pointer: Option<u64>) {
        self.registers.x[0] = 0;
        if let Some(pointer) = thread_pointer {
            self.vectors.borrow_mut()[tracee::THREAD_POINTER].copy_from_slice(&pointer.to_le_bytes());
        }
    }
}
