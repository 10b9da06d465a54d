//! Passes on the stderr of an adapter, and keeps its end, which usually says why the adapter has exited.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::process::Command;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use stormglass_harness::internal::ci_log::inert_in_ci;

/// The length at which a line is passed on although it has not ended.
const MAX_LINE: u64 = 1 << 20;

/// The most bytes and lines that are kept.
const MAX_BYTES: usize = 2000;
const MAX_LINES: usize = 20;

/// How long to wait for the end of the stream, which a daemon that the adapter has started can keep open.
const END_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct Stderr(Receiver<Vec<u8>>);

impl Stderr {
    pub(super) fn of(command: &mut Command) -> io::Result<Stderr> {
        let (reader, writer) = io::pipe()?;
        command.stderr(writer);
        let (sender, receiver) = channel();
        std::thread::Builder::new().spawn(move || {
            let mut tail = Vec::new();
            let (mut reader, mut line) = (BufReader::new(reader), Vec::new());
            // Whole lines are passed on, since a command of a CI service is recognised only in one piece.
            while let Ok(1..) = reader.by_ref().take(MAX_LINE).read_until(b'\n', &mut line) {
                _ = io::stderr().write_all(&inert_in_ci(&line));
                tail.append(&mut line);
                tail.drain(..tail.len().saturating_sub(MAX_BYTES));
            }
            _ = sender.send(tail);
        })?;
        Ok(Stderr(receiver))
    }

    /// Returns the last lines of an adapter that has ended.
    pub(super) fn tail(self) -> String {
        let tail = self.0.recv_timeout(END_TIMEOUT).unwrap_or_default();
        let text = String::from_utf8_lossy(&tail);
        let lines = Vec::from_iter(text.trim_end().lines());
        lines[lines.len().saturating_sub(MAX_LINES)..].join("\n")
    }
}
