//! The CPU that an executable sees on x86-64.

use std::arch::asm;
use std::thread;

use crate::programs::node;
use crate::{alone, output};

#[test]
fn the_search_for_a_spin_loop_leaves_no_trap_flag() {
    needs_tracing!();
    output(node(|| {
        // SAFETY: restores the stack and the flags.
        unsafe { asm!("2: pushfq; nop; popfq; dec {0}; jnz 2b", inout(reg) 20_000_000_u64 => _) };
    }));
}

#[test]
fn the_processor_is_fixed_and_its_random_numbers_come_from_the_seed() {
    needs_tracing!();
    let program = node(|| {
        let (random, seed, short, core, model): (u64, u64, u64, u64, u32);
        // SAFETY: only writes the registers that are named. A node has these instructions, whatever the host has.
        unsafe {
            asm!("rdrand {}; rdseed {:e}; rdrand {:x}; rdpid {}", out(reg) random, out(reg) seed, inout(reg) u64::MAX => short, out(reg) core);
            asm!("push rbx; cpuid; pop rbx", inout("eax") 1 => model, out("ecx") _, out("edx") _);
        }
        assert_eq!((seed >> 32, !short >> 16, core, model), (0, 0, 0, 0x306c3));
        assert!(!is_x86_feature_detected!("avx512f"));
        println!("{random} {seed}");
    });
    let [again, other] = [1, 2].map(|seed| alone(seed, program.clone()).unwrap().lines);
    assert_eq!(output(program), again);
    assert_ne!(again, other);
}

#[test]
fn each_thread_keeps_its_vector_registers() {
    needs_tracing!();
    let program = node(|| {
        let keep = |given: [u64; 4]| {
            for _ in 0..20 {
                let mut kept = [0_u64; 4];
                // SAFETY: two arrays of 32 bytes, and a valid time for `nanosleep`.
                unsafe {
                    asm!(
                        "vmovdqu ymm7, [r8]; syscall; vmovdqu [r9], ymm7",
                        in("r8") &given, in("r9") &mut kept, in("rax") libc::SYS_nanosleep, in("rdi") &[0_u64, 50_000],
                        in("rsi") 0_u64, clobber_abi("C"),
                    );
                }
                assert_eq!(kept, given);
            }
        };
        // Equal upper halves are switched in another way.
        let values = [[1, 2, 0, 0], [3, 4, 0, 0], [5, 6, 7, 8], [9, 10, 7, 8]];
        for thread in values.map(|given| thread::spawn(move || keep(given))) {
            thread.join().unwrap();
        }
    });
    output(program);
}
