//! The results of mutation testing, as data and as text for the terminal.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt::Write;

use owo_colors::OwoColorize;
use serde::Serialize;
use stormglass_checker::Sort;

use super::{Mutant, MutantResult, TestedMutant, UnnoticedRuns};
use crate::campaign::Schedules;
use crate::support::counted;

/// The result of the command, as `--json` writes it.
#[derive(Serialize)]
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
#[derive(Default)]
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
                MutantResult::Unnoticed(_) => counts.unnoticed += 1,
                MutantResult::Unreached => counts.unreached += 1,
                MutantResult::Accepted => counts.accepted += 1,
            }
        }
        counts
    }
}

impl MutantReport {
    pub(crate) fn has_survivors(&self) -> bool {
        !self.survivors().is_empty()
    }

    /// Returns the mutants that were reached and not noticed, the most suspicious first: those that changed most runs. One that
    /// changed no run is perhaps no mistake at all.
    pub(super) fn survivors(&self) -> Vec<(&Mutant, &UnnoticedRuns)> {
        let mut survivors = Vec::new();
        for TestedMutant { mutant, answer } in &self.mutants {
            if let MutantResult::Unnoticed(unnoticed) = answer {
                survivors.push((mutant, unnoticed));
            }
        }
        survivors.order_by_key(|(mutant, unnoticed)| {
            let changed_per_mille = unnoticed.changed * 1000 / unnoticed.runs.max(1);
            (Reverse((changed_per_mille, unnoticed.runs)), mutant.number)
        });
        survivors
    }

    /// Groups the unreached mutants by function, or by part of the code if nothing in that part was reached. Returns a
    /// title and the number of mutants for each group.
    fn unreached(&self) -> Vec<(String, usize)> {
        let (unreached, reached): (Vec<_>, Vec<_>) =
            self.mutants.iter().partition(|tested| tested.answer == MutantResult::Unreached);
        let reached_parts: BTreeSet<&str> = reached.iter().map(|tested| tested.mutant.part()).collect();
        let mut groups: Vec<((&str, &str), String, usize)> = Vec::new();
        for TestedMutant { mutant, .. } in unreached {
            let Mutant { file, function, line, .. } = mutant;
            let (key, title) = if reached_parts.contains(mutant.part()) {
                ((file.as_str(), function.as_str()), format!("{file}:{line}  {function}"))
            } else {
                ((mutant.part(), ""), mutant.part().to_owned())
            };
            match groups.iter_mut().find(|(other, ..)| *other == key) {
                Some((.., count)) => *count += 1,
                None => groups.push((key, title, 1)),
            }
        }
        groups.into_iter().map(|(_, title, count)| (title, count)).collect()
    }

    /// Returns the last line: the number of mutants with each result.
    pub(super) fn summary(&self) -> String {
        let MutantCounts { noticed, unnoticed, unreached, accepted } = MutantCounts::of(&self.mutants);
        let total = self.mutants.len() + self.uncompilable + self.unchanged + self.untried;
        let mut text = format!("{total} mutants: {noticed} noticed, {unnoticed} not noticed");
        for (count, what) in [
            (unreached, "never reached"),
            (accepted, "accepted"),
            (self.uncompilable, "do not compile"),
            (self.unchanged, "on unchanged lines"),
            (self.untried, "not tried"),
        ] {
            if count > 0 {
                _ = write!(text, ", {count} {what}");
            }
        }
        text
    }
}

impl UnnoticedRuns {
    /// Describes which runs reached the mutant, and how many of them it changed.
    pub(super) fn evidence(&self) -> String {
        let Self { runs, changed, undecided, stories } = self;
        let of = match &stories[..] {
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
    /// Returns the part of the code that it belongs to: its subcrate, or the first file or folder below `src`.
    pub(super) fn part(&self) -> &str {
        let file = self.file.as_str();
        let below_src = file.find("src/").map_or(0, |at| at + "src/".len());
        let module = file[below_src..].find('/').map_or(file, |end| &file[..below_src + end]);
        self.subcrate.as_deref().unwrap_or(module)
    }
}

/// Returns the result as text: the mutants that were not noticed with their lines, then the unreached functions.
pub(crate) fn text(report: &MutantReport) -> String {
    let mut text = String::new();
    for (mutant, unnoticed) in report.survivors() {
        let Mutant { number, file, line, function, operator, removed, added, .. } = mutant;
        let title = format!("not noticed: {operator}");
        _ = writeln!(text, "{file}:{line}  {function}  {}  (mutant {number})", title.yellow());
        for line in removed {
            _ = writeln!(text, "  {}", format!("- {line}").red());
        }
        for line in added {
            _ = writeln!(text, "  {}", format!("+ {line}").green());
        }
        _ = writeln!(text, "  {}\n", unnoticed.evidence());
    }
    // A noticed mutant is shown only if it is the only one.
    if let [TestedMutant { mutant, answer: MutantResult::Noticed { story, seed, check, .. } }] =
        &report.mutants[..]
    {
        _ = writeln!(text, "{}:{}  noticed by {story}, seed {seed}: {check}", mutant.file, mutant.line);
    }
    for (place, count) in report.unreached() {
        _ = writeln!(text, "{place}  never reached: {}", counted(count as u64, "mutant"));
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
        let survived = |runs, changed| {
            MutantResult::Unnoticed(UnnoticedRuns {
                stories: vec!["kv/a".into()],
                runs,
                changed,
                undecided: 0,
            })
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
}
