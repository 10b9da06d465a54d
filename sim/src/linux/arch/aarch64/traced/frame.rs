//! The frames in which handlers of signals run. Linux knows nothing of these signals.

use super::image::SIGNAL_RETURN;
use crate::linux::kernel::{Action, Memory, Result, ensure};
use crate::linux::syscall::Registers;
use crate::linux::traced::image::VDSO;
use crate::linux::traced::stack::bytes_of;
use crate::linux::traced::thread::Thread;

/// The words of a frame: a `siginfo_t`, a `ucontext_t` with 4 KiB for records, and a link in the chain of frame pointers.
const CONTEXT: usize = 16;
const MASK: usize = 21;
const FAULT_ADDRESS: usize = 38;
const REGISTERS: usize = 39;
const RECORDS: usize = 74;
const LINK: usize = RECORDS + 512;
/// An upper bound for the bytes of a frame, with its alignment.
pub(crate) const MAX_SIGNAL_FRAME: u64 = 8 * (LINK as u64 + 4);

/// The kind and the length of the only record. The status and control registers follow, and then the vector registers.
const FLOATING_POINT_RECORD: u64 = 0x4650_8001 | 528 << 32;
/// The words of these registers. A thread has the same, but with those for status and control at the end.
const VECTORS: usize = 65;
const SA_RESTORER: u64 = 0x0400_0000;

impl Thread {
    /// Makes the thread continue in a handler, after which its mask is `mask`.
    pub(crate) fn enter_handler(&mut self, info: [u64; 16], action: Action, mask: u64) -> Result<()> {
        let Registers { mut x, sp, .. } = self.registers;
        let [start, flags, size] = self.kernel.signals.alternate_stack(sp);
        let switches = action.flags & libc::SA_ONSTACK as u64 != 0 && flags == 0;
        let top = if switches { start.wrapping_add(size) } else { sp };
        let mut frame = [&info[..], &[0, 0, start, flags, size, mask]].concat();
        frame.resize(FAULT_ADDRESS, 0);
        frame.push(info[2]);
        frame.extend(self.registers.words());
        frame.resize(RECORDS, 0);
        frame.push(FLOATING_POINT_RECORD);
        self.space.unload(&self.vectors)?;
        frame.extend(self.vectors.borrow().as_chunks().0[..VECTORS].iter().copied().map(u64::from_le_bytes));
        frame[RECORDS + 1..].rotate_right(1);
        frame.resize(LINK, 0);
        frame.extend([x[29], x[30]]);
        let sp = top.wrapping_sub(8 * frame.len() as u64) & !15;
        self.space.write(sp, &bytes_of(&frame))?;
        [x[0], x[1], x[2], x[29]] = [info[0] & 0xff, sp, sp + 8 * CONTEXT as u64, sp + 8 * LINK as u64];
        x[30] = if action.flags & SA_RESTORER != 0 { action.restorer } else { VDSO + SIGNAL_RETURN };
        self.registers = Registers { x, sp, pc: action.handler, ..self.registers };
        Ok(())
    }

    /// Answers `rt_sigreturn`.
    pub(crate) fn leave_handler(&mut self) -> Result {
        let memory: &dyn Memory = &*self.space;
        let mut frame: [u64; RECORDS + 1 + VECTORS] = memory.get(self.registers.sp)?;
        ensure(frame[RECORDS] == FLOATING_POINT_RECORD, libc::EINVAL)?;
        self.registers = Registers::from_words(std::array::from_fn(|index| frame[REGISTERS + index]));
        self.kernel.signals.set_mask(frame[MASK]);
        self.space.unload(&self.vectors)?;
        let vectors = &mut frame[RECORDS + 1..];
        vectors.rotate_left(1);
        self.vectors.borrow_mut()[..8 * VECTORS].copy_from_slice(&bytes_of(vectors));
        Ok(self.registers.x[0].cast_signed())
    }
}
