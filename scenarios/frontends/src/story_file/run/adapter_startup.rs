//! Ends a run early if an adapter cannot start, for example because its script or a module is missing.

use std::cell::Cell;
use std::rc::Rc;

use stormglass_harness::internal::UNTESTED;
use stormglass_harness::internal::verdict::ProcessEnd;
use stormglass_harness::{Verdict, Violation};
use stormglass_sim::NodeId;

use super::Run;
use crate::story_file::member::Member;

/// The number of exits after which an adapter that has done nothing else is given up.
const MAX_EXITS: u32 = 4;

/// The number for an adapter that prints no error, or runs on a server's node, where the network does not show whether
/// it has tried to work. Only its exits after the storm count.
const MAX_UNCLEAR_EXITS: u32 = 40;

pub(super) struct Startup {
    run: Rc<Run>,
    member: &'static Member,
    is_guest: bool,
    /// The number of its exits, or `None` once it has printed an answer.
    exits: Cell<Option<u32>>,
}

impl Startup {
    pub(super) fn new(run: &Rc<Run>, member: &'static Member, server: Option<NodeId>) -> Startup {
        Startup { run: run.clone(), member, is_guest: server.is_some(), exits: Cell::new(Some(0)) }
    }

    pub(super) fn succeed(&self) {
        self.exits.set(None);
    }

    /// Counts an exit, unless a server may have caused it: many adapters simply end at an error.
    pub(super) fn count(&self, end: &ProcessEnd) {
        let (world, name) = (self.run.world, &self.member.host.name);
        let has_tried = |host| {
            world.failed_attempt(host).is_some()
                || world.all_nodes().any(|node| node != host && world.sent(host, node).messages > 0)
        };
        let is_unclear = self.is_guest || end.output.is_empty();
        let may_be_explained =
            is_unclear && !self.run.phases.is_calm() || world.id(name).is_some_and(has_tried);
        let Some(exits) = self.exits.get().filter(|_| !may_be_explained) else { return };
        self.exits.set(Some(exits + 1));
        if exits + 1 >= if is_unclear { MAX_UNCLEAR_EXITS } else { MAX_EXITS } {
            let witness = format!(
                "the adapter {name} does not start\nit keeps ending with {} before its first answer{}",
                end.exit, end.output
            );
            self.run
                .stage
                .context()
                .evidence
                .end(Verdict::Undecided, Violation::new(UNTESTED, "an adapter starts", witness));
        }
    }
}
