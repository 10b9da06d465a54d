//! The fault that moves a host name to another server. The front end knows the names.

use std::rc::Rc;

use stormglass_sim::NodeId;

use super::{Due, Injector};

/// A host name that has moved.
pub struct Failover {
    /// The host name.
    pub name: String,
    /// The server that had it.
    pub from: NodeId,
    /// The server that has it now.
    pub to: NodeId,
}

pub(crate) type MoveName = Rc<dyn Fn(NodeId) -> Option<Failover>>;

impl Injector<'_> {
    pub(super) fn fail_over(&self, due: &Due, node: NodeId) {
        let move_name = self.shared.borrow().on_failover.clone();
        let Some(Failover { name, from, to }) = move_name.and_then(|move_name| move_name(node)) else {
            return;
        };
        let text = format!("the name {name} moves from {} to {}", self.world.name(from), self.world.name(to));
        self.report(due, &text);
        self.list_fault(due, from, None);
        self.record(due, from, &text);
    }
}
