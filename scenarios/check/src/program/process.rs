//! Asks a model program questions, and validates the form of its answers. All errors continue the sentence
//! "the model program …", and quote the question.

use std::io::ErrorKind;
use std::process::{Command, Stdio};
use std::time::Duration;

use stormglass_checker::format::edn::{Dialect, Reader, Value};
use stormglass_harness::internal::span;

use super::wording::shorten;
use crate::{Deadline, LineProcess};

/// The maximum number of characters of a question and of an answer in an error.
const QUOTED_QUESTION: usize = 2000;
const QUOTED_ANSWER: usize = 200;

/// How long to wait for a surplus line after the last answer.
const SURPLUS_WAIT: Duration = Duration::from_millis(5);

pub(super) struct Process {
    lines: LineProcess,
    timeout: Duration,
    /// The latest question, and its answer.
    question: String,
    answer: Vec<u8>,
}

impl Process {
    pub(super) fn start(command: &str, timeout: Duration, stderr: Stdio) -> Result<Self, String> {
        let lines = LineProcess::start(Command::new("sh").args(["-c", command]).stderr(stderr));
        let lines = lines.map_err(|error| format!("could not be started: {error}"))?;
        Ok(Self { lines, timeout, question: String::new(), answer: Vec::new() })
    }

    /// Returns the answer to a question: an object with no other fields than `known`.
    pub(super) fn ask(&mut self, question: String, known: &[&str]) -> Result<Value, String> {
        self.question = question;
        let deadline = Deadline::after(self.timeout);
        let answer = self.lines.send(&self.question, deadline).and_then(|()| self.lines.receive(deadline));
        self.answer = answer.map_err(|error| match error.kind() {
            ErrorKind::BrokenPipe => format!("ended before it answered {}", self.quoted()),
            ErrorKind::TimedOut => format!(
                "did not answer {} within {}; does it flush its output after each line? --model-timeout allows more",
                self.quoted(),
                span(self.timeout)
            ),
            _ => format!("could not be asked {}: {error}", self.quoted()),
        })?;
        let mut values = Reader::of_text(str::from_utf8(&self.answer).unwrap_or_default(), Dialect::Json);
        let answer = match [values.next(), values.next()] {
            [Some(Ok((_, answer))), None] => answer,
            _ => Value::Nil,
        };
        self.expect_object(&answer, known).map(|()| answer)
    }

    /// Fails unless a part of the latest answer is an object with no other fields than `known`.
    pub(super) fn expect_object(&self, part: &Value, known: &[&str]) -> Result<(), String> {
        let is_known = |(name, _): &(Value, Value)| name.name().is_some_and(|name| known.contains(&name));
        match part {
            Value::Map(fields) if fields.iter().all(is_known) => Ok(()),
            _ => Err(self.expected(&format!("one JSON object, with no fields but {}", known.join(", ")))),
        }
    }

    /// Returns an optional Boolean field of the latest answer.
    pub(super) fn flag(&self, answer: &Value, name: &str) -> Result<bool, String> {
        match answer.get(name) {
            None => Ok(false),
            Some(Value::Bool(flag)) => Ok(*flag),
            Some(_) => Err(self.expected(&format!("true or false as {name:?}"))),
        }
    }

    /// Returns an optional string field of the latest answer. An empty string counts as absent.
    pub(super) fn text<'a>(&self, answer: &'a Value, name: &str) -> Result<Option<&'a str>, String> {
        match answer.get(name) {
            None | Some(Value::Nil) => Ok(None),
            Some(Value::Text(text)) => Ok(Some(text.as_str()).filter(|text| !text.is_empty())),
            Some(_) => Err(self.expected(&format!("a string as {name:?}"))),
        }
    }

    /// Fails if the program has printed more answers than it got questions, because some answers were then
    /// taken for those of later questions.
    pub(super) fn expect_no_surplus(&mut self) -> Result<(), String> {
        match self.lines.receive(Deadline::after(SURPLUS_WAIT)) {
            Ok(line) if !line.trim_ascii().is_empty() => {
                Err(format!("printed more than one line for {} or an earlier question", self.quoted()))
            }
            _ => Ok(()),
        }
    }

    /// Returns the error that the latest answer is not `what` was expected.
    pub(super) fn expected(&self, what: &str) -> String {
        let answer = shorten(String::from_utf8_lossy(&self.answer).trim_end(), QUOTED_ANSWER);
        format!("answered {} with {answer}; expected {what}", self.quoted())
    }

    fn quoted(&self) -> String {
        shorten(&self.question, QUOTED_QUESTION)
    }
}
