//! Services as their authors write them: nothing here knows that it may run in a simulated world. The tests in `tests/`
//! run them there, and published servers, too.

#[cfg(feature = "all")]
pub mod bank;
#[cfg(feature = "all")]
pub mod members;
pub mod notes;
#[cfg(feature = "all")]
pub mod visitors;
#[path = "../../../../../docs/examples/store/lib.rs"]
pub mod store;
#[path = "../../../../../docs/examples/store/lib_fixed.rs"]
pub mod store_fixed;
#[path = "../../../../../docs/examples/visits.rs"]
pub mod visits;
#[path = "../../../../../docs/examples/visits_fixed.rs"]
pub mod visits_fixed;
#[cfg(feature = "all")]
pub mod words;

/// Mistakes that people make in such services, to see that the tests find them.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Mistake {
    None,
    /// Acknowledges what is not yet durable.
    NoSync,
    /// Does not sync the folder in which it has created a file.
    NoFolderSync,
    /// Carries out a repeated request once more.
    NoKeys,
    /// Does not save its state when it is asked to end.
    NoLastSave,
    /// Uses the same identity after a restart, although its state is new.
    SameGeneration,
}
