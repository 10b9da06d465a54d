//! Holds back what a fork prints, until its parent knows whether the run counts.

use std::fs::File;
use std::io::{self, Seek};

use crate::support::os;

/// Files in place of the standard streams. Unlike buffers, they outlast a fork that crashes or hangs.
pub(super) struct HeldOutput {
    stdout: File,
    stderr: File,
}

impl HeldOutput {
    pub(super) fn new() -> io::Result<HeldOutput> {
        Ok(HeldOutput { stdout: tempfile::tempfile()?, stderr: tempfile::tempfile()? })
    }

    /// Redirects the streams of this fork. On error, the inherited ones stay in use.
    pub(super) fn capture(&self) {
        _ = os::redirect_stdout(&self.stdout).and(os::redirect_stderr(&self.stderr));
    }

    /// Prints what the fork has written.
    pub(super) fn release(mut self) -> io::Result<()> {
        self.stdout.rewind()?;
        self.stderr.rewind()?;
        io::copy(&mut self.stdout, &mut io::stdout())?;
        io::copy(&mut self.stderr, &mut io::stderr()).map(drop)
    }
}
