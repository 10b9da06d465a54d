//! The corpus: findings of earlier campaigns, which a campaign runs before its own seeds.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::{Finding, Pool, Shard, Unit};
use crate::outcome::{Outcome, names_story_file};
use crate::story::Story;
use crate::support::error::CommandError;
use crate::support::terminal::print_note;

/// The findings of a folder that a campaign runs again.
pub(super) struct Corpus {
    folder: PathBuf,
    findings: Vec<(PathBuf, Finding)>,
    /// The number of findings whose story this program does not have.
    without_story: usize,
    /// The number of findings of planted bugs, which are expected to fail.
    planted: usize,
}

impl Corpus {
    /// Reads the findings of `folder` that belong to this part of the campaign and to one of the `chosen`
    /// stories. Prints a note for each finding whose story is not among `all`.
    pub(super) fn read(
        folder: &Path,
        all: &[Story],
        chosen: &[&Story],
        shard: Shard,
    ) -> Result<Corpus, CommandError> {
        let shown = folder.display();
        let entries = std::fs::read_dir(folder).map_err(|error| {
            CommandError::usage(format!("--corpus {shown}: {error}; the folder must exist, but may be empty"))
        })?;
        let mut paths = Vec::new();
        for entry in entries {
            let path = entry?.path();
            if path.extension().is_some_and(|extension| extension == "json") {
                paths.push(path);
            }
        }
        paths.sort();
        let mut corpus =
            Corpus { folder: folder.to_owned(), findings: Vec::new(), without_story: 0, planted: 0 };
        for (n, path) in (0..).zip(paths) {
            let finding = Finding::load(&path).map_err(CommandError::Usage)?;
            if !shard.has(n) {
                continue;
            }
            if finding.bug.is_some() {
                corpus.planted += 1;
            } else if chosen.iter().any(|story| story.name() == finding.story) {
                corpus.findings.push((path, finding));
            } else if !is_existing_file(&finding.story)
                && all.iter().all(|story| story.name() != finding.story)
            {
                corpus.without_story += 1;
                print_note(format!(
                    "{}: not run: there is no story `{}`; if it was renamed, change `story` in this file",
                    path.display(),
                    finding.story
                ));
            }
        }
        Ok(corpus)
    }

    /// Runs the findings and calls `done` with each outcome. Returns a summary.
    pub(super) fn run(
        &self,
        pool: &mut Pool,
        done: &mut dyn FnMut(&Finding, Outcome) -> Result<(), CommandError>,
    ) -> Result<String, CommandError> {
        let (mut failures, failed) = (0, RefCell::new(None));
        let findings = &self.findings;
        let mut passed = Vec::new();
        let mut units = findings.iter().enumerate().map(|(tag, (_, finding))| Unit { tag, ..finding.unit() });
        let mut next = || if failed.borrow().is_none() { units.next() } else { None };
        pool.drive(&mut next, &mut |unit, outcome| {
            match outcome.fall {
                Some(_) => failures += 1,
                None => passed.push(unit.tag),
            }
            if let Err(error) = done(&findings[unit.tag].1, outcome) {
                failed.borrow_mut().get_or_insert(error);
            }
        })?;
        failed.into_inner().map_or(Ok(()), Err)?;
        passed.sort_unstable();
        for (path, finding) in passed.into_iter().map(|tag| &findings[tag]) {
            let streams = unused_streams(finding, pool)?;
            if !streams.is_empty() {
                print_note(format!(
                    "{}: passes, but no longer repeats the run that failed: the program does not use the random streams {} \
                     any more",
                    path.display(),
                    streams.join(", ")
                ));
            }
        }
        let mut summary = format!(
            "--corpus {}: {} findings run, {failures} still fail",
            self.folder.display(),
            findings.len()
        );
        if self.without_story > 0 {
            summary.push_str(&format!("; {} not run, of stories that do not exist", self.without_story));
        }
        if self.planted > 0 {
            summary.push_str(&format!("; {} not run, of planted bugs", self.planted));
        }
        Ok(summary)
    }
}

fn is_existing_file(name: &str) -> bool {
    names_story_file(name) && Path::new(name).is_file()
}

/// Returns the streams that the finding overrides but its run does not use, a sign that the program has
/// changed.
pub(crate) fn unused_streams(finding: &Finding, pool: &mut Pool) -> Result<Vec<String>, CommandError> {
    if finding.overrides.points.is_empty() {
        return Ok(Vec::new());
    }
    let (_, decisions) = pool.record(finding.unit())?;
    let used: BTreeSet<&str> = decisions.iter().map(|decision| decision.stream.as_str()).collect();
    let replaced = finding.overrides.points.keys();
    Ok(replaced
        .filter(|stream| !used.contains(stream.as_str()))
        .map(|stream| format!("`{stream}`"))
        .collect())
}
