//! Reads the list of the mutants that `stormglass-mutants` has built into this program.

use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::support::{CommandError, from_bytes};

/// The environment variable that gives a program built with mutants the path of their catalogue.
pub(crate) const CATALOGUE: &str = "STORMGLASS_MUTANTS";

/// The format that this version reads.
const FORMAT: u32 = 1;

#[derive(Deserialize)]
pub(crate) struct MutantList {
    format: u32,
    pub(crate) mutants: Vec<Mutant>,
    /// The number of changes that do not compile.
    pub(crate) uncompilable: usize,
    /// The number of mutants outside of the lines that were asked for.
    pub(crate) unchanged: usize,
}

/// A small mistake in the code under test.
#[derive(Serialize, Deserialize)]
pub(crate) struct Mutant {
    pub(crate) number: u32,
    pub(crate) file: String,
    pub(crate) line: u32,
    /// The folder of its crate, if that is a subcrate of the package under test.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) subcrate: Option<String>,
    pub(crate) function: String,
    /// What the mistake is: `boundary`, `call left out`, …
    pub(crate) operator: String,
    /// The lines that it changes.
    pub(crate) removed: Vec<String>,
    /// The lines that stand in their place.
    pub(crate) added: Vec<String>,
    /// The reason why tests need not notice this mutant, if a source comment or its crate's list gives one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) accepted: Option<String>,
}

impl MutantList {
    pub(crate) fn load(path: &Path) -> Result<Self, CommandError> {
        let error =
            |error: &dyn std::fmt::Display| CommandError::Internal(format!("{}: {error}", path.display()));
        let text = fs::read(path).map_err(|cause| error(&cause))?;
        let catalogue: Self = from_bytes(&text).map_err(|cause| error(&cause))?;
        if catalogue.format != FORMAT {
            return Err(CommandError::usage(
                "`stormglass-mutants` is of another version than this program; install it again",
            ));
        }
        Ok(catalogue)
    }
}
