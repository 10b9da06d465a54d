//! The file of known failures, which a campaign counts without failing.

use std::path::Path;

use super::StoryTally;
use super::corpus::is_same_story;
use crate::outcome::{ID_LENGTH, Identity, Outcome, Verdict};
use crate::support::error::CommandError;
use crate::support::terminal::printable;

/// The entries in a file of known failures.
#[derive(Default)]
pub(crate) struct Known {
    entries: Vec<Entry>,
}

/// A line `ID STORY: REASON`.
struct Entry {
    /// The file and the number of the line.
    place: String,
    id: String,
    story: String,
    reason: String,
}

impl Known {
    /// Reads a file. A single invalid line is an error.
    pub(crate) fn load(path: &Path) -> Result<Known, CommandError> {
        let file = path.display();
        let text = std::fs::read_to_string(path)
            .map_err(|error| CommandError::usage(format!("--known {file}: {error}")))?;
        let mut entries = Vec::new();
        for (number, line) in (1..).zip(text.trim_start_matches('\u{feff}').lines().map(str::trim)) {
            if !line.is_empty() && !line.starts_with('#') && line != "format 1" {
                let place = format!("{file}:{number}");
                let invalid = |why| CommandError::usage(printable(&format!("{place}: {why}")));
                entries.push(Entry::parse(line, &place).map_err(invalid)?);
            }
        }
        Ok(Known { entries })
    }

    /// Returns why a failure of a run is accepted, if it is. An undecided run or an error of
    /// Stormglass is never accepted.
    pub(crate) fn reason(&self, identity: &Identity, outcome: &Outcome) -> Option<&str> {
        if self.entries.is_empty() || !matches!(outcome.verdict, Verdict::Safety | Verdict::Liveness) {
            return None;
        }
        let id = identity.id();
        let entry = self.entries.iter().find(|it| it.id == id && is_same_story(&it.story, &outcome.story))?;
        Some(&entry.reason)
    }

    /// Returns whether a run has a failure that is not listed.
    pub(crate) fn is_unexpected(&self, outcome: &Outcome) -> bool {
        outcome.identities().iter().any(|identity| self.reason(identity, outcome).is_none())
    }

    /// Returns a sentence for each entry of this story whose failure did not occur.
    pub(super) fn unseen(&self, tally: &StoryTally) -> Vec<String> {
        let own = self.entries.iter().filter(|entry| is_same_story(&entry.story, &tally.story));
        let unseen = own.filter(|entry| !tally.failure_reports().any(|it| it.identity.id() == entry.id));
        let runs = tally.runs;
        Vec::from_iter(unseen.map(|Entry { place, id, reason, .. }| {
            format!("{place}: the known failure {id} ({reason}) did not occur in {runs} runs; remove it if it is fixed")
        }))
    }
}

impl Entry {
    fn parse(line: &str, place: &str) -> Result<Entry, String> {
        let (id, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
        if id == "format" {
            return Err(format!("{line}, this version reads format 1"));
        }
        if id.len() != ID_LENGTH || !id.chars().all(|c| c.is_ascii_hexdigit()) {
            return Err(format!(
                "`{id:.40}` is not the id of a failure; write `ID STORY: REASON`, with the id that `fuzz` prints"
            ));
        }
        let (story, reason) = rest.split_once(':').unwrap_or((rest, ""));
        if story.trim().is_empty() || reason.trim().is_empty() {
            return Err(format!("an entry needs a story and a reason: `{id} STORY: REASON`"));
        }
        Ok(Entry {
            place: place.to_owned(),
            id: id.to_ascii_lowercase(),
            story: story.trim().to_owned(),
            reason: reason.trim().to_owned(),
        })
    }
}
