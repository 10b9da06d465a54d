//! Reads the stacks of all goroutines from the memory of a Go process, which does not notice.
//!
//! Go prints them at SIGQUIT, but ends at that, and the dumps of several processes would be mixed in one output.

use object::{Object, ObjectSection, ObjectSymbol, ReadCache};
use stormglass_sim::process::debugger::Debuggee;
use stormglass_sim::process::{MappedCode, ThreadState};

use super::Frame;
use super::module::Elf;

/// The indices of words in the runtime's struct `g`: the bounds of the stack, and the stack pointer and program counter
/// that the scheduler has saved. Go's linker and assembly code rely on them, so they are the same in all its versions.
const STACK_LOW: usize = 0;
const STACK_HIGH: usize = 1;
const SAVED_SP: usize = 7;
const SAVED_PC: usize = 8;

/// The indices of registers in the `user_regs_struct` of x86-64, the only architecture that can be observed.
const RBP: usize = 4;
const RIP: usize = 16;
const RSP: usize = 19;

const MAX_GOROUTINES: u64 = 20_000;
const MAX_STACK: u64 = 64 << 10;

pub(crate) struct Goroutine {
    /// The innermost frame comes first.
    pub(crate) frames: Vec<Frame>,
    /// Whether the current thread of its process runs it.
    pub(crate) is_current: bool,
}

/// Returns the address of a symbol in the process that has mapped this program.
pub(crate) fn address_of(program: &MappedCode, name: &str) -> Option<u64> {
    let data = ReadCache::new(&*program.file);
    let elf = Elf::parse(&data).ok()?;
    let text = elf.section_by_name(".text")?;
    let linked_at = text.address().wrapping_sub(text.file_range()?.0);
    let loaded_at = program.addresses.start.wrapping_sub(program.offset);
    Some(elf.symbol_by_name(name)?.address().wrapping_sub(linked_at).wrapping_add(loaded_at))
}

fn words(process: &dyn Debuggee, address: u64, count: usize) -> Vec<u64> {
    process.read(address, 8 * count).as_chunks().0.iter().copied().map(u64::from_le_bytes).collect()
}

/// Returns the goroutines of a process. There are none unless it runs a Go program that has its symbols.
pub(crate) fn of(process: &dyn Debuggee) -> Vec<Goroutine> {
    let code = process.code();
    let Some(all) = code.first().and_then(|program| address_of(program, "runtime.allgs")) else {
        return Vec::new();
    };
    let [start, length] = words(process, all, 2)[..] else { return Vec::new() };
    let threads = process.threads();
    let read = |address: u64| {
        let g: [u64; SAVED_PC + 1] = words(process, address, SAVED_PC + 1).try_into().ok()?;
        let stack = g[STACK_LOW]..g[STACK_HIGH];
        // What the scheduler has saved is out of date while a thread runs on the goroutine's stack.
        let running = threads.iter().find(|thread| stack.contains(&thread.general[RSP]));
        let [rip, rsp, rbp] = match running {
            Some(thread) => [RIP, RSP, RBP].map(|index| thread.general[index]),
            None => [g[SAVED_PC], g[SAVED_SP], 0],
        };
        let size = stack.contains(&rsp).then(|| (stack.end - rsp).min(MAX_STACK))?;
        let frames = super::frames(&ThreadState {
            pid: process.id().pid,
            tid: 0,
            session: 0,
            name: String::new(),
            call: None,
            rip,
            rsp,
            rbp,
            link: None,
            stack: process.read(rsp, size as usize),
            code: code.clone(),
        });
        // The runtime keeps a goroutine that has ended, in order to use it again.
        let has_ended = frames.first()?.function == "runtime.goexit1";
        let is_current = running.is_some_and(|thread| thread.tid == process.tid());
        (!has_ended).then_some(Goroutine { frames, is_current })
    };
    words(process, start, length.min(MAX_GOROUTINES) as usize).into_iter().filter_map(read).collect()
}
