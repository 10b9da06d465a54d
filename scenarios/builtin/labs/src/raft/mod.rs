//! Lab 3: a Raft server. Implement [`Raft`], and pass [`stories`] to `stormglass::cli`.
//!
//! The labs' rules hold. A leader sends at most ten heartbeats per second, and is elected within five seconds. It
//! appends no entries of its own, so the first command has index 1. Half of the crashes are power losses, which lose
//! what was not synced.

mod agreement;
mod cluster;
mod elections;
mod machine;
mod persistence;
mod snapshots;

use std::io;
use std::rc::Rc;

use futures::future::LocalBoxFuture;
use stormglass_harness::{Stage, Story};

use crate::nodes::Starting;
use crate::{Observer, Setup};

pub use machine::Machine;

/// A Raft server. A crash drops it, with all tasks of its node.
pub trait Raft: Sized + 'static {
    /// Optional: whether a leader steps down when it no longer reaches a majority. The stories then check that it does.
    const STEPS_DOWN: bool = false;

    /// Starts a server on the current node: reads the disk, opens the port and spawns its tasks (`Make` in the labs). It
    /// is called again after each crash, with a new `machine`, to which the server applies committed entries.
    fn start(setup: Setup, machine: Machine) -> impl Future<Output = io::Result<Self>>;

    /// Appends a command to the log if this server believes that it leads (`Start`). It runs on the server's node, and
    /// does not wait until the entry is committed.
    fn submit(&self, command: Vec<u8>) -> impl Future<Output = Option<Accepted>>;

    /// Describes the server (`GetState`). It is called between the steps of tasks, and must change nothing.
    fn status(&self) -> Status;

    /// Optional, for a server that answers clients itself: submits a command, and returns whether the server has
    /// acknowledged it as committed.
    fn execute(&self, command: Vec<u8>) -> impl Future<Output = bool> {
        async {
            self.submit(command).await;
            false
        }
    }

    /// Optional: creates the [`Observer`] of a run.
    fn observer(_stage: &Stage) -> Rc<dyn Observer> {
        Rc::new(())
    }
}

/// The place of a command in a leader's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Accepted {
    /// The index of the entry, from 1.
    pub index: u64,
    /// The leader's term.
    pub term: u64,
}

/// What a server says about itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// The current term.
    pub term: u64,
    /// Whether the server believes that it leads that term.
    pub leads: bool,
    /// The size of the log on disk in bytes, without the snapshot.
    pub log_bytes: u64,
}

/// Returns the stories of lab 3 for `R`, named `SYSTEM/lab_…`, in the order of its parts: elections, agreement,
/// persistence, snapshots.
///
/// # Panics
/// If `system` has other characters than lower-case letters, digits and `_`.
pub fn stories<R: Raft>(system: &str) -> Vec<Story> {
    let start = |setup, machine| -> Starting<dyn Running> {
        Box::pin(async move { Ok(Rc::new(R::start(setup, machine).await?) as Rc<dyn Running>) })
    };
    all(Suite {
        system,
        implementation: Implementation { start, observer: R::observer, steps_down: R::STEPS_DOWN },
    })
}

/// Not generic, so that the stories are compiled once, in this crate.
fn all(suite: Suite<'_>) -> Vec<Story> {
    let parts = [elections::stories, agreement::stories, persistence::stories, snapshots::stories];
    parts.into_iter().flat_map(|part| part(suite)).collect()
}

type Suite<'a> = crate::Suite<'a, Implementation>;

/// The functions of a [`Raft`] that need no server.
#[derive(Clone, Copy)]
struct Implementation {
    start: fn(Setup, Machine) -> Starting<dyn Running>,
    observer: fn(&Stage) -> Rc<dyn Observer>,
    steps_down: bool,
}

/// A [`Raft`] of any type.
trait Running {
    fn submit(self: Rc<Self>, command: Vec<u8>) -> LocalBoxFuture<'static, Option<Accepted>>;
    fn execute(self: Rc<Self>, command: Vec<u8>) -> LocalBoxFuture<'static, bool>;
    fn status(&self) -> Status;
}

impl<R: Raft> Running for R {
    fn submit(self: Rc<Self>, command: Vec<u8>) -> LocalBoxFuture<'static, Option<Accepted>> {
        Box::pin(async move { Raft::submit(&*self, command).await })
    }

    fn execute(self: Rc<Self>, command: Vec<u8>) -> LocalBoxFuture<'static, bool> {
        Box::pin(async move { Raft::execute(&*self, command).await })
    }

    fn status(&self) -> Status {
        Raft::status(self)
    }
}
