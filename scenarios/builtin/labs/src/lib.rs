//! The tests of the MIT 6.5840 labs as stories, for any implementation of a few small traits.
//!
//! - [`raft`]: a Raft server (lab 3).
//! - [`kv`]: a replicated key/value service (lab 4), with the clerks of 2024 or those of 2025.
//!
//! A server runs on a simulated node, and uses the network, disk and clock of `stormglass::sim`. The stories see only
//! what the traits show, and the number and size of messages.

pub mod kv;
mod nodes;
pub mod raft;

use std::any::Any;
use std::fmt;
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_sim::NodeId;

/// What a server or a clerk is told when it starts.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Setup {
    /// The addresses of all servers: `s1:7000`, `s2:7000`, …
    pub servers: Vec<String>,
    /// The index of this server in `servers`. For a clerk, its number among the clerks of the run.
    pub me: usize,
    /// The address at which a server listens.
    pub listen: &'static str,
    /// The name of the planted bug that `--bug` asks for. See [`Story::catches`].
    pub bug: Option<String>,
    /// For a clerk in a story that measures how soon it finds the leader: the longest that it should wait for one server.
    pub reply_timeout: Option<Duration>,
    observer: Rc<dyn Observer>,
}

impl Setup {
    /// Returns what [`raft::Raft::observer`] or [`kv::Server::observer`] has created for this run, if it has this type.
    pub fn observer<T: Observer>(&self) -> Option<&T> {
        (&*self.observer as &dyn Any).downcast_ref()
    }
}

/// State that all servers and clerks of a run share and that survives crashes. With it an implementation checks more than
/// the stories can see, for example its invariants with [`Stage::watch`].
pub trait Observer: Any {
    /// Called when the servers on these nodes run and are connected, and must come to agree. The story continues when the
    /// future is ready.
    fn settle(&self, _servers: Vec<NodeId>) -> Pin<Box<dyn Future<Output = ()> + '_>> {
        Box::pin(async {})
    }

    /// Reports the events so far with [`Stage::sometimes`], and returns true. If it returns false, the story infers them.
    fn report_events(&self) -> bool {
        false
    }
}

impl Observer for () {}

impl fmt::Debug for dyn Observer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Observer")
    }
}

/// Creates the stories of one implementation. `I` starts its servers.
#[derive(Clone, Copy)]
struct Suite<'a, I> {
    system: &'a str,
    implementation: I,
}

impl<I: Copy + Send + Sync + 'static> Suite<'_, I> {
    /// Creates the story `SYSTEM/lab_NAME`. The labs measure time from beginning to end, so its schedule is fair.
    fn story<T: Future<Output = ()> + 'static>(
        self,
        name: &str,
        claim: &'static str,
        run: impl Fn(Stage, I) -> T + Send + Sync + 'static,
    ) -> Story {
        let name = format!("{}/lab_{name}", self.system).leak();
        let implementation = self.implementation;
        Story::new(name, claim, move |stage| run(stage, implementation))
            .requires_fair_schedule()
            .ends_at_return()
            .built_in()
    }
}

const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}
