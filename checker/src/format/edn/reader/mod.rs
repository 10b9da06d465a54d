//! Parses bytes into values, one event at a time.

mod blank;
mod text;

use super::{Value, duplicate_key, token};
use crate::format::Error;
use std::io::{Empty, ErrorKind, Read};

/// The notation of the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// `{:process 0, :type :ok}`
    Edn,
    /// `{"process": 0, "type": "ok"}`
    Json,
}

/// The deepest nesting, so that no input can exhaust the stack.
const DEEPEST: usize = 64;
/// The least and the most bytes that are read at once.
const BUFFER: (usize, usize) = (1 << 10, 64 << 10);
/// The most bytes of one event. A larger one is a sign of a missing bracket.
const LARGEST: u64 = 64 << 20;

/// Reads the items of one list, or of a stream without a list around it, with the line on which each begins.
/// Holds one item in memory. Commas, and the colons of JSON, count as white space. A comment begins with `;`,
/// and in JSON and between items also with `#` or `//`. Ends after the first error.
pub struct Reader<R> {
    file: String,
    input: R,
    /// Bytes that were read; those from `at` on are not parsed yet.
    buffer: Vec<u8>,
    at: usize,
    /// Whether `buffer` has had the whole input from the start.
    is_in_memory: bool,
    dialect: Dialect,
    line: u64,
    /// Bytes of the current item parsed so far.
    taken: u64,
    /// The bracket that closes the list around all items, and the line of the one that opened it.
    around: Option<(u8, u64)>,
    /// Whether nothing was parsed yet.
    fresh: bool,
    done: bool,
    /// If bytes that are not UTF-8 are replaced and not refused: whether there were any.
    damage: Option<bool>,
}

impl Reader<Empty> {
    /// Reads a text that is in memory.
    #[doc(hidden)]
    pub fn of_text(text: &str, dialect: Dialect) -> Self {
        Self {
            buffer: text.as_bytes().to_vec(),
            is_in_memory: true,
            ..Self::new("", std::io::empty(), dialect)
        }
    }
}

/// The next element of a list.
enum Form {
    Value(Value),
    Close(u8),
    End,
}

impl<R: Read> Reader<R> {
    /// `file` is the name that errors show.
    pub fn new(file: impl Into<String>, input: R, dialect: Dialect) -> Self {
        Self {
            file: file.into(),
            input,
            buffer: Vec::new(),
            at: 0,
            is_in_memory: false,
            dialect,
            line: 1,
            taken: 0,
            around: None,
            fresh: true,
            done: false,
            damage: None,
        }
    }

    /// Replaces bytes that are not UTF-8 with U+FFFD.
    pub(crate) fn lossy(self) -> Self {
        Self { damage: Some(false), ..self }
    }

    /// Whether bytes were replaced since the last call.
    pub(crate) fn take_damage(&mut self) -> bool {
        self.damage.as_mut().is_some_and(std::mem::take)
    }

    /// Counts lines that were read from the input before.
    pub(crate) fn after_lines(self, count: u64) -> Self {
        Self { line: self.line + count, ..self }
    }

    fn expected(&self, what: impl Into<String>) -> Error {
        Error::expected(&self.file, self.line, what)
    }

    #[inline]
    fn peek(&mut self) -> Result<Option<u8>, Error> {
        match self.buffer.get(self.at) {
            Some(byte) => Ok(Some(*byte)),
            None => self.fill(),
        }
    }

    #[cold]
    fn fill(&mut self) -> Result<Option<u8>, Error> {
        if self.is_in_memory {
            return Ok(None);
        }
        let size = (self.buffer.len() * 2).clamp(BUFFER.0, BUFFER.1);
        self.buffer.resize(size, 0);
        self.at = 0;
        let read = loop {
            match self.input.read(&mut self.buffer) {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                read => break read,
            }
        };
        self.buffer.truncate(*read.as_ref().unwrap_or(&0));
        read.map_err(|error| Error::io(&self.file, self.line, error))?;
        Ok(self.buffer.first().copied())
    }

    /// Takes an integer that is whole in the buffer. Most values of a history are one.
    fn short_integer(&mut self) -> Option<i64> {
        let rest = &self.buffer[self.at..];
        let sign = usize::from(rest.first() == Some(&b'-'));
        let count = rest[sign..].iter().take_while(|byte| byte.is_ascii_digit()).count();
        let after = rest.get(sign + count)?;
        if !(1..=18).contains(&count) || !b" ,]})\n".contains(after) {
            return None;
        }
        let digits = &rest[sign..sign + count];
        let number = digits.iter().fold(0, |number, digit| number * 10 + i64::from(digit - b'0'));
        self.at += sign + count;
        self.taken += (sign + count) as u64;
        Some(if sign == 1 { -number } else { number })
    }

    #[inline]
    fn bump(&mut self, byte: u8) -> Result<(), Error> {
        self.at += 1;
        self.line += u64::from(byte == b'\n');
        self.taken += 1;
        match self.taken {
            0..=LARGEST => Ok(()),
            _ => Err(self.expected("an event of at most 64 MiB; is a closing bracket missing?")),
        }
    }

    fn item(&mut self) -> Result<Option<(u64, Value)>, Error> {
        if std::mem::take(&mut self.fresh)
            && let Some(open @ (b'[' | b'(')) = self.skip_comments()?
        {
            self.around = Some((if open == b'[' { b']' } else { b')' }, self.line));
            self.bump(open)?;
        }
        loop {
            self.taken = 0;
            self.skip_comments()?;
            let line = self.line;
            match (self.form(0)?, self.around) {
                (Form::Value(value), _) => return Ok(Some((line, value))),
                (Form::Close(byte), Some((close, _))) if byte == close => self.around = None,
                (Form::Close(byte), _) => return Err(self.stray(byte)),
                (Form::End, None) => return Ok(None),
                (Form::End, Some((close, from))) => {
                    let close = char::from(close);
                    return Err(self.expected(format!(
                        "{close:?}, which closes the history that begins on line {from}; the file ends before it"
                    )));
                }
            }
        }
    }

    fn stray(&self, byte: u8) -> Error {
        self.expected(format!("a value; found {:?}", char::from(byte)))
    }

    fn form(&mut self, depth: usize) -> Result<Form, Error> {
        if depth > DEEPEST {
            return Err(self.expected(format!("values nested at most {DEEPEST} deep")));
        }
        let edn = self.dialect == Dialect::Edn;
        loop {
            let Some(byte) = self.skip_blank()? else { return Ok(Form::End) };
            if (byte.is_ascii_digit() || byte == b'-')
                && let Some(number) = self.short_integer()
            {
                return Ok(Form::Value(Value::Int(number)));
            }
            return Ok(Form::Value(match byte {
                b')' | b']' | b'}' => {
                    self.bump(byte)?;
                    return Ok(Form::Close(byte));
                }
                b'[' => self.items(b']', depth).map(Value::List)?,
                b'(' if edn => self.items(b')', depth).map(Value::List)?,
                b'{' => self.map(depth)?,
                b'"' => self.string()?,
                b'#' if edn => match self.dispatch(depth)? {
                    Some(value) => value,
                    None => continue,
                },
                b':' => {
                    self.bump(byte)?;
                    Value::Keyword(self.word(Vec::new())?)
                }
                b'\\' if edn => self.character()?,
                _ => {
                    let word = self.word(Vec::new())?;
                    match token::word(&word).map_err(|what| self.expected(what))? {
                        Value::Symbol(word) if !edn => {
                            return Err(self.expected(format!("a JSON value; it is {word:.40}")));
                        }
                        value => value,
                    }
                }
            }));
        }
    }

    /// Parses what begins with `#`: a set, a discarded value (`None`), a symbolic number, a value with a tag,
    /// or one of the forms that Clojure prints and cannot read.
    fn dispatch(&mut self, depth: usize) -> Result<Option<Value>, Error> {
        self.bump(b'#')?;
        let value = match self.peek()? {
            Some(b'{') => self.items(b'}', depth).map(Value::Set)?,
            Some(b'_') => {
                self.bump(b'_')?;
                self.value(depth + 1)?;
                return Ok(None);
            }
            Some(b'#') => {
                self.bump(b'#')?;
                Value::Number(format!("##{}", self.word(Vec::new())?))
            }
            Some(b'<') => self.unreadable()?,
            Some(b'"') => self.string()?,
            Some(b'\'') => Value::Symbol(self.word(Vec::new())?),
            _ => {
                let tag = self.word(Vec::new())?;
                Value::Tagged(tag, Box::new(self.value(depth + 1)?))
            }
        };
        Ok(Some(value))
    }

    fn value(&mut self, depth: usize) -> Result<Value, Error> {
        match self.form(depth)? {
            Form::Value(value) => Ok(value),
            Form::Close(byte) => Err(self.stray(byte)),
            Form::End => Err(self.expected("a value; the file ends here")),
        }
    }

    /// Parses a list from its opening bracket to `close`.
    fn items(&mut self, close: u8, depth: usize) -> Result<Vec<Value>, Error> {
        let (mut items, from) = (Vec::new(), self.line);
        let open = self.peek()?.unwrap_or_default();
        self.bump(open)?;
        loop {
            match self.form(depth + 1)? {
                Form::Value(value) => items.push(value),
                Form::Close(byte) if byte == close => return Ok(items),
                Form::Close(byte) => {
                    let (close, byte) = (char::from(close), char::from(byte));
                    return Err(
                        self.expected(format!("{close:?} for the bracket on line {from}; found {byte:?}"))
                    );
                }
                Form::End => {
                    let close = char::from(close);
                    return Err(self
                        .expected(format!("{close:?} for the bracket on line {from}; the file ends here")));
                }
            }
        }
    }

    fn map(&mut self, depth: usize) -> Result<Value, Error> {
        let mut items = self.items(b'}', depth)?.into_iter();
        let mut pairs = Vec::with_capacity(items.len() / 2);
        while let Some(key) = items.next() {
            let Some(value) = items.next() else {
                return Err(
                    self.expected(format!("a value for each key of the map; {} has none", key.shown()))
                );
            };
            pairs.push((key, value));
        }
        if let Some(key) = duplicate_key(&pairs) {
            return Err(self.expected(format!("each key of the map once; {key:.40} is there twice")));
        }
        Ok(Value::Map(pairs))
    }
}

impl<R: Read> Iterator for Reader<R> {
    type Item = Result<(u64, Value), Error>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.done {
            return None;
        }
        let next = self.item();
        self.done = !matches!(next, Ok(Some(_)));
        next.transpose()
    }
}
