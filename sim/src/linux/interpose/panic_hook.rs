//! Interposes `set_hook` and `take_hook` of std, so that a program cannot remove the hook that records its panics.
//!
//! The linker cannot bind a function of Rust to another definition, so a jump replaces the first instructions of each. Both
//! are public, and so their addresses are known without symbols.

use std::fs::OpenOptions;
use std::os::unix::fs::FileExt;

use crate::guard;
use crate::guard::panic_hook::Hook;
use crate::linux::fork::notes::note_once;

/// Makes all later calls of the two functions go to these. The originals are unusable afterwards.
pub(crate) fn redirect(set_hook: fn(Hook), take_hook: fn() -> Hook) {
    // The types prove that each replacement has the signature of its original.
    let set_original: fn(Hook) = std::panic::set_hook;
    let take_original: fn() -> Hook = std::panic::take_hook;
    let written = guard::unguarded(|| {
        let memory = OpenOptions::new().write(true).open("/proc/self/mem")?;
        memory.write_all_at(&jump(set_hook as usize), set_original as usize as u64)?;
        memory.write_all_at(&jump(take_hook as usize), take_original as usize as u64)
    });
    if written.is_err() {
        note_once(
            "this host does not let a program change its code through /proc/self/mem, so a panic that is caught goes \
             unnoticed if the program has replaced the panic hook",
        );
    }
}

/// Returns the instructions that jump to an address, by way of a register that holds no argument.
fn jump(target: usize) -> Vec<u8> {
    let target = target.to_le_bytes();
    if cfg!(target_arch = "x86_64") {
        // `mov r11, target; jmp r11`
        [&[0x49, 0xbb][..], &target, &[0x41, 0xff, 0xe3]].concat()
    } else {
        // `ldr x16, target; br x16`
        [&0x5800_0050_u32.to_le_bytes()[..], &0xd61f_0200_u32.to_le_bytes(), &target].concat()
    }
}
