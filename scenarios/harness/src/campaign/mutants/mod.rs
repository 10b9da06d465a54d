//! `stormglass mutants`: which small mistakes in the code under test do the stories notice?
//!
//! The program `stormglass-mutants` (in `scenarios/mutants/`) builds a copy of the stories' program in which the
//! mistakes, *mutants*, can be switched on one at a time. In that program:
//!
//! 1. `survey.rs` runs every story without a mutant, and records which mutants each run reaches. A run that does not reach a
//!    mutant cannot notice it, since the same seed gives the same run.
//! 2. `trial.rs` repeats the runs that reach a mutant, with the mutant switched on, until one fails.
//! 3. `report.rs` shows the mutants that no run noticed.

mod catalogue;
mod markdown;
mod report;
mod saved;
mod survey;
mod trial;

pub(crate) use catalogue::{CATALOGUE, Mutant, MutantList};
pub(crate) use markdown::markdown;
pub(crate) use report::{MutantReport, text};
pub(crate) use saved::{MutantResult, SavedResults, UnnoticedRuns};
pub(crate) use survey::{SurveyRun, survey};
pub(crate) use trial::{TestedMutant, trials};
