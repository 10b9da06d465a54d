//! Reads Go's panics and the reports of its race detector.

use stormglass_harness::internal::ErrorOrigin;

use super::MAX_ORIGINS;
use crate::output::text::{contains_any, indentation, is_listed, starts_with_any};
use crate::stack::GO_STANDARD;

/// The prefixes of the functions that raise panics for others, and so never locate one.
const RAISERS: [&str; 7] = ["panic", "runtime.", "testing.", "sync.", "log.", "zap", "logrus."];

/// The methods with which a program's own logger panics.
const LOG_METHODS: [&str; 3] = [".Panic", ".Panicf", ".Panicln"];

pub(super) fn starts_goroutine(line: &str) -> bool {
    line.starts_with("goroutine ") && line.ends_with(':')
}

/// The stack of one goroutine. Each frame is a line with a function and a line with its file.
#[derive(Clone, Default)]
struct Stack {
    /// The function whose file comes next, with its import path.
    pending: Option<String>,
    innermost_function: Option<String>,
    own_function: Option<String>,
    outermost_own_function: Option<String>,
    runs_test: bool,
    awaits_other_test: bool,
    /// Whether the test runner's deferred function, which reports a panic, is on the stack.
    ends_test: bool,
}

impl Stack {
    fn read(&mut self, text: &str) {
        if text.ends_with(')') {
            self.pending = text.rsplit_once('(').map(|(function, _)| function.to_owned());
        } else if let Some(function) = self.pending.take() {
            self.add(&function, text);
        }
    }

    fn add(&mut self, function: &str, file: &str) {
        let name = function.rsplit('/').next().unwrap_or_default();
        self.runs_test |= name == "testing.tRunner";
        self.ends_test |= name.starts_with("testing.tRunner.func1.");
        self.awaits_other_test |= matches!(name, "testing.(*T).Run" | "testing.(*T).Parallel");
        if starts_with_any(name, &RAISERS) || LOG_METHODS.iter().any(|method| name.ends_with(method)) {
            return;
        }
        self.innermost_function.get_or_insert_with(|| name.to_owned());
        let root = function.split(['/', '.']).next().unwrap_or_default();
        // With `-trimpath`, the standard library has relative paths.
        let is_standard = is_listed(root, GO_STANDARD)
            && (contains_any(file, &[&format!("/src/{root}/"), "/src/runtime/"])
                || starts_with_any(file, &[&format!("{root}/"), "runtime/"]));
        if !is_standard && !contains_any(file, &["@v", "/vendor/", "_testmain.go"]) {
            self.own_function.get_or_insert_with(|| name.to_owned());
            self.outermost_own_function = Some(name.to_owned());
        }
    }

    fn function(&self) -> Option<String> {
        self.own_function.clone().or_else(|| self.innermost_function.clone())
    }

    fn is_running_test(&self) -> bool {
        self.runs_test && !self.awaits_other_test && self.own_function.is_some()
    }
}

/// A fatal message and the goroutines that are printed after it.
#[derive(Clone)]
pub(super) struct Panic {
    message: String,
    /// The first stack that has a function of interest, and those of running tests.
    kept: Vec<Stack>,
    current: Stack,
}

impl Panic {
    pub(super) fn new(message: &str) -> Panic {
        Panic { message: message.to_owned(), kept: Vec::new(), current: Stack::default() }
    }

    /// Returns false if the line is not part of a stack.
    pub(super) fn read(&mut self, line: &str) -> bool {
        let is_call =
            || line.ends_with(')') && line.split_once('(').is_some_and(|(name, _)| !name.contains(' '));
        if starts_goroutine(line) {
            let stack = std::mem::take(&mut self.current);
            let is_first = self.kept.is_empty() && stack.function().is_some();
            if is_first || stack.is_running_test() && self.kept.len() < MAX_ORIGINS {
                self.kept.push(stack);
            }
        } else if line.starts_with('\t') && line.contains(".go:") || is_call() {
            self.current.read(line.trim_start());
        } else if !starts_with_any(line, &["\t", "created by ", "..."]) {
            return false;
        }
        true
    }

    pub(super) fn is_of_test(&self) -> bool {
        self.kept.first().unwrap_or(&self.current).ends_test
    }

    /// Returns where the panic was raised or, after a timeout of `go test`, where each test waits.
    pub(super) fn origins(&self) -> Vec<ErrorOrigin> {
        let stacks = || self.kept.iter().chain([&self.current]);
        let at = |frames| ErrorOrigin { frames, ..ErrorOrigin::of(&self.message) };
        let is_hang = contains_any(&self.message, &["test timed out after", "all goroutines are asleep"]);
        if !is_hang || !stacks().any(Stack::is_running_test) {
            return vec![at(Vec::from_iter(stacks().find_map(Stack::function)))];
        }
        let of_test = |stack: &Stack| {
            let mut frames =
                Vec::from_iter(stack.own_function.iter().chain(&stack.outermost_own_function).cloned());
            frames.dedup();
            at(frames)
        };
        stacks().filter(|stack| stack.is_running_test()).map(of_test).collect()
    }
}

/// The data races of a program. The detector lets it continue, and fails it at the end.
#[derive(Clone, Default)]
pub(in crate::output) struct Races {
    pub(in crate::output) found: Vec<ErrorOrigin>,
    /// Whether the detector has printed its count, as it does if the program succeeds otherwise.
    pub(super) are_only_failure: bool,
    /// The stacks of the report that is being read. The first two are those of the accesses.
    stacks: Option<Vec<Stack>>,
}

impl Races {
    /// Returns false if the line is not part of a race report.
    pub(in crate::output) fn read(&mut self, line: &str) -> bool {
        let Some(stacks) = &mut self.stacks else {
            self.are_only_failure |= line.ends_with(" data race(s)");
            self.stacks = (line == "WARNING: DATA RACE").then(Vec::new);
            return self.stacks.is_some();
        };
        if line == "==================" {
            // Sort the functions, because the order of the accesses depends on the schedule.
            let mut frames = Vec::from_iter(stacks.iter().take(2).filter_map(Stack::function));
            frames.sort();
            frames.dedup();
            let race = ErrorOrigin { frames, ..ErrorOrigin::of("data race") };
            if !self.found.contains(&race) && self.found.len() < MAX_ORIGINS {
                self.found.push(race);
            }
            self.stacks = None;
        } else if let Some(stack) = stacks.last_mut().filter(|_| indentation(line) > 0) {
            stack.read(line.trim_start());
        } else if line.contains("oroutine") && line.ends_with(':') {
            stacks.truncate(2);
            stacks.push(Stack::default());
        } else {
            return false;
        }
        true
    }
}
