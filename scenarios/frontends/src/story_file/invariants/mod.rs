//! Parses the `[[invariant]]` tables: rules that the log lines of all nodes must obey, across
//! restarts. They catch a wrong state even if the cluster repairs it before a client notices.

mod monitor;

use std::time::Duration;

use regex_lite::Regex;
use stormglass_harness::internal::printable;
use toml::Spanned;

pub(super) use self::monitor::Monitor;
use super::member::value;
use super::schema::{InvariantTable, Mistake, forbid, unknown_name};

/// A name that rules can use like a capture group. Its value is the node that printed the line.
const NODE: &str = "node";
/// Like `NODE`, but its value is the number of times that the node has started.
const START: &str = "start";

pub(super) struct Invariant {
    name: String,
    pattern: Regex,
    /// The names of the captured values by which lines are grouped, such as `term`. The rule is
    /// checked separately for each group.
    per: Vec<String>,
    rule: Rule,
    counts_once_sent: bool,
    is_rare: bool,
}

enum Rule {
    /// All matching lines must agree on the value with this name.
    One(String),
    NeverDecreases(String),
    AtMost {
        lines: usize,
        within: Duration,
    },
}

impl Invariant {
    pub(super) fn new(table: &InvariantTable) -> Result<Invariant, Mistake> {
        let text = table.line.get_ref();
        let pattern = Regex::new(text).map_err(|error| {
            Mistake::at(&table.line, format!("`line` is not a regular expression: {error}"))
        })?;
        let known = Vec::from_iter(pattern.capture_names().flatten().chain([NODE, START]));
        let checked = |name: &Spanned<String>| match known.contains(&name.get_ref().as_str()) {
            true => Ok(name.get_ref().clone()),
            false => Err(Mistake::at(name, unknown_name("group", name.get_ref(), &known))),
        };
        let per: Vec<String> = table.per.iter().map(checked).collect::<Result<_, _>>()?;
        let within = value(&table.within).map_or(Duration::MAX, |time| time.0);
        let rule = match (&table.one, &table.never_decreases, table.at_most, table.never) {
            (Some(name), None, None, false) => Rule::One(checked(name)?),
            (None, Some(name), None, false) => Rule::NeverDecreases(checked(name)?),
            (None, None, Some(lines), false) => Rule::AtMost { lines, within },
            (None, None, None, true) => Rule::AtMost { lines: 0, within },
            _ => {
                let why =
                    "an invariant has exactly one of `one`, `never-decreases`, `at-most` and `never = true`";
                return Err(Mistake::at(&table.line, why));
            }
        };
        let compared = table.one.as_ref().or(table.never_decreases.as_ref());
        forbid(
            compared.filter(|name| per.contains(name.get_ref())),
            "this value is also in `per`, so the invariant could never fail",
        )?;
        forbid(table.within.as_ref().filter(|_| table.at_most.is_none()), "`within` needs `at-most`")?;
        forbid(
            table.once_sent.as_ref().filter(|_| compared.is_none()),
            "`once-sent` needs `one` or `never-decreases`",
        )?;
        let name = table.name.clone().unwrap_or_else(|| {
            let scope = if per.is_empty() { String::new() } else { format!(" per {}", per.join(" and ")) };
            match &rule {
                Rule::One(name) => format!("one {name}{scope} in /{text}/"),
                Rule::NeverDecreases(name) => format!("{name} never decreases{scope} in /{text}/"),
                Rule::AtMost { lines: 0, .. } => format!("no line matches /{text}/"),
                Rule::AtMost { lines, .. } => format!("at most {lines} lines{scope} match /{text}/"),
            }
        });
        let counts_once_sent = value(&table.once_sent).unwrap_or(false);
        Ok(Invariant { name: printable(&name), pattern, per, rule, counts_once_sent, is_rare: table.rare })
    }
}
