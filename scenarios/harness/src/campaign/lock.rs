//! Locks a campaign's state file, so that two processes cannot run the same shard.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::support::claims::refuse_link;
use crate::support::os;

/// How long to wait for the lock. A worker that is being spawned shares the locked file until `exec`, so a
/// killed campaign can hold the lock a moment longer.
const TIMEOUT: Duration = Duration::from_millis(500);
const ATTEMPTS: u32 = 50;

/// A lock on a state, held until it is dropped. It has a file of its own, since every write replaces the state's.
pub(super) struct StateLock {
    state: PathBuf,
    /// `None` where files cannot be locked, for example on some network file systems.
    file: Option<File>,
}

impl StateLock {
    /// Locks a state, which need not exist yet. Returns `None` if another process holds the lock.
    pub(super) fn acquire(state: &Path) -> io::Result<Option<Self>> {
        Self::acquire_with(state, || std::thread::park_timeout(TIMEOUT / ATTEMPTS))
    }

    /// Calls `wait` after each attempt that fails.
    fn acquire_with(state: &Path, mut wait: impl FnMut()) -> io::Result<Option<Self>> {
        let path = state.with_extension("lock");
        refuse_link(&path)?;
        let lock = |file| Ok(Some(Self { state: state.to_owned(), file }));
        for _ in 0..ATTEMPTS {
            let file = File::options().write(true).create(true).truncate(false).open(&path)?;
            match file.try_lock() {
                // Another process may have removed the file before it released its lock.
                Ok(()) if os::is_at(&file, &path) => return lock(Some(file)),
                Err(TryLockError::Error(_)) => return lock(None),
                Ok(()) | Err(TryLockError::WouldBlock) => wait(),
            }
        }
        Ok(None)
    }
}

impl Drop for StateLock {
    /// Removes the file of the lock, unless there is a state that can be continued.
    fn drop(&mut self) {
        if !self.state.exists() {
            // An error is harmless, since the next lock reuses the file.
            _ = fs::remove_file(self.state.with_extension("lock"));
        }
        // Closing the file is not enough if a child process has inherited it.
        _ = self.file.as_ref().map(File::unlock);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_that_is_released_soon_is_waited_for() {
        let folder = tempfile::tempdir().unwrap();
        let state = folder.path().join("campaign-1.state");
        let mut held = StateLock::acquire(&state).unwrap();
        assert!(held.is_some(), "it is free");
        assert!(StateLock::acquire_with(&state, || ()).unwrap().is_none(), "another campaign holds it");
        assert!(StateLock::acquire(&folder.path().join("campaign-2.state")).unwrap().is_some());
        assert!(StateLock::acquire_with(&state, || held = None).unwrap().is_some());
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0, "no file of a lock is left");
    }
}
