//! Parses strings, characters and tokens.

use super::{Dialect, Reader};
use crate::format::Error;
use crate::format::edn::{Value, token};
use std::io::Read;
use std::string::FromUtf8Error;

impl<R: Read> Reader<R> {
    pub(super) fn character(&mut self) -> Result<Value, Error> {
        self.bump(b'\\')?;
        // The first one may be a delimiter.
        let Some(first) = self.peek()? else { return Err(self.expected("a character; the file ends here")) };
        self.bump(first)?;
        let word = self.word(vec![first])?;
        token::character(&word).map_err(|what| self.expected(what))
    }

    /// Parses `#<Timeout java.net.SocketTimeoutException: Read timed out>`, as older versions of Clojure
    /// print objects.
    pub(super) fn unreadable(&mut self) -> Result<Value, Error> {
        let (from, mut bytes, mut open) = (self.line, Vec::new(), 0);
        while let Some(byte) = self.peek()? {
            self.bump(byte)?;
            bytes.push(byte);
            open += i32::from(byte == b'<') - i32::from(byte == b'>');
            if open == 0 {
                let text = String::from_utf8(bytes).or_else(|error| self.replaced(&error, "UTF-8"))?;
                return Ok(Value::Tagged("object".to_owned(), Box::new(Value::Text(text))));
            }
        }
        Err(self.expected(format!("'>' for the object that begins on line {from}; the file ends here")))
    }

    /// Returns the token that `bytes` begin, up to the next delimiter.
    pub(super) fn word(&mut self, mut bytes: Vec<u8>) -> Result<String, Error> {
        while let Some(byte) = self.peek()? {
            let delimiter = matches!(byte, b',' | b'(' | b')' | b'[' | b']' | b'{' | b'}' | b'"' | b';')
                || byte.is_ascii_whitespace()
                || byte == b':' && self.dialect == Dialect::Json;
            if delimiter {
                break;
            }
            bytes.push(byte);
            self.bump(byte)?;
        }
        match String::from_utf8(bytes) {
            Ok(word) if !word.is_empty() => Ok(word),
            Ok(_) => match self.peek()? {
                Some(byte) => Err(self.stray(byte)),
                None => Err(self.expected("a value; the file ends here")),
            },
            Err(error) => self.replaced(&error, "UTF-8"),
        }
    }

    pub(super) fn string(&mut self) -> Result<Value, Error> {
        let from = self.line;
        self.bump(b'"')?;
        // Most strings have no escape, and are copied at once.
        let rest = &self.buffer[self.at..];
        let plain = rest.iter().take_while(|byte| !matches!(byte, b'"' | b'\\' | b'\n')).count();
        let mut bytes = rest[..plain].to_vec();
        self.at += plain;
        self.taken += plain as u64;
        loop {
            let Some(byte) = self.peek()? else {
                return Err(self.expected(format!(
                    "'\"' for the string that begins on line {from}; the file ends here"
                )));
            };
            self.bump(byte)?;
            match byte {
                b'"' => break,
                b'\\' => {
                    let c = self.escaped()?;
                    bytes.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes());
                }
                byte => bytes.push(byte),
            }
        }
        String::from_utf8(bytes)
            .or_else(|error| self.replaced(&error, "UTF-8 in the string"))
            .map(Value::Text)
    }

    /// Returns bytes that are not UTF-8 as text, if the reader is lossy.
    #[cold]
    fn replaced(&mut self, error: &FromUtf8Error, expected: &str) -> Result<String, Error> {
        let Some(damage) = &mut self.damage else { return Err(self.expected(expected)) };
        *damage = true;
        Ok(String::from_utf8_lossy(error.as_bytes()).into_owned())
    }

    /// Parses an escape after its backslash. Half of a surrogate pair becomes U+FFFD.
    fn escaped(&mut self) -> Result<char, Error> {
        let wrong = "an escape: \\n, \\t, \\r, \\b, \\f, \\\", \\\\ or \\u and four hexadecimal digits";
        let Some(byte) = self.peek()? else { return Err(self.expected(wrong)) };
        self.bump(byte)?;
        if let Some(c) = token::escape(byte) {
            return Ok(c);
        }
        if byte != b'u' {
            return Err(self.expected(wrong));
        }
        let high = self.hex(wrong)?;
        if let Some(c) = char::from_u32(high) {
            return Ok(c);
        }
        if self.peek()? != Some(b'\\') || high >= 0xdc00 {
            return Ok(char::REPLACEMENT_CHARACTER);
        }
        self.bump(b'\\')?;
        match self.peek()? {
            Some(b'u') => self.bump(b'u')?,
            _ => return Err(self.expected("the second half of a surrogate pair")),
        }
        let low = self.hex(wrong)?;
        let pair = 0x10000 + ((high - 0xd800) << 10) + (low.wrapping_sub(0xdc00) & 0x3ff);
        Ok(char::from_u32(pair)
            .filter(|_| (0xdc00..0xe000).contains(&low))
            .unwrap_or(char::REPLACEMENT_CHARACTER))
    }

    fn hex(&mut self, wrong: &str) -> Result<u32, Error> {
        let mut code = 0;
        for _ in 0..4 {
            let byte = self.peek()?.unwrap_or_default();
            let Some(digit) = char::from(byte).to_digit(16) else { return Err(self.expected(wrong)) };
            self.bump(byte)?;
            code = code << 4 | digit;
        }
        Ok(code)
    }
}
