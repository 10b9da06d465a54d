//! Passes on the stderr of an adapter, and keeps its end, which usually says why the adapter has exited.

use std::io::{self, Read, Write};
use std::process::Command;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

/// The most bytes and lines that are kept.
const MAX_BYTES: usize = 2000;
const MAX_LINES: usize = 20;

/// How long to wait for the end of the stream, which a daemon that the adapter has started can keep open.
const END_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct Stderr(Receiver<Vec<u8>>);

impl Stderr {
    pub(super) fn of(command: &mut Command) -> io::Result<Stderr> {
        let (mut reader, writer) = io::pipe()?;
        command.stderr(writer);
        let (sender, receiver) = channel();
        std::thread::Builder::new().spawn(move || {
            let mut tail = Vec::new();
            let mut buffer = [0; 4096];
            while let Ok(count @ 1..) = reader.read(&mut buffer) {
                _ = io::stderr().write_all(&buffer[..count]);
                tail.extend(&buffer[..count]);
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
