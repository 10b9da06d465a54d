//! Where a history is read from.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::num::NonZero;

use super::CheckError;

/// The placeholder line number for an operation that was not read from a file.
pub(super) const NO_LINE: u64 = 0;

#[derive(Clone, Copy)]
pub(super) enum Source<'a> {
    File(&'a str),
    Stdin,
    /// The content of several files.
    Joined {
        name: &'a str,
        text: &'a str,
    },
    /// The JSON lines that a simulated run has recorded in memory.
    Run(&'a str),
}

impl<'a> Source<'a> {
    pub(super) fn of_argument(file: &'a str) -> Self {
        if file == super::STDIN { Source::Stdin } else { Source::File(file) }
    }

    /// Returns the name that results and errors show.
    pub(super) fn name(self) -> &'a str {
        match self {
            Source::File(name) | Source::Joined { name, .. } => name,
            Source::Stdin => "stdin",
            Source::Run(_) => "history",
        }
    }

    pub(super) fn open(self) -> Result<Box<dyn BufRead + 'a>, CheckError> {
        Ok(match self {
            Source::File(path) => {
                Box::new(BufReader::with_capacity(1 << 18, File::open(path).map_err(CheckError::Open)?))
            }
            Source::Stdin => Box::new(std::io::stdin().lock()),
            Source::Run(text) | Source::Joined { text, .. } => Box::new(text.as_bytes()),
        })
    }

    /// Returns the number of threads for the check. A simulated run gets only one, because a
    /// campaign's parallel runs already use all cores.
    pub(super) fn threads(self) -> usize {
        match self {
            Source::Run(_) => 1,
            _ => std::thread::available_parallelism().map_or(1, NonZero::get),
        }
    }

    /// Clears the line numbers if the user has no file in which to look them up.
    pub(super) fn hide_lines<'l>(self, lines: impl IntoIterator<Item = &'l mut u64>) {
        if let Source::Run(_) = self {
            lines.into_iter().for_each(|line| *line = NO_LINE);
        }
    }
}

/// Adds the line number to the description of an operation, if it has one.
pub(super) fn with_line(operation: String, line: u64) -> String {
    if line == NO_LINE { operation } else { format!("{operation} (line {line})") }
}
