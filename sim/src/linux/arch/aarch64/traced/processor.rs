//! The CPU that programs see: Armv8-A with cryptography, CRC and LSE atomics, minus any features that the host lacks.
//!
//! Reads of the system registers that depend on the host are replaced when their file is mapped. Most become a `udf` whose
//! operand names both registers, so the fault can be answered without a table.

use std::ffi::c_int;

use super::instruction::Instruction;
use crate::linux::traced::patches::Site;
use crate::linux::traced::thread::Thread;
use crate::rand;

/// The lowest bits of `AT_HWCAP`, by their names in `/proc/cpuinfo`. An empty name is a feature that stays hidden.
const FEATURES: [&str; 9] = ["fp", "asimd", "", "aes", "pmull", "sha1", "sha2", "crc32", "atomics"];

/// The bits of `mrs` that name its target register.
const TARGET: u32 = 0x1f;
/// `mrs` for `DCZID_EL0`, which `memset` reads too often for a fault. A `mov` says instead that `dc zva` is prohibited.
const READ_ZEROING: u32 = 0xd53b_00e0;
const MOVE_NO_ZEROING: u32 = 0xd280_0000 | 0x14 << 5;
/// The `udf` for the first of [`READS`].
const FIRST_PATCH: u32 = 0x5300;
/// A matching word counts as code, not data, if this many words before or after it look like instructions.
const PROOF: usize = 16;

#[derive(Clone, Copy)]
enum Value {
    Fixed(u64),
    Counter,
    Random,
}

struct Read {
    /// The `mrs`, without its target register.
    instruction: u32,
    value: Value,
}

const READS: [Read; 7] = [
    // CNTVCT_EL0, CNTVCTSS_EL0 and CNTFRQ_EL0
    Read { instruction: 0xd53b_e040, value: Value::Counter },
    Read { instruction: 0xd53b_e0c0, value: Value::Counter },
    Read { instruction: 0xd53b_e000, value: Value::Fixed(1_000_000_000) },
    // RNDR and RNDRRS
    Read { instruction: 0xd53b_2400, value: Value::Random },
    Read { instruction: 0xd53b_2420, value: Value::Random },
    // MIDR_EL1: the implementer that is reserved for software.
    Read { instruction: 0xd538_0000, value: Value::Fixed(0x000f_0000) },
    // CTR_EL0: cache lines have 64 bytes, and generated code needs all cache maintenance.
    Read { instruction: 0xd53b_0020, value: Value::Fixed(0x8444_c004) },
];

/// Returns an entry of the simulator's own auxiliary vector.
#[expect(unsafe_code, reason = "a function of libc")]
pub(super) fn of_host(key: u64) -> u64 {
    // SAFETY: only returns a number.
    unsafe { libc::getauxval(key) }
}

fn features() -> impl Iterator<Item = usize> {
    (0..FEATURES.len()).filter(|bit| !FEATURES[*bit].is_empty() && of_host(libc::AT_HWCAP) >> bit & 1 == 1)
}

/// Returns `AT_HWCAP`.
pub(crate) fn hardware_capabilities() -> u64 {
    features().map(|bit| 1 << bit).sum()
}

/// Returns the lines of `/proc/cpuinfo` with the CPU model and its features.
pub(crate) fn describe_processor() -> String {
    format!(
        "model name\t: Stormglass Armv8-A @ 1.00GHz\nFeatures\t: {}\nCPU implementer\t: 0x00\nCPU architecture: 8\n\
         CPU variant\t: 0x0\nCPU part\t: 0x000\nCPU revision\t: 0\n",
        Vec::from_iter(features().map(|bit| FEATURES[bit])).join(" ")
    )
}

fn replacement(instruction: u32) -> Option<u32> {
    let patch = match instruction & !TARGET {
        READ_ZEROING => MOVE_NO_ZEROING,
        read => FIRST_PATCH | (READS.iter().position(|it| it.instruction == read)? as u32) << 5,
    };
    Some(patch | instruction & TARGET)
}

/// Finds the instructions to patch. Assembly code keeps tables among its functions, so a match must adjoin plausible code.
pub(in crate::linux::traced) fn host_instructions(code: &[u8]) -> impl Iterator<Item = Site> {
    let words = code.as_chunks::<4>().0;
    let is_plausible = |word: &[u8; 4]| Instruction(u32::from_le_bytes(*word)).is_plausible();
    memchr::memchr_iter(0xd5, code).filter(|at| at % 4 == 3).filter_map(move |at| {
        let (before, rest) = words.split_at(at / 4);
        let patch = replacement(u32::from_le_bytes(rest[0]))?.to_le_bytes();
        let is_code =
            before.iter().rev().take(PROOF).all(is_plausible) || rest.iter().take(PROOF).all(is_plausible);
        is_code.then_some(Site { offset: at as u64 - 3, patch })
    })
}

impl Thread {
    /// Carries out the instruction that has faulted. Returns whether it is one of those here, patched or not.
    pub(crate) fn emulate(&mut self, signal: c_int, cause: c_int) -> bool {
        let mut code = Vec::new();
        if signal == libc::SIGILL || signal == libc::SIGSEGV && cause == libc::SI_KERNEL {
            _ = self.space.tracee.read(self.registers.pc, 4, &mut code);
        }
        let Some(found) = Instruction::decode(&code, self.registers.pc) else { return false };
        let is_meant = |it: &&Read| {
            [Some(it.instruction), replacement(it.instruction)].contains(&Some(found.0 & !TARGET))
        };
        let Some(read) = READS.iter().find(is_meant) else { return false };
        let value = match read.value {
            Value::Fixed(value) => value,
            Value::Counter => {
                self.machine.clock.read(self.machine.launcher.page(), self.pace.tick(&self.machine.load))
            }
            Value::Random => {
                self.registers.flags = 0;
                rand::random_u64()
            }
        };
        if let Some(target) = self.registers.x.get_mut(found.target()) {
            *target = value;
        }
        self.registers.pc += 4;
        true
    }
}
