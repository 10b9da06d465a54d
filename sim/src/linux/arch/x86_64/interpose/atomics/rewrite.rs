//! Writes the stubs, and the jumps that lead to them.
//!
//! A jump has five bytes, and most atomic instructions have fewer. So it replaces a *window* of neighbouring instructions,
//! which the stub executes in their place. No other code may jump into a window.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use iced_x86::{Decoder, DecoderOptions, Instruction, Mnemonic, OpKind};
use serde::{Deserialize, Serialize};

use super::folded;
use super::functions::Treatment;
use super::image::Image;
use super::routines::{self, RED_ZONE};
use super::sites::{Body, Site, TRAP};
use crate::linux::syscall::page_size;

const JUMP_SIZE: usize = 5;
const JUMP: [u8; 1] = [0xe9];
const CALL: [u8; 1] = [0xe8];
const LEA_R11: [u8; 3] = [0x4c, 0x8d, 0x1d];
const LEA_RSP: [u8; 4] = [0x48, 0x8d, 0xa4, 0x24];
const LONG_NOP: [u8; 3] = [0x0f, 0x1f, 0x80];

/// The address space for stubs, of which a program needs about a fiftieth of its own code.
const STUBS_SIZE: usize = 16 << 20;

/// New bytes for a place in the code of this program.
#[derive(Serialize, Deserialize)]
pub(super) struct Patch {
    pub(super) address: usize,
    pub(super) bytes: Vec<u8>,
}

impl Patch {
    fn at(address: usize) -> Patch {
        Patch { address, bytes: Vec::new() }
    }

    fn end(&self) -> usize {
        self.address + self.bytes.len()
    }

    /// Adds an instruction that ends with the distance to `target`.
    fn add_relative(&mut self, opcode: &[u8], target: usize) {
        self.bytes.extend_from_slice(opcode);
        self.bytes.extend_from_slice(&distance(self.end() + 4, target));
    }

    /// Returns one patch with the effect of several, which are in ascending order. It keeps the code between them.
    pub(super) fn joining(patches: &[Patch]) -> Patch {
        let (address, end) = (patches[0].address, patches.iter().map(Patch::end).max().unwrap_or(0));
        // SAFETY: the patches, and so the bytes between them, lie within the code of this program.
        let mut bytes = unsafe { std::slice::from_raw_parts(address as *const u8, end - address) }.to_vec();
        for patch in patches {
            bytes[patch.address - address..patch.end() - address].copy_from_slice(&patch.bytes);
        }
        Patch { address, bytes }
    }

    pub(super) fn is_in_place(&self) -> bool {
        // SAFETY: a patch lies within the code of this program.
        unsafe { std::slice::from_raw_parts(self.address as *const u8, self.bytes.len()) == self.bytes }
    }
}

fn distance(from: usize, to: usize) -> [u8; 4] {
    i32::try_from(to.wrapping_sub(from).cast_signed()).expect("the stubs are near the program").to_le_bytes()
}

#[derive(Serialize, Deserialize)]
pub(super) struct Patches {
    stubs: Patch,
    /// They are in ascending order.
    pub(super) jumps: Vec<Patch>,
    /// The address of each moved instruction in its stub, in ascending order, and its original address.
    moved: Vec<(usize, usize)>,
}

impl Patches {
    /// Makes the stubs executable code. Returns `None` if their addresses are taken, or the host forbids it.
    pub(super) fn with_stubs_in_place(mut self) -> Option<Patches> {
        let (start, bytes) = (self.stubs.address as *mut u8, std::mem::take(&mut self.stubs.bytes));
        let size = bytes.len().max(1);
        map(self.stubs.address, size, libc::PROT_READ | libc::PROT_WRITE)?;
        // SAFETY: this memory is new, and no code uses it yet.
        unsafe {
            start.copy_from_nonoverlapping(bytes.as_ptr(), bytes.len());
            (libc::mprotect(start.cast(), size, libc::PROT_READ | libc::PROT_EXEC) == 0).then_some(self)
        }
    }

    pub(super) fn origin_of(&self, address: usize) -> Option<usize> {
        Some(self.moved[self.moved.binary_search_by_key(&address, |(copy, _)| *copy).ok()?].1)
    }
}

/// Maps new memory at an address, unless that is taken.
fn map(address: usize, size: usize, access: libc::c_int) -> Option<()> {
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED_NOREPLACE;
    // SAFETY: asks for new memory, and replaces none.
    (unsafe { libc::mmap(address as *mut _, size, access, flags, -1, 0) }.addr() == address).then_some(())
}

/// An operation in a stub, whose points are counted together.
struct Shortcut<'a> {
    instruction: &'a Instruction,
    bytes: &'a [u8],
    /// The addresses of the operation in the stub.
    copy: Range<usize>,
}

pub(super) struct Rewriter {
    stubs: Patch,
    jumps: Vec<Patch>,
    moved: Vec<(usize, usize)>,
    /// The stub through which each operation that is a function is called.
    callers: BTreeMap<usize, usize>,
    /// The addresses of the functions that are rewritten. The linker may have given one several names.
    done: BTreeSet<usize>,
}

impl Rewriter {
    /// Finds free addresses for stubs that a jump can reach. The heap begins after the program, so it is either below the
    /// program or far above it.
    pub(super) fn near(image: &Image) -> Option<Rewriter> {
        let start = image.text.start & !(page_size() as usize - 1);
        let is_free = |address: &usize| {
            // SAFETY: removes the mapping that was just made.
            let unmap = |()| unsafe { libc::munmap(*address as *mut _, STUBS_SIZE) };
            map(*address, STUBS_SIZE, libc::PROT_NONE).map(unmap).is_some()
        };
        let below = (1..32).filter_map(|step| start.checked_sub(step * STUBS_SIZE));
        let above = (96..112).map(|step| start + step * STUBS_SIZE);
        below.chain(above).find(is_free).map(Rewriter::at)
    }

    fn at(address: usize) -> Rewriter {
        let (jumps, moved, callers, done) = Default::default();
        Rewriter { stubs: Patch::at(address), jumps, moved, callers, done }
    }

    /// Returns `None` if the stubs do not fit into their address space.
    pub(super) fn finish(self) -> Option<Patches> {
        let Rewriter { stubs, mut jumps, moved, .. } = self;
        jumps.sort_unstable_by_key(|jump| jump.address);
        (stubs.bytes.len() <= STUBS_SIZE).then_some(Patches { stubs, jumps, moved })
    }

    /// Treats the start of a function, and gives points to its sites. It leaves out the rare site that has no window.
    pub(super) fn rewrite(&mut self, body: &Body<'_>, treatment: Option<Treatment>) {
        if !self.done.insert(body.instructions[0].ip() as usize) {
            return;
        }
        // The first instruction that is not in a window yet.
        let mut free = 0;
        if let Some((treatment, window)) = treatment.zip(first_window(body)) {
            free = window.end;
            let first = self.instructions_for(treatment);
            self.divert(body, window, &first);
        }
        for &(index, site) in &body.sites {
            let instruction = &body.instructions[index];
            let mut patch = Patch::at(instruction.ip() as usize);
            match site {
                _ if index < free => continue,
                Site::Operation | Site::Folded => {
                    if let Some(window) = window(body, index, free) {
                        free = window.end;
                        self.divert(body, window, &[]);
                    }
                    continue;
                }
                // A prefix without effect fills the sixth byte of a call through the GOT.
                Site::Call(callee) => {
                    let opcode = [&[0x67].repeat(instruction.len() - JUMP_SIZE)[..], &CALL].concat();
                    patch.add_relative(&opcode, self.caller_of(callee));
                }
                // `mov register, [rip + distance]` becomes `lea register, [rip + distance]`.
                Site::Address(callee) => {
                    let &[prefix, 0x8b, operands, _, _, _, _] = body.bytes(instruction) else { continue };
                    patch.add_relative(&[prefix, 0x8d, operands], self.caller_of(callee));
                }
            }
            self.jumps.push(patch);
            free = index + 1;
        }
    }

    fn caller_of(&mut self, callee: usize) -> usize {
        *self.callers.entry(callee).or_insert_with(|| {
            let start = self.stubs.end();
            self.stubs.add_relative(&LEA_R11, callee);
            self.stubs.add_relative(&JUMP, routines::call_between_points as *const () as usize);
            start
        })
    }

    /// Returns the instructions with which the next stub must begin.
    fn instructions_for(&self, treatment: Treatment) -> Vec<u8> {
        let mut first = Patch::at(self.stubs.end());
        match treatment {
            // The routine calls the rest of the stub.
            Treatment::Allocator => {
                first.add_relative(&LEA_R11, first.address + LEA_R11.len() + 4 + JUMP_SIZE);
                first.add_relative(&JUMP, routines::call_without_points as *const () as usize);
            }
            // `mov esi, 1`
            Treatment::HandOver => first.bytes.extend([0xbe, 1, 0, 0, 0]),
        }
        first.bytes
    }

    /// Replaces a window by a jump to a new stub, which begins with `first`.
    fn divert(&mut self, body: &Body<'_>, window: Range<usize>, first: &[u8]) {
        let end = body.instructions[window.end - 1].next_ip() as usize;
        let mut patch = Patch::at(body.instructions[window.start].ip() as usize);
        patch.add_relative(&JUMP, self.stubs.end());
        patch.bytes.resize(JUMP_SIZE.max(end - patch.address), TRAP);
        self.jumps.push(patch);
        self.stubs.bytes.extend_from_slice(first);
        let mut shortcuts = Vec::new();
        for index in window {
            let instruction = &body.instructions[index];
            let site =
                body.sites.binary_search_by_key(&index, |(index, _)| *index).ok().map(|at| body.sites[at].1);
            if site == Some(Site::Operation) && overwrites_flags(instruction) {
                shortcuts.push(self.add_shortcut(instruction, body.bytes(instruction)));
                continue;
            }
            if site.is_some() {
                self.add_point(instruction, &[], &[]);
            }
            if site == Some(Site::Folded) {
                self.add_point_after_load(instruction, body.bytes(instruction));
            }
            if instruction.mnemonic() == Mnemonic::Pause {
                self.stubs.bytes.extend(routines::note_spinning());
            }
            self.add_moved(instruction, body.bytes(instruction));
            if site.is_some() {
                self.add_point(instruction, &[], &[]);
            }
        }
        self.stubs.add_relative(&JUMP, end);
        shortcuts.into_iter().for_each(|shortcut| self.add_long_way(shortcut));
    }

    /// Adds an operation whose two points are counted without a call. Nearly always neither of them is the last.
    fn add_shortcut<'a>(&mut self, instruction: &'a Instruction, bytes: &'a [u8]) -> Shortcut<'a> {
        self.stubs.add_relative(&routines::count_two_points(), self.stubs.end());
        let start = self.stubs.end();
        self.add_moved(instruction, bytes);
        Shortcut { instruction, bytes, copy: start..self.stubs.end() }
    }

    /// Adds the code to which a shortcut jumps if one of its points is the last. It passes them one by one.
    fn add_long_way(&mut self, Shortcut { instruction, bytes, copy }: Shortcut<'_>) {
        let to_here = distance(copy.start, self.stubs.end());
        let jump_end = copy.start - self.stubs.address;
        self.stubs.bytes[jump_end - to_here.len()..jump_end].copy_from_slice(&to_here);
        self.stubs.bytes.extend(routines::uncount_two_points());
        self.add_point(instruction, &[], &[]);
        self.add_moved(instruction, bytes);
        self.add_point(instruction, &[], &[]);
        self.stubs.add_relative(&JUMP, copy.end);
    }

    /// Adds a point between some instructions, which may use the four words at the stack pointer.
    fn add_point(&mut self, site: &Instruction, before: &[u8], after: &[u8]) {
        let stubs = &mut self.stubs;
        stubs.bytes.extend_from_slice(&LEA_RSP);
        stubs.bytes.extend_from_slice(&(-(RED_ZONE as i32)).to_le_bytes());
        stubs.bytes.extend_from_slice(before);
        stubs.add_relative(&CALL, routines::pass_point as *const () as usize);
        // A backtrace looks up the byte before a return address.
        let to_site = distance(stubs.end(), site.ip() as usize + 1);
        stubs.bytes.extend_from_slice(&LONG_NOP);
        stubs.bytes.extend_from_slice(&to_site);
        stubs.bytes.extend_from_slice(after);
        stubs.bytes.extend_from_slice(&LEA_RSP);
        stubs.bytes.extend_from_slice(&(RED_ZONE as i32).to_le_bytes());
    }

    /// Adds a point that has the effect of one between the load and the store of an instruction: it reads the operand
    /// before, and writes that value back afterwards. So what other threads store in between is lost, as on a real CPU.
    fn add_point_after_load(&mut self, instruction: &Instruction, bytes: &[u8]) {
        let address = self.stubs.end() + LEA_RSP.len() + 4;
        if let Some((before, after)) = folded::load_and_restore(instruction, bytes, address) {
            self.add_point(instruction, &before, &after);
        }
    }

    /// Adds an instruction that does at its new address what this one does.
    fn add_moved(&mut self, instruction: &Instruction, bytes: &[u8]) {
        let stubs = &mut self.stubs;
        self.moved.push((stubs.end(), instruction.ip() as usize));
        let target = instruction.near_branch64() as usize;
        match (instruction.mnemonic(), instruction.op0_kind(), bytes) {
            // A call returns to its original place, since nothing can unwind through a stub.
            (Mnemonic::Call, kind, _) => {
                stubs.add_relative(&LEA_R11, instruction.next_ip() as usize);
                // `push r11`
                stubs.bytes.extend_from_slice(&[0x41, 0x53]);
                match kind {
                    OpKind::NearBranch64 => stubs.add_relative(&JUMP, target),
                    _ => stubs.add_relative(&[0xff, 0x25], instruction.ip_rel_memory_address() as usize),
                }
            }
            (_, OpKind::NearBranch64, [condition @ 0x70..=0x7f, _] | [0x0f, condition, ..]) => {
                stubs.add_relative(&[0x0f, 0x80 | condition & 0xf], target);
            }
            (_, OpKind::NearBranch64, _) => stubs.add_relative(&JUMP, target),
            _ if instruction.is_ip_rel_memory_operand() => {
                let mut decoder = Decoder::new(64, bytes, DecoderOptions::NONE);
                let decoded = decoder.decode();
                let at = stubs.bytes.len() + decoder.get_constant_offsets(&decoded).displacement_offset();
                stubs.bytes.extend_from_slice(bytes);
                let distance = distance(stubs.end(), instruction.ip_rel_memory_address() as usize);
                stubs.bytes[at..][..distance.len()].copy_from_slice(&distance);
            }
            _ => stubs.bytes.extend_from_slice(bytes),
        }
    }
}

/// Returns the window at the start of a function. Only there may one end with a call, which gives a short function room.
fn first_window(body: &Body<'_>) -> Option<Range<usize>> {
    let all = &body.instructions;
    let last = all.iter().position(|last| last.next_ip() - all[0].ip() >= JUMP_SIZE as u64)?;
    let is_safe = |index: usize| {
        (index == 0 || !body.is_target(index))
            && (is_movable(body, index) || index == last && is_long_call(&all[index]))
    };
    (0..=last).all(is_safe).then_some(0..last + 1)
}

/// Returns the shortest window around a site that begins no earlier than `free`. It prefers later instructions.
fn window(body: &Body<'_>, site: usize, free: usize) -> Option<Range<usize>> {
    let all = &body.instructions;
    // A landing pad for panics is no target that the code shows, but it never follows an instruction that continues.
    let is_joined = |second: usize| continues(&all[second - 1]) && !body.is_target(second);
    let mut window = site..site + 1;
    // A function may be as short as `mov rax, [rdi]; ret`.
    let room = |window: &Range<usize>| {
        let padding = if window.end == all.len() { body.padding } else { 0 };
        (all[window.end - 1].next_ip() - all[window.start].ip()) as usize + padding
    };
    while room(&window) < JUMP_SIZE {
        if window.end < all.len() && is_joined(window.end) && is_movable(body, window.end) {
            window.end += 1;
        } else if window.start > free && is_joined(window.start) && is_movable(body, window.start - 1) {
            window.start -= 1;
        } else {
            return None;
        }
    }
    Some(window)
}

/// Returns whether no code needs the flags from before an operation. `inc` and `dec` keep the carry flag, but compilers
/// treat them as if they did not.
fn overwrites_flags(instruction: &Instruction) -> bool {
    use Mnemonic::{Add, And, Cmpxchg, Dec, Inc, Or, Sub, Xadd, Xor};
    instruction.has_lock_prefix()
        && matches!(instruction.mnemonic(), Add | And | Cmpxchg | Dec | Inc | Or | Sub | Xadd | Xor)
}

fn continues(instruction: &Instruction) -> bool {
    !matches!(instruction.mnemonic(), Mnemonic::Jmp | Mnemonic::Ret)
}

fn is_movable(body: &Body<'_>, index: usize) -> bool {
    let instruction = &body.instructions[index];
    match (instruction.mnemonic(), instruction.op0_kind()) {
        // The unwinder must be able to start at these. Padding may be followed by a landing pad.
        (Mnemonic::Call | Mnemonic::Syscall | Mnemonic::Ud2 | Mnemonic::Int3 | Mnemonic::Nop, _) => false,
        (_, OpKind::NearBranch64) => {
            matches!(body.bytes(instruction), [0x70..=0x7f | 0xeb | 0xe9, ..] | [0x0f, 0x80..=0x8f, ..])
        }
        _ => !body
            .sites
            .iter()
            .any(|(other, site)| *other == index && matches!(site, Site::Call(_) | Site::Address(_))),
    }
}

/// Returns whether an instruction is a call that [`Rewriter::add_moved`] knows.
fn is_long_call(instruction: &Instruction) -> bool {
    instruction.mnemonic() == Mnemonic::Call
        && (instruction.op0_kind() == OpKind::NearBranch64 || instruction.is_ip_rel_memory_operand())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `lock inc dword ptr [rdi]`, which has three bytes.
    const INCREMENT: [u8; 3] = [0xf0, 0xff, 0x07];

    /// Returns an address for a function, from which the routines are within reach.
    fn start() -> usize {
        routines::pass_point as *const () as usize
    }

    /// Gives points to the locked instructions of a function. Returns the offsets that it replaces, and what it moves.
    fn rewritten(parts: &[&[u8]], constants: &Range<usize>) -> (Vec<(usize, usize)>, Vec<Instruction>) {
        let code = parts.concat();
        let mut body = Body::decode(&code, start(), constants).unwrap();
        let locked = body.instructions.iter().enumerate().filter(|(_, it)| it.has_lock_prefix());
        body.sites = locked.map(|(index, _)| (index, Site::Operation)).collect();
        let mut rewriter = Rewriter::at(start() + 0x1000);
        rewriter.rewrite(&body, None);
        let patches = rewriter.finish().unwrap();
        let stubs = &patches.stubs;
        let decoder = Decoder::with_ip(64, &stubs.bytes, stubs.address as u64, DecoderOptions::NONE);
        let moved = decoder.into_iter().filter(|it| patches.origin_of(it.ip() as usize).is_some());
        (patches.jumps.iter().map(|it| (it.address - start(), it.end() - start())).collect(), moved.collect())
    }

    #[test]
    fn moved_instructions_keep_their_targets() {
        // `je +1; push rax; ret`
        let (replaced, moved) = rewritten(&[&INCREMENT, &[0x74, 1, 0x50, 0xc3]], &(0..0));
        assert_eq!(replaced, [(0, 5)]);
        assert_eq!((moved[1].mnemonic(), moved[1].near_branch64() as usize), (Mnemonic::Je, start() + 6));
        // `lock add qword ptr [rip + 0x10], 7; ret`
        let (_, moved) = rewritten(&[&[0xf0, 0x48, 0x83, 0x05, 0x10, 0, 0, 0, 7, 0xc3]], &(0..0));
        assert_eq!((moved[0].ip_rel_memory_address() as usize, moved[0].immediate8()), (start() + 0x19, 7));
    }

    #[test]
    fn a_shortcut_skips_its_count_in_the_simulator_and_its_long_way_returns_behind_it() {
        let code = [&INCREMENT[..], &[0x31, 0xc0, 0xc3]].concat();
        let mut body = Body::decode(&code, start(), &(0..0)).unwrap();
        body.sites = vec![(0, Site::Operation)];
        let mut rewriter = Rewriter::at(start() + 0x1000);
        rewriter.rewrite(&body, None);
        let Patch { address, bytes } = &rewriter.stubs;
        let all = Vec::from_iter(Decoder::with_ip(64, bytes, *address as u64, DecoderOptions::NONE));
        let [_, skip, _, to_long_way, operation, next, _, long_way, .., back] = all[..] else { panic!() };
        assert!(operation.has_lock_prefix() && long_way.mnemonic() == Mnemonic::Add);
        let targets = [skip, to_long_way, back].map(|jump| jump.near_branch64());
        assert_eq!(targets, [operation.ip(), long_way.ip(), next.ip()]);
    }

    #[test]
    fn a_window_contains_no_target_and_no_call() {
        let (clear, calls_register) = (&[0x31, 0xc0][..], &[0xff, 0xd7][..]);
        // `jne` leads back to the second `xor`.
        assert_eq!(rewritten(&[clear, &INCREMENT, clear, &[0x75, 0xfc, 0xc3]], &(0..0)).0, [(0, 5)]);
        assert_eq!(rewritten(&[clear, &INCREMENT, calls_register], &(0..0)).0, [(0, 5)]);
        assert_eq!(rewritten(&[calls_register, &INCREMENT, calls_register], &(0..0)).0, []);
    }

    #[test]
    fn a_window_contains_no_entry_of_a_jump_table() {
        static TABLE: std::sync::atomic::AtomicI32 = std::sync::atomic::AtomicI32::new(0);
        let table = TABLE.as_ptr().addr();
        // `lea rcx, [table]; jmp rax; xor eax, eax`, then the site, and another `xor` to which the table leads.
        let load = [&[0x48, 0x8d, 0x0d][..], &distance(start() + 7, table)].concat();
        let code: [&[u8]; 4] = [&load, &[0xff, 0xe0, 0x31, 0xc0], &INCREMENT, &[0x31, 0xc0, 0xc3]];
        assert_eq!(rewritten(&code, &(table..table + 4)).0, [(11, 16)]);
        TABLE.store(i32::from_le_bytes(distance(table, start() + 14)), std::sync::atomic::Ordering::Relaxed);
        assert_eq!(rewritten(&code, &(table..table + 4)).0, [(9, 14)]);
    }
}
