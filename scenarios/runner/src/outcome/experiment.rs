//! Names the experiments with which a rehearsal may end.

use serde::{Deserialize, Serialize};

use super::RequestClass;

/// A step of the rehearsal that is executed in a separate run, because it may break even a correct system.
///
/// If a server crashes in that run, the user is told, but the test does not fail.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Experiment {
    /// Cuts a replica off, to see whether its state then differs.
    CutOff,
    /// Tries the requests with large values or several keys.
    LargeRequests,
    /// Counts the errors of ordinary requests.
    Load {
        /// The classes of which to take a sample.
        classes: Vec<RequestClass>,
        /// The number of requests before the samples.
        warm_up: u64,
    },
}
