//! The source coverage of a campaign's executables. It is only reported, and never guides the search. Runs execute a
//! copy of each program with *probes*, which record the statements that are reached.
//!
//! ```text
//! DWARF ──► line table ──► copy with probes, in the folder ──► runs ──► Coverage ──► JSON, LCOV
//! ```

pub mod folder;
mod table;

use std::collections::BTreeMap;
use std::fmt::Write;

use serde::{Deserialize, Serialize};

use crate::support::printable;
pub use folder::content_of;
pub use table::{LineReader, LineTable, NoCoverage, SourceFunction, Statement};

/// The first line of an LCOV file.
pub const LCOV_HEADER: &str = "TN:stormglass\n";

/// The lines and functions of all programs, and which of them ran.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct SourceCoverage {
    pub files: BTreeMap<String, SourceFile>,
    /// The programs that ran without coverage.
    pub(crate) not_covered: BTreeMap<String, NoCoverage>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct SourceFile {
    lines: LineHits,
    pub functions: BTreeMap<String, FunctionCoverage>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct FunctionCoverage {
    pub line: u32,
    /// The number of its lines with statements.
    pub lines: u32,
    pub ran: bool,
}

/// For each line with a statement, whether it ran.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "LineLists", into = "LineLists")]
struct LineHits(BTreeMap<u32, bool>);

/// Line numbers with spaces between them. An array would take a line of JSON for each.
#[derive(Serialize, Deserialize)]
struct LineLists {
    ran: String,
    missed: String,
}

impl From<LineHits> for LineLists {
    fn from(lines: LineHits) -> LineLists {
        let list = |wanted| {
            let chosen = lines.0.iter().filter(|(_, ran)| **ran == wanted);
            chosen.map(|(line, _)| line.to_string()).collect::<Vec<_>>().join(" ")
        };
        LineLists { ran: list(true), missed: list(false) }
    }
}

impl TryFrom<LineLists> for LineHits {
    type Error = std::num::ParseIntError;

    fn try_from(lists: LineLists) -> Result<Self, Self::Error> {
        let mut lines = Self::default();
        for (list, ran) in [(lists.ran, true), (lists.missed, false)] {
            for line in list.split_whitespace() {
                lines.add(line.parse()?, ran);
            }
        }
        Ok(lines)
    }
}

impl LineHits {
    fn add(&mut self, line: u32, ran: bool) {
        *self.0.entry(line).or_default() |= ran;
    }
}

impl SourceFile {
    fn add_function(&mut self, name: String, other: FunctionCoverage) {
        let own = self.functions.entry(name).or_insert(other);
        own.line = own.line.min(other.line);
        own.lines = own.lines.max(other.lines);
        own.ran |= other.ran;
    }

    fn lines_run(&self) -> usize {
        self.lines.0.values().filter(|ran| **ran).count()
    }

    fn functions_run(&self) -> usize {
        self.functions.values().filter(|coverage| coverage.ran).count()
    }
}

impl SourceCoverage {
    /// Adds a program, given the ascending offsets that it has reached.
    fn add(&mut self, table: LineTable, reached: &[u32]) {
        let is_reached = |offset: &u32| reached.binary_search(offset).is_ok();
        let mut files = vec![SourceFile::default(); table.files.len()];
        for Statement { offset, file, line } in table.statements {
            if let Some(file) = files.get_mut(file as usize) {
                file.lines.add(line, is_reached(&offset));
            }
        }
        for SourceFunction { name, file, line, lines, entries } in table.functions {
            if let Some(file) = files.get_mut(file as usize) {
                file.add_function(
                    name,
                    FunctionCoverage { line, lines, ran: entries.iter().any(is_reached) },
                );
            }
        }
        for (path, file) in table.files.into_iter().zip(files).filter(|(_, file)| !file.lines.0.is_empty()) {
            self.add_file(path, file);
        }
    }

    fn add_file(&mut self, path: String, other: SourceFile) {
        let own = self.files.entry(path).or_default();
        for (line, ran) in other.lines.0 {
            own.lines.add(line, ran);
        }
        for (name, function) in other.functions {
            own.add_function(name, function);
        }
    }

    /// Adds the coverage of another shard.
    pub fn merged(mut self, other: Self) -> Self {
        for (path, file) in other.files {
            self.add_file(path, file);
        }
        self.not_covered.extend(other.not_covered);
        self
    }

    /// Counts the lines and functions that ran, and names the programs without coverage.
    pub fn summary(&self) -> String {
        let sum = |count: fn(&SourceFile) -> usize| self.files.values().map(count).sum::<usize>();
        let mut text = match sum(|file| file.lines.0.len()) {
            0 if self.not_covered.is_empty() => {
                "none, since no executable ran; for Rust tests, use `cargo llvm-cov`".to_owned()
            }
            0 => "none".to_owned(),
            lines => format!(
                "{} of {lines} lines and {} of {} functions ran",
                sum(SourceFile::lines_run),
                sum(SourceFile::functions_run),
                sum(|file| file.functions.len())
            ),
        };
        let mut by_reason = BTreeMap::<String, Vec<&str>>::new();
        for (program, why) in &self.not_covered {
            by_reason.entry(why.to_string()).or_default().push(program);
        }
        let groups: Vec<_> =
            by_reason.iter().map(|(why, names)| format!("{} ({why})", names.join(", "))).collect();
        text.extend((!groups.is_empty()).then(|| format!("\nwarning: not covered: {}", groups.join("; "))));
        text
    }

    /// Returns an LCOV tracefile, in which every count is 0 or 1.
    pub fn lcov(&self) -> String {
        let one_line = |text: &str| printable(text).replace('\n', " ");
        let mut text = LCOV_HEADER.to_owned();
        for (path, file) in &self.files {
            _ = writeln!(text, "SF:{}", one_line(path));
            // Readers end a name at its first comma. genhtml accepts only of a lambda that its line ran, but it did not.
            let name_of = |name: &str, coverage: &FunctionCoverage| {
                let is_within_line = !coverage.ran && file.lines.0.get(&coverage.line) == Some(&true);
                let is_lambda = name.starts_with("operator()") || is_within_line;
                format!("{}{}", if is_lambda { "{lambda()}::" } else { "" }, one_line(name).replace(',', ";"))
            };
            let functions =
                || file.functions.iter().map(|(name, coverage)| (name_of(name, coverage), coverage));
            for (name, coverage) in functions() {
                _ = writeln!(text, "FN:{},{name}", coverage.line);
            }
            for (name, coverage) in functions() {
                _ = writeln!(text, "FNDA:{},{name}", u8::from(coverage.ran));
            }
            _ = writeln!(text, "FNF:{}\nFNH:{}", file.functions.len(), file.functions_run());
            for (line, ran) in file.lines.0.iter() {
                _ = writeln!(text, "DA:{line},{}", u8::from(*ran));
            }
            _ = writeln!(text, "LF:{}\nLH:{}\nend_of_record", file.lines.0.len(), file.lines_run());
        }
        text
    }
}
