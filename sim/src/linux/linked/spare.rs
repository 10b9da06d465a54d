//! Spare threads, which a fork server starts for the processes of all its forks.
//!
//! All simulated threads of a world take turns on one OS thread, so each needs only its own stack and thread-local storage.
//! It borrows these from a spare thread, whose OS thread sleeps in the fork server. A run then creates no OS threads, so its
//! fork can be reused: restoring the fork's memory resets every spare thread.

use std::cell::Cell;
use std::ffi::{c_int, c_void};
use std::mem::zeroed;
use std::ops::Range;
use std::ptr::null_mut;
use std::sync::OnceLock;

use libc::{pthread_attr_t, pthread_t};

use super::life::STACK;
use super::turn::Turn;
use crate::linux::fork::IS_IDLE;
use crate::linux::interpose::process::ThreadMain;
use crate::linux::interpose::spawn::WaitingThread;
use crate::linux::kernel::Shared;
use crate::linux::syscall::page_size;

/// Some spare threads with equal stacks. A run that needs more, or other sizes, starts real threads, and
/// [dismisses](super::thread::dismiss_threads) them at its end.
struct Supply {
    stack_size: usize,
    count: usize,
}

/// Main threads and native tasks have the first size, and the threads of std and tokio the second.
const SUPPLIES: [Supply; 2] =
    [Supply { stack_size: STACK, count: 12 }, Supply { stack_size: 2 << 20, count: 24 }];

/// A thread that has stopped at its start. A run uses it at most once.
pub(super) struct Spare {
    pub(super) turn: Turn,
    /// The tid of its kernel thread. libc records it as the owner of locks, so no other thread may have it.
    pub(super) id: Cell<i32>,
    stack: Range<usize>,
    number: Cell<pthread_t>,
    is_taken: Cell<bool>,
    work: Cell<Option<Work>>,
    /// The value for `pthread_join`.
    pub(super) result: Cell<*mut c_void>,
}

#[derive(Clone, Copy)]
struct Work {
    main: ThreadMain,
    argument: *mut c_void,
}

static SPARES: OnceLock<Vec<&'static Shared<Spare>>> = OnceLock::new();

fn spares() -> impl Iterator<Item = &'static Spare> {
    SPARES.get().into_iter().flatten().map(|spare| &***spare)
}

/// Returns the address space of the stacks, by which [`prepare`] has raised the limit.
pub(super) fn reserved_bytes() -> u64 {
    spares().map(|spare| spare.stack.len() as u64).sum()
}

/// Starts the spare threads of a fork server, or fewer if the platform or a resource limit prevents it.
pub(super) fn prepare() {
    // This relies on glibc, which leaves a thread with a stack of the program's alone in a fork. Only x86-64 is tested.
    if cfg!(not(all(target_env = "gnu", target_arch = "x86_64"))) || !Turn::new().switches() {
        return;
    }
    // It unmaps memory, which no run in a reused fork may do.
    super::exit::clean_up();
    let sizes = SUPPLIES.iter().flat_map(|supply| std::iter::repeat_n(supply.stack_size, supply.count));
    SPARES.get_or_init(|| sizes.map_while(|size| make_room(size).and_then(|()| start(size))).collect());
    IS_IDLE.get_or_init(|| |memory| spares().any(|spare| spare.stack == *memory && !spare.is_taken.get()));
}

/// Raises the limit on the address space, so that a stack takes nothing from the code under test.
fn make_room(bytes: usize) -> Option<()> {
    // SAFETY: both calls use a valid limit, for which zero is valid too.
    unsafe {
        let mut limit: libc::rlimit = zeroed();
        libc::getrlimit(libc::RLIMIT_AS, &raw mut limit);
        let raised = libc::rlimit { rlim_cur: limit.rlim_cur.saturating_add(bytes as u64), ..limit };
        (limit.rlim_cur == libc::RLIM_INFINITY || libc::setrlimit(libc::RLIMIT_AS, &raw const raised) == 0)
            .then_some(())
    }
}

fn start(stack_size: usize) -> Option<&'static Shared<Spare>> {
    let guard = page_size() as usize;
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_STACK;
    // SAFETY: the new thread uses the spare only while this one waits for it. Its stack is new memory that is never
    // unmapped, and the attributes are initialised before their use.
    unsafe {
        let memory =
            libc::mmap(null_mut(), guard + stack_size, libc::PROT_READ | libc::PROT_WRITE, flags, -1, 0);
        if memory == libc::MAP_FAILED || libc::mprotect(memory, guard, libc::PROT_NONE) != 0 {
            return None;
        }
        let spare: &'static Shared<Spare> = Box::leak(Box::new(Shared::new(Spare {
            turn: Turn::of_spare(),
            id: Cell::new(0),
            stack: memory.addr() + guard..memory.addr() + guard + stack_size,
            number: Cell::new(0),
            is_taken: Cell::new(false),
            work: Cell::new(None),
            result: Cell::new(null_mut()),
        })));
        let (mut attributes, mut number) = (zeroed(), 0);
        libc::pthread_attr_init(&raw mut attributes);
        libc::pthread_attr_setstack(&raw mut attributes, memory.byte_add(guard), stack_size);
        let argument = std::ptr::from_ref(spare).cast_mut().cast();
        let code = libc::pthread_create(&raw mut number, &raw const attributes, begin, argument);
        libc::pthread_attr_destroy(&raw mut attributes);
        (code == 0).then(|| {
            spare.turn.await_begin();
            spare.number.set(number);
            spare
        })
    }
}

extern "C" fn begin(spare: *mut c_void) -> *mut c_void {
    // SAFETY: `start` passes a spare that is never freed. The sleeping kernel thread must not receive signals, and zero is
    // valid for a set of them.
    let spare: &'static Spare = unsafe {
        let mut all = zeroed();
        libc::sigfillset(&raw mut all);
        libc::pthread_sigmask(libc::SIG_BLOCK, &raw const all, null_mut());
        let spare = &*spare.cast::<Shared<Spare>>();
        spare.id.set(libc::syscall(libc::SYS_gettid) as i32);
        spare
    };
    spare.turn.begin();
    let Work { main, argument } = spare.work.get().expect("only `launch` lets a spare thread continue");
    spare.result.set(main(argument));
    // libc now runs the destructors of thread-local variables, and the last of them ends the turns permanently.
    null_mut()
}

/// Reserves a spare thread with a stack of this size, if one is left.
pub(super) fn take(stack_size: usize) -> Option<&'static Spare> {
    let spare = spares().find(|spare| spare.stack.len() == stack_size && !spare.is_taken.get())?;
    spare.is_taken.set(true);
    Some(spare)
}

/// Reserves one for a call of `pthread_create`, unless the program has chosen the memory of the stack.
///
/// # Safety
/// `attributes` must be null or initialised.
pub(super) unsafe fn take_for(attributes: *const pthread_attr_t) -> Option<&'static Spare> {
    let (mut start, mut size) = (null_mut(), 0);
    // SAFETY: reads the attributes, and writes two local variables.
    unsafe { libc::pthread_attr_getstack(attributes.as_ref()?, &raw mut start, &raw mut size) };
    // glibc keeps the end of the stack, which is null unless it was set.
    if start.addr().wrapping_add(size) == 0 || start.is_null() { take(size) } else { None }
}

impl WaitingThread for Spare {
    /// Runs the thread until it waits for its first turn.
    unsafe fn launch(&self, number: *mut pthread_t, main: ThreadMain, argument: *mut c_void) -> c_int {
        // SAFETY: the caller's own place for the number.
        unsafe { number.write(self.number.get()) };
        self.work.set(Some(Work { main, argument }));
        self.turn.give();
        0
    }
}

/// Returns the spare thread that has this number, if this run has started it.
pub(super) fn find(number: pthread_t) -> Option<&'static Spare> {
    spares().find(|spare| spare.is_taken.get() && spare.number.get() == number)
}
