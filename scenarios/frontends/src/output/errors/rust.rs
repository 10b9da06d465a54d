//! Reads Rust's panics, and the lists of causes that anyhow and eyre print.

use stormglass_harness::internal::ErrorOrigin;

use super::MAX_ORIGINS;
use crate::output::text::{
    contains_any, file_and_column, file_name, indentation, is_number, starts_with_any,
};

/// The prefixes of messages of the standard library, which many places of a file have in common.
const GENERIC_PREFIXES: [&str; 5] =
    ["called `", "index out of bounds", "attempt to ", "explicit panic", "no entry found for key"];

/// The endings of the messages of `assert_eq!`, `assert_ne!` and `unreachable!` without a text of the user.
const GENERIC_ENDINGS: [&str; 2] = [" right` failed", "entered unreachable code"];

/// Parts of the messages of panics that merely follow from the panic of another thread.
const CONSEQUENCES: [&str; 9] =
    ["Poison", "poison", "Any {", "JoinError", "RecvError", "SendError", "Disconnected", "Closed", "panic"];

/// Parts of the paths of the standard library and of dependencies.
const LIBRARIES: [&str; 5] = ["/rustc/", "/rustlib/", "/rust/deps/", "/registry/src/", "/git/checkouts/"];

/// Consecutive panics. The first one often causes the others, for example by poisoning a lock.
#[derive(Clone)]
pub(super) struct Panics {
    /// The first panic and, if it is another one, that of the main thread or else the latest.
    all: Vec<Panic>,
    /// Whether the lines belong to a panic that is not kept.
    is_skipping: bool,
    expects_message: bool,
}

#[derive(Clone, Default)]
struct Panic {
    is_main: bool,
    location: String,
    message: String,
    /// The function of the backtrace whose location comes next.
    pending: Option<String>,
    own_function: Option<String>,
}

impl Panics {
    pub(super) fn begin(text: &str) -> Option<Panics> {
        Some(Panics { all: vec![Panic::begin(text)?], is_skipping: false, expects_message: true })
    }

    /// Returns false if the line is not part of these panics.
    pub(super) fn read(&mut self, line: &str, is_adjacent: bool) -> bool {
        let text = line.trim_start();
        if let Some(next) = Panic::begin(text) {
            if is_adjacent {
                self.is_skipping = self.has_main();
                self.expects_message = true;
                if !self.is_skipping {
                    self.all.truncate(1);
                    self.all.push(next);
                }
            }
            return is_adjacent;
        }
        let is_message = std::mem::take(&mut self.expects_message);
        if let Some(panic) = self.all.last_mut().filter(|_| !self.is_skipping) {
            if is_message {
                text.clone_into(&mut panic.message);
            } else {
                panic.read_backtrace(text);
            }
        }
        is_message
            || is_adjacent && indentation(line) > 0
            || starts_with_any(text, &["stack backtrace:", "note: run with"])
    }

    pub(super) fn has_main(&self) -> bool {
        self.all.iter().any(|panic| panic.is_main)
    }

    /// Returns the first panic, and that of the main thread unless it follows from the first.
    pub(super) fn origins(&self) -> Vec<ErrorOrigin> {
        let is_independent = |it: &&Panic| it.is_main && !contains_any(&it.message, &CONSEQUENCES);
        self.all[..1].iter().chain(self.all[1..].iter().filter(is_independent)).map(Panic::origin).collect()
    }
}

impl Panic {
    fn begin(text: &str) -> Option<Panic> {
        let (thread, location) = text.strip_prefix("thread '")?.split_once(" panicked at ")?;
        Some(Panic {
            is_main: thread.starts_with("main'"),
            location: location.to_owned(),
            ..Panic::default()
        })
    }

    fn read_backtrace(&mut self, text: &str) {
        if let Some(function) = after_number(text) {
            let is_standard =
                starts_with_any(function.trim_start_matches('<'), &["std::", "core::", "alloc::", "__"]);
            // The full format has addresses and hashes, which change with every build.
            let is_usable = function.contains("::") && !is_standard && !function.starts_with("0x");
            let without_location =
                std::mem::replace(&mut self.pending, is_usable.then(|| function.to_owned()));
            self.own_function = self.own_function.take().or(without_location);
        } else if text.starts_with("at ") {
            let function = self.pending.take().filter(|_| !contains_any(text, &LIBRARIES));
            self.own_function = self.own_function.take().or(function);
        }
    }

    fn origin(&self) -> ErrorOrigin {
        // This guess affects only the frames, which must still match stored signatures. The id always uses the place.
        let is_generic = starts_with_any(&self.message, &GENERIC_PREFIXES)
            || GENERIC_ENDINGS.iter().any(|ending| self.message.ends_with(ending));
        let place =
            if is_generic { file_and_column(&self.location) } else { file_name(&self.location).to_owned() };
        let function =
            self.own_function.clone().filter(|_| is_generic || contains_any(&self.location, &LIBRARIES));
        ErrorOrigin {
            place: Some(self.location.trim_end_matches(':').to_owned()),
            frames: [place].into_iter().chain(function).collect(),
            ..ErrorOrigin::of(&self.message)
        }
    }
}

/// Returns the text of a numbered entry such as `0: text`.
fn after_number(text: &str) -> Option<&str> {
    text.split_once(": ").filter(|(number, _)| is_number(number)).map(|(_, rest)| rest.trim_start())
}

/// The entries below `Caused by:`, with the root cause last.
#[derive(Clone, Default)]
pub(super) struct Causes {
    messages: Vec<String>,
    section: Option<Section>,
}

#[derive(Clone, PartialEq)]
enum Section {
    Causes,
    Backtrace,
}

impl Causes {
    /// Returns false if the line is not part of the list or of the backtrace after it.
    pub(super) fn read(&mut self, line: &str) -> bool {
        if indentation(line) == 0 {
            self.section = match line {
                "Caused by:" => Some(Section::Causes),
                "Stack backtrace:" | "Location:" => Some(Section::Backtrace),
                _ => None,
            };
        } else if self.section == Some(Section::Causes) && self.messages.len() < MAX_ORIGINS {
            // A single cause has no number. Other lines without one continue a message.
            let text = line.trim_start();
            self.messages
                .extend(after_number(text).or(self.messages.is_empty().then_some(text)).map(str::to_owned));
        }
        self.section.is_some()
    }

    /// Makes the root cause the message. The messages around it stand in for the missing stack.
    pub(super) fn apply(&self, origin: &mut ErrorOrigin) {
        if let Some((root, wrappers)) = self.messages.split_last() {
            let outermost = origin.message.replace(root.clone());
            origin.context =
                Some(Vec::from_iter(wrappers.iter().rev().cloned().chain(outermost)).join(" < "));
        }
    }
}
