//! The CPU that an executable sees on arm64.

use std::arch::asm;
use std::ffi::c_int;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;
use std::thread;
use std::time::Duration;

use crate::programs::node;
use crate::{alone, output};

#[test]
fn the_processor_is_fixed_and_its_random_numbers_come_from_the_seed() {
    needs_tracing!();
    let program = node(|| {
        let (random, model, zeroing, signed): (u64, u64, u64, u64);
        // SAFETY: only writes the registers that are named. A node has these instructions, whatever the host has.
        unsafe {
            asm!("mrs {}, s3_3_c2_c4_0; mrs {}, midr_el1; mrs {}, dczid_el0", out(reg) random, out(reg) model, out(reg) zeroing);
            asm!("paciasp", inout("x30") 0x1000_u64 => signed);
        }
        assert_eq!(
            [model, zeroing, signed, crate::cpu::frequency()],
            [0xf_0000, 0x14, 0x1000, 1_000_000_000]
        );
        assert!(!std::arch::is_aarch64_feature_detected!("sve"));
        println!("{random}");
    });
    let [again, other] = [1, 2].map(|seed| alone(seed, program.clone()).unwrap().lines);
    assert_eq!(output(program), again);
    assert_ne!(again, other);
}

/// `x7` is the register that the stops of `PTRACE_SYSEMU` would lose.
#[test]
fn each_thread_keeps_its_registers() {
    needs_tracing!();
    output(node(|| {
        let keep = |given: u64| {
            for _ in 0..20 {
                let mut kept = [given; 2];
                // SAFETY: a valid time for `nanosleep`.
                unsafe {
                    asm!(
                        "mov v31.d[1], x9; svc 0; mov x9, v31.d[1]",
                        inout("x7") kept[0], inout("x9") kept[1], in("x8") libc::SYS_nanosleep, in("x0") &[0_u64, 50_000],
                        in("x1") 0_u64, clobber_abi("C"),
                    );
                }
                assert_eq!(kept, [given; 2]);
            }
        };
        for thread in [1, 2, 3].map(|given| thread::spawn(move || keep(given))) {
            thread.join().unwrap();
        }
    }));
}

#[test]
fn a_lock_of_exclusive_loads_and_stores_is_taken_once_it_is_free() {
    static LOCK: AtomicU64 = AtomicU64::new(1);
    needs_tracing!();
    let program = node(|| {
        thread::spawn(|| {
            thread::sleep(Duration::from_millis(5));
            LOCK.store(0, SeqCst);
        });
        // SAFETY: an atomic exchange in a loop.
        unsafe {
            asm!(
                "2: ldaxr {old}, [{}]; stxr {failed:w}, {}, [{0}]; cbnz {failed:w}, 2b; cbnz {old}, 2b",
                in(reg) &LOCK, in(reg) 1_u64, old = out(reg) _, failed = out(reg) _,
            );
        }
        assert_eq!(LOCK.load(SeqCst), 1);
    });
    let [first, again] = [1, 1].map(|seed| alone(seed, program.clone()));
    assert_eq!(first.digest, again.digest);
    assert!(first.unwrap().exit.is_success());
}

#[test]
fn a_handler_changes_its_context_and_unwinds_through_its_frame() {
    extern "C" fn skip(_: c_int, _: &libc::siginfo_t, context: &mut libc::ucontext_t) {
        let backtrace = std::backtrace::Backtrace::force_capture().to_string();
        context.uc_mcontext.regs[9] = backtrace.contains("__rust_begin_short_backtrace").into();
        context.uc_mcontext.pc += 4;
    }
    needs_tracing!();
    // SAFETY: the handler has the type that the flags announce, and skips the undefined instruction.
    output(node(|| unsafe {
        let action = libc::sigaction {
            sa_sigaction: skip as *const () as usize,
            sa_flags: libc::SA_SIGINFO,
            ..std::mem::zeroed()
        };
        libc::sigaction(libc::SIGILL, &raw const action, std::ptr::null_mut());
        let (mut has_unwound, mut vector) = (0_u64, 0.5_f64);
        asm!("udf 0", inout("x9") has_unwound, inout("v0") vector);
        assert_eq!((has_unwound, vector), (1, 0.5));
    }));
}
