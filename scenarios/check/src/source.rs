//! Where a history is read from.

use std::cell::Cell;
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::num::NonZero;

use stormglass_checker::format::edn::Value;
use stormglass_checker::format::{Error, Imported, Options};
use stormglass_checker::workloads::Recorded;

/// The placeholder line number for an operation that was not read from a file.
pub(super) const NO_LINE: u64 = 0;

#[derive(Clone, Copy)]
pub(super) enum Source<'a> {
    /// A file or a stream, which can be read once.
    Opened { name: &'a str, input: &'a Cell<Option<Box<dyn BufRead>>> },
    /// The operations that Stormglass has recorded, each with the fields of a JSON line.
    Run(&'a dyn Fn() -> Vec<Value>),
}

/// What an opened [`Source`] has.
pub(super) enum Content {
    Text(Box<dyn BufRead>),
    Objects(Vec<Value>),
}

impl<'a> Source<'a> {
    /// Returns the name that results and errors show.
    pub(super) fn name(self) -> &'a str {
        match self {
            Source::Opened { name, .. } => name,
            Source::Run(_) => "history",
        }
    }

    pub(super) fn open(self) -> Content {
        match self {
            Source::Opened { input, .. } => {
                Content::Text(input.take().expect("a check reads its history once"))
            }
            Source::Run(objects) => Content::Objects(objects()),
        }
    }

    /// Reads the history without a model.
    pub(super) fn operations(self, options: &Options) -> Result<Imported<Recorded>, Error> {
        match self.open() {
            Content::Text(input) => options.read_operations(self.name(), input),
            Content::Objects(objects) => options.read_operation_objects(objects),
        }
    }

    /// Returns the number of threads for the check. A simulated run gets only one, because a
    /// campaign's parallel runs already use all cores.
    pub(super) fn threads(self) -> usize {
        match self {
            Source::Run(_) => 1,
            Source::Opened { .. } if super::supervisor::has_little_address_space() => 1,
            Source::Opened { .. } => std::thread::available_parallelism().map_or(1, NonZero::get),
        }
    }

    /// Clears the line numbers if the user has no file in which to look them up.
    pub(super) fn hide_lines<'l>(self, lines: impl IntoIterator<Item = &'l mut u64>) {
        if let Source::Run(_) = self {
            lines.into_iter().for_each(|line| *line = NO_LINE);
        }
    }
}

/// Returns the name that results and errors show for an argument.
pub(super) fn name_of(file: &str) -> &str {
    if file == super::STDIN { "stdin" } else { file }
}

/// Opens the file that an argument names, or standard input.
pub(super) fn open_argument(file: &str) -> io::Result<Box<dyn BufRead>> {
    Ok(match file {
        super::STDIN => Box::new(io::stdin().lock()),
        path => Box::new(BufReader::with_capacity(1 << 18, File::open(path)?)),
    })
}

/// Adds the line number to the description of an operation, if it has one.
pub(super) fn with_line(operation: String, line: u64) -> String {
    if line == NO_LINE { operation } else { format!("{operation} (line {line})") }
}
