//! Reads Python tracebacks, including chained exceptions and exception groups.

use stormglass_harness::internal::ErrorOrigin;

use super::MAX_ORIGINS;
use crate::output::text::{contains_any, indentation, starts_with_any};

/// Parts of the paths of the standard library and of installed packages.
const LIBRARIES: [&str; 6] =
    ["/lib/python", "/lib64/python", "/lib/pypy", "site-packages/", "dist-packages/", "<frozen "];

/// Python itself prints groups to a depth of ten.
const MAX_DEPTH: usize = 12;

/// One printed exception, with all its causes and members.
#[derive(Clone, Default)]
pub(in crate::output) struct Traceback {
    outermost: Chain,
    /// The members of groups that are being read, the innermost last.
    members: Vec<Chain>,
    /// Whether a group has begun, so that lines may have a margin.
    has_group: bool,
}

/// Exceptions of which each led to the next. Python prints the root cause first.
#[derive(Clone, Default)]
struct Chain {
    /// The root causes of the exceptions before `current`.
    earlier: Vec<Exception>,
    link: Option<Link>,
    current: Exception,
    /// The root causes of the members of `current`, if it is a group.
    leaves: Vec<Exception>,
    expects_statement: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum Link {
    /// The next exception wraps the previous one, with `raise … from`.
    Cause,
    /// The next exception was raised in a handler. It may be a wrapper or a bug of the handler.
    Context,
}

#[derive(Clone, Default)]
struct Exception {
    message: Option<String>,
    context: Option<String>,
    innermost_function: Option<String>,
    own_function: Option<String>,
    /// The source lines of the frames in the user's code, outermost first.
    statements: Vec<String>,
}

fn is_heading(text: &str) -> bool {
    text.trim_start_matches("+ ")
        .trim_start_matches("Exception Group ")
        .starts_with("Traceback (most recent call")
}

impl Link {
    fn parse(text: &str) -> Option<Link> {
        if text.starts_with("The above exception was the direct cause") {
            return Some(Link::Cause);
        }
        text.starts_with("During handling of the above exception").then_some(Link::Context)
    }
}

impl Traceback {
    /// Returns a traceback if `line` begins one. A cause that was never raised has no heading, so it
    /// is recognised only when it has become the `previous` line.
    pub(in crate::output) fn begin(line: &str, previous: &str) -> Option<Traceback> {
        let is_link = Link::parse(line).is_some();
        let mut traceback = (is_link || is_heading(line.trim_start())).then(Traceback::default)?;
        if is_link {
            traceback.add_message(previous);
        }
        traceback.read(line);
        Some(traceback)
    }

    /// Reads a line in Python's own format. Returns false if it is not part of the traceback.
    pub(in crate::output) fn read(&mut self, line: &str) -> bool {
        let text = line.trim_start();
        self.has_group |= text.starts_with("+ Exception Group");
        if !self.has_group {
            return self.outermost.read(line);
        }
        // The outermost group has a margin of two spaces, and each level adds two.
        let depth = (indentation(line) / 2).saturating_sub(1).min(MAX_DEPTH);
        if text.starts_with("+-+-") {
            self.set_depth(depth);
        } else if text.starts_with("+--") && depth > 0 {
            self.set_depth(depth - 1);
        } else if let Some(inner) = text.strip_prefix('|').filter(|_| indentation(line) > 0) {
            self.set_depth(depth);
            self.innermost().read(inner.strip_prefix(' ').unwrap_or(inner));
        } else {
            if Link::parse(text).is_some() {
                self.set_depth(0);
            }
            return self.outermost.read(line);
        }
        true
    }

    /// Adds a frame inside the previous ones.
    pub(in crate::output) fn add_frame(&mut self, path: &str, function: &str) {
        self.outermost.add_frame(path, function);
    }

    /// Adds the source line of the last frame, unless it has one.
    pub(in crate::output) fn add_statement(&mut self, text: &str) {
        self.outermost.add_statement(text);
    }

    /// Adds a line of the current exception's message.
    pub(in crate::output) fn add_message(&mut self, text: &str) {
        self.outermost.expects_statement = false;
        match &mut self.outermost.current.message {
            // unittest appends the user's own message to the last line of a diff.
            Some(message) if !message.contains(" : ") => {
                message.extend(text.find(" : ").map(|at| &text[at..]))
            }
            Some(_) => {}
            empty => *empty = Some(text.to_owned()),
        }
    }

    fn innermost(&mut self) -> &mut Chain {
        self.members.last_mut().unwrap_or(&mut self.outermost)
    }

    fn set_depth(&mut self, depth: usize) {
        while self.members.len() > depth
            && let Some(member) = self.members.pop()
        {
            let leaves = &mut self.innermost().leaves;
            leaves.extend(member.roots());
            leaves.truncate(MAX_ORIGINS);
        }
        self.members.resize_with(depth, Chain::default);
    }

    /// Returns one origin for each root cause. Those of assertions have a `statement`.
    pub(in crate::output) fn origins(&self) -> Vec<ErrorOrigin> {
        let mut whole = self.clone();
        whole.set_depth(0);
        whole.outermost.roots().into_iter().map(Exception::into_origin).collect()
    }
}

impl Chain {
    fn read(&mut self, line: &str) -> bool {
        let text = line.trim_start();
        if let Some(link) = Link::parse(text) {
            *self = Chain { earlier: std::mem::take(self).roots(), link: Some(link), ..Chain::default() };
        } else if self.current.message.is_some() {
            return false;
        } else if let Some((path, rest)) = text.strip_prefix("File \"").and_then(|it| it.split_once('"')) {
            if let Some((_, function)) = rest.split_once(", in ") {
                self.add_frame(path, function);
            }
        } else if indentation(line) > 0 {
            self.add_statement(text);
        // A large group ends with "and 3 more exceptions".
        } else if !text.is_empty() && !is_heading(text) && !text.starts_with("and ") {
            self.current.message = Some(text.to_owned());
        }
        true
    }

    fn add_frame(&mut self, path: &str, function: &str) {
        self.current.innermost_function = Some(function.to_owned());
        self.expects_statement = !contains_any(path, &LIBRARIES);
        // A launcher script does not make all of an installed application a library.
        let is_launcher = function == "<module>" && path.contains("/bin/") && !path.ends_with(".py");
        if self.expects_statement && !is_launcher {
            self.current.own_function = Some(function.to_owned());
        }
    }

    fn add_statement(&mut self, text: &str) {
        if std::mem::take(&mut self.expects_statement) {
            // Keep the assertion itself and the line of the test that led to it.
            self.current.statements.truncate(1);
            self.current.statements.extend(text.trim().split("  #").next().map(str::to_owned));
        }
    }

    fn roots(self) -> Vec<Exception> {
        let Chain { mut earlier, link, current, leaves, .. } = self;
        // A timeout cancels a task wherever it happens to wait.
        earlier.retain(|it| !it.message.as_ref().is_some_and(|it| it.ends_with("CancelledError")));
        let mut roots = if !leaves.is_empty() {
            leaves
        } else if current.message.is_none() || link == Some(Link::Cause) && !earlier.is_empty() {
            earlier
        } else if earlier.is_empty() {
            return vec![current];
        } else {
            earlier
                .into_iter()
                .map(|it| Exception { context: Some(it.into_context()), ..current.clone() })
                .collect()
        };
        for root in roots.iter_mut().filter(|root| root.own_function.is_none()) {
            root.own_function.clone_from(&current.own_function);
        }
        roots
    }
}

impl Exception {
    fn into_context(self) -> String {
        let place = self.own_function.map(|function| format!(" in {function}")).unwrap_or_default();
        self.context
            .unwrap_or_else(|| format!("after an exception{place}: {}", self.message.unwrap_or_default()))
    }

    fn into_origin(mut self) -> ErrorOrigin {
        let message = self.message.as_deref().unwrap_or_default();
        let is_assertion = starts_with_any(message, &["AssertionError", "assert ", "Failed: "]);
        self.statements.reverse();
        ErrorOrigin {
            last_line: None,
            place: None,
            superseded: None,
            statement: (is_assertion && !self.statements.is_empty()).then(|| self.statements.join(" < ")),
            frames: Vec::from_iter(self.own_function.or(self.innermost_function)),
            message: self.message,
            context: self.context,
        }
    }
}
