//! Static and environment variables. Each process has its own copy, so what it initialises once, such as a
//! logger, is invisible to other processes and to its own next start.
//!
//! For a process's turn its copy is swapped in, and the test's is swapped out. It stays in place until other code
//! [needs its own](crate::engine::statics), so consecutive turns of one process swap nothing. The heap is shared.

use std::cell::{Cell, RefCell};
use std::ffi::{c_int, c_void};
use std::ops::Range;

use libc::{dl_phdr_info, size_t};

use super::environment;
use super::space::inheritance::Inheritance;
use super::space::{allocator, arguments};
use super::swap::Swapper;
use crate::linux::fork::llvm_profile::without_counters;
use crate::linux::fork::notes::note_once;
use crate::linux::syscall::page_size;
use crate::process::AnyMain;

/// Memory ranges: start and length.
type Parts = Vec<(usize, usize)>;

/// Static variables that are next to each other, and another content for them.
struct Part {
    start: usize,
    content: Vec<u8>,
    swapper: Swapper,
}

/// The static variables with which processes start.
pub(super) struct Initial {
    parts: Vec<Part>,
    inheritance: Inheritance,
}

/// The static variables of a process; while these are in place, those of the test.
#[derive(Default)]
pub(super) struct Statics {
    parts: RefCell<Vec<Part>>,
    /// Whether it has all parts of [`Initial`], so that its memory fits any other process that has all.
    is_complete: bool,
}

/// The process whose static variables are in place; `None` for the test.
#[derive(Default)]
pub(super) struct InPlace(Cell<Option<&'static Statics>>);

impl Part {
    fn in_place(memory: Range<usize>) -> Part {
        // SAFETY: callers name static variables, and no other thread runs.
        let content = unsafe { std::slice::from_raw_parts(memory.start as *const u8, memory.len()) };
        Part::new(memory.start, content.to_vec())
    }

    fn new(start: usize, content: Vec<u8>) -> Part {
        Part { start, content, swapper: Swapper::new() }
    }

    fn memory(&self) -> Range<usize> {
        self.start..self.start + self.content.len()
    }
}

/// Takes a variable out of the parts, so that it is not swapped.
fn leave_out(parts: &mut Vec<Part>, memory: &Range<usize>) {
    let Some(part) = parts.iter_mut().find(|part| part.memory().contains(&memory.start)) else { return };
    let content = part.content.split_off((memory.end - part.start).min(part.content.len()));
    part.content.truncate(memory.start - part.start);
    parts.push(Part::new(memory.end, content));
}

impl Initial {
    pub(super) fn new() -> Initial {
        super::space::install();
        let memory = without_counters(allocator::without_its_state(writable_parts(Objects::Program)));
        let inheritance = Inheritance::of(&memory);
        let mut parts: Vec<_> = memory.into_iter().map(Part::in_place).collect();
        for variable in &inheritance.fresh {
            let start = variable.memory.start;
            let Some(part) = parts.iter_mut().find(|part| part.memory().contains(&start)) else { continue };
            let content = &mut part.content[start - part.start..][..variable.memory.len()];
            content.fill(0);
            content[..variable.first.len()].copy_from_slice(&variable.first);
        }
        inheritance.shared.iter().for_each(|variable| leave_out(&mut parts, &variable.memory));
        let mut initial = Initial { parts, inheritance };
        // These may be variables of a library.
        for word in arguments::addresses().into_iter().flatten().chain([environment::address()]) {
            if !initial.contain(word) {
                initial.parts.push(Part::in_place(word..word + size_of::<usize>()));
            }
        }
        initial
    }

    /// Returns whether an address is that of a static variable of which each process has its own.
    fn contain(&self, address: usize) -> bool {
        self.parts.iter().any(|part| part.memory().contains(&address))
    }

    /// Returns whether other code may reach memory of a process whose main function has `captured` these words.
    pub(super) fn shares_memory(&self, captured: &[usize]) -> bool {
        self.inheritance.shares_memory(captured)
    }

    /// Says so if the test has configured failpoints since its first process began. They seem to apply to all code, but do not.
    pub(super) fn note_failpoints_of_test(&self, in_place: &InPlace) {
        let Some(memory) = self.inheritance.failpoints.map(|it| &it.memory) else { return };
        let value_in = |parts: &[Part]| {
            let part = parts.iter().find(|part| part.memory().contains(&memory.start))?;
            Some(part.content.get(memory.start - part.start..memory.end - part.start)?.to_vec())
        };
        let of_test = match in_place.get() {
            Some(statics) => value_in(&statics.parts.borrow()),
            None => Some(Part::in_place(memory.clone()).content),
        };
        if of_test != value_in(&self.parts) {
            note_once(
                "the test's failpoints reach no process, because each has its own static variables. Call `fail::cfg` in \
                 the process",
            );
        }
    }

    /// Returns the variables for a process that starts.
    pub(super) fn start(&self, main: &AnyMain) -> Statics {
        let mut parts = self.parts.iter().map(|part| Part::new(part.start, part.content.clone())).collect();
        let borrowed = self.inheritance.borrowed_by(main);
        borrowed.iter().for_each(|variable| leave_out(&mut parts, &variable.memory));
        Statics { parts: RefCell::new(parts), is_complete: borrowed.is_empty() }
    }
}

impl Statics {
    /// Returns `None` for a native node, which uses the variables of the test.
    pub(super) fn of_process(&self) -> Option<&Statics> {
        (!self.parts.borrow().is_empty()).then_some(self)
    }

    /// Returns whether an address is that of a variable that the process does not share.
    pub(super) fn contain(&self, address: usize) -> bool {
        self.parts.borrow().iter().any(|part| part.memory().contains(&address))
    }

    /// Swaps these variables with the active ones.
    fn exchange(&self) {
        for part in &mut *self.parts.borrow_mut() {
            // SAFETY: the part is writable memory of this program. No other thread runs, and this function uses no static
            // variable.
            let active = unsafe { std::slice::from_raw_parts_mut(part.start as *mut u8, part.content.len()) };
            part.swapper.swap(&mut part.content, active);
        }
    }
}

impl InPlace {
    pub(super) fn get(&self) -> Option<&'static Statics> {
        self.0.get().and_then(Statics::of_process)
    }

    /// Swaps in the variables of a process, or those of the test. Returns the previous ones.
    pub(super) fn replace(&self, next: Option<&'static Statics>) -> Option<&'static Statics> {
        let previous = self.0.replace(next);
        match (previous, next) {
            (Some(previous), Some(next)) if std::ptr::eq(previous, next) => {}
            (Some(previous), Some(next)) if previous.is_complete && next.is_complete => {
                // One pass suffices. Afterwards each process has the memory with the values that the other must hold.
                next.exchange();
                next.parts.swap(&previous.parts);
            }
            _ => {
                previous.inspect(|statics| statics.exchange());
                next.inspect(|statics| statics.exchange());
            }
        }
        previous
    }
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
    let page = page_size() as usize;
    // SAFETY: libc passes a valid description, and the pointer from `writable_parts`.
    let (info, Search { objects, parts }) = unsafe { (&*info, &mut *search.cast::<Search>()) };
    // SAFETY: libc passes this array with its length.
    let headers = unsafe { std::slice::from_raw_parts(info.dlpi_phdr, info.dlpi_phnum.into()) };
    let start = |header: &libc::Elf64_Phdr| (info.dlpi_addr + header.p_vaddr) as usize;
    let end = |header: &libc::Elf64_Phdr| start(header) + header.p_memsz as usize;
    // The RELRO pages are read-only after relocation.
    let protected = headers.iter().find(|header| header.p_type == libc::PT_GNU_RELRO);
    let protected = protected.map_or(0..0, |header| start(header) / page * page..end(header) / page * page);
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
