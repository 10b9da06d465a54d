//! Worlds in operating system processes of their own.
//!
//! Code under test may keep state in statics, and a crashed process of a world leaves threads and memory behind. A
//! fork of this process starts each world with the same memory, and ends with all of it.
#![expect(unsafe_code, reason = "forks are created and watched with system calls")]

pub(crate) mod demangle;
pub(crate) mod executable;
pub(crate) mod llvm_profile;
mod locks;
mod meter;
pub(crate) mod notes;
pub(crate) mod page_map;
pub(crate) mod progress;
mod server;
pub(crate) mod trial;
pub(crate) mod usage;
mod watch;

use std::io::{self, Read, Write};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

pub use executable::static_variables;
pub(crate) use executable::{may_have_logger, named_statics};
use meter::Meter;
use progress::{Page, State};
pub use server::ForkServer;
pub(crate) use server::IS_IDLE;
pub use usage::host_usage;
pub use watch::on_watched_thread;

use crate::guard::{ForkError, backtraces};
use crate::linux::interpose::points::{self, Search};

/// The signals that report a CPU fault. Their handlers are installed in the host's kernel, not in the simulated one.
pub(crate) const FAULTS: [i32; 4] = [libc::SIGSEGV, libc::SIGBUS, libc::SIGILL, libc::SIGFPE];

static IS_FORK: AtomicBool = AtomicBool::new(false);

/// Returns whether this code runs in a fork that [`in_fork`] has created.
#[inline]
pub fn is_fork() -> bool {
    IS_FORK.load(Ordering::Relaxed)
}

/// Runs `f` in a fork of this process and returns its result. What `f` changes in memory is lost.
///
/// Only the calling thread exists in the fork. A lock that another thread holds at that moment stays locked there, and an
/// initialisation in progress never completes, so other threads should be idle. Starting or ending a thread, printing and
/// reading environment variables are safe: this function handles those locks.
///
/// `limit` is the most CPU time that a process in the world may use without blocking, and the longest real time for
/// which the whole fork may be blocked.
///
/// # Errors
/// If the fork cannot be created, ends early, or exceeds `limit`.
pub fn in_fork(limit: Duration, f: impl FnOnce() -> Vec<u8>) -> Result<Vec<u8>, ForkError> {
    prepare(Search::InThisProcess);
    let page = Page::new()?;
    let mut attempt = 0;
    loop {
        attempt += 1;
        let (child, mut reader) = match fork()? {
            Side::Parent { child, reader } => (child, reader),
            Side::Child(writer) => {
                progress::use_page(page);
                run(writer, attempt, f)
            }
        };
        page.state().set_fork(Some(child));
        let sent = collect(&mut reader, page.state(), limit);
        let is_complete =
            sent.as_ref().is_ok_and(|bytes| matches!(bytes[..], [.., RESULT | PANIC] | [RETRY]));
        let status = end(child, is_complete || page.state().has_exited());
        let sent = sent?;
        if sent != [RETRY] {
            return interpret(sent, page.state(), status);
        }
    }
}

/// Returns the result in what a fork has sent, or why there is none.
fn interpret(mut sent: Vec<u8>, state: &State, status: i32) -> Result<Vec<u8>, ForkError> {
    match sent.pop() {
        Some(RESULT) => Ok(sent),
        Some(PANIC) => Err(ForkError::Ended(String::from_utf8_lossy(&sent).into_owned())),
        _ if state.is_blocked() => Err(ForkError::Hangs(state.description(), Duration::ZERO)),
        _ if state.has_exited() => Err(ForkError::Ended(crate::guard::EXIT.to_owned())),
        _ => Err(ForkError::Ended(describe(status))),
    }
}

/// A process after [`fork`], with its end of the pipe for the result.
enum Side {
    Parent { child: libc::pid_t, reader: io::PipeReader },
    Child(io::PipeWriter),
}

fn fork() -> io::Result<Side> {
    // Held while forking, so that the fork does not inherit them locked by another thread. Buffered output
    // would be written twice.
    let mut output = (io::stdout().lock(), io::stderr().lock());
    // The writer is dropped before those locks: the fork of another thread would keep it open.
    let (reader, writer) = io::pipe()?;
    let _no_backtrace = backtraces::none();
    output.0.flush()?;
    // SAFETY: the child continues with the calling thread only. It uses nothing that other threads may have locked: libc
    // makes its own locks usable, those of the output and of backtraces are held, `run` tries others of std, and the caller
    // forks where other threads are idle.
    match unsafe { libc::fork() } {
        -1 => Err(io::Error::last_os_error()),
        0 => Ok(Side::Child(writer)),
        child => Ok(Side::Parent { child, reader }),
    }
}

/// Runs `f` in this process as [`in_fork`] would in a fork, for a debugger: nothing limits its time. Other threads must be idle,
/// and the process must end afterwards.
///
/// # Errors
/// If there is no memory.
pub fn in_place_of_fork<R>(f: impl FnOnce() -> R) -> Result<R, ForkError> {
    prepare(Search::InThisProcess);
    progress::use_page(Page::new()?);
    IS_FORK.store(true, Ordering::Relaxed);
    stay_on_one_processor();
    // Called only for its allocations, so that a debugged run has the same addresses as a forked one.
    // SAFETY: other threads are idle.
    unsafe { locks::are_held(Duration::from_secs(3600)) };
    Ok(f())
}

/// Does the work that all forks share.
fn prepare(search: Search) {
    prepare_trials();
    points::find(search);
}

/// Does the part of that work which runs without processes need.
fn prepare_trials() {
    crate::guard::panic_hook::install();
    // Before the fork, so that a missing trap is reported once.
    crate::linux::interpose::trap::is_available();
    notes::given();
    executable::variables();
    may_have_logger();
    // The first query of the CPU's features runs `cpuid`, which is slow in a virtual machine. Std keeps the answer.
    #[cfg(target_arch = "x86_64")]
    std::hint::black_box(std::arch::is_x86_feature_detected!("avx2"));
}

/// Returns the total CPU time of this process's children, including forks, that have exited.
pub fn processor_time_of_children() -> Duration {
    time_used(libc::RUSAGE_CHILDREN)
}

/// Returns the real CPU time of this process, also inside a world.
pub(crate) fn processor_time() -> Duration {
    crate::guard::unguarded(|| time_used(libc::RUSAGE_SELF))
}

fn time_used(by: libc::c_int) -> Duration {
    // SAFETY: the struct has only numbers, and the pointer is valid.
    let usage = unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        libc::getrusage(by, &raw mut usage);
        usage
    };
    let duration = |time: libc::timeval| Duration::new(time.tv_sec as u64, time.tv_usec as u32 * 1000);
    duration(usage.ru_utime) + duration(usage.ru_stime)
}

/// The last byte that a fork sends: says whether the rest is a result or a panic message.
const RESULT: u8 = b'+';
const PANIC: u8 = b'!';
/// Sent instead of a result when the check in [`locks`] fails: the child has run nothing, and the parent forks again.
const RETRY: u8 = b'?';

/// After this many failed checks of the [`locks`], the next child skips the check: its code may never need them.
/// A slow host needs many attempts: `fork` locks the allocator, so another thread may block in `malloc` while it holds
/// one of those locks, and the child then inherits it.
const ATTEMPTS: u32 = 100;
/// How long the first child waits for those locks before it takes them for held. Later attempts wait longer.
/// A false alarm on a busy host only costs a retry.
const LOCK_TIMEOUT: Duration = Duration::from_millis(20);

/// Waits for a fork to exit and returns its status. If its output is incomplete, it is killed after a second,
/// since it may have called `exec`.
pub(crate) fn end(child: libc::pid_t, is_complete: bool) -> i32 {
    // Returns the status of the child if it has exited. Its pid may then be reused.
    let ended = |options| {
        let mut status = 0;
        // SAFETY: the status is a valid pointer.
        match unsafe { libc::waitpid(child, &raw mut status, options) } {
            // Programs that ignore SIGCHLD get no status.
            -1 if io::Error::last_os_error().raw_os_error() == Some(libc::ECHILD) => Some(0),
            number => (number == child).then_some(status),
        }
    };
    if !is_complete {
        for _ in 0..1000 {
            if let Some(status) = ended(libc::WNOHANG) {
                return status;
            }
            crate::guard::unguarded(|| std::thread::park_timeout(Duration::from_millis(1)));
        }
        // SAFETY: the child has not ended, so the number is its own.
        unsafe { libc::kill(child, libc::SIGKILL) };
    }
    // A signal may interrupt the call.
    loop {
        if let Some(status) = ended(0) {
            return status;
        }
    }
}

/// Runs `f` in the fork, and ends the fork.
fn run(writer: io::PipeWriter, attempt: u32, f: impl FnOnce() -> Vec<u8>) -> ! {
    stay_on_one_processor();
    if !begin(attempt) {
        send_and_exit(writer, &[RETRY]);
    }
    send_and_exit(writer, &encode(f))
}

/// Sets up a process that [`fork`] has just created. Returns false if it has inherited a lock, and so must exit.
fn begin(attempt: u32) -> bool {
    IS_FORK.store(true, Ordering::Relaxed);
    end_with_parent();
    // SAFETY: a new fork has one thread.
    attempt > ATTEMPTS || !unsafe { locks::are_held(LOCK_TIMEOUT * (1 + attempt / 25)) }
}

fn end_with_parent() {
    // SAFETY: takes only numbers.
    unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL) };
}

/// Runs `f`, and returns its result or its panic for [`interpret`].
fn encode(f: impl FnOnce() -> Vec<u8>) -> Vec<u8> {
    llvm_profile::reset();
    let (mut bytes, last) = match catch_unwind(AssertUnwindSafe(f)) {
        Ok(bytes) => (bytes, RESULT),
        Err(panic) => {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
            (text.unwrap_or("a panic without a message").into(), PANIC)
        }
    };
    bytes.push(last);
    llvm_profile::write();
    bytes
}

fn send_and_exit(mut writer: io::PipeWriter, bytes: &[u8]) -> ! {
    // If the parent is gone, nothing is left to do.
    let _ = writer.write_all(bytes).and_then(|()| io::stdout().flush());
    // SAFETY: ends this process without destructors, which would belong to threads that do not exist here.
    unsafe { libc::_exit(0) }
}

/// Reads the result until the fork closes the pipe.
fn collect(reader: &mut io::PipeReader, state: &State, limit: Duration) -> Result<Vec<u8>, ForkError> {
    let (mut result, mut buffer) = (Vec::new(), vec![0; 1 << 16]);
    loop {
        watch_until_readable(reader.as_fd(), state, limit)?;
        match reader.read(&mut buffer)? {
            0 => return Ok(result),
            count => result.extend_from_slice(&buffer[..count]),
        }
    }
}

/// Waits until `source` can be read. Fails if the fork that writes `state` hangs before that.
fn watch_until_readable(source: BorrowedFd<'_>, state: &State, limit: Duration) -> Result<(), ForkError> {
    const INTERVAL: Duration = Duration::from_millis(100);
    let (mut last, mut events, mut repeats) = (0, None, 0);
    let mut meter = None;
    loop {
        let mut ready = libc::pollfd { fd: source.as_raw_fd(), events: libc::POLLIN, revents: 0 };
        // SAFETY: one valid element.
        if unsafe { libc::poll(&raw mut ready, 1, INTERVAL.as_millis() as i32) } > 0 {
            return Ok(());
        }
        let Some(child) = state.fork() else { continue };
        // `(!child << 3) | 2` is how Linux encodes the id of the child's CPU-time clock.
        let meter = meter.get_or_insert_with(|| {
            Meter::new((!child << 3) | 2, super::host_proc::folder_of(child).ok(), limit)
        });
        let turn = state.turn();
        if turn != last {
            meter.reset();
        }
        last = turn;
        let Some(excess) = meter.measure(INTERVAL) else { continue };
        if state.is_in_turn() {
            return Err(ForkError::Hangs(state.description(), limit));
        }
        // No linked process is running, so the slow code is in a native node or in the test. Ask
        // the child whether its world is still making progress.
        meter.reset();
        let signal = |signal: i32| {
            // SAFETY: asks a thread of the child, which has a handler for the signal.
            unsafe { libc::syscall(libc::SYS_tgkill, child, state.thread(), signal) };
        };
        let step = state.ask(signal, meter);
        repeats = if events == Some(step.events) { repeats + 1 } else { 0 };
        events = Some(step.events);
        if repeats >= step.patience(excess) {
            return Err(ForkError::Hangs(step.description, limit));
        }
    }
}

/// Pins this process to its current CPU, and returns whether that has worked. Its threads take turns, and a hand-over to
/// another CPU is several times slower.
fn stay_on_one_processor() -> bool {
    // SAFETY: a zeroed set is empty, and the number of the CPU is checked by the functions of libc.
    unsafe {
        let mut set: libc::cpu_set_t = std::mem::zeroed();
        let Ok(processor @ 0..1024) = usize::try_from(libc::sched_getcpu()) else { return false };
        libc::CPU_SET(processor, &mut set);
        libc::sched_setaffinity(0, size_of_val(&set), &raw const set) == 0
    }
}

fn describe(status: i32) -> String {
    if libc::WIFSIGNALED(status) {
        let signal = libc::WTERMSIG(status);
        return format!("{}{signal}", ForkError::SIGNAL);
    }
    format!("exit code {}", libc::WEXITSTATUS(status))
}

/// Calls `spawn` so that the program which it starts has the same addresses in every run. Some crates derive random
/// numbers and the order of hash maps from addresses.
///
/// Returns `None` if the system does not allow it, as containers often do.
pub fn with_fixed_addresses<R>(spawn: impl FnOnce() -> R) -> Option<R> {
    const ASK: libc::c_ulong = 0xffff_ffff;
    // SAFETY: reads and sets a property of this thread that only programs inherit which it starts.
    let before = unsafe { libc::personality(ASK) };
    // SAFETY: takes only a number, and changes only programs that this thread starts.
    let set = unsafe { libc::personality((before | libc::ADDR_NO_RANDOMIZE) as libc::c_ulong) };
    if before == -1 || set == -1 {
        return None;
    }
    let result = spawn();
    // SAFETY: takes only a number, which Linux has returned above.
    unsafe { libc::personality(before as libc::c_ulong) };
    Some(result)
}
