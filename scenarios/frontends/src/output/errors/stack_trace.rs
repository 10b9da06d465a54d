//! Reads the stack traces of Java and JavaScript, including causes and the members of an `AggregateError`.

use stormglass_harness::internal::ErrorOrigin;

use super::MAX_ORIGINS;
use crate::output::text::{contains_any, file_name, indentation, is_number, starts_with_any};

/// The packages of the JVM's languages and of common libraries. A Java frame has no path that would tell.
const JAVA_LIBRARIES: &str = "java. javax. jakarta. jdk. sun. com.sun. kotlin. kotlinx. scala. clojure. junit. \
    org.junit. org.assertj. org.hamcrest. org.springframework. org.hibernate. org.postgresql. org.apache.commons. \
    org.apache.http. com.mysql. com.zaxxer. com.fasterxml. com.google.common. com.google.gson. io.netty. io.grpc. \
    okhttp3. redis.clients.";

/// Parts of the messages that `node:assert` and Chai generate, which many assertions have in common.
const GENERATED: [&str; 6] = ["to a falsy value", "Expected ", "expected ", " == ", " != ", "The input "];

/// An exception and the tree of its causes.
#[derive(Clone)]
pub(in crate::output) struct StackTrace {
    /// The exceptions in the order of their appearance. There is at least one.
    exceptions: Vec<Exception>,
    /// The indentation of each open `[errors]: [` list.
    lists: Vec<usize>,
    state: State,
}

#[derive(Clone, Copy, PartialEq)]
enum State {
    /// The message may have further lines.
    Message,
    Frames,
    /// The frames belong to an exception that is no cause, such as a suppressed one.
    Skipping,
    Ended,
}

#[derive(Clone, Default)]
struct Exception {
    message: String,
    indentation: usize,
    /// The index of the exception that this one has caused.
    parent: Option<usize>,
    innermost_function: Option<String>,
    own_function: Option<String>,
    own_location: Option<String>,
}

/// Returns whether a line is certainly a frame, such as `  at pay (shop.js:3:5)`.
pub(super) fn is_frame(line: &str) -> bool {
    indentation(line) > 0
        && line.trim_start().starts_with("at ")
        && line.strip_suffix(')').and_then(|it| it.rsplit(':').next()).is_some_and(is_number)
}

impl StackTrace {
    pub(in crate::output) fn new(message: &str) -> StackTrace {
        let first = Exception { message: message.to_owned(), ..Exception::default() };
        StackTrace { exceptions: vec![first], lists: Vec::new(), state: State::Message }
    }

    /// Returns the message of the outermost exception.
    pub(in crate::output) fn message(&self) -> &str {
        &self.exceptions[0].message
    }

    /// Returns the innermost location of the outermost exception in the user's code, if its message is a generated one.
    pub(in crate::output) fn place_of_bare_assertion(&self) -> Option<&str> {
        let place =
            self.exceptions[0].own_location.as_deref().filter(|_| contains_any(self.message(), &GENERATED));
        place.map(|place| place.trim_start_matches("file://"))
    }

    pub(in crate::output) fn has_ended(&self) -> bool {
        self.state == State::Ended
    }

    /// Reads a line that is not blank. Returns false if it is not known to be part of the trace.
    pub(in crate::output) fn read(&mut self, line: &str) -> bool {
        if self.has_ended() {
            return false;
        }
        let text = line.trim_start();
        let depth = indentation(line);
        if let Some(frame) = text.strip_prefix("at ").filter(|_| depth > 0) {
            self.add_frame(frame.trim_end_matches([' ', '{', ',']));
        } else if text.starts_with("Suppressed: ") {
            self.state = State::Skipping;
        } else if let Some(message) = text.strip_prefix("Caused by: ").filter(|_| !line.starts_with('\t')) {
            self.add_cause(message, depth, self.exceptions.len() - 1);
        } else if let Some(message) = text.strip_prefix("[cause]: ").or_else(|| text.strip_prefix("cause: "))
        {
            self.add_nested(message, depth);
        } else if text == "[errors]: [" && self.lists.len() < MAX_ORIGINS {
            self.lists.push(depth);
        } else if self.lists.last() == Some(&depth) {
            self.lists.pop();
        } else if self.lists.last().is_some_and(|list| list + 2 == depth) {
            self.add_nested(text, depth);
        } else if self.state == State::Message {
            return false;
        } else if depth == 0 && text != "}" {
            self.state = State::Ended;
        }
        !self.has_ended()
    }

    /// Adds a value that Node prints inside another error, unless it is a bracket or a placeholder.
    fn add_nested(&mut self, value: &str, depth: usize) {
        let message = value.trim_end_matches([' ', '{', ',']);
        // An error without a stack is printed in square brackets.
        let message = message.strip_prefix('[').and_then(|it| it.strip_suffix(']')).unwrap_or(message);
        let is_error = message.contains(' ') || value.ends_with("Error");
        if is_error && !message.starts_with("... ") {
            let parent = self.exceptions.iter().rposition(|it| it.indentation < depth);
            self.add_cause(message, depth, parent.unwrap_or(0));
        }
    }

    fn add_cause(&mut self, message: &str, indentation: usize, parent: usize) {
        self.state = State::Skipping;
        if self.exceptions.len() < MAX_ORIGINS {
            let message = message.to_owned();
            self.exceptions.push(Exception {
                message,
                indentation,
                parent: Some(parent),
                ..Exception::default()
            });
            self.state = State::Message;
        }
    }

    /// Adds a frame such as `pay (shop.js:3:5)` outside the previous ones.
    pub(in crate::output) fn add_frame(&mut self, frame: &str) {
        let Some(exception) = self.exceptions.last_mut().filter(|_| self.state != State::Skipping) else {
            return;
        };
        self.state = State::Frames;
        if exception.own_function.is_some() {
            return;
        }
        let frame = frame.trim_start_matches("async ");
        let (function, location) = frame.split_once('(').unwrap_or(("", frame));
        let name = (!function.is_empty()).then(|| function.trim().to_owned());
        if exception.innermost_function.is_none() && !function.starts_with("java.") {
            exception.innermost_function.clone_from(&name);
        }
        let is_library = JAVA_LIBRARIES.split(' ').any(|it| function.trim_start_matches("app//").starts_with(it))
            || starts_with_any(location, &["node:", "internal/", "<anonymous>", "index ", "native"])
            // A Rust backtrace also has lines that begin with `at`.
            || contains_any(location, &["node_modules/", ".rs:"]);
        if !is_library && location.contains([':', ')']) {
            exception.own_function = name;
            exception.own_location.get_or_insert_with(|| location.trim_end_matches(')').to_owned());
        }
    }

    /// Returns one origin for each exception that has no cause.
    pub(in crate::output) fn origins(&self) -> Vec<ErrorOrigin> {
        let all = &self.exceptions;
        let origin = |root: &Exception| {
            let outwards = || std::iter::successors(Some(root), |it| Some(&all[it.parent?]));
            let own = |it: &Exception| {
                it.own_function.clone().or_else(|| Some(file_name(it.own_location.as_ref()?).to_owned()))
            };
            let frame =
                outwards().find_map(own).or_else(|| outwards().find_map(|it| it.innermost_function.clone()));
            let is_of_node = all.len() == 1 && root.message.starts_with("AssertionError");
            let place = self.place_of_bare_assertion().filter(|_| is_of_node).map(str::to_owned);
            ErrorOrigin { frames: Vec::from_iter(frame), place, ..ErrorOrigin::of(&root.message) }
        };
        let is_root = |index: &usize| all.iter().all(|it| it.parent != Some(*index));
        (0..all.len()).filter(is_root).map(|index| origin(&all[index])).collect()
    }
}
