//! Tells an adapter that has died of a reply from one that has ended because its server was unavailable.
//!
//! Both leave their operation without an outcome. But the first kind removes exactly the wrong replies from the history.

use stormglass_harness::internal::{ErrorOrigin, Symptoms};
use stormglass_sim::process::{Exit, Stream};

use super::symptoms::SymptomReader;
use super::text::{contains_any, is_listed};

/// The exceptions with which Python, JavaScript, Java and Ruby reject a text or a number.
const PARSE_EXCEPTIONS: &str = "ValueError JSONDecodeError UnicodeDecodeError DecodeError UnpicklingError OverflowError \
    SyntaxError NumberFormatException JsonParseException JsonSyntaxException MismatchedInputException ParseException \
    ParserError";

/// The same for the errors of Rust, Go, C++ and Python's `struct`.
const PARSE_ERRORS: [&str; 13] = [
    "ParseIntError",
    "ParseFloatError",
    "Utf8Error",
    "TryFromSliceError",
    "Error(\"expected ",
    "Error(\"invalid ",
    "Error(\"trailing ",
    "strconv.",
    "invalid character ",
    "cannot unmarshal ",
    "struct.error",
    "stoi",
    "stol",
];

/// The exceptions that an adapter raises by hand. Those of a client library are errors of its server.
const GENERIC_EXCEPTIONS: &str = "ArgumentError Error Exception IllegalArgumentException IllegalStateException RuntimeError RuntimeException";

/// The words by which an error shows that a server or a disk was unavailable.
const OUTAGE_WORDS: &str = "broken, close, conn, deadline, eio, elapsed, enospc, eof, epipe, errno, hang up, input/output, \
    leader, no space, os error, os {, refused, reset, route, socket, timed, timeout, unavailable, unreachable, wouldblock";

const ABORTS: [Exit; 2] = [Exit::Signal(6), Exit::Code(128 + 6)];

/// Returns the error of an adapter that has died of an assertion, an abort, a bug or a reply that it could not parse.
pub(crate) fn adapter_death(exit: Exit, symptoms: &Symptoms) -> Option<ErrorOrigin> {
    let origin = &symptoms.origin;
    let message = origin.message.as_deref().unwrap_or_default();
    let is_parse_error = is_listed(origin.class(), PARSE_EXCEPTIONS) || contains_any(message, &PARSE_ERRORS);
    let is_own =
        ABORTS.contains(&exit) || symptoms.is_defect || is_listed(origin.class(), GENERIC_EXCEPTIONS);
    let lower = message.to_lowercase();
    let is_outage = OUTAGE_WORDS.split(", ").any(|word| lower.contains(word));
    let is_death = symptoms.is_bug || origin.is_assertion() || is_parse_error || is_own && !is_outage;
    is_death.then(|| ErrorOrigin::of(if message.is_empty() { "SIGABRT" } else { message }))
}

/// Does the same for an adapter on the host, of which only the end of its standard error is known.
pub(crate) fn death_in(stderr: &str) -> Option<ErrorOrigin> {
    let (mut reader, exit) = (SymptomReader::default(), Exit::Code(1));
    stderr.lines().for_each(|line| reader.read(Stream::Stderr, line.as_bytes()));
    adapter_death(exit, &reader.finish(exit))
}

#[cfg(test)]
mod tests {
    use super::death_in;

    #[test]
    fn only_the_error_of_a_connection_is_an_ordinary_end() {
        let python =
            |error| format!("Traceback (most recent call last):\n  File \"a.py\", line 1, in f\n{error}");
        let rust = |error| format!("thread 'main' panicked at src/main.rs:3:5:\n{error}");
        for stderr in [
            python("ValueError: invalid literal for int() with base 10: 'x7'"),
            python("json.decoder.JSONDecodeError: Extra data: line 1 column 2 (char 1)"),
            python("AssertionError"),
            python("RuntimeError: unexpected reply"),
            rust("bad reply"),
            python("KeyError: 'value'"),
            rust("called `Result::unwrap()` on an `Err` value: ParseIntError { kind: InvalidDigit }"),
            rust("assertion `left == right` failed"),
            "adapter: a.c:7: main: Assertion `n == 1' failed.".to_owned(),
            "panic: strconv.Atoi: parsing \"x\": invalid syntax\n\ngoroutine 1 [running]:".to_owned(),
        ] {
            assert!(death_in(&stderr).is_some(), "{stderr}");
        }
        for stderr in [
            python("ConnectionRefusedError: [Errno 111] Connection refused"),
            python("TimeoutError: timed out"),
            python("RuntimeError: the server has closed the connection"),
            python("redis.exceptions.ReadOnlyError: You can't write against a read only replica."),
            rust("called `Result::unwrap()` on an `Err` value: Kind(HostUnreachable)"),
            rust("called `Result::unwrap()` on an `Err` value: Os { code: 104, kind: ConnectionReset }"),
            String::new(),
        ] {
            assert!(death_in(&stderr).is_none(), "{stderr}");
        }
    }
}
