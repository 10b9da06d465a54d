//! The standard output and error of this program.

use std::sync::OnceLock;

/// One of the two streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Standard {
    Output = 1,
    Errors = 2,
}

/// Takes what the running node writes. Returns false if no world is there to take it. While it runs, the thread counts as
/// outside of the world.
pub(crate) type Sink = fn(Standard, &[u8]) -> bool;

static SINK: OnceLock<Sink> = OnceLock::new();

/// Sets the sink. Only the first call has an effect.
pub(crate) fn collect_with(sink: Sink) {
    SINK.get_or_init(|| sink);
}

/// Passes the running node's stdout or stderr to its world. Prints it directly if no world takes it.
pub(crate) fn write(stream: Standard, bytes: &[u8]) {
    super::unguarded(|| {
        if !SINK.get().is_some_and(|sink| sink(stream, bytes)) {
            print(stream, bytes);
        }
    });
}

/// Writes without the streams of std, which the caller may be using. Errors are ignored: they must not change a run.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "writes to a descriptor")]
pub(crate) fn print(stream: Standard, mut bytes: &[u8]) {
    while !bytes.is_empty() {
        // SAFETY: a valid slice.
        let count =
            super::unguarded(|| unsafe { libc::write(stream as i32, bytes.as_ptr().cast(), bytes.len()) });
        let Some(rest) = usize::try_from(count).ok().and_then(|count| bytes.get(count..)) else { return };
        bytes = rest;
    }
}

/// Does nothing: on this platform no output is collected.
#[cfg(not(target_os = "linux"))]
pub(crate) fn print(_: Standard, _: &[u8]) {}

/// Runs `f` on a thread whose `println!` reaches the standard output, as does that of the threads which it starts. The runner
/// of `cargo test` otherwise captures it, and a world cannot add it to its trace.
///
/// # Panics
/// If `f` panics, and if the operating system cannot start another thread.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "a thread of std would inherit the capture")]
pub fn without_capture<R: Send>(f: impl FnOnce() -> R + Send) -> R {
    use std::ffi::c_void;
    use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

    extern "C" fn begin(work: *mut c_void) -> *mut c_void {
        // SAFETY: the pointer from below, whose owner waits for this thread.
        unsafe { (*work.cast::<&mut (dyn FnMut() + Send)>())() };
        std::ptr::null_mut()
    }
    let (mut f, mut result) = (Some(f), None);
    let mut work: &mut (dyn FnMut() + Send) =
        &mut || result = f.take().map(|f| catch_unwind(AssertUnwindSafe(f)));
    // SAFETY: the thread is joined before what it borrows is used again, and all of that is `Send`.
    super::unguarded(|| unsafe {
        let mut thread = std::mem::zeroed();
        if libc::pthread_create(&raw mut thread, std::ptr::null(), begin, (&raw mut work).cast()) == 0 {
            libc::pthread_join(thread, std::ptr::null_mut());
        }
    });
    result.expect("a thread can be started for a world").unwrap_or_else(|panic| resume_unwind(panic))
}

/// Runs `f`: on this platform no output is collected.
#[cfg(not(target_os = "linux"))]
pub fn without_capture<R: Send>(f: impl FnOnce() -> R + Send) -> R {
    f()
}
