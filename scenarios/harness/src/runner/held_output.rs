//! Holds back what a fork prints, so that its parent can discard the output of a run that will be repeated.

use std::fs::File;
use std::io::{self, Seek};

use crate::support::os;

/// Files in place of the standard streams. Unlike buffers, they outlast a fork that crashes or hangs.
pub(crate) struct HeldOutput {
    stdout: File,
    stderr: File,
}

impl HeldOutput {
    pub(crate) fn new() -> io::Result<HeldOutput> {
        Ok(HeldOutput { stdout: tempfile::tempfile()?, stderr: tempfile::tempfile()? })
    }

    /// Redirects the streams of this fork. On error, the inherited ones stay in use.
    pub(crate) fn capture(&self) {
        _ = os::redirect_stdout(&self.stdout).and(os::redirect_stderr(&self.stderr));
    }

    /// Prints or drops what the fork has written, and empties the files for the next one.
    pub(crate) fn end(&self, is_shown: bool) -> io::Result<()> {
        let drain = |mut file: &File, stream: &mut dyn io::Write| {
            if file.stream_position()? == 0 {
                return Ok(());
            }
            file.rewind()?;
            let copied = if is_shown { io::copy(&mut file, stream).map(drop) } else { Ok(()) };
            file.set_len(0).and(file.rewind()).and(copied)
        };
        drain(&self.stdout, &mut io::stdout()).and(drain(&self.stderr, &mut io::stderr()))
    }
}
