//! The statements and functions of a program, as a front end reads them from its debug information.

use std::fmt;
use std::fs::File;

use serde::{Deserialize, Serialize};

/// Reads the line table of a program or library. The second argument is the program's file name, or `None` for a
/// library.
pub type LineReader = fn(&File, Option<&str>) -> Result<LineTable, NoCoverage>;

/// The statements and functions of a program or library.
#[derive(Default, Serialize, Deserialize)]
pub struct LineTable {
    /// The paths of the source files.
    pub files: Vec<String>,
    /// The statements. A line may have many.
    pub statements: Vec<Statement>,
    /// The functions, including those that are only inlined.
    pub functions: Vec<SourceFunction>,
    /// The number of bytes at the start of the file that processes map.
    pub loaded_length: u64,
}

/// The first instruction of a statement.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(from = "[u32; 3]", into = "[u32; 3]")]
pub struct Statement {
    /// Its offset in the file of code.
    pub offset: u32,
    /// The index of its source file.
    pub file: u32,
    /// Its line there.
    pub line: u32,
}

/// A function of the source code.
#[derive(Serialize, Deserialize)]
pub struct SourceFunction {
    /// Its demangled name.
    pub name: String,
    /// The index of its source file.
    pub file: u32,
    /// Its first line.
    pub line: u32,
    /// The number of its lines with statements.
    pub lines: u32,
    /// The offsets of its entry points, one for each copy that the compiler has made.
    pub entries: Vec<u32>,
}

/// The reason why a program has no coverage.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NoCoverage {
    /// Its machine code says nothing about the script that it runs.
    Interpreter,
    /// It is stripped, or was built without debug information.
    NoLineTables,
    /// Reading or copying it has failed.
    Error(String),
}

impl fmt::Display for NoCoverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Interpreter => "an interpreter",
            Self::NoLineTables => "stripped, or built without -g",
            Self::Error(why) => why,
        })
    }
}

impl From<[u32; 3]> for Statement {
    fn from([offset, file, line]: [u32; 3]) -> Statement {
        Statement { offset, file, line }
    }
}

impl From<Statement> for [u32; 3] {
    fn from(Statement { offset, file, line }: Statement) -> [u32; 3] {
        [offset, file, line]
    }
}
