//! Platforms without processes in worlds, which need no forks.

use std::io;
use std::time::Duration;

use crate::guard::{ForkError, on_fresh_thread};

/// Returns whether this code runs in a fork that [`in_fork`] has created: never on this platform.
pub fn is_fork() -> bool {
    false
}

/// Runs `f`, on this platform without a fork.
///
/// # Errors
/// None on this platform.
pub fn in_fork(_: Duration, f: impl FnOnce() -> Vec<u8>) -> Result<Vec<u8>, ForkError> {
    Ok(f())
}

/// Runs `f`.
///
/// # Errors
/// None on this platform.
pub fn in_place_of_fork<R>(f: impl FnOnce() -> R) -> Result<R, ForkError> {
    Ok(f())
}

/// A fork server, which cannot exist on this platform.
pub enum ForkServer {}

#[doc(hidden)]
impl ForkServer {
    pub fn start(
        _: crate::guard::ForkPurpose,
        _: usize,
        _: &dyn Fn(&[u8]) -> Vec<u8>,
    ) -> io::Result<ForkServer> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub fn in_new_fork(&self, _: Duration, _: &[u8]) -> Result<Vec<u8>, ForkError> {
        match *self {}
    }

    pub fn in_reused_fork(&self, _: Duration, _: &[u8]) -> Result<Vec<u8>, ForkError> {
        match *self {}
    }

    pub fn has_waiting_fork(&self) -> bool {
        match *self {}
    }

    pub fn latest_step(&self) -> Option<String> {
        match *self {}
    }

    pub fn cause_of_exit(&self) -> Option<String> {
        match *self {}
    }

    pub fn cpu_time(&self) -> Duration {
        match *self {}
    }

    pub fn stop(&self) {
        match *self {}
    }
}

/// Returns `None`: only Linux shows the state of another process.
pub fn host_usage(_: u32) -> Option<crate::guard::HostUsage> {
    None
}

/// Returns zero: this platform has no forks.
pub fn processor_time_of_children() -> Duration {
    Duration::ZERO
}

/// Returns zero: on this platform only a campaign ends a slow run.
pub(crate) fn processor_time() -> Duration {
    Duration::ZERO
}

/// Returns `None`, because this platform cannot fix addresses.
pub fn with_fixed_addresses<R>(_: impl FnOnce() -> R) -> Option<R> {
    None
}

/// Runs `f` as [`on_fresh_thread`] does, on this platform without watching it.
///
/// # Errors
/// None on this platform.
pub fn on_watched_thread<R: Send + 'static>(
    hash_seed: u64,
    stack_size: usize,
    _: Duration,
    f: impl FnOnce() -> R + Send + 'static,
) -> Result<R, String> {
    Ok(on_fresh_thread(hash_seed, stack_size, f))
}

/// Returns true: on this platform the executable is not examined.
pub(crate) fn may_have_logger() -> bool {
    true
}

/// Returns an empty list, because the executable's symbols are not read on this platform.
pub fn static_variables(_: &dyn Fn(&str) -> bool) -> Vec<std::ops::Range<usize>> {
    Vec::new()
}

/// Returns an empty list, for the same reason.
pub(crate) fn named_statics(_: &[&str]) -> Vec<(&'static str, std::ops::Range<usize>)> {
    Vec::new()
}

pub(crate) mod progress {
    use std::fmt::Arguments;

    type Report = fn(&mut dyn FnMut(u64, bool, Arguments<'_>));

    /// Does nothing: on this platform worlds are not watched.
    pub(crate) fn report_with(_: Report, _: fn() -> String) {}

    /// Does nothing: this platform has no forks.
    pub(crate) fn forbid_reuse() {}
}

/// On this platform tasks never have threads, so no trial is abandoned.
pub(crate) mod trial {
    /// Calls `run` with a check that does nothing.
    pub fn as_trial<R>(run: impl FnOnce(Box<dyn Fn()>) -> R) -> R {
        run(Box::new(|| ()))
    }

    /// Does nothing.
    pub fn end_trial() {}

    pub(crate) fn copy_with(_: fn(&mut dyn Iterator<Item = (usize, &'static [u8])>)) {}

    pub(crate) fn abandon(_: &dyn std::fmt::Display) {}

    pub(crate) fn abandon_if(_: impl FnOnce() -> bool, _: &dyn std::fmt::Display) {}

    pub(crate) fn forget_thread_locals() {}
}
