//! Lab 4: a replicated key/value service. Implement [`Server`], and [`Clerk`] (the lab until 2024) or
//! [`VersionedClerk`] (since 2025), and pass [`stories`] or [`versioned_stories`] to `stormglass::cli`.
//!
//! The history of all clerks must be linearizable. A clerk retries until it has an answer. A lost message is not
//! reported to its sender, so a clerk tries the next server after a timeout, at most [`Setup::reply_timeout`].

mod cluster;
mod generic;
mod recorded;
mod singular;

use std::io;
use std::rc::Rc;

use stormglass_harness::{Stage, Story};

use crate::nodes::Starting;
use crate::{Observer, Setup};
use recorded::{AnyClerk, Appending, Versioning};

/// A server of the service. A crash drops it, with all tasks of its node.
pub trait Server: Sized + 'static {
    /// Starts a server on the current node: reads the disk, opens the port and spawns its tasks. It is called again after
    /// each crash. The server makes a snapshot when its log has grown by `max_log` bytes (the labs' `maxraftstate`), and
    /// none if that is `None`.
    fn start(setup: Setup, max_log: Option<u64>) -> impl Future<Output = io::Result<Self>>;

    /// Describes the server. It is called between the steps of tasks, and must change nothing.
    fn status(&self) -> Status;

    /// Optional: creates the [`Observer`] of a run.
    fn observer(_stage: &Stage) -> Rc<dyn Observer> {
        Rc::new(())
    }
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
    /// The size of the snapshot in bytes; 0 if there is none.
    pub snapshot_bytes: u64,
}

/// A client whose writes are executed exactly once. It has one operation in progress at a time.
pub trait Clerk: Sized + 'static {
    /// Creates a clerk on the current node.
    fn new(setup: Setup) -> Self;

    /// Returns the value of a key, which is empty if the key is missing.
    fn get(&mut self, key: &str) -> impl Future<Output = String>;

    /// Sets the value of a key.
    fn put(&mut self, key: &str, value: &str) -> impl Future<Output = ()>;

    /// Appends to the value of a key.
    fn append(&mut self, key: &str, value: &str) -> impl Future<Output = ()>;
}

/// A client whose puts name the version that they replace. It has one operation in progress at a time.
pub trait VersionedClerk: Sized + 'static {
    /// Creates a clerk on the current node.
    fn new(setup: Setup) -> Self;

    /// Returns the value and version of a key, or `None` if the key is missing.
    fn get(&mut self, key: &str) -> impl Future<Output = Option<Versioned>>;

    /// Sets the value of a key and increments its version, if the key has this version. A missing key has version 0.
    fn put(&mut self, key: &str, value: &str, version: u64) -> impl Future<Output = Result<(), PutError>>;
}

/// A value with its version.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Versioned {
    /// The value.
    pub value: String,
    /// The number of puts that the key has had.
    pub version: u64,
}

/// Why a versioned put is not known to have taken effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PutError {
    /// It had no effect: the key is missing, and the version is not 0.
    NoKey,
    /// It had no effect: the key has another version.
    Version,
    /// The key had another version when the put was repeated, so an earlier attempt may have taken effect.
    Maybe,
}

/// Returns the stories of the lab until 2024, named `SYSTEM/lab_…`.
///
/// # Panics
/// If `system` has other characters than lower-case letters, digits and `_`.
pub fn stories<S: Server, C: Clerk>(system: &str) -> Vec<Story> {
    let clerk = |setup| Box::new(Appending(C::new(setup))) as Box<dyn AnyClerk>;
    all(Suite { system, implementation: Implementation::of::<S>(clerk, false) })
}

/// Returns the stories of the lab since 2025, named `SYSTEM/lab_versioned_…`.
///
/// # Panics
/// If `system` has other characters than lower-case letters, digits and `_`.
pub fn versioned_stories<S: Server, C: VersionedClerk>(system: &str) -> Vec<Story> {
    let clerk = |setup| Box::new(Versioning(C::new(setup))) as Box<dyn AnyClerk>;
    all(Suite { system, implementation: Implementation::of::<S>(clerk, true) })
}

/// Not generic, so that the stories are compiled once, in this crate.
fn all(suite: Suite<'_>) -> Vec<Story> {
    let mut stories = generic::stories(suite);
    stories.extend(singular::stories(suite));
    stories
}

type Suite<'a> = crate::Suite<'a, Implementation>;

impl Suite<'_> {
    /// Returns the name of a story for the clerks of this suite.
    fn name(&self, name: &str) -> String {
        if self.implementation.versioned { format!("versioned_{name}") } else { name.to_owned() }
    }
}

/// The functions that create the servers and clerks of a service.
#[derive(Clone, Copy)]
struct Implementation {
    start: fn(Setup, Option<u64>) -> Starting<dyn Running>,
    observer: fn(&Stage) -> Rc<dyn Observer>,
    clerk: fn(Setup) -> Box<dyn AnyClerk>,
    versioned: bool,
}

impl Implementation {
    fn of<S: Server>(clerk: fn(Setup) -> Box<dyn AnyClerk>, versioned: bool) -> Implementation {
        let start = |setup, max_log| -> Starting<dyn Running> {
            Box::pin(async move { Ok(Rc::new(S::start(setup, max_log).await?) as Rc<dyn Running>) })
        };
        Implementation { start, observer: S::observer, clerk, versioned }
    }
}

/// A [`Server`] of any type.
trait Running {
    fn status(&self) -> Status;
}

impl<S: Server> Running for S {
    fn status(&self) -> Status {
        Server::status(self)
    }
}
