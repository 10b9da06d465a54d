//! Lists what no run of a campaign has exercised, such as a kind of fault or a function, for its reports.

use std::cmp::Reverse;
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
#[serde(into = "&str")]
enum UntestedKind {
    Setting,
    Fault,
    Action,
    Operation,
    Assertion,
    Function,
}

impl From<UntestedKind> for &str {
    fn from(kind: UntestedKind) -> &'static str {
        match kind {
            UntestedKind::Setting => "setting",
            UntestedKind::Fault => "fault",
            UntestedKind::Action => "action",
            UntestedKind::Operation => "operation",
            UntestedKind::Assertion => "assertion",
            UntestedKind::Function => "function",
        }
    }
}

/// Something that no run has tested.
#[derive(Serialize)]
pub(crate) struct UntestedItem {
    kind: UntestedKind,
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    story: Option<String>,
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
    pub(crate) fn title(&self) -> String {
        match self.kind {
            // The name of an assertion is a sentence, which would read as a statement.
            UntestedKind::Assertion => format!("reaching \"{}\"", self.name),
            kind => format!("{} {}", <&str>::from(kind), self.name),
        }
    }

    /// Returns the name of an assertion that was not reached.
    pub(crate) fn assertion(&self) -> Option<&str> {
        matches!(self.kind, UntestedKind::Assertion).then_some(&self.name)
    }
}

impl fmt::Display for UntestedItem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.title())?;
        self.story.iter().try_for_each(|story| write!(f, " ({story})"))?;
        self.source.iter().try_for_each(|range| {
            write!(f, " ({} at {}:{})", counted(range.lines.into(), "line"), range.file, range.line)
        })
    }
}

impl CampaignResult {
    pub(crate) fn never_tested(&self) -> Vec<UntestedItem> {
        let of_stories = self.stories.iter().filter(|tally| tally.runs > 0).flat_map(of_story);
        let unreached = self.unreached.iter().map(|name| UntestedItem {
            kind: UntestedKind::Assertion,
            name: name.clone(),
            story: None,
            source: None,
        });
        of_stories.chain(unreached).chain(self.coverage.iter().flat_map(largest_functions)).collect()
    }
}

fn of_story(tally: &StoryTally) -> Vec<UntestedItem> {
    let item = |kind, name| UntestedItem { kind, name, story: Some(tally.story.clone()), source: None };
    let exercised = &tally.tested.exercised;
    let mut items = Vec::new();
    for (name, values) in &exercised.settings {
        let unused = values.iter().filter(|(_, counts)| counts.runs == 0);
        items.extend(unused.map(|(value, _)| item(UntestedKind::Setting, format!("{name} = {value}"))));
    }
    for (kind, counts) in [
        (UntestedKind::Fault, &exercised.faults),
        (UntestedKind::Action, &exercised.actions),
        (UntestedKind::Operation, &exercised.operations),
        (UntestedKind::Assertion, &tally.seen),
    ] {
        // The events in `missed` repeat what the list has as actions and operations.
        let unused =
            counts.iter().filter(|(name, count)| **count == 0 && !tally.tested.missed.contains_key(*name));
        items.extend(unused.map(|(name, _)| item(kind, name.clone())));
    }
    items
}

fn largest_functions(coverage: &SourceCoverage) -> Vec<UntestedItem> {
    let all = coverage
        .files
        .iter()
        .flat_map(|(path, file)| file.functions.iter().map(move |(name, coverage)| (path, name, coverage)));
    let mut missed: Vec<_> = all.filter(|(.., function)| !function.ran).collect();
    missed.order_by_key(|(.., function)| Reverse(function.lines));
    let items = missed.into_iter().take(MAX_FUNCTIONS).map(|(path, name, function)| UntestedItem {
        kind: UntestedKind::Function,
        name: format!("{name:.MAX_NAME$}"),
        story: None,
        source: Some(SourceRange { file: path.clone(), line: function.line, lines: function.lines }),
    });
    items.collect()
}
