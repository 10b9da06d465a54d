//! The static variables of the global allocator. All processes use one heap, so they must share these.

use std::hint::black_box;
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;

use super::bytes;
use crate::engine::observed::SHARES_STATICS;
use crate::linux::fork::executable::{Variable, variables};
use crate::linux::fork::notes::note_once;

/// An allocator that is written in C or C++.
struct Known {
    name: &'static str,
    /// A part of the symbol of one of its variables.
    marks: &'static [&'static str],
}

const KNOWN: [Known; 4] = [
    Known { name: "mimalloc", marks: &["_mi_process", "_mi_heap_", "_mi_stats_main"] },
    Known { name: "jemalloc", marks: &["je_opt_abort", "je_arenas"] },
    Known { name: "snmalloc", marks: &["8snmalloc"] },
    Known { name: "tcmalloc", marks: &["8tcmalloc"] },
];

/// Returns the memory of the variables that do not belong to the allocator, out of parts given by start and length.
pub(in crate::linux::linked) fn without_its_state(parts: Vec<(usize, usize)>) -> Vec<Range<usize>> {
    let is_linked = |known: &&Known| {
        variables().iter().any(|it| !it.is_rust && known.marks.iter().any(|mark| it.name.contains(mark)))
    };
    match (is_heap_of_libc(), KNOWN.iter().find(is_linked)) {
        (Some(true), _) | (None, None) => {
            parts.into_iter().map(|(start, length)| start..start + length).collect()
        }
        (_, Some(Known { name, .. })) => {
            note_once(&format!("with the allocator {name}, processes share the static variables of C code"));
            rust_static_ranges()
        }
        (Some(false), None) => {
            SHARES_STATICS.store(true, Relaxed);
            note_once(
                "processes share all static variables, also across restarts: those of this program's #[global_allocator] \
                 cannot be told from the others. Test with the allocator of libc, mimalloc or jemalloc, and with symbols",
            );
            Vec::new()
        }
    }
}

/// Returns the memory of Rust's variables, except those that an allocation changes: they belong to a wrapper of the allocator.
fn rust_static_ranges() -> Vec<Range<usize>> {
    /// The most padding between two variables. Anything larger may be a variable without a symbol.
    const PADDING: usize = 128;
    // SAFETY: a static variable, and no other thread runs.
    let value = |variable: &Variable| variable.is_rust.then(|| unsafe { bytes(&variable.memory) });
    let before: Vec<_> = variables().iter().map(value).collect();
    let _blocks = black_box([8, 1 << 10, 1 << 20].map(Vec::<u8>::with_capacity));
    let mut ranges: Vec<Range<usize>> = Vec::new();
    let mut continues = false;
    for (variable, before) in variables().iter().zip(before) {
        let is_own = variable.is_rust && value(variable) == before;
        match ranges.last_mut() {
            Some(last) if is_own && continues && variable.memory.start <= last.end + PADDING => {
                last.end = last.end.max(variable.memory.end);
            }
            _ if is_own => ranges.push(variable.memory.clone()),
            _ => {}
        }
        continues = is_own;
    }
    ranges
}

/// Returns whether memory comes from libc, which keeps its state in its own library; `None` if libc does not tell.
pub(super) fn is_heap_of_libc() -> Option<bool> {
    #[cfg(target_env = "gnu")]
    {
        const SIZE: usize = 1 << 16;
        // SAFETY: only returns numbers.
        let used = || unsafe { libc::mallinfo2() };
        let before = used();
        let block = black_box(Vec::<u8>::with_capacity(SIZE));
        let after = used();
        drop(block);
        Some(after.uordblks + after.hblkhd >= before.uordblks + before.hblkhd + SIZE)
    }
    #[cfg(not(target_env = "gnu"))]
    None
}
