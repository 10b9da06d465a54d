//! The frames in which handlers of signals run. Linux knows nothing of these signals.

use crate::linux::kernel::{Action, Memory, Result};
use crate::linux::syscall::Registers;
use crate::linux::traced::stack::bytes_of;
use crate::linux::traced::thread::Thread;

/// The bytes of vector registers in a frame. Later ones are those of AMX, which no program may use.
const VECTORS: usize = 2816;
/// The words of a frame: the return address, a `ucontext_t`, and a `siginfo_t`.
const REGISTERS: usize = 6;
const VECTORS_ADDRESS: usize = 29;
const MASK: usize = 38;
const INFO: usize = 39;
/// The bytes below the stack pointer that a function may use.
const RED_ZONE: u64 = 128;
/// An upper bound for the bytes of a frame.
pub(crate) const MAX_SIGNAL_FRAME: u64 = 3584;

const DIRECTION_FLAG: u64 = 0x400;
/// The flags that a handler may change in its context.
const ARITHMETIC_FLAGS: u64 = 0xcd5;

impl Thread {
    /// Makes the thread continue in a handler, after which its mask is `mask`.
    pub(crate) fn enter_handler(&mut self, info: [u64; 16], action: Action, mask: u64) -> Result<()> {
        let r = self.registers;
        let [start, flags, size] = self.kernel.signals.alternate_stack(r.sp);
        let switches = action.flags & libc::SA_ONSTACK as u64 != 0 && flags == 0;
        let top = if switches { start.wrapping_add(size) } else { r.sp.wrapping_sub(RED_ZONE) };
        let vectors_address = top.wrapping_sub(VECTORS as u64) & !63;
        let segments = r.cs | r.ss << 48;
        let mut frame = vec![action.restorer, 0, 0, start, flags, size];
        frame.extend([
            r.r8, r.r9, r.r10, r.r11, r.r12, r.r13, r.r14, r.r15, r.rdi, r.rsi, r.rbp, r.rbx, r.rdx,
        ]);
        // After the registers: the code and number of a fault, the mask again, and the address of a fault.
        frame.extend([r.rax, r.rcx, r.sp, r.pc, r.eflags, segments, 0, 0, mask, info[2], vectors_address]);
        frame.resize(MASK, 0);
        frame.push(mask);
        frame.extend(info);
        // As after a call instruction.
        let sp = (vectors_address.wrapping_sub(8 * frame.len() as u64) & !15).wrapping_sub(8);
        self.space.unload(&self.vectors)?;
        let mut vectors = self.vectors.replace(self.machine.initial_vectors.borrow().clone());
        vectors.resize(VECTORS, 0);
        self.space.write(vectors_address, &vectors)?;
        self.space.write(sp, &bytes_of(&frame))?;
        let (rdi, rsi, rdx) = (info[0] & 0xff, sp + 8 * INFO as u64, sp + 8);
        self.registers = Registers {
            pc: action.handler,
            sp,
            rdi,
            rsi,
            rdx,
            rax: 0,
            eflags: r.eflags & !DIRECTION_FLAG,
            ..r
        };
        Ok(())
    }

    /// Answers `rt_sigreturn`.
    pub(crate) fn leave_handler(&mut self) -> Result {
        let memory: &dyn Memory = &*self.space;
        let frame: [u64; INFO] = memory.get(self.registers.sp.wrapping_sub(8))?;
        let saved = memory.bytes(frame[VECTORS_ADDRESS], VECTORS)?;
        let [r8, r9, r10, r11, r12, r13, r14, r15, rdi, rsi, rbp, rbx, rdx, rax, rcx, sp, pc, flags] =
            std::array::from_fn(|index| frame[REGISTERS + index]);
        let eflags = self.registers.eflags & !ARITHMETIC_FLAGS | flags & ARITHMETIC_FLAGS;
        let general = Registers { r8, r9, r10, r11, r12, r13, r14, r15, ..self.registers };
        self.registers = Registers { rdi, rsi, rbp, rbx, rdx, rax, rcx, sp, pc, eflags, ..general };
        self.kernel.signals.set_mask(frame[MASK]);
        self.space.unload(&self.vectors)?;
        self.vectors.borrow_mut().iter_mut().zip(saved).for_each(|(to, from)| *to = from);
        // Linux checks them.
        self.space.load(&self.vectors).map(|()| rax as i64)
    }
}
