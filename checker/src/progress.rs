//! What a check has found so far, for a caller that may have to stop it.

use crate::path::Path;

/// A report from a check that has not returned yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress<'a> {
    /// The search continues or gives up, and these partitions have no verdict. It replaces earlier reports.
    Open {
        /// The key of the partition that the search has worked on the longest.
        key: Option<&'a str>,
        /// The number of operations in that partition.
        operations: usize,
        /// The number of further partitions without a verdict.
        others: usize,
    },
    /// The history is not linearizable. Its counterexample is minimized next.
    Refuted {
        /// The key of the partition that is wrong.
        key: Option<&'a str>,
        /// The algorithm that found the violation.
        path: Path,
    },
}
