//! Static and environment variables. Each process has its own copy, so what it initialises once, such as a
//! logger, is invisible to other processes and to its own next start.
//!
//! During a process's turn its copy is swapped in, and the test's is swapped out. The heap is shared.

use std::cell::RefCell;
use std::ffi::{c_int, c_void};
use std::hint::black_box;

use libc::{dl_phdr_info, size_t};

use super::environment::Environment;

/// Memory ranges: start and length.
type Parts = Vec<(usize, usize)>;

/// The memory of this program's static variables, and its content when the first process was created.
pub(super) struct Initial {
    parts: Parts,
    content: Vec<Vec<u8>>,
    /// `None` if `environ` is itself among the program's statics.
    environment: Option<Environment>,
}

/// The static variables of a process; while it has its turn, those of the test.
#[derive(Default)]
pub(super) struct Statics {
    parts: Parts,
    content: RefCell<Vec<Vec<u8>>>,
    environment: Option<Environment>,
}

impl Initial {
    pub(super) fn new() -> Initial {
        let parts = if is_heap_of_libc() { writable_parts(Objects::Program) } else { Vec::new() };
        let copy = |&(start, length): &(usize, usize)| {
            // SAFETY: the parts are memory of this program, and no other thread runs.
            unsafe { std::slice::from_raw_parts(start as *const u8, length) }.to_vec()
        };
        let content = parts.iter().map(copy).collect();
        let mut initial = Initial { parts, content, environment: None };
        if !initial.contain(Environment::address()) {
            initial.environment = Some(Environment::in_place());
        }
        initial
    }

    /// Returns whether an address is that of a static variable.
    pub(super) fn contain(&self, address: usize) -> bool {
        self.parts.iter().any(|(start, length)| (*start..start + length).contains(&address))
    }

    /// Returns the variables for a process that starts.
    pub(super) fn start(&self) -> Statics {
        Statics {
            parts: self.parts.clone(),
            content: RefCell::new(self.content.clone()),
            environment: self.environment.clone(),
        }
    }
}

impl Statics {
    /// Swaps these variables with the active ones. Most blocks are equal, and comparing is cheaper than
    /// swapping.
    pub(super) fn exchange(&self) {
        const BLOCK: usize = 1024;
        if let Some(environment) = &self.environment {
            environment.exchange();
        }
        for ((start, length), content) in self.parts.iter().zip(&mut *self.content.borrow_mut()) {
            // SAFETY: the part is writable memory of this program. No other thread runs, and this function uses no static
            // variable.
            let in_place = unsafe { std::slice::from_raw_parts_mut(*start as *mut u8, *length) };
            for (one, other) in in_place.chunks_mut(BLOCK).zip(content.chunks_mut(BLOCK)) {
                if one != other {
                    one.swap_with_slice(other);
                }
            }
        }
    }
}

/// Returns whether memory comes from libc. Another allocator may keep its state in static variables, which then cannot
/// be exchanged.
fn is_heap_of_libc() -> bool {
    #[cfg(target_env = "gnu")]
    {
        const SIZE: usize = 1 << 20;
        // SAFETY: only returns numbers.
        let used = || unsafe { libc::mallinfo2() };
        let before = used();
        let block = black_box(vec![1_u8; SIZE]);
        let after = used();
        drop(block);
        after.uordblks + after.hblkhd >= before.uordblks + before.hblkhd + SIZE
    }
    #[cfg(not(target_env = "gnu"))]
    true
}

/// Files that are loaded into memory.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Objects {
    /// The program's own file. Its libraries keep their variables in common.
    Program,
    All,
}

/// Returns the writable parts of files in memory.
pub(super) fn writable_parts(objects: Objects) -> Parts {
    let mut search = Search { objects, parts: Parts::new() };
    // SAFETY: the function gets the pointer that is passed here.
    unsafe { libc::dl_iterate_phdr(Some(add_parts), (&raw mut search).cast()) };
    search.parts
}

struct Search {
    objects: Objects,
    parts: Parts,
}

/// Adds the writable parts of an object, of which the first is the program. Returns 1 to end the iteration.
unsafe extern "C" fn add_parts(info: *mut dl_phdr_info, _: size_t, search: *mut c_void) -> c_int {
    const PAGE: usize = 4096;
    // SAFETY: libc passes a valid description, and the pointer from `writable_parts`.
    let (info, Search { objects, parts }) = unsafe { (&*info, &mut *search.cast::<Search>()) };
    // SAFETY: libc passes this array with its length.
    let headers = unsafe { std::slice::from_raw_parts(info.dlpi_phdr, info.dlpi_phnum.into()) };
    let start = |header: &libc::Elf64_Phdr| (info.dlpi_addr + header.p_vaddr) as usize;
    let end = |header: &libc::Elf64_Phdr| start(header) + header.p_memsz as usize;
    // The RELRO pages are read-only after relocation.
    let protected = headers.iter().find(|header| header.p_type == libc::PT_GNU_RELRO);
    let protected = protected.map_or(0..0, |header| start(header) / PAGE * PAGE..end(header) / PAGE * PAGE);
    for header in headers.iter().filter(|it| it.p_type == libc::PT_LOAD && it.p_flags & libc::PF_W != 0) {
        let (mut from, to) = (start(header), end(header));
        if protected.contains(&from) {
            from = protected.end;
        }
        if from < to {
            parts.push((from, to - from));
        }
    }
    (*objects == Objects::Program).into()
}
