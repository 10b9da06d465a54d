//! Emulates `cpuid`. Programs see an x86-64-v3 CPU with AES, minus any features that the host
//! lacks.

use std::arch::x86_64::{__cpuid_count, CpuidResult};
use std::sync::LazyLock;

const EXTENDED: u32 = 0x8000_0000;
const VENDOR: &[u8; 12] = b"GenuineIntel";
const BRAND: &[u8] = b"Stormglass x86-64-v3 @ 1.00GHz";
/// Family 6, model 60: a Haswell.
const SIGNATURE: u32 = 0x0003_06c3;
/// The reported size of an `xsave` area, in bytes. `xsave` runs on the real CPU, so the size leaves
/// room for AVX-512 state. The compact variants of `xsave` are not advertised.
const XSAVE_SIZE: u32 = 2816;
const LINE: u32 = 64;

fn bits(numbers: impl IntoIterator<Item = u32>) -> u32 {
    numbers.into_iter().map(|number| 1 << number).sum()
}

/// The features that a host may lack. `rdrand` and `rdseed` are not among them, so that generated code does not use them.
struct Features {
    basic: u32,
    structured: u32,
    extended: u32,
}

static FEATURES: LazyLock<Features> = LazyLock::new(|| Features {
    // SSE3, PCLMULQDQ, SSSE3, FMA, CMPXCHG16B, SSE4.1, SSE4.2, MOVBE, POPCNT, AES, XSAVE, OSXSAVE, AVX, F16C
    basic: host(1).ecx & bits([0, 1, 9, 12, 13, 19, 20, 22, 23, 25, 26, 27, 28, 29]),
    // BMI1, AVX2, BMI2
    structured: if host(0).eax >= 7 { host(7).ebx & bits([3, 5, 8]) } else { 0 },
    // LAHF, LZCNT
    extended: host(EXTENDED + 1).ecx & bits([0, 5]),
});

#[expect(unsafe_code, reason = "older versions of Rust declare it unsafe")]
fn host(leaf: u32) -> CpuidResult {
    let cpuid: unsafe fn(u32, u32) -> CpuidResult = __cpuid_count;
    // SAFETY: every CPU with x86-64 has the instruction.
    unsafe { cpuid(leaf, 0) }
}

/// Returns the lines of `/proc/cpuinfo` with the CPU model and the feature flags that scripts
/// commonly check.
pub(crate) fn describe_processor() -> String {
    let basic = [
        (0, "pni"),
        (1, "pclmulqdq"),
        (9, "ssse3"),
        (12, "fma"),
        (13, "cx16"),
        (19, "sse4_1"),
        (20, "sse4_2"),
        (22, "movbe"),
        (23, "popcnt"),
        (25, "aes"),
        (26, "xsave"),
        (28, "avx"),
        (29, "f16c"),
    ];
    let names = |set: u32, all: &[(u32, &'static str)]| -> String {
        all.iter().filter(|(bit, _)| set >> bit & 1 != 0).flat_map(|(_, name)| [" ", name]).collect()
    };
    let flags = names(FEATURES.basic, &basic)
        + &names(FEATURES.structured, &[(3, "bmi1"), (5, "avx2"), (8, "bmi2")])
        + &names(FEATURES.extended, &[(0, "lahf_lm"), (5, "abm")]);
    format!(
        "vendor_id\t: {}\ncpu family\t: 6\nmodel\t\t: 60\nmodel name\t: {}\n\
         flags\t\t: fpu tsc cx8 cmov mmx fxsr sse sse2 syscall lm constant_tsc{flags}\n",
        VENDOR.escape_ascii(),
        BRAND.escape_ascii()
    )
}

fn word(text: &[u8], index: u32) -> u32 {
    u32::from_le_bytes(std::array::from_fn(|byte| text.get(4 * index as usize + byte).copied().unwrap_or(0)))
}

/// Returns `eax`, `ebx`, `ecx` and `edx` on one of `count` cores of one package.
pub(super) fn leaf(leaf: u32, index: u32, core: u32, count: u32) -> [u32; 4] {
    // The kinds are data, instructions and both. Each cache has eight ways.
    let cache = |level: u32, kind: u32, kilobytes: u32| {
        [
            (count - 1) << 26 | 1 << 8 | level << 5 | kind,
            7 << 22 | (LINE - 1),
            kilobytes * 1024 / 8 / LINE - 1,
            0,
        ]
    };
    match (leaf, index) {
        (0, _) => [13, word(VENDOR, 0), word(VENDOR, 2), word(VENDOR, 1)],
        (1, _) => {
            // The baseline x86-64 feature bits, from FPU to SSE2. Bit 28 indicates multiple cores.
            let oldest =
                bits((0..=9).chain(11..=17).chain([19, 23, 24, 25, 26])) | u32::from(count > 1) << 28;
            [SIGNATURE, core << 24 | count << 16 | (LINE / 8) << 8, FEATURES.basic, oldest]
        }
        // Each byte of `ebx` describes one of the caches. Without them, glibc would read leaf 4 dozens of times at each
        // start of a program.
        (2, _) => [1, 0x4721_302c, 0, 0],
        (4, 0) => cache(1, 1, 32),
        (4, 1) => cache(1, 2, 32),
        (4, 2) => cache(2, 3, 256),
        (4, 3) => cache(3, 3, 8192),
        (7, 0) => [0, FEATURES.structured, 0, 0],
        // The threads of a core, and the cores of the package.
        (11, 0) => [0, 1, 1 << 8, core],
        (11, 1) => [count.next_power_of_two().ilog2(), count, 2 << 8 | 1, core],
        // The states of x87, SSE and AVX, and the size and offset of the last.
        (13, 0) => [bits(0..3), XSAVE_SIZE, XSAVE_SIZE, 0],
        (13, 2) => [256, 576, 0, 0],
        (EXTENDED, _) => [EXTENDED + 8, 0, 0, 0],
        // SYSCALL, NX, RDTSCP, long mode
        (0x8000_0001, _) => [0, 0, FEATURES.extended, bits([11, 20, 27, 29])],
        (0x8000_0002..=0x8000_0004, _) => {
            [0, 1, 2, 3].map(|part| word(BRAND, 4 * (leaf - EXTENDED - 2) + part))
        }
        (0x8000_0006, _) => [0, 0, 256 << 16 | 6 << 12 | LINE, 0],
        // The bits of physical and of virtual addresses.
        (0x8000_0008, _) => [46 | 48 << 8, 0, 0, 0],
        // Among these is the invariant counter. Without it programs ask the vDSO for the time, which needs no stop.
        _ => [0; 4],
    }
}
