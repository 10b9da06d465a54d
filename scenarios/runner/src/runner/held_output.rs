//! Holds back what a fork prints, so that its parent can discard the output of a run that will be repeated.

use std::fs::File;
use std::io::{self, Seek, SeekFrom};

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

    /// Calls `run`, and drops what a fork writes meanwhile. What was held before stays.
    pub(crate) fn without_output_of<R>(&self, run: impl FnOnce() -> R) -> R {
        let ends = [&self.stdout, &self.stderr].map(|mut file| (file, file.stream_position()));
        let result = run();
        for (mut file, end) in ends {
            // On error, the output is only shown twice.
            _ = end.and_then(|end| file.set_len(end).and(file.seek(SeekFrom::Start(end))));
        }
        result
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
