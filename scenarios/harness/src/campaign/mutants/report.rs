//! The results of mutation testing, as data and as text for the terminal.

use std::collections::BTreeSet;

use owo_colors::OwoColorize;
use serde::{Deserialize, Serialize};
use stormglass_checker::Sort;

use super::{Mutant, MutantResult, TestedMutant};
use crate::campaign::Schedules;

/// The result of the command, as `--json` writes it.
#[derive(Serialize, Deserialize)]
pub(crate) struct MutantReport {
    pub(crate) format: u32,
    /// The version of Stormglass and a hash of the program.
    pub(crate) stormglass: String,
    pub(crate) stories: Vec<String>,
    /// The first seed.
    pub(crate) from: u64,
    pub(crate) seeds: u64,
    /// The maximum number of runs per mutant.
    pub(crate) runs: usize,
    pub(crate) schedule: Schedules,
    /// The number of changes that do not compile.
    pub(crate) uncompilable: usize,
    /// The number of mutants outside of the lines that were asked for.
    pub(crate) unchanged: usize,
    /// The number of mutants that the stories reach, and that are not in the sample.
    pub(crate) untried: usize,
    pub(crate) mutants: Vec<TestedMutant>,
}

/// The number of mutants with each result.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct MutantCounts {
    pub(super) noticed: usize,
    pub(super) unnoticed: usize,
    pub(super) unreached: usize,
    pub(super) accepted: usize,
}

impl MutantCounts {
    pub(super) fn of<'a>(mutants: impl IntoIterator<Item = &'a TestedMutant>) -> Self {
        let mut counts = Self::default();
        for tried in mutants {
            match tried.answer {
                MutantResult::Noticed { .. } => counts.noticed += 1,
                MutantResult::Unnoticed { .. } => counts.unnoticed += 1,
                MutantResult::Unreached => counts.unreached += 1,
                MutantResult::Accepted => counts.accepted += 1,
            }
        }
        counts
    }
}

/// A mutant that no run noticed.
pub(super) struct Survivor<'a> {
    pub(super) mutant: &'a Mutant,
    pub(super) stories: &'a [String],
    pub(super) runs: usize,
    /// The number of runs that differed from the same run without the mutant.
    pub(super) changed: usize,
    undecided: usize,
}

impl MutantReport {
    pub(crate) fn has_survivors(&self) -> bool {
        !self.survivors().is_empty()
    }

    /// Returns the mutants that were reached and not noticed, the most suspicious first: those that changed most runs. One that
    /// changed no run is perhaps no mistake at all.
    pub(super) fn survivors(&self) -> Vec<Survivor<'_>> {
        let survivor = self.mutants.iter().filter_map(|tried| match &tried.answer {
            MutantResult::Unnoticed { stories, runs, changed, undecided } => Some(Survivor {
                mutant: &tried.mutant,
                stories,
                runs: *runs,
                changed: *changed,
                undecided: *undecided,
            }),
            _ => None,
        });
        let mut found: Vec<Survivor<'_>> = survivor.collect();
        let share = |survivor: &Survivor<'_>| survivor.changed * 1000 / survivor.runs.max(1);
        found.order_by_key(|survivor| {
            (std::cmp::Reverse((share(survivor), survivor.runs)), survivor.mutant.number)
        });
        found
    }

    /// Returns the unreached parts of the code and functions, each with its number of mutants.
    pub(super) fn unreached(&self) -> Vec<(String, usize)> {
        let mut reached: BTreeSet<&str> = BTreeSet::new();
        let all = || self.mutants.iter().filter(|tried| tried.answer == MutantResult::Unreached);
        reached.extend(
            self.mutants
                .iter()
                .filter(|mutant| mutant.answer != MutantResult::Unreached)
                .map(|mutant| mutant.mutant.part()),
        );
        let mut found: Vec<((&str, &str), String, usize)> = Vec::new();
        for TestedMutant { mutant, .. } in all() {
            let Mutant { file, function, line, .. } = mutant;
            // A part of which nothing was reached gets one entry, instead of one for each function.
            let is_whole = !reached.contains(mutant.part());
            let key = if is_whole { (mutant.part(), "") } else { (file.as_str(), function.as_str()) };
            match found.iter_mut().find(|(known, ..)| *known == key) {
                Some((.., count)) => *count += 1,
                None if is_whole => found.push((key, key.0.to_owned(), 1)),
                None => found.push((key, format!("{file}:{line}  {function}"), 1)),
            }
        }
        found.into_iter().map(|(_, place, count)| (place, count)).collect()
    }

    /// Returns the last line: the number of mutants with each result.
    pub(super) fn summary(&self) -> String {
        let MutantCounts { noticed, unnoticed, unreached, accepted } = MutantCounts::of(&self.mutants);
        let parts = [
            (noticed, "noticed"),
            (unnoticed, "not noticed"),
            (unreached, "never reached"),
            (accepted, "accepted"),
            (self.uncompilable, "do not compile"),
            (self.unchanged, "on unchanged lines"),
            (self.untried, "not tried"),
        ];
        // The first two counts are shown even if they are zero.
        let is_shown = |(index, (count, _)): &(usize, (usize, &str))| *index < 2 || *count > 0;
        let parts = parts
            .into_iter()
            .enumerate()
            .filter(is_shown)
            .map(|(_, (count, what))| format!("{count} {what}"));
        format!(
            "{} mutants: {}",
            self.mutants.len() + self.uncompilable + self.unchanged + self.untried,
            parts.collect::<Vec<_>>().join(", ")
        )
    }
}

impl Survivor<'_> {
    /// Describes which runs reached the mutant, and how many of them it changed.
    pub(super) fn evidence(&self) -> String {
        let Survivor { runs, changed, undecided, stories, .. } = self;
        let of = match stories {
            [one, two, three, _, ..] => {
                format!("{one}, {two}, {three} and {} more stories", stories.len() - 3)
            }
            _ => stories.join(", "),
        };
        let differed = match changed {
            0 => "no run differed: perhaps it changes nothing".to_owned(),
            _ => format!("{changed} of {runs} runs differed, and none failed"),
        };
        let undecided = if *undecided > 0 { format!(", {undecided} undecided") } else { String::new() };
        format!("{differed}{undecided} ({of})")
    }
}

impl Mutant {
    /// Returns the part of the code under which reports count it.
    pub(super) fn part(&self) -> &str {
        self.subcrate.as_deref().unwrap_or_else(|| part(&self.file))
    }
}

/// Returns the part of the code to which a file belongs: the first file or folder below `src`.
fn part(file: &str) -> &str {
    let below = file.find("src/").map_or(0, |at| at + 4);
    file[below..].find('/').map_or(file, |end| &file[..below + end])
}

/// Returns the result as text: the mutants that were not noticed with their lines, then the unreached functions.
pub(crate) fn text(report: &MutantReport) -> String {
    let mut text = String::new();
    for survivor in report.survivors() {
        let Mutant { number, file, line, function, operator, removed, added, .. } = survivor.mutant;
        text.push_str(&format!(
            "{file}:{line}  {function}  {}  (mutant {number})\n",
            format!("not noticed: {operator}").yellow()
        ));
        for line in removed.iter() {
            text.push_str(&format!("  {}\n", format!("- {line}").red()));
        }
        for line in added.iter() {
            text.push_str(&format!("  {}\n", format!("+ {line}").green()));
        }
        text.push_str(&format!("  {}\n\n", survivor.evidence()));
    }
    if let [TestedMutant { mutant, answer: MutantResult::Noticed { story, seed, check, .. } }] =
        &report.mutants[..]
    {
        text.push_str(&format!(
            "{}:{}  noticed by {story}, seed {seed}: {check}\n",
            mutant.file, mutant.line
        ));
    }
    for (place, count) in report.unreached() {
        let mutants = if count == 1 { "mutant" } else { "mutants" };
        text.push_str(&format!("{place}  never reached: {count} {mutants}\n"));
    }
    text + &report.summary()
}

#[cfg(test)]
pub(super) mod tests {
    use anstream::adapter::strip_str;

    use super::*;

    pub(crate) fn report() -> MutantReport {
        let mutant = |number, function: &str| Mutant {
            number,
            file: "src/lib.rs".into(),
            line: 10 + number,
            function: function.into(),
            operator: "call left out".into(),
            removed: vec!["log.sync();".into()],
            added: vec![],
            subcrate: None,
            accepted: None,
        };
        let survived = |runs, changed| MutantResult::Unnoticed {
            stories: vec!["kv/a".into()],
            runs,
            changed,
            undecided: 0,
        };
        let check = "linearizable: | ".to_owned();
        let noticed = MutantResult::Noticed {
            story: "kv/a".into(),
            seed: 3,
            schedule: Default::default(),
            check,
            runs: 2,
        };
        let answers = [
            survived(10, 0),
            survived(10, 9),
            noticed,
            MutantResult::Unreached,
            MutantResult::Unreached,
            MutantResult::Accepted,
        ];
        let mutants =
            (1..).zip(answers).map(|(number, answer)| TestedMutant { mutant: mutant(number, "put"), answer });
        MutantReport {
            format: 1,
            stormglass: "0".into(),
            stories: vec!["kv/a".into()],
            from: 0,
            seeds: 5,
            runs: 10,
            schedule: Schedules::default(),
            uncompilable: 4,
            unchanged: 0,
            untried: 0,
            mutants: mutants.collect(),
        }
    }

    #[test]
    fn mutants_that_changed_more_runs_come_first() {
        let text = strip_str(&text(&report())).to_string();
        let first = "src/lib.rs:12  put  not noticed: call left out  (mutant 2)\n  - log.sync();\n  \
                     9 of 10 runs differed, and none failed (kv/a)\n\nsrc/lib.rs:11  put";
        assert!(text.starts_with(first), "{text}");
        let last = "src/lib.rs:14  put  never reached: 2 mutants\n\
                    10 mutants: 1 noticed, 2 not noticed, 2 never reached, 1 accepted, 4 do not compile";
        assert!(text.ends_with(last), "{text}");
    }

    #[test]
    fn a_report_is_read_back_from_json() {
        let json = serde_json::to_string(&report()).unwrap();
        let again: MutantReport = serde_json::from_str(&json).unwrap();
        assert_eq!(again.mutants, report().mutants);
    }
}
