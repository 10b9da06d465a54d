//! Where a history is read from.

use std::cell::Cell;
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::num::NonZero;

use stormglass_checker::ClientNames;
use stormglass_checker::decide::NO_LINE;
use stormglass_checker::format::edn::Value;
use stormglass_checker::format::{Error, Imported, Options};
use stormglass_checker::workloads::{Operation, Recorded};

#[derive(Clone, Copy)]
pub(super) enum Source<'a> {
    /// A file or a stream, which can be read once.
    Opened { name: &'a str, input: &'a Cell<Option<Box<dyn BufRead>>> },
    /// The operations that Stormglass has recorded, in a simulated run or in a `file`. `object` gives the fields of a line.
    Recorded {
        file: Option<&'a str>,
        history: &'a [Operation],
        clients: &'a ClientNames,
        object: &'a dyn Fn(&Operation) -> Value,
    },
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
            Source::Recorded { file, .. } => file.unwrap_or("history"),
        }
    }

    pub(super) fn open(self) -> Content {
        match self {
            Source::Opened { input, .. } => {
                Content::Text(input.take().expect("a check reads its history once"))
            }
            Source::Recorded { history, object, .. } => {
                Content::Objects(history.iter().map(object).collect())
            }
        }
    }

    /// Reads the history without a model.
    pub(super) fn operations(self, options: &Options) -> Result<Imported<Recorded>, Error> {
        let mut imported = match self.open() {
            Content::Text(input) => options.read_operations(self.name(), input)?,
            Content::Objects(objects) => options.read_operation_objects(objects)?,
        };
        self.locate(imported.history.operations.iter_mut().map(|it| &mut it.line), &mut imported.clients);
        Ok(imported)
    }

    /// Returns the number of threads for the check. A simulated run gets only one, because a
    /// campaign's parallel runs already use all cores.
    pub(super) fn threads(self) -> usize {
        match self {
            Source::Recorded { file: None, .. } => 1,
            _ if super::supervisor::has_little_address_space() => 1,
            _ => std::thread::available_parallelism().map_or(1, NonZero::get),
        }
    }

    /// For an export or a recording, converts the positions of operations to line numbers of the file. If the file
    /// identifies clients by number, also fills in their `names` from its header.
    pub(super) fn locate<'l>(self, lines: impl IntoIterator<Item = &'l mut u64>, names: &mut ClientNames) {
        let Source::Recorded { file: Some(_), history, clients, .. } = self else { return };
        lines.into_iter().for_each(|line| *line = history[*line as usize - 1].line);
        if names.is_empty() {
            names.clone_from(clients);
        }
    }

    /// Clears the line numbers if the user has no file in which to look them up.
    pub(super) fn hide_lines(self, lines: &mut [u64]) {
        if let Source::Recorded { file: None, .. } = self {
            lines.fill(NO_LINE);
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
