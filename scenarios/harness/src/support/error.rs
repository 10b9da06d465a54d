//! Errors of the commands.

use std::{fmt, io};

/// The exit code of a command, or why it could not be carried out.
pub type CommandResult = Result<u8, CommandError>;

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
