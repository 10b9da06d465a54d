//! Moves a host name between the copies of a `[[node]]` table, as a managed database does.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::internal::Failover;
use stormglass_sim::NodeId;

use super::Run;
use super::nodes::Node;

struct MovableName {
    name: &'static str,
    /// The positions of the copies among all nodes.
    copies: Vec<usize>,
    /// The position of the copy that has the name.
    holder: Cell<usize>,
    /// The time of the last move. A fault that targets all copies moves the name only once.
    moved_at: Cell<Option<Duration>>,
}

/// Gives each name to the first copy of its table, and lets the storm move it.
pub(super) fn prepare(run: &Run, nodes: &Rc<[Rc<Node>]>) {
    let mut names = Vec::new();
    for (first, node) in nodes.iter().enumerate().filter(|(_, node)| node.member.host.index == 1) {
        let Some(failover) = &node.member.failover else { continue };
        run.world.point_name_at(&failover.name, node.id);
        let is_copy = |at: &usize| nodes[*at].member.host.group == node.member.host.group;
        let may_hold = |at: &usize| run.setup.storm.nodes.contains(at);
        let copies = Vec::from_iter((first..nodes.len()).filter(is_copy).filter(may_hold));
        if copies.contains(&first) {
            names.push(MovableName {
                name: &failover.name,
                copies,
                holder: first.into(),
                moved_at: Cell::default(),
            });
        }
    }
    // The stage must not own the nodes, which own it.
    let nodes = Rc::downgrade(nodes);
    run.stage.context().faults.on_failover(move |target: NodeId| {
        let nodes = nodes.upgrade()?;
        // A random fault may have any node as its target.
        let own = names.iter().find(|name| name.copies.iter().any(|at| nodes[*at].id == target));
        own.or(names.first())?.move_on(&nodes)
    });
}

impl MovableName {
    /// Moves the name to the next copy that runs, if there is one.
    fn move_on(&self, nodes: &[Rc<Node>]) -> Option<Failover> {
        let holder = self.holder.get();
        let old = &nodes[holder];
        let world = old.run.world;
        if self.moved_at.replace(Some(world.now())) == Some(world.now()) {
            return None;
        }
        let runs =
            |at: &usize| *at != holder && world.is_up(nodes[*at].id) && !world.is_paused(nodes[*at].id);
        self.holder.set(self.copies.iter().copied().filter(runs).min_by_key(|at| *at < holder)?);
        let new = &nodes[self.holder.get()];
        world.point_name_at(self.name, new.id);
        if let Some(promote) = &new.member.failover.as_ref()?.promote {
            new.start_command("promote", promote);
        }
        if let Some(demote) = old.member.failover.as_ref()?.demote.as_ref().filter(|_| world.is_up(old.id)) {
            old.start_command("demote", demote);
        }
        Some(Failover { name: self.name.to_owned(), from: old.id, to: new.id })
    }
}
