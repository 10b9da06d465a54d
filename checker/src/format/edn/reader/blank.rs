//! Skips white space and comments.

use super::{Dialect, Reader};
use crate::format::Error;
use std::io::Read;

impl<R: Read> Reader<R> {
    pub(super) fn skip_blank(&mut self) -> Result<Option<u8>, Error> {
        let json = self.dialect == Dialect::Json;
        while let Some(byte) = self.peek()? {
            match byte {
                b' ' | b'\n' | b'\t' | b'\r' | b',' | b'\x0c' => self.bump(byte)?,
                b':' if json => self.bump(byte)?,
                b';' => self.skip_line()?,
                b'#' | b'/' if json && self.is_comment()? => self.skip_line()?,
                _ => return Ok(Some(byte)),
            }
        }
        Ok(None)
    }

    /// Skips what may stand between items.
    pub(super) fn skip_comments(&mut self) -> Result<Option<u8>, Error> {
        loop {
            match self.skip_blank()? {
                Some(b'#' | b'/') if self.is_comment()? => self.skip_line()?,
                next => return Ok(next),
            }
        }
    }

    /// Whether the next byte, which is `#` or `/`, begins a comment. In EDN, `#` also begins a tag.
    #[cold]
    fn is_comment(&mut self) -> Result<bool, Error> {
        if let [last] = self.buffer[self.at..] {
            self.fill()?;
            self.buffer.insert(0, last);
        }
        Ok(match self.buffer[self.at..] {
            [b'/', next, ..] => next == b'/',
            [b'#', next, ..] if self.dialect == Dialect::Edn => {
                next.is_ascii_whitespace() || b"!-=".contains(&next)
            }
            [first, ..] => first == b'#',
            [] => false,
        })
    }

    #[cold]
    fn skip_line(&mut self) -> Result<(), Error> {
        while let Some(byte) = self.peek()?.filter(|byte| !b"\r\n".contains(byte)) {
            self.bump(byte)?;
        }
        Ok(())
    }
}
