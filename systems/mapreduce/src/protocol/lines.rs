//! The records of a split: the lines that begin in it.
//!
//! A split may begin and end at any byte. A line belongs to the split that has its first byte. So a split
//! that does not start at the beginning of its file is read from one byte earlier: if that byte is not a
//! newline, the bytes up to the first newline belong to a line of an earlier split. And reading continues
//! beyond the end of the split to the end of its last line.

use std::ops::ControlFlow;

/// The maximum length of a line: 64 MiB.
pub const LINE_MAX: usize = 64 << 20;

/// The error for a line longer than [`LINE_MAX`]. It holds the offset of the line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the line at byte {0} is longer than 64 MiB; is this a text file?")]
pub struct TooLong(pub u64);

/// Divides the data of a split into lines.
#[derive(Debug)]
pub struct Lines {
    /// The offset of the next bytes to read.
    next: u64,
    /// The end of the split: lines that begin at this offset or later belong to another one.
    end: u64,
    /// The offset of the current line.
    begun: u64,
    /// The part of the current line that was read before.
    rest: Vec<u8>,
    /// Whether the current line belongs to an earlier split.
    foreign: bool,
    /// Whether the last line was read.
    over: bool,
}

impl Lines {
    /// Starts with the lines that begin in `offset .. offset + length`.
    pub fn new(offset: u64, length: u64) -> Lines {
        let first = offset.saturating_sub(1);
        Lines {
            next: first,
            end: offset.saturating_add(length),
            begun: first,
            rest: Vec::new(),
            foreign: offset > 0,
            over: length == 0,
        }
    }

    /// Returns the offset of the next bytes to read; `None` after the last line.
    pub fn wants(&self) -> Option<u64> {
        (!self.over).then_some(self.next)
    }

    /// Processes the bytes `read` at that offset; none mean the end of the file. Calls `each` with the offset
    /// and content of every complete line, until it returns `Break`. Returns the number of processed bytes.
    ///
    /// # Errors
    /// When a line is too long.
    pub fn feed(
        &mut self,
        read: &[u8],
        mut each: impl FnMut(u64, &[u8]) -> ControlFlow<()>,
    ) -> Result<usize, TooLong> {
        if read.is_empty() {
            self.over = true;
            let rest = std::mem::take(&mut self.rest);
            if !rest.is_empty() && !self.foreign && self.begun < self.end {
                _ = each(self.begun, &rest);
            }
            return Ok(0);
        }
        let mut at = 0;
        while let Some(length) = find_newline(&read[at..]) {
            let piece = &read[at..at + length];
            let next = if self.foreign {
                self.foreign = false;
                ControlFlow::Continue(())
            } else if self.rest.is_empty() {
                each(self.begun, piece)
            } else {
                self.rest.extend_from_slice(piece);
                each(self.begun, &self.rest)
            };
            self.rest.clear();
            at += length + 1;
            self.begun = self.next + at as u64;
            if self.begun >= self.end {
                self.over = true;
                return Ok(at);
            }
            if next.is_break() {
                self.next = self.begun;
                return Ok(at);
            }
        }
        self.next += read.len() as u64;
        if self.foreign {
            // The next line begins after a newline that has not been read yet.
            self.over = self.next >= self.end;
        } else {
            self.rest.extend_from_slice(&read[at..]);
        }
        if self.rest.len() > LINE_MAX { Err(TooLong(self.begun)) } else { Ok(read.len()) }
    }
}

/// Returns the index of the first newline. Checks eight bytes at a time: XOR turns newlines into zero bytes,
/// and subtracting 1 from each byte then sets the top bit of the first zero byte.
fn find_newline(bytes: &[u8]) -> Option<usize> {
    const ONES: u64 = 0x0101_0101_0101_0101;
    const TOPS: u64 = 0x8080_8080_8080_8080;
    let (words, _) = bytes.as_chunks::<8>();
    for (index, word) in words.iter().enumerate() {
        let zeroed = u64::from_le_bytes(*word) ^ (ONES * b'\n' as u64);
        let found = zeroed.wrapping_sub(ONES) & !zeroed & TOPS;
        if found != 0 {
            return Some(index * 8 + found.trailing_zeros() as usize / 8);
        }
    }
    let tail = words.len() * 8;
    bytes[tail..].iter().position(|byte| *byte == b'\n').map(|at| tail + at)
}
