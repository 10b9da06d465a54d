//! [`Invariant`], a user's rule for the log lines of all servers, such as one leader per term. `monitor.rs` checks it.

mod monitor;

use std::time::Duration;

use regex_lite::Regex;

pub use self::monitor::InvariantMonitor;
use crate::support::printable;

/// A name that rules can use like a capture group. Its value is the node that printed the line.
const NODE: &str = "node";
/// Like `NODE`, but its value is the number of times that the node has started.
const START: &str = "start";

/// A rule for the lines that the servers print, or log with `log` or `tracing`. It catches a wrong state even if the
/// cluster repairs it before a client notices.
///
/// `line` is a [regular expression](https://docs.rs/regex-lite/latest/regex_lite/#syntax) that may match any part of a
/// line. Each of its named groups is a *value*. Every line also has the values `node`, the name of its node, and
/// `start`, which counts that node's starts.
///
/// ```
/// use stormglass_runner::cluster::Invariant;
///
/// let one_leader = Invariant::one(r"leads term (?<term>\d+)", "node").per(["term"]);
/// let one_log = Invariant::one(r"applies (?<index>\d+): (?<entry>.*)", "entry").per(["index"]);
/// ```
#[derive(Clone, Debug)]
#[must_use = "pass it to `Cluster::invariant`"]
pub struct Invariant {
    name: Option<String>,
    line: String,
    /// The names of the values by which lines are grouped. The rule is checked separately for each group.
    per: Vec<String>,
    rule: InvariantRule,
    counts_once_sent: bool,
    is_rare: bool,
}

#[derive(Clone, Debug)]
enum InvariantRule {
    /// All matching lines must agree on the value with this name.
    One(String),
    NeverDecreases(String),
    AtMost {
        lines: usize,
        within: Duration,
    },
}

impl InvariantRule {
    fn compared_value(&self) -> Option<&String> {
        match self {
            Self::One(name) | Self::NeverDecreases(name) => Some(name),
            Self::AtMost { .. } => None,
        }
    }
}

impl Invariant {
    /// Demands that all matching lines have the same `value`.
    pub fn one(line: &str, value: &str) -> Invariant {
        Invariant::new(line, InvariantRule::One(value.to_owned()))
    }

    /// Demands that `value` is a number that never decreases. It is decimal, or hexadecimal after `0x`.
    pub fn never_decreases(line: &str, value: &str) -> Invariant {
        Invariant::new(line, InvariantRule::NeverDecreases(value.to_owned()))
    }

    /// Demands that at most this many `lines` match `within` any window of virtual time. For a limit on the whole run,
    /// pass [`Duration::MAX`].
    pub fn at_most(line: &str, lines: usize, within: Duration) -> Invariant {
        Invariant::new(line, InvariantRule::AtMost { lines, within })
    }

    /// Demands that no line matches.
    pub fn never(line: &str) -> Invariant {
        Invariant::at_most(line, 0, Duration::MAX)
    }

    fn new(line: &str, rule: InvariantRule) -> Invariant {
        let line = line.to_owned();
        Invariant { name: None, line, per: Vec::new(), rule, counts_once_sent: false, is_rare: false }
    }

    /// Checks the rule separately for each combination of these values.
    pub fn per<'a>(self, values: impl IntoIterator<Item = &'a str>) -> Invariant {
        Invariant { per: values.into_iter().map(str::to_owned).collect(), ..self }
    }

    /// Sets the name in reports, which also identifies the failure.
    pub fn named(self, name: &str) -> Invariant {
        Invariant { name: Some(name.to_owned()), ..self }
    }

    /// Forgets a line if its node stops before it sends another message. Use it for a decision that a server logs
    /// before it is durable.
    pub fn once_sent(self) -> Invariant {
        Invariant { counts_once_sent: true, ..self }
    }

    /// Declares that the line need not appear in every run.
    pub fn rare(self) -> Invariant {
        Invariant { is_rare: true, ..self }
    }

    /// Compiles the pattern, and checks that the rule fits it.
    #[doc(hidden)]
    pub fn compile(self) -> Result<CompiledInvariant, InvariantError> {
        let pattern = Regex::new(&self.line).map_err(|error| InvariantError::Pattern(error.to_string()))?;
        let known: Vec<_> =
            pattern.capture_names().flatten().chain([NODE, START]).map(str::to_owned).collect();
        let compared = self.rule.compared_value();
        if let Some(name) = self.per.iter().chain(compared).find(|name| !known.contains(name)) {
            return Err(InvariantError::UnknownValue { name: name.clone(), known });
        }
        if compared.is_some_and(|name| self.per.contains(name)) {
            return Err(InvariantError::ComparedValueInPer);
        }
        if self.counts_once_sent && compared.is_none() {
            return Err(InvariantError::OnceSentWithoutValue);
        }
        let name = printable(&self.name.clone().unwrap_or_else(|| self.default_name()));
        Ok(CompiledInvariant { name, pattern, invariant: self })
    }

    fn default_name(&self) -> String {
        let Invariant { line, per, .. } = self;
        let scope = if per.is_empty() { String::new() } else { format!(" per {}", per.join(" and ")) };
        match &self.rule {
            InvariantRule::One(name) => format!("one {name}{scope} in /{line}/"),
            InvariantRule::NeverDecreases(name) => format!("{name} never decreases{scope} in /{line}/"),
            InvariantRule::AtMost { lines: 0, .. } => format!("no line matches /{line}/"),
            InvariantRule::AtMost { lines, .. } => format!("at most {lines} lines{scope} match /{line}/"),
        }
    }
}

/// An invariant that is ready to be checked.
#[derive(Clone, Debug)]
pub struct CompiledInvariant {
    name: String,
    pattern: Regex,
    invariant: Invariant,
}

/// A mistake in an invariant.
#[derive(Debug, thiserror::Error)]
pub enum InvariantError {
    /// The pattern is invalid, for this reason.
    #[error("`line` is not a regular expression: {0}")]
    Pattern(String),
    /// The rule names a value that lines do not have.
    #[error("`line` has no group `{name}`; its values are {}", known.join(", "))]
    UnknownValue {
        /// The name in the rule.
        name: String,
        /// The values that lines have.
        known: Vec<String>,
    },
    /// Lines are grouped by the value that is compared.
    #[error("this value is also in `per`, so the invariant could never fail")]
    ComparedValueInPer,
    /// Only a rule that compares values can forget a line.
    #[error("`once_sent` needs `one` or `never_decreases`")]
    OnceSentWithoutValue,
}
