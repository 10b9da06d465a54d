//! Turns line ends of a carriage return alone into line feeds, so that readers know one kind of line end.

use std::io::{BufRead, Read, Result};

/// An input in which every line ends with a line feed. A carriage return before one may remain.
pub(super) struct LineEnds<R> {
    input: R,
    /// The number of buffered bytes that are known to need no change.
    unchanged: usize,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    InLine,
    /// A carriage return was taken from the input, and its line feed is next.
    AtReturn,
    /// That line feed was consumed. If the input has its own, it is skipped.
    AfterReturn,
}

impl<R: BufRead> LineEnds<R> {
    pub(super) fn new(input: R) -> Self {
        Self { input, unchanged: 0, state: State::InLine }
    }

    /// Finds the next carriage return that no line feed follows in the buffer. Returns `false` at the end of
    /// the input.
    #[cold]
    fn scan(&mut self) -> Result<bool> {
        while self.state != State::AtReturn && self.unchanged == 0 {
            let available = self.input.fill_buf()?;
            match (available.first(), std::mem::replace(&mut self.state, State::InLine)) {
                (None, _) => return Ok(false),
                (Some(b'\n'), State::AfterReturn) => self.input.consume(1),
                (Some(b'\r'), _) => {
                    self.input.consume(1);
                    self.state = State::AtReturn;
                }
                _ => {
                    let is_alone = |at: &usize| available.get(at + 1) != Some(&b'\n');
                    let alone = memchr::memchr_iter(b'\r', available).find(is_alone);
                    self.unchanged = alone.unwrap_or(available.len());
                }
            }
        }
        Ok(true)
    }
}

impl<R: BufRead> BufRead for LineEnds<R> {
    fn fill_buf(&mut self) -> Result<&[u8]> {
        if self.unchanged == 0 && !self.scan()? {
            return Ok(&[]);
        }
        if self.state == State::AtReturn {
            return Ok(b"\n");
        }
        Ok(&self.input.fill_buf()?[..self.unchanged])
    }

    fn consume(&mut self, count: usize) {
        if self.state != State::AtReturn {
            self.unchanged -= count;
            self.input.consume(count);
        } else if count > 0 {
            self.state = State::AfterReturn;
        }
    }
}

impl<R: BufRead> Read for LineEnds<R> {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize> {
        let count = self.fill_buf()?.read(buffer)?;
        self.consume(count);
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::LineEnds;
    use std::io::{BufRead, BufReader};

    #[test]
    fn lines_do_not_depend_on_where_a_buffer_ends() {
        for capacity in 1..20 {
            let input = BufReader::with_capacity(capacity, &b"a\rb\r\n\r\rc\n\r\nd\r"[..]);
            let lines: Vec<String> = LineEnds::new(input).lines().map(Result::unwrap).collect();
            assert_eq!(lines, ["a", "b", "", "", "c", "", "d"], "{capacity}");
        }
    }
}
