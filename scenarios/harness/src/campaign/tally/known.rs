//! The failures that are counted but fail no campaign: those of the `--known` file and of a test's setting `known`.

use std::collections::BTreeSet;
use std::path::Path;

use crate::campaign::{FailureRate, StoryTally};
use crate::outcome::{Failure, ID_LENGTH, Remark, RunOptions, names_story_file};
use crate::story::StoryDefinition;
use crate::support::{CommandError, printable};

#[derive(Default)]
pub(crate) struct KnownFailures {
    entries: Vec<KnownFailure>,
}

/// One known failure, parsed from a line of the form `ID [FAILED/RUNS] STORY: REASON`.
pub(crate) struct KnownFailure {
    /// The entry's location as `FILE:LINE`, for messages.
    place: String,
    id: String,
    story: String,
    pub(crate) reason: String,
    pub(crate) rate: Option<FailureRate>,
}

impl KnownFailures {
    /// Reads a file of known failures. Fails if any line is invalid.
    pub(crate) fn load(path: &Path) -> Result<Self, CommandError> {
        let file = path.display();
        let text = std::fs::read_to_string(path)
            .map_err(|error| CommandError::usage(format!("--known {file}: {error}")))?;
        let text = text.replace("\r\n", "\n").replace('\r', "\n");
        let mut entries = Vec::new();
        for (number, line) in (1..).zip(text.trim_start_matches('\u{feff}').lines().map(str::trim)) {
            if !line.is_empty() && !line.starts_with('#') && line != "format 1" {
                let place = format!("{file}:{number}");
                let invalid = |why| CommandError::usage(printable(&format!("{place}: {why}")));
                entries.push(KnownFailure::parse(line, &place).map_err(invalid)?);
            }
        }
        Ok(Self { entries })
    }

    /// Adds the failures that a story lists itself.
    pub(crate) fn with_those_of(mut self, story: &StoryDefinition) -> Self {
        self.entries.extend(story.known.iter().map(|id| KnownFailure {
            place: story.name().to_owned(),
            id: id.to_ascii_lowercase(),
            story: story.name().to_owned(),
            reason: "listed in the test".to_owned(),
            rate: None,
        }));
        self
    }

    /// Applies the entries for `alias` to `story`.
    pub(crate) fn add_alias(&mut self, alias: &str, story: &str) {
        for entry in self.entries.iter_mut().filter(|entry| is_same_story(&entry.story, alias)) {
            story.clone_into(&mut entry.story);
        }
    }

    /// Returns whether a text has the form of a failure's id.
    pub(crate) fn is_id(text: &str) -> bool {
        text.len() == ID_LENGTH && text.chars().all(|c| c.is_ascii_hexdigit())
    }

    fn of_story<'a>(&'a self, story: &'a str) -> impl Iterator<Item = &'a KnownFailure> {
        self.entries.iter().filter(move |entry| is_same_story(&entry.story, story))
    }

    /// Returns the options with which a run of `story` continues past its known failures.
    pub(crate) fn rules(&self, story: &str) -> RunOptions {
        let known = self.of_story(story).map(|entry| entry.id.clone()).collect();
        RunOptions { known, ..RunOptions::default() }
    }

    /// Returns the entry that lists a failure.
    pub(crate) fn entry<'a>(&'a self, failure: &Failure, story: &'a str) -> Option<&'a KnownFailure> {
        let id = failure.listable_id()?;
        self.of_story(story).find(|entry| entry.id == id)
    }

    /// Returns a message for each known failure of the tally's story that did not occur in any run.
    pub(crate) fn unseen_entries(&self, tally: &StoryTally) -> Vec<String> {
        let seen: BTreeSet<_> = tally.failure_reports().map(|report| report.failure.id()).collect();
        let runs = &tally.runs.to_string();
        let unseen = self.of_story(&tally.story).filter(|entry| !seen.contains(&entry.id));
        let message = |KnownFailure { place, id, reason, .. }: &KnownFailure| {
            Remark::UnseenKnownFailure { place, id, reason, runs }.to_string()
        };
        unseen.filter(|entry| self.successors(entry, tally).is_empty()).map(message).collect()
    }

    /// Returns advice on how to update each entry that lists a failure of `tally` under an older, less specific id.
    pub(crate) fn replacements(&self, tally: &StoryTally) -> Vec<String> {
        let mut messages = Vec::new();
        for entry @ KnownFailure { place, id, story, reason, .. } in self.of_story(&tally.story) {
            messages.extend(self.successors(entry, tally).into_iter().map(|(new, failed)| {
                let line = match entry.rate {
                    _ if place == story => format!("known = [\"{new}\"]"),
                    Some(_) if failed > 0 => format!("{new} {} {story}: {reason}", FailureRate { failed, runs: tally.runs }),
                    _ => format!("{new} {story}: {reason}"),
                };
                format!("{place}: the id {id} does not tell causes apart; if {new} is the same bug, write `{line}`")
            }));
        }
        messages
    }

    /// Returns the id and the number of runs of each unlisted failure whose former ids include that of `entry`.
    fn successors(&self, entry: &KnownFailure, tally: &StoryTally) -> Vec<(String, u64)> {
        let unlisted =
            tally.failure_reports().filter(|report| self.entry(report.failure, &tally.story).is_none());
        let alike = unlisted.filter(|report| report.failure.former_ids().any(|id| id == entry.id));
        alike.map(|report| (report.failure.id(), report.runs.map_or(0, |group| group.count))).collect()
    }
}

impl KnownFailure {
    fn parse(line: &str, place: &str) -> Result<Self, String> {
        let (id, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
        if id == "format" {
            return Err(format!("{line}, this version reads format 1"));
        }
        if !KnownFailures::is_id(id) {
            return Err(format!(
                "`{id:.40}` is not the id of a failure; write `ID STORY: REASON`, with the id that `fuzz` prints"
            ));
        }
        let (story, reason) = rest.split_once(':').unwrap_or((rest, ""));
        let looks_like_rate =
            |word: &str| word.contains(['/', '%']) && word.chars().all(|c| "0123456789/%.,-".contains(c));
        let (first_word, rest) = story.trim().split_once(char::is_whitespace).unwrap_or((story.trim(), ""));
        let invalid_rate =
            || format!("`{first_word:.40}` is not a rate; write the failed runs and all runs, as in 3/200");
        let (rate, story) = if looks_like_rate(first_word) {
            (Some(FailureRate::parse(first_word).ok_or_else(invalid_rate)?), rest)
        } else {
            (None, story)
        };
        if story.trim().is_empty() || reason.trim().is_empty() {
            return Err(format!("an entry needs a story and a reason: `{id} STORY: REASON`"));
        }
        Ok(Self {
            rate,
            place: place.to_owned(),
            id: id.to_ascii_lowercase(),
            story: story.trim().to_owned(),
            reason: reason.trim().to_owned(),
        })
    }
}

/// Returns whether two names mean the same story, however the path of a story file is spelled.
pub(crate) fn is_same_story(one: &str, other: &str) -> bool {
    let file = |name| if names_story_file(name) { std::fs::canonicalize(name).ok() } else { None };
    one.trim_start_matches("./") == other.trim_start_matches("./")
        || file(one).is_some_and(|one| Some(one) == file(other))
}
