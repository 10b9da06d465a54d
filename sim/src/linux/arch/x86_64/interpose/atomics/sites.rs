//! Finds the atomic operations in a function, and the instructions to which it may jump.

use std::ops::Range;

use iced_x86::{Decoder, DecoderOptions, Instruction, Mnemonic, OpKind, Register};

use super::functions::{Function, Functions};
use super::image::Image;
use super::line_table;

/// An instruction that gets points.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Site {
    /// It is an atomic operation, or the hint that a thread spins.
    Operation,
    /// It reads and writes memory without a `lock`, because the optimiser has folded an atomic load and a store into it.
    Folded,
    /// It calls the function at this address, which is an atomic operation.
    Call(usize),
    /// It loads the address of such a function, to call it.
    Address(usize),
}

/// A decoded function.
pub(super) struct Body<'a> {
    pub(super) code: &'a [u8],
    pub(super) instructions: Vec<Instruction>,
    /// The sites, by the indices of their instructions in ascending order.
    pub(super) sites: Vec<(usize, Site)>,
    /// The number of unused bytes after it.
    pub(super) padding: usize,
    /// The addresses to which it may jump, in ascending order. `None` if that may be any.
    targets: Option<Vec<usize>>,
}

impl<'a> Body<'a> {
    /// Returns `None` if some of the bytes are no instructions. `constants` is the memory that may have jump tables.
    pub(super) fn decode(code: &'a [u8], start: usize, constants: &Range<usize>) -> Option<Body<'a>> {
        let instructions = Vec::from_iter(Decoder::with_ip(64, code, start as u64, DecoderOptions::NONE));
        let (mut targets, mut has_table, mut are_known) = (Vec::new(), false, true);
        for instruction in &instructions {
            match (instruction.mnemonic(), instruction.op0_kind()) {
                (Mnemonic::INVALID, _) => return None,
                (_, OpKind::NearBranch64) => targets.push(instruction.near_branch64() as usize),
                (Mnemonic::Jmp, OpKind::Register) => has_table = true,
                // Only code that is not position-independent has tables of addresses.
                (Mnemonic::Jmp, _) => are_known &= instruction.memory_index() == Register::None,
                _ => {}
            }
        }
        if has_table {
            let tables =
                instructions.iter().filter(|it| it.mnemonic() == Mnemonic::Lea).filter_map(relative_address);
            targets.extend(tables.flat_map(|table| entries(table, start..start + code.len(), constants)));
        }
        targets.sort_unstable();
        Some(Body {
            code,
            instructions,
            sites: Vec::new(),
            padding: 0,
            targets: are_known.then_some(targets),
        })
    }

    /// Returns whether an instruction may be reached other than from the one before it.
    pub(super) fn is_target(&self, index: usize) -> bool {
        let address = self.instructions[index].ip() as usize;
        self.targets.as_ref().is_none_or(|targets| targets.binary_search(&address).is_ok())
    }

    pub(super) fn bytes(&self, instruction: &Instruction) -> &'a [u8] {
        &self.code[(instruction.ip() - self.instructions[0].ip()) as usize..][..instruction.len()]
    }
}

fn relative_address(instruction: &Instruction) -> Option<usize> {
    instruction.is_ip_rel_memory_operand().then(|| instruction.ip_rel_memory_address() as usize)
}

/// Reads a constant as a jump table, whose entries are distances from its start. Its length is unknown, so this continues
/// while they lead into the function. A needless target only keeps some instructions from being moved.
fn entries(table: usize, function: Range<usize>, constants: &Range<usize>) -> impl Iterator<Item = usize> {
    let end = if constants.contains(&table) { constants.end.saturating_sub(3) } else { table };
    // SAFETY: four bytes among the constants of this program.
    let distances = (table..end).step_by(4).map(|entry| unsafe { (entry as *const i32).read_unaligned() });
    // An unreachable case leads to the end of the function.
    let addresses = distances.map(move |distance| table.wrapping_add_signed(distance as isize));
    addresses.take_while(move |address| (function.start..=function.end).contains(address))
}

pub(super) struct Finder<'a> {
    image: &'a Image,
    functions: &'a Functions<'a>,
    /// The code that was inlined from `core::sync::atomic`, in ascending order.
    inlined: Vec<Range<usize>>,
    constants: Range<usize>,
    /// The table through which crates call each other's functions, and its entries that lead to operations.
    got: Range<usize>,
    operations_in_got: Vec<Option<usize>>,
}

impl<'a> Finder<'a> {
    pub(super) fn new(image: &'a Image, functions: &'a Functions<'a>) -> Finder<'a> {
        let got = image.addresses_of(".got");
        // SAFETY: an entry of the table, which the loader has filled.
        let entries = got.clone().step_by(8).map(|entry| unsafe { (entry as *const usize).read() });
        Finder {
            image,
            functions,
            inlined: line_table::atomic_code(image),
            constants: image.addresses_of(".rodata"),
            operations_in_got: entries.map(|entry| functions.is_operation(entry).then_some(entry)).collect(),
            got,
        }
    }

    fn has_inlined(&self, code: &Range<usize>) -> bool {
        let next = self.inlined.get(self.inlined.partition_point(|inlined| inlined.end <= code.start));
        next.is_some_and(|inlined| inlined.start < code.end)
    }

    fn operation_in(&self, entry: usize) -> Option<usize> {
        *self.operations_in_got.get(entry.wrapping_sub(self.got.start) / 8)?
    }

    /// Returns whether some bytes of a function look like a site. This is many times faster than decoding it.
    ///
    /// It reads tens of megabytes, also in unoptimised builds. So the loop calls no function for most bytes.
    pub(super) fn may_have_sites(&self, function: &Function) -> bool {
        let code = self.image.code(&function.code);
        let (mut index, mut pair, length) = (0, 0, code.len());
        while index < length {
            pair = (pair << 8 | code[index] as usize) & 0xffff;
            if MAY_BEGIN_SITE[pair] && index > 0 && self.may_be_site(function, &code[index - 1..]) {
                return true;
            }
            index += 1;
        }
        self.has_inlined(&function.code)
    }

    /// Returns whether the rest of a function begins with what looks like a site.
    fn may_be_site(&self, function: &Function, rest: &[u8]) -> bool {
        let address_in = |after: &[u8], distance| {
            (function.code.end - after.len()).wrapping_add_signed(i32::from_le_bytes(distance) as isize)
        };
        match *rest {
            [CALL, a, b, c, d, ref after @ ..] => {
                let callee = address_in(after, [a, b, c, d]);
                callee % 16 == 0 && self.functions.is_operation(callee)
            }
            [CALL_INDIRECTLY | LOAD, _, a, b, c, d, ref after @ ..] => {
                self.operation_in(address_in(after, [a, b, c, d])).is_some()
            }
            // These are the low bytes of a number, such as the offset of a local variable.
            [LOCK | 0x86 | 0x87, _, 0, 0, ..] | [LOCK, 0xff, 0xff, 0xff, ..] if rest[1] & 0xc7 != 5 => false,
            [LOCK | 0x86 | 0x87 | 0xf3, ..] => self.is_in_operation(function, function.code.end - rest.len()),
            _ => false,
        }
    }

    /// Returns whether the byte at an address is likely a part of an atomic instruction.
    fn is_in_operation(&self, function: &Function, address: usize) -> bool {
        // A decoder that starts anywhere finds the real instructions after a few bytes.
        let start = function.code.start.max(address - 32);
        let code = self.image.code(&(start..function.code.end));
        let mut decoder = Decoder::with_ip(64, code, start as u64, DecoderOptions::NONE);
        let mut instruction = Instruction::default();
        while decoder.ip() <= address as u64 {
            decoder.decode_out(&mut instruction);
        }
        self.site_of(&instruction, false).is_some()
    }

    /// Decodes a function, and finds its sites if it is to have any.
    pub(super) fn decode(&self, function: &Function, has_sites: bool) -> Option<Body<'a>> {
        let body = Body::decode(self.image.code(&function.code), function.code.start, &self.constants)?;
        let has_inlined = self.has_inlined(&function.code);
        let site = |(index, instruction)| Some((index, self.site_of(instruction, has_inlined)?));
        let searched = if has_sites { &body.instructions[..] } else { &[] };
        let gap = function.code.end..function.code.end.next_multiple_of(16).min(self.image.text.end);
        let padding = self.image.code(&gap).iter().take_while(|byte| **byte == TRAP).count();
        Some(Body { sites: searched.iter().enumerate().filter_map(site).collect(), padding, ..body })
    }

    fn site_of(&self, instruction: &Instruction, has_inlined: bool) -> Option<Site> {
        use Mnemonic::{Add, And, Call, Dec, Inc, Mov, Movzx, Neg, Not, Or, Pause, Sub, Xchg, Xor};
        let operation_in_got = || self.operation_in(relative_address(instruction)?);
        let uses_memory = || [instruction.op0_kind(), instruction.op1_kind()].contains(&OpKind::Memory);
        let is_inlined = || {
            has_inlined
                && uses_memory()
                && !relative_address(instruction).is_some_and(|address| self.got.contains(&address))
                && self.has_inlined(&(instruction.ip() as usize..instruction.next_ip() as usize))
        };
        match instruction.mnemonic() {
            _ if instruction.has_lock_prefix() => Some(Site::Operation),
            Call if instruction.op0_kind() == OpKind::NearBranch64 => {
                let callee = instruction.near_branch64() as usize;
                self.functions.is_operation(callee).then_some(Site::Call(callee))
            }
            Call => operation_in_got().map(Site::Call),
            Mov | Movzx => {
                operation_in_got().map(Site::Address).or_else(|| is_inlined().then_some(Site::Operation))
            }
            Add | And | Dec | Inc | Neg | Not | Or | Sub | Xor
                if instruction.op0_kind() == OpKind::Memory =>
            {
                is_inlined().then_some(Site::Folded)
            }
            Xchg => uses_memory().then_some(Site::Operation),
            Pause => Some(Site::Operation),
            _ => None,
        }
    }
}

pub(super) const TRAP: u8 = 0xcc;
const CALL: u8 = 0xe8;
const CALL_INDIRECTLY: u8 = 0xff;
const LOAD: u8 = 0x8b;
const LOCK: u8 = 0xf0;

/// Whether the opcode of a site may begin with two bytes, of which the first is the higher one of the index.
static MAY_BEGIN_SITE: [bool; 1 << 16] = {
    let (mut table, mut pair) = ([false; 1 << 16], 0);
    while pair < table.len() {
        table[pair] = match (pair as u16).to_be_bytes() {
            [CALL, _] | [CALL_INDIRECTLY, 0x15] => true,
            // The operand is `[rip + distance]`.
            [LOAD, operand] => operand & 0xc7 == 5,
            // A prefix for the operand's size, or the opcode of an instruction that may be locked.
            [LOCK, 0x66 | 0x40..=0x4f | 0x0f | 0x80..=0x83 | 0xf6 | 0xf7 | 0xfe | 0xff] => true,
            [LOCK, opcode] => opcode < 0x38 && opcode & 6 == 0,
            // `xchg` with memory, and `pause`.
            [0x86 | 0x87, ..0xc0] | [0xf3, 0x90] => true,
            _ => false,
        };
        pair += 1;
    }
    table
};
