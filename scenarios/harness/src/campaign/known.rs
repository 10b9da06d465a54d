//! Reads the `--known` file, which lists failures that are counted but do not fail a campaign.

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

/// One known failure, parsed from a line of the form `ID STORY: REASON`.
struct Entry {
    /// The entry's location as `FILE:LINE`, for messages.
    place: String,
    id: String,
    story: String,
    reason: String,
}

impl Known {
    /// Reads a file of known failures. Fails if any line is invalid.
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

    /// Returns the reason that the file gives for this failure, or `None` if it is not listed. Only
    /// safety and liveness violations can match, never an undecided run or an internal error.
    pub(crate) fn reason(&self, identity: &Identity, outcome: &Outcome) -> Option<&str> {
        if self.entries.is_empty() || !matches!(outcome.verdict, Verdict::Safety | Verdict::Liveness) {
            return None;
        }
        let id = identity.id();
        let entry = self.entries.iter().find(|it| it.id == id && is_same_story(&it.story, &outcome.story))?;
        Some(&entry.reason)
    }

    /// Returns whether a run has a failure that is not in the file of known failures.
    pub(crate) fn is_unexpected(&self, outcome: &Outcome) -> bool {
        outcome.identities().iter().any(|identity| self.reason(identity, outcome).is_none())
    }

    /// Returns a message for each known failure of the tally's story that did not occur in any run.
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
