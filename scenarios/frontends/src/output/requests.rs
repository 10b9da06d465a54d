//! Notices when a program has survived the exception of a request's thread, which then explains no exit.

use std::time::Duration;

use stormglass_harness::internal::verdict::ProcessLog;
use stormglass_sim::process::Stream;

use super::Uncaught;

/// A program that still runs this long after an exception has survived it.
const SURVIVED_AFTER: Duration = Duration::from_secs(1);

/// The latest exception of a thread that began after its node's first request.
#[derive(Default)]
pub(super) struct FailedRequest {
    at: Option<Duration>,
}

impl FailedRequest {
    pub(super) fn read(&mut self, log: &ProcessLog, stream: Stream, line: &[u8]) {
        if Uncaught::begin(stream, &String::from_utf8_lossy(line.trim_ascii_end())).is_some() {
            let world = log.stage().world();
            let first_request = log.node().and_then(|node| world.served(node).first_request_at);
            self.at = first_request.filter(|at| *at < world.printing_thread().began_at).map(|_| world.now());
        }
    }

    /// Returns true once for each such exception that the program has survived.
    pub(super) fn take_survived(&mut self, now: Duration) -> bool {
        self.at.take_if(|at| *at + SURVIVED_AFTER <= now).is_some()
    }
}
