//! The few classes of A64 instructions that the tracer must recognise.

use std::ops::Range;

use crate::linux::syscall::Registers;

pub(crate) const LONGEST_INSTRUCTION: usize = 4;
/// The number of `sp` as the base of an address.
pub(super) const STACK_POINTER: usize = 31;

#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Instruction(pub(super) u32);

/// What a store-exclusive does if it succeeds.
pub(super) struct ExclusiveStore {
    pub(super) address: u64,
    pub(super) bytes: Vec<u8>,
    /// The register that becomes 0.
    pub(super) status: usize,
}

impl Instruction {
    pub(crate) fn decode(code: &[u8], _address: u64) -> Option<Instruction> {
        code.first_chunk().map(|bytes| Instruction(u32::from_le_bytes(*bytes)))
    }

    fn matches(self, mask: u32, value: u32) -> bool {
        self.0 & mask == value
    }

    fn field(self, lowest: u32, width: u32) -> usize {
        (self.0 >> lowest & ((1 << width) - 1)) as usize
    }

    fn signed_field(self, lowest: u32, width: u32) -> i64 {
        ((self.0 << (32 - lowest - width)).cast_signed() >> (32 - width)).into()
    }

    /// Returns the register that it loads or stores.
    pub(super) fn target(self) -> usize {
        self.field(0, 5)
    }

    /// Returns the register on which its address is based.
    pub(super) fn base(self) -> usize {
        self.field(5, 5)
    }

    /// Returns false for a quarter of all words: those that are unallocated, or belong to SVE and SME. Zero is padding.
    pub(super) fn is_plausible(self) -> bool {
        self.0 == 0 || self.field(27, 2) != 0
    }

    pub(super) fn is_system_call(self) -> bool {
        self.matches(0xffe0_001f, 0xd400_0001)
    }

    /// `bl` and `blr`.
    pub(super) fn is_call(self) -> bool {
        self.matches(0xfc00_0000, 0x9400_0000) || self.matches(0xffff_fc1f, 0xd63f_0000)
    }

    /// `add x29, sp, N`, of which `mov x29, sp` is a case.
    pub(super) fn sets_frame(self) -> bool {
        self.matches(0xffc0_03ff, 0x9100_03fd)
    }

    /// Returns whether it loads or stores at an address from a register.
    pub(super) fn uses_memory(self) -> bool {
        self.matches(0x0a00_0000, 0x0800_0000) && self.literal().is_none()
    }

    /// Returns the words that a load from the code itself reads, counted from this one.
    pub(super) fn literal(self) -> Option<Range<i64>> {
        self.matches(0x3b00_0000, 0x1800_0000).then(|| {
            let start = self.signed_field(5, 19);
            start..start + (1 << self.field(30, 2).min(2))
        })
    }

    /// `ldxr`, `stxr` and their variants, for one register or a pair.
    pub(super) fn is_exclusive(self) -> bool {
        self.matches(0x3fa0_0000, 0x0800_0000) || self.matches(0xbfa0_0000, 0x8820_0000)
    }

    pub(super) fn is_exclusive_load(self) -> bool {
        self.is_exclusive() && self.field(22, 1) == 1
    }

    /// `cas`, `swp`, `ldadd` and their like.
    pub(super) fn is_atomic(self) -> bool {
        self.matches(0x3f20_0000, 0x0820_0000) && !self.is_exclusive()
            || self.matches(0x3f20_0c00, 0x3820_0000)
    }

    /// Returns whether it is a store with the same operand in memory as a `load`.
    pub(super) fn stores_back(self, load: Instruction) -> bool {
        self.field(22, 1) == 0 && (self.0 ^ load.0) & !0x1f == 1 << 22
    }

    pub(super) fn exclusive_store(self, registers: &Registers) -> Option<ExclusiveStore> {
        (self.is_exclusive() && !self.is_exclusive_load()).then(|| {
            let value = |number: usize| registers.x.get(number).unwrap_or(&0).to_le_bytes();
            let sources = [self.target(), self.field(10, 5)].into_iter().take(1 + self.field(21, 1));
            ExclusiveStore {
                address: *registers.x.get(self.base()).unwrap_or(&registers.sp),
                bytes: sources
                    .flat_map(|number| value(number).into_iter().take(1 << self.field(30, 2)))
                    .collect(),
                status: self.field(16, 5),
            }
        })
    }

    /// Returns the address that it uses, if other threads may use that too.
    pub(crate) fn shared_address(self, registers: Registers) -> Option<u64> {
        let base = registers.x.get(self.base()).filter(|_| self.uses_memory())?;
        let (size, is_vector) = (self.field(30, 2), self.field(26, 1) == 1);
        let scale = if is_vector && self.field(23, 1) == 1 { 4 } else { size };
        let offset = if self.matches(0x3b00_0000, 0x3900_0000) {
            (self.field(10, 12) << scale) as i64
        } else if self.matches(0x3b20_0000, 0x3800_0000) && self.field(10, 2) != 1 {
            // Unscaled or pre-indexed.
            self.signed_field(12, 9)
        } else if self.matches(0x3b20_0c00, 0x3820_0800) {
            let index = *registers.x.get(self.field(16, 5)).unwrap_or(&0);
            let extended = match self.field(13, 3) {
                2 => (index as u32).into(),
                6 => (index as i32).into(),
                _ => index.cast_signed(),
            };
            extended << (scale * self.field(12, 1))
        } else if self.matches(0x3a00_0000, 0x2800_0000) && self.field(23, 2) != 1 {
            // A pair that is not post-indexed.
            self.signed_field(15, 7) << (2 + if is_vector { size } else { size / 2 })
        } else {
            0
        };
        Some(base.wrapping_add_signed(offset))
    }

    /// No instruction loads and stores without being atomic.
    pub(crate) fn unlocked_update(self, _: Registers) -> Option<Range<u64>> {
        None
    }
}
