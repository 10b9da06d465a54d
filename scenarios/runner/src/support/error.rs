//! Errors of the commands.

use std::{fmt, io};

/// The result of a command, by default its exit code, or why it could not be carried out.
pub type CommandResult<T = u8> = Result<T, CommandError>;

/// The line to append when a seed does not replay. It is empty on platforms where calls of libc are intercepted.
pub const LIKELY_CAUSE: &str = if stormglass_sim::guard::COVERED {
    ""
} else {
    "\nThe likely cause is the order of a `HashMap` or `HashSet`, or a direct use of the clock, random numbers, files \
     or threads, which Stormglass controls only on Linux. Use `BTreeMap`, `BTreeSet` and `stormglass_sim`."
};

/// Why a command could not be carried out.
#[derive(Debug)]
pub enum CommandError {
    /// Invalid arguments or input. The text says what is wrong and what to do.
    Usage(String),
    /// The program has no such story, or none at all.
    NoStory {
        /// The name or pattern that was asked for, if any.
        name: Option<String>,
        /// What is wrong and what to do.
        text: String,
    },
    /// An error of Stormglass itself, or of the machine.
    Internal(String),
    /// Stdout is closed, so that no result can be printed.
    StdoutClosed,
}

impl CommandError {
    /// An error in the arguments or the input.
    pub fn usage(text: impl Into<String>) -> CommandError {
        CommandError::Usage(text.into())
    }

    /// The error for a file that cannot be read, written or executed, through no fault of the user.
    pub fn of_file(path: &std::path::Path, error: io::Error) -> CommandError {
        CommandError::Internal(format!("{}: {error}", path.display()))
    }

    /// The error for an output that cannot be written. A full disk is no mistake of the caller.
    #[doc(hidden)]
    pub fn of_output(flag: &str, path: &std::path::Path, error: &io::Error) -> CommandError {
        let text = format!("{flag} {}: {error}", path.display());
        match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => CommandError::Internal(text),
            _ => CommandError::usage(text),
        }
    }

    /// The error for a gdb that has not started.
    #[doc(hidden)]
    pub fn no_gdb(error: &io::Error) -> CommandError {
        match error.kind() {
            io::ErrorKind::NotFound => {
                CommandError::usage("this command needs gdb, which is not on the path")
            }
            _ => CommandError::Internal(format!("gdb does not start: {error}")),
        }
    }
}

impl fmt::Display for CommandError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            CommandError::Usage(text) | CommandError::NoStory { text, .. } | CommandError::Internal(text) => {
                text
            }
            CommandError::StdoutClosed => "the standard output was closed",
        })
    }
}

impl From<io::Error> for CommandError {
    fn from(error: io::Error) -> CommandError {
        match error.kind() {
            io::ErrorKind::BrokenPipe => CommandError::StdoutClosed,
            _ => CommandError::Internal(error.to_string()),
        }
    }
}

impl From<serde_json::Error> for CommandError {
    fn from(error: serde_json::Error) -> CommandError {
        CommandError::from(io::Error::from(error))
    }
}
