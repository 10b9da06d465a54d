//! An observation that may explain a failure, such as a dead connection. Front ends collect these for reports.

use serde::{Deserialize, Serialize};

/// A dead connection, an uncaught exception or a lost static variable that may explain a failure. It has no effect on the verdict.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clue {
    /// What is wrong.
    pub what: String,
    /// A description of when the problem began and after which fault, or of its remedy.
    pub since: String,
    /// Whether reports show this clue by default.
    pub is_relevant: bool,
}

impl Clue {
    /// The exit code with which a client says that the service has stopped: `EX_UNAVAILABLE` of sysexits.h.
    pub const STOPPED: i32 = 69;

    /// The exit code with which a client says that the service has resumed, but late: `EX_TEMPFAIL`.
    pub const LATE: i32 = 75;
}
