//! The two ways to read a clock without a system call: the time-stamp counter and the vDSO.

use std::arch::asm;
use std::ffi::c_int;
use std::hint::black_box;
use std::time::Duration;

use stormglass_sim::{guard, time};

use crate::cpu::count;
use crate::run;

const SECOND: Duration = Duration::from_secs(1);

/// Runs a process for up to a minute. Returns its errors or the finding as an error.
fn process(main: impl Fn() + Send + Sync + 'static) -> Result<u64, String> {
    run(1, |world| async move {
        world.process("node", main);
        time::sleep(60 * SECOND).await;
        assert_eq!(world.errors(), [""; 0]);
    })
}

#[test]
fn the_counter_counts_the_nanoseconds_of_the_node() {
    let result = process(|| {
        let measure = || {
            let start = count();
            std::thread::sleep(10 * SECOND);
            assert_eq!((count() - start) / 10_000_000, 1000);
            #[cfg(target_arch = "x86_64")]
            {
                let mut processor = 7;
                // SAFETY: writes a number.
                let passed = unsafe { std::arch::x86_64::__rdtscp(&raw mut processor) } - start;
                assert_eq!((passed / 10_000_000, processor), (1000, 0));
            }
        };
        let other = std::thread::spawn(measure);
        measure();
        other.join().unwrap();
    });
    assert!(result.is_ok(), "{result:?}");
}

#[test]
fn threads_that_spin_on_the_counter_get_to_their_end() {
    let result = process(|| {
        let spin = || {
            let start = count();
            while count() < start + 1_000_000 {}
        };
        let other = std::thread::spawn(spin);
        spin();
        other.join().unwrap();
    });
    assert!(result.is_ok(), "{result:?}");
}

#[cfg(target_arch = "aarch64")]
#[test]
fn a_call_and_a_reading_change_nothing_else() {
    let result = process(|| {
        let (mut kept, mut vector) = ([1_u64, 2, 3, 4], 0.5_f64);
        let (carry, frequency): (u64, u64);
        // SAFETY: a valid time, and the registers that change are named.
        unsafe {
            asm!(
                "cmp xzr, xzr; svc 0; mrs xzr, cntvct_el0; mrs x17, cntfrq_el0; cset x0, cs",
                in("x8") libc::SYS_nanosleep, inout("x0") &[1_u64, 0] => carry, in("x1") 0_u64, out("x17") frequency,
                inout("x2") kept[0], inout("x9") kept[1], inout("x16") kept[2], inout("x30") kept[3], inout("v0") vector,
            );
        }
        assert_eq!((kept, vector, carry, frequency), ([1, 2, 3, 4], 0.5, 1, 1_000_000_000));
    });
    assert!(result.is_ok(), "{result:?}");
}

#[cfg(target_arch = "x86_64")]
#[test]
fn reading_the_counter_changes_nothing_else() {
    let result = process(|| {
        let (mut kept, below, carry): ([u64; 4], u64, u8);
        kept = [1, 2, 3, 4];
        // SAFETY: uses the stack below its pointer, and names the registers that change.
        unsafe {
            asm!(
                "mov qword ptr [rsp - 8], 5", "stc", "rdtsc", "setc r8b", "mov r9, [rsp - 8]",
                inout("rcx") kept[0], inout("rsi") kept[1], inout("rdi") kept[2], inout("r11") kept[3],
                out("r8b") carry, out("r9") below, out("rax") _, out("rdx") _,
            );
        }
        assert_eq!((kept, below, carry), ([1, 2, 3, 4], 5, 1));
    });
    assert!(result.is_ok(), "{result:?}");
}

#[test]
fn the_test_keeps_the_counter_of_the_machine_and_may_start_programs() {
    let before = count();
    let result = run(1, |world| async move {
        world.process("node", || ());
        assert!(guard::suspend(count) > before);
        assert!(guard::suspend(|| std::process::Command::new("true").status()).unwrap().success());
    });
    assert!(result.is_ok(), "{result:?}");
}

#[test]
fn other_faults_still_end_the_run() {
    // The second address is not canonical, which has the same cause as `rdtsc`.
    for address in [8_usize, 1 << 60] {
        // SAFETY: the read faults, and the process ends.
        let result = process(move || _ = unsafe { (address as *const u8).read_volatile() });
        assert!(result.as_ref().is_err_and(|it| it.contains("got SIGSEGV")), "{result:?}");
    }
    fn descend(depth: u64) -> u64 {
        if black_box(depth) == u64::MAX { 0 } else { black_box([descend(depth + 1); 64])[0] }
    }
    assert!(process(|| _ = descend(0)).is_err());
}

#[cfg(target_env = "gnu")]
#[test]
fn a_function_of_the_vdso_that_was_found_earlier_reads_the_clock_of_the_node() {
    type Read = unsafe extern "C" fn(c_int, *mut libc::timespec) -> c_int;
    let [name, version] = match cfg!(target_arch = "x86_64") {
        true => [c"__vdso_clock_gettime", c"LINUX_2.6"],
        false => [c"__kernel_clock_gettime", c"LINUX_2.6.39"],
    };
    // SAFETY: names that end in a zero byte, and the type of that function.
    let read = unsafe {
        let library = libc::dlopen(c"linux-vdso.so.1".as_ptr(), libc::RTLD_LAZY | libc::RTLD_NOLOAD);
        let function = libc::dlvsym(library, name.as_ptr(), version.as_ptr());
        std::mem::transmute::<*mut libc::c_void, Option<Read>>(function).unwrap()
    };
    let seconds = move || {
        let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
        // SAFETY: room for a time.
        assert_eq!(unsafe { read(libc::CLOCK_MONOTONIC, &raw mut time) }, 0);
        time.tv_sec
    };
    let result = process(move || {
        let start = seconds();
        std::thread::sleep(30 * SECOND);
        assert!((30..=31).contains(&(seconds() - start)));
    });
    assert!(result.is_ok(), "{result:?}");
}
