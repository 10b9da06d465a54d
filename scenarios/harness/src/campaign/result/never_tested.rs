//! The one list of what a campaign has never tested.

use std::cmp::Reverse;
use std::fmt;

use serde::Serialize;
use stormglass_checker::Sort;

use crate::campaign::{CampaignResult, StoryTally};
use crate::run::source_coverage::Coverage;
use crate::support::units::counted;

/// The number of functions in the list, and the most characters of each name.
const MAX_FUNCTIONS: usize = 30;
const MAX_NAME: usize = 200;

#[derive(Clone, Copy, Serialize)]
#[serde(into = "&str")]
enum Kind {
    Setting,
    Fault,
    Action,
    Operation,
    Assertion,
    Function,
}

impl From<Kind> for &str {
    fn from(kind: Kind) -> &'static str {
        match kind {
            Kind::Setting => "setting",
            Kind::Fault => "fault",
            Kind::Action => "action",
            Kind::Operation => "operation",
            Kind::Assertion => "assertion",
            Kind::Function => "function",
        }
    }
}

/// Something that no run has tested.
#[derive(Serialize)]
pub(crate) struct Item {
    kind: Kind,
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    story: Option<String>,
    /// The file, line and size of a function.
    #[serde(flatten)]
    source: Option<Source>,
}

#[derive(Serialize)]
struct Source {
    file: String,
    line: u32,
    lines: u32,
}

impl Item {
    pub(crate) fn title(&self) -> String {
        format!("{} {}", <&str>::from(self.kind), self.name)
    }
}

impl fmt::Display for Item {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.title())?;
        self.story.iter().try_for_each(|story| write!(f, " ({story})"))?;
        self.source.iter().try_for_each(|it| {
            write!(f, " ({} at {}:{})", counted(it.lines.into(), "line"), it.file, it.line)
        })
    }
}

impl CampaignResult {
    pub(crate) fn never_tested(&self) -> Vec<Item> {
        let of_stories = self.stories.iter().filter(|tally| tally.runs > 0).flat_map(of_story);
        let unreached = self.unreached.iter().map(|name| Item {
            kind: Kind::Assertion,
            name: name.clone(),
            story: None,
            source: None,
        });
        of_stories.chain(unreached).chain(self.coverage.iter().flat_map(largest_functions)).collect()
    }
}

fn of_story(tally: &StoryTally) -> Vec<Item> {
    let item = |kind, name| Item { kind, name, story: Some(tally.story.clone()), source: None };
    let exercised = &tally.tested.exercised;
    let mut items = Vec::new();
    for (name, values) in &exercised.settings {
        let unused = values.iter().filter(|(_, counts)| counts.runs == 0);
        items.extend(unused.map(|(value, _)| item(Kind::Setting, format!("{name} = {value}"))));
    }
    for (kind, counts) in [
        (Kind::Fault, &exercised.faults),
        (Kind::Action, &exercised.actions),
        (Kind::Operation, &exercised.operations),
        (Kind::Assertion, &tally.seen),
    ] {
        // The events in `missed` repeat what the list has as actions and operations.
        let unused =
            counts.iter().filter(|(name, count)| **count == 0 && !tally.tested.missed.contains_key(*name));
        items.extend(unused.map(|(name, _)| item(kind, name.clone())));
    }
    items
}

fn largest_functions(coverage: &Coverage) -> Vec<Item> {
    let all = coverage
        .files
        .iter()
        .flat_map(|(path, file)| file.functions.iter().map(move |(name, it)| (path, name, it)));
    let mut missed = Vec::from_iter(all.filter(|(.., function)| !function.ran));
    missed.order_by_key(|(.., function)| Reverse(function.lines));
    Vec::from_iter(missed.into_iter().take(MAX_FUNCTIONS).map(|(path, name, function)| Item {
        kind: Kind::Function,
        name: format!("{name:.MAX_NAME$}"),
        story: None,
        source: Some(Source { file: path.clone(), line: function.line, lines: function.lines }),
    }))
}
