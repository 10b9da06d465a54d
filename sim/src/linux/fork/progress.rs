//! The progress of a world's thread, in memory that a parent process or another thread can read even if the
//! thread hangs.
#![expect(unsafe_code, reason = "memory is shared between processes, and a signal has a handler")]

use std::cell::OnceCell;
use std::ffi::c_int;
use std::fmt::{self, Write};
use std::io;
use std::ptr::{self, null_mut};
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicPtr, AtomicU8, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Once, OnceLock};
use std::time::Duration;

use super::meter::{Excess, Meter};
use crate::guard::BLOCKED;
use crate::guard::output::{self, Standard};

/// Calls its argument with the number of events so far, whether the running step is the test's own, and its description.
/// Does nothing if no world runs on this thread. It may interrupt any code.
pub(crate) type Report = fn(&mut dyn FnMut(u64, bool, fmt::Arguments<'_>));

static REPORT: OnceLock<Report> = OnceLock::new();

/// Describes the running step, which blocks the thread of its world.
static BLOCKS: OnceLock<fn() -> String> = OnceLock::new();

const TEXT: usize = 3072;

/// The signal that asks the thread of a world to report its step. It is ignored by default.
const ASK: c_int = libc::SIGURG;

/// The time for an answer, without that in which the thread waits for a CPU.
const ANSWER_TIME: Duration = Duration::from_millis(100);

/// The shared memory.
#[derive(Debug)]
pub(super) struct State {
    /// Incremented at the start and the end of a process's turn, so it is odd during one.
    turn: AtomicU32,
    length: AtomicU32,
    text: [AtomicU8; TEXT],
    /// The pid of the fork, which its parent sets; 0 if there is none.
    fork: AtomicI32,
    /// The kernel's thread id of the world's thread.
    thread: AtomicI32,
    /// How often the thread has answered.
    answers: AtomicU32,
    /// The number of events of the world when it answered, and 1 if the step was the test's own.
    events: AtomicU64,
    is_test: AtomicU8,
    /// Whether the code of a node has asked to end the program.
    has_exited: AtomicBool,
    /// Whether the code of a node has blocked the thread. The text says where.
    is_blocked: AtomicBool,
    /// Whether the run may have changed more of its process than a snapshot restores.
    forbids_reuse: AtomicBool,
}

/// A reference to the shared memory. Dropping it releases the memory in this process.
#[derive(Debug)]
pub(super) struct Page(ptr::NonNull<State>);

// SAFETY: the memory belongs to no thread.
unsafe impl Send for Page {}
// SAFETY: the memory has atomic parts only.
unsafe impl Sync for Page {}

/// The memory of this fork; null elsewhere.
static CURRENT: AtomicPtr<State> = AtomicPtr::new(null_mut());

thread_local! {
    /// The memory of this thread, if a thread of the same process watches it.
    static OWN: OnceCell<Arc<State>> = const { OnceCell::new() };
}

impl Default for State {
    fn default() -> State {
        State {
            turn: AtomicU32::new(0),
            length: AtomicU32::new(0),
            text: [const { AtomicU8::new(0) }; TEXT],
            fork: AtomicI32::new(0),
            thread: AtomicI32::new(0),
            answers: AtomicU32::new(0),
            events: AtomicU64::new(0),
            is_test: AtomicU8::new(0),
            has_exited: AtomicBool::new(false),
            is_blocked: AtomicBool::new(false),
            forbids_reuse: AtomicBool::new(false),
        }
    }
}

impl Page {
    pub(super) fn new() -> io::Result<Page> {
        let (access, flags) = (libc::PROT_READ | libc::PROT_WRITE, libc::MAP_SHARED | libc::MAP_ANONYMOUS);
        // SAFETY: asks for new memory, which is zeroed. All parts of `State` may be zero.
        let memory = unsafe { libc::mmap(null_mut(), size_of::<State>(), access, flags, -1, 0) };
        if memory == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        ptr::NonNull::new(memory.cast()).map(Page).ok_or_else(|| io::ErrorKind::OutOfMemory.into())
    }

    pub(super) fn state(&self) -> &State {
        // SAFETY: the memory is valid until `self` is dropped, and has atomic parts only.
        unsafe { self.0.as_ref() }
    }
}

impl Drop for Page {
    fn drop(&mut self) {
        // SAFETY: this memory was mapped with this size, and nothing refers to it any more.
        unsafe { libc::munmap(self.0.as_ptr().cast(), size_of::<State>()) };
    }
}

/// What the thread of a world has answered.
#[derive(Debug)]
pub(super) struct Step {
    pub(super) events: u64,
    pub(super) is_test: bool,
    pub(super) description: String,
}

impl Step {
    /// Returns how often the same step must be seen before it is reported. The test itself gets longer, since
    /// it may be checking a large history.
    pub(super) fn patience(&self, excess: Excess) -> u32 {
        if self.is_test && excess == Excess::Computes { 20 } else { 1 }
    }
}

impl State {
    /// Forgets the previous run.
    pub(super) fn reset(&self) {
        self.turn.store(0, Ordering::Relaxed);
        self.length.store(0, Ordering::Relaxed);
        self.thread.store(0, Ordering::Relaxed);
        self.has_exited.store(false, Ordering::Relaxed);
        self.is_blocked.store(false, Ordering::Relaxed);
        self.forbids_reuse.store(false, Ordering::Relaxed);
    }

    pub(super) fn forbids_reuse(&self) -> bool {
        self.forbids_reuse.load(Ordering::Relaxed)
    }

    pub(super) fn fork(&self) -> Option<libc::pid_t> {
        Some(self.fork.load(Ordering::Relaxed)).filter(|pid| *pid > 0)
    }

    pub(super) fn set_fork(&self, pid: Option<libc::pid_t>) {
        self.fork.store(pid.unwrap_or(0), Ordering::Relaxed);
    }

    pub(super) fn turn(&self) -> u32 {
        self.turn.load(Ordering::Relaxed)
    }

    /// Returns whether a process has its turn.
    pub(super) fn is_in_turn(&self) -> bool {
        self.turn() % 2 == 1
    }

    pub(super) fn has_exited(&self) -> bool {
        self.has_exited.load(Ordering::Acquire)
    }

    pub(super) fn is_blocked(&self) -> bool {
        self.is_blocked.load(Ordering::Acquire)
    }

    pub(super) fn thread(&self) -> c_int {
        self.thread.load(Ordering::Relaxed)
    }

    pub(super) fn description(&self) -> String {
        let length = self.length.load(Ordering::Relaxed) as usize;
        let bytes = self.text.iter().take(length).map(|byte| byte.load(Ordering::Relaxed));
        String::from_utf8_lossy(&bytes.collect::<Vec<u8>>()).into_owned()
    }

    fn set_text(&self, text: &str) {
        let begin = self.length.load(Ordering::Relaxed) as usize;
        let room = self.text.get(begin..).unwrap_or_default();
        room.iter().zip(text.bytes()).for_each(|(to, from)| to.store(from, Ordering::Relaxed));
        self.length.store((begin + text.len()).min(TEXT) as u32, Ordering::Relaxed);
    }

    /// Replaces the text with one copy. Only a fork may call this, whose reader is in another process.
    fn replace_text(&self, text: &str) {
        let length = text.len().min(TEXT);
        // SAFETY: both have this length, and atomic bytes may be written through a shared reference. No other thread of this
        // process uses them.
        unsafe { self.text.as_ptr().cast::<u8>().cast_mut().copy_from_nonoverlapping(text.as_ptr(), length) };
        self.length.store(length as u32, Ordering::Relaxed);
    }

    /// Asks the thread of a world for its step, with `signal`. If it does not answer at once, or is using the
    /// state of its world, the step is assumed to be the test's own.
    pub(super) fn ask(&self, signal: impl FnOnce(c_int), meter: &Meter) -> Step {
        self.answer_to(signal, meter).unwrap_or_else(|| Step {
            events: u64::MAX,
            is_test: true,
            description: "the test itself".to_owned(),
        })
    }

    fn answer_to(&self, signal: impl FnOnce(c_int), meter: &Meter) -> Option<Step> {
        let before = self.answers.load(Ordering::Acquire);
        signal(ASK);
        let cpu_before = meter.cpu_time();
        let mut asleep = Duration::ZERO;
        while asleep + meter.cpu_time().saturating_sub(cpu_before) < ANSWER_TIME {
            if self.answers.load(Ordering::Acquire) != before {
                let events = self.events.load(Ordering::Relaxed);
                let is_test = self.is_test.load(Ordering::Relaxed) == 1;
                return (events != u64::MAX).then(|| Step {
                    events,
                    is_test,
                    description: self.description(),
                });
            }
            // SAFETY: only waits.
            unsafe { libc::poll(null_mut(), 0, 1) };
            if meter.is_asleep() {
                asleep += Duration::from_millis(1);
            }
        }
        None
    }
}

/// Appends text without allocating.
struct Text<'a>(&'a State);

impl fmt::Write for Text<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0.set_text(text);
        Ok(())
    }
}

/// Calls `f` with the memory in which this thread records its progress, if it is watched.
fn with_current(f: impl FnOnce(&State)) {
    // SAFETY: `use_page` keeps the memory until the fork ends.
    match ptr::NonNull::new(CURRENT.load(Ordering::Relaxed)).map(|state| unsafe { state.as_ref() }) {
        Some(state) => f(state),
        None => _ = OWN.try_with(|own| own.get().map(|state| f(state))),
    }
}

/// Keeps this fork from making another run, because this one has had access to the host.
pub(crate) fn forbid_reuse() {
    with_current(|state| state.forbids_reuse.store(true, Ordering::Relaxed));
}

/// Makes this thread record its progress for another one that watches it.
pub(super) fn use_on_this_thread(state: Arc<State>) {
    OWN.with(|own| _ = own.set(state));
}

/// Returns the kernel's id of this thread.
fn thread_id() -> c_int {
    // SAFETY: only returns a number.
    unsafe { libc::syscall(libc::SYS_gettid) as c_int }
}

/// Makes this process, which is a fork, record its progress.
pub(super) fn use_page(page: Page) {
    CURRENT.store(page.0.as_ptr(), Ordering::Relaxed);
    std::mem::forget(page);
}

/// Does the same with a page that the caller keeps.
///
/// # Safety
/// The page must not be dropped in this process.
pub(super) unsafe fn use_state(state: &State) {
    CURRENT.store(ptr::from_ref(state).cast_mut(), Ordering::Relaxed);
}

/// Sets the functions that describe the running step, and one that blocks. Only the first call has an effect.
pub(crate) fn report_with(report: Report, blocks: fn() -> String) {
    BLOCKS.get_or_init(|| blocks);
    REPORT.get_or_init(|| report);
}

/// Sets the handler of the signal, once per process.
pub(super) fn install() {
    static HANDLER: Once = Once::new();
    HANDLER.call_once(|| {
        // SAFETY: zero is valid for all parts. The handler calls nothing that a signal could interrupt in between.
        unsafe {
            let mut action: libc::sigaction = std::mem::zeroed();
            action.sa_sigaction = answer as *const () as usize;
            action.sa_flags = libc::SA_RESTART | libc::SA_ONSTACK;
            libc::sigaction(ASK, &raw const action, null_mut());
        }
    });
}

/// Prepares the running thread, on which a world is to run, to answer the parent of this fork.
pub(super) fn answer_on_this_thread() {
    install();
    with_current(|state| state.thread.store(thread_id(), Ordering::Relaxed));
}

/// Records the step of the running thread. This may interrupt any code, so it neither allocates nor waits.
extern "C" fn answer(_: c_int) {
    // SAFETY: the location of this thread's `errno`, which the interrupted code may be about to read.
    let errno = unsafe { *libc::__errno_location() };
    with_current(|state| {
        state.events.store(u64::MAX, Ordering::Relaxed);
        if let Some(report) = REPORT.get() {
            report(&mut |events, is_test, description| {
                state.length.store(0, Ordering::Relaxed);
                // Writing to this memory cannot fail.
                let _ = Text(state).write_fmt(description);
                state.is_test.store(is_test.into(), Ordering::Relaxed);
                state.events.store(events, Ordering::Relaxed);
            });
        }
        state.answers.fetch_add(1, Ordering::Release);
    });
    // SAFETY: this thread's `errno` lives as long as the thread.
    unsafe { *libc::__errno_location() = errno };
}

/// Informs the thread or the parent that watches this thread that a node ends the program, and stops here permanently. Returns if
/// there is neither.
pub(crate) fn exit(cause: &dyn fmt::Display) {
    with_current(|state| {
        state.length.store(0, Ordering::Relaxed);
        // Writing to this memory cannot fail.
        _ = write!(Text(state), "{cause}");
        state.has_exited.store(true, Ordering::Release);
        if super::is_fork() {
            // SAFETY: ends this fork without destructors.
            unsafe { libc::_exit(101) };
        }
        loop {
            std::thread::park();
        }
    });
}

/// Informs the thread or the parent that watches this thread that a node has blocked it, and stops here permanently. If there is
/// neither, ends the program with the report.
pub(crate) fn blocked() -> ! {
    let text = BLOCKS.get().map_or_else(String::new, |describe| describe());
    with_current(|state| {
        state.length.store(0, Ordering::Relaxed);
        state.set_text(&text);
        state.is_blocked.store(true, Ordering::Release);
        if super::is_fork() {
            // SAFETY: ends this fork without destructors.
            unsafe { libc::_exit(101) };
        }
        loop {
            std::thread::park();
        }
    });
    output::print(Standard::Errors, format!("{text}\n").as_bytes());
    // SAFETY: ends the program without destructors, which may wait for what the blocked code holds.
    unsafe { libc::_exit(BLOCKED) }
}

/// Records that a process gets its turn.
pub(crate) fn begin(description: &str) {
    with_current(|state| {
        state.replace_text(description);
        state.turn.fetch_add(1, Ordering::Relaxed);
    });
}

/// Records that the process waits.
pub(crate) fn end() {
    with_current(|state| _ = state.turn.fetch_add(1, Ordering::Relaxed));
}
