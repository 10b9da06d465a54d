//! Carries requests to a boot snapshot or to a *branch*, a fork that continues from a snapshot, and carries the replies
//! back. The messages are JSON lines on a socket.

use std::io::{self, BufRead, BufReader, ErrorKind, Write};
use std::net::Shutdown;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use stormglass_sim::chance::Overrides;
use stormglass_sim::process::EndlessLoop;

use crate::run::RunAttempt;
use crate::story::context::SeedAndSchedule;
use crate::support::{from_bytes, os};

/// How often, in real time, a blocked receiver calls `while_waiting`.
const INTERVAL: Duration = Duration::from_millis(100);

/// The parts of a `RunRequest` in which the branches of one snapshot may differ.
#[derive(Serialize, Deserialize)]
pub(super) struct BranchRequest {
    #[serde(rename = "course")]
    pub(super) own_seed: SeedAndSchedule,
    pub(super) overrides: Overrides,
    pub(super) loops: Vec<EndlessLoop>,
}

/// The reply to a request. The sender takes further requests only if it holds a snapshot.
#[derive(Serialize, Deserialize)]
pub(super) enum BranchReply {
    Done {
        attempt: Box<RunAttempt>,
        /// The CPU time of the processes in the sender's chain of snapshots, if it has one.
        held_time: Option<Duration>,
    },
    /// The snapshot cannot be used, because the request changes a decision that was made before it.
    Unfit,
    /// The branch gave no reliable result, so the request must run from time 0.
    Failed,
}

pub(super) struct BranchChannel(BufReader<os::Socket>);

impl BranchChannel {
    pub(super) fn pair() -> io::Result<[Self; 2]> {
        let [asking, answering] = os::socket_pair()?;
        asking.set_read_timeout(Some(INTERVAL))?;
        Ok([asking, answering].map(|end| Self(BufReader::new(end))))
    }

    /// Sends a message. Errors are ignored, since the next `receive` returns `None` if the other end is gone.
    pub(super) fn send(&mut self, message: &impl Serialize) {
        let line = serde_json::to_string(message).unwrap_or_default() + "\n";
        _ = self.0.get_mut().write_all(line.as_bytes());
    }

    /// Waits for a message, and calls `while_waiting` from time to time. Returns `None` if the other end is closed.
    pub(super) fn receive<T: DeserializeOwned>(&mut self, while_waiting: &dyn Fn()) -> Option<T> {
        let mut line = Vec::new();
        while self.0.read_until(b'\n', &mut line).is_err_and(|error| error.kind() == ErrorKind::WouldBlock) {
            while_waiting();
        }
        from_bytes(&line).ok()
    }

    pub(super) fn await_reply(&mut self, while_waiting: &dyn Fn()) -> BranchReply {
        self.receive(while_waiting).unwrap_or(BranchReply::Failed)
    }

    pub(super) fn ask(&mut self, request: &BranchRequest, while_waiting: &dyn Fn()) -> BranchReply {
        self.send(request);
        self.await_reply(while_waiting)
    }

    /// Closes the channel, also if forks have inherited it.
    pub(super) fn close(&self) {
        _ = self.0.get_ref().shutdown(Shutdown::Both);
    }
}
