//! Lists what no run of a campaign has exercised, such as a kind of fault or a function, for its reports.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;
use stormglass_checker::Sort;

use crate::campaign::{CampaignResult, StoryTally};
use crate::run::source_coverage::SourceCoverage;
use crate::support::counted;

/// The maximum number of functions in the list, and the maximum length of each name.
const MAX_FUNCTIONS: usize = 30;
const MAX_NAME: usize = 200;

#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "lowercase")]
enum UntestedKind {
    Setting,
    Condition,
    Fault,
    Site,
    Action,
    Operation,
    Assertion,
    Function,
}

/// Something that no run has tested.
#[derive(Serialize)]
pub(crate) struct UntestedItem {
    kind: UntestedKind,
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    story: Option<String>,
    /// Why no seed could draw a condition.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<String>,
    /// The file, line and size of a function.
    #[serde(flatten)]
    source: Option<SourceRange>,
}

#[derive(Serialize)]
struct SourceRange {
    file: String,
    line: u32,
    lines: u32,
}

impl UntestedItem {
    fn new(kind: UntestedKind, name: String) -> Self {
        Self { kind, name, story: None, reason: None, source: None }
    }

    pub(crate) fn title(&self) -> String {
        let name = &self.name;
        match self.kind {
            UntestedKind::Setting => format!("setting {name}"),
            UntestedKind::Condition => format!("condition {name}"),
            UntestedKind::Fault => format!("fault {name}"),
            UntestedKind::Site => format!("fault site `{name}`"),
            UntestedKind::Action => format!("action {name}"),
            UntestedKind::Operation => format!("operation {name}"),
            // The name of an assertion is a sentence, which would read as a statement.
            UntestedKind::Assertion => format!("reaching \"{name}\""),
            UntestedKind::Function => format!("function {name}"),
        }
    }

    pub(crate) fn is_site(&self) -> bool {
        matches!(self.kind, UntestedKind::Site)
    }

    /// Returns the name of an assertion that was not reached.
    pub(crate) fn assertion(&self) -> Option<&str> {
        matches!(self.kind, UntestedKind::Assertion).then_some(&self.name)
    }
}

impl fmt::Display for UntestedItem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.title())?;
        if let Some(story) = &self.story {
            write!(f, " ({story})")?;
        }
        if let Some(reason) = &self.reason {
            write!(f, ", because {reason}")?;
        }
        let Some(SourceRange { file, line, lines }) = &self.source else { return Ok(()) };
        write!(f, " ({} at {file}:{line})", counted((*lines).into(), "line"))
    }
}

impl CampaignResult {
    /// Lists what each story has left out, then the assertions and the largest functions that no story has reached.
    pub(crate) fn never_tested(&self) -> Vec<UntestedItem> {
        let of_stories = self.stories.iter().filter(|tally| tally.runs > 0).flat_map(of_story);
        let unreached =
            self.unreached.iter().map(|name| UntestedItem::new(UntestedKind::Assertion, name.clone()));
        of_stories.chain(unreached).chain(self.coverage.iter().flat_map(largest_functions)).collect()
    }
}

/// Lists what the story could have exercised, but has a count of 0.
fn of_story(tally: &StoryTally) -> Vec<UntestedItem> {
    let item =
        |kind, name| UntestedItem { story: Some(tally.story.clone()), ..UntestedItem::new(kind, name) };
    let exercised = &tally.tested.exercised;
    let mut items = Vec::new();
    for (name, values) in &exercised.settings {
        let unused = values.iter().filter(|(_, counts)| counts.runs == 0);
        items.extend(unused.map(|(value, _)| item(UntestedKind::Setting, format!("{name} = {value}"))));
    }
    for (dimension, reasons) in &exercised.excluded_conditions {
        let drawn = exercised.conditions.get(dimension);
        let mut values_by_reason: BTreeMap<&String, Vec<&str>> = BTreeMap::new();
        for (value, reason) in reasons {
            if drawn.is_none_or(|drawn| !drawn.contains_key(value)) {
                values_by_reason.entry(reason).or_default().push(value);
            }
        }
        for (reason, values) in values_by_reason {
            let name = format!("{dimension} = {}", values.join(" or "));
            items.push(UntestedItem { reason: Some(reason.clone()), ..item(UntestedKind::Condition, name) });
        }
    }
    // A cluster test also declares an assertion for each action and operation that must succeed at least once. These
    // are in `tested.missed`, and are left out so that nothing is listed twice.
    let is_duplicate = |name: &String| tally.tested.missed.contains_key(name);
    for (kind, counts) in [
        (UntestedKind::Fault, &exercised.faults),
        (UntestedKind::Site, &exercised.sites),
        (UntestedKind::Action, &exercised.actions),
        (UntestedKind::Operation, &exercised.operations),
        (UntestedKind::Assertion, &tally.seen),
    ] {
        let unused = counts.iter().filter(|(name, count)| **count == 0 && !is_duplicate(name));
        items.extend(unused.map(|(name, _)| item(kind, name.clone())));
    }
    items
}

fn largest_functions(coverage: &SourceCoverage) -> Vec<UntestedItem> {
    let mut items = Vec::new();
    for (path, file) in &coverage.files {
        let never_ran = file.functions.iter().filter(|(_, function)| !function.ran);
        items.extend(never_ran.map(|(name, function)| UntestedItem {
            source: Some(SourceRange { file: path.clone(), line: function.line, lines: function.lines }),
            ..UntestedItem::new(UntestedKind::Function, format!("{name:.MAX_NAME$}"))
        }));
    }
    items.order_by_key(|item| Reverse(item.source.as_ref().map(|source| source.lines)));
    items.truncate(MAX_FUNCTIONS);
    items
}
