//! Passes the log lines of a Rust cluster test to its invariants, and tells the storm who has announced that it leads.

use std::cell::Cell;
use std::rc::Rc;

use stormglass_sim::{NodeId, activity};

use super::engine::InvariantMonitor;
use crate::Stage;

/// The server that has printed the leader's line last.
#[derive(Clone, Copy)]
struct LoggedLeader {
    node: NodeId,
    /// The number of its start at that time.
    start: u64,
}

/// Watches the lines of `servers`. One that contains `leader_line` makes its server the leader, until that restarts.
pub(super) fn watch_lines(
    stage: &Stage,
    servers: Vec<NodeId>,
    monitors: Rc<[InvariantMonitor]>,
    leader_line: Option<&'static str>,
) {
    let (world, leader) = (stage.world(), Rc::new(Cell::new(None::<LoggedLeader>)));
    let latest = leader.clone();
    if leader_line.is_some() {
        stage.find_leader_by(move || {
            let current = latest.get().filter(|leader| world.starts(leader.node) == leader.start);
            std::future::ready(current.map(|leader| leader.node))
        });
    }
    let stage = stage.clone();
    activity::on_line(Rc::new(move |node, line| {
        if servers.contains(&node) {
            monitors.iter().for_each(|monitor| monitor.observe(node, line.trim_end()));
            if leader_line.is_some_and(|text| line.contains(text)) {
                stage.context().evidence.show_leader(node);
                leader.set(Some(LoggedLeader { node, start: world.starts(node) }));
            }
        }
    }));
}
