//! Keeps the counters of a build with `-C instrument-coverage`. LLVM's runtime writes them in an exit handler, which a
//! fork does not run.

use std::ffi::c_int;
use std::ops::Range;

/// The functions of LLVM's runtime. They are `None` in a program without it.
#[repr(C)]
struct Runtime {
    reset_counters: Option<extern "C" fn()>,
    write_file: Option<extern "C" fn() -> c_int>,
    sections: [Section; 2],
}

#[repr(C)]
struct Section {
    begin: Option<extern "C" fn() -> usize>,
    end: Option<extern "C" fn() -> usize>,
}

// Stable Rust has no weak references.
std::arch::global_asm!(
    ".pushsection .data.rel.ro.stormglass_llvm_profile, \"aw\"",
    ".balign 8",
    ".globl stormglass_llvm_profile",
    ".hidden stormglass_llvm_profile",
    "stormglass_llvm_profile:",
    ".irp name, reset_counters, write_file, begin_counters, end_counters, begin_data, end_data",
    r".weak __llvm_profile_\name",
    r".quad __llvm_profile_\name",
    ".endr",
    ".popsection",
);

// SAFETY: the table above has the layout of `Runtime` and never changes. Its functions have no preconditions.
unsafe extern "C" {
    #[link_name = "stormglass_llvm_profile"]
    safe static RUNTIME: Runtime;
}

/// Clears the counts that a new fork has inherited, since its parent writes them.
#[inline(never)]
pub(super) fn reset() {
    RUNTIME.reset_counters.inspect(|reset| reset());
}

/// Adds the counts of this fork to the profile. The runtime reports its own errors.
#[inline(never)]
pub(super) fn write() {
    RUNTIME.write_file.inspect(|write| _ = crate::guard::unguarded(|| write()));
}

/// Takes the counters and their descriptions out of some memory, so that all linked processes share them.
pub(crate) fn without_counters(mut memory: Vec<Range<usize>>) -> Vec<Range<usize>> {
    for section in RUNTIME.sections.iter().filter_map(|it| Some(it.begin?()..it.end?())) {
        let sides = |part: Range<usize>| {
            [part.start..part.end.min(section.start), part.start.max(section.end)..part.end]
        };
        memory = memory.into_iter().flat_map(sides).filter(|side| !side.is_empty()).collect();
    }
    memory
}
