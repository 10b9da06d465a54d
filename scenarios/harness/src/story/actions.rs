//! The methods of [`Stage`] that declare actions and changes of members.

use std::future::ready;
use std::rc::Rc;

use stormglass_sim::NodeId;

use super::stage::Stage;
use crate::faults::actions::{Action, Changes, Outcome, Perform};
use crate::faults::administrator::Administrator;
use crate::faults::roster::{Membership, Roster};

impl Stage {
    /// Adds a command for [`Kind::Commands`](crate::weather::Kind::Commands). It gets a server that is up, and starts its
    /// work without waiting for it. An [action](crate::cluster::Cluster::action) of a cluster test is awaited.
    pub fn add_command(&self, name: &str, command: impl Fn(NodeId) + 'static) {
        let perform: Perform = Rc::new(move |server, _| {
            command(server);
            Box::pin(ready(Outcome::Unknown))
        });
        self.add_action(name, Action { may_remove_members: true, ..Action::new(Vec::new(), perform) });
    }

    /// Adds an action of a front end.
    #[doc(hidden)]
    pub fn add_action(&self, name: &str, action: Action) {
        self.shared(|storm| storm.actions.all.insert(name.to_owned(), action));
    }

    /// Sets how many actions may run at once.
    #[doc(hidden)]
    pub fn set_max_actions(&self, count: usize) {
        self.shared(|storm| storm.actions.limit = count);
    }

    /// Lets these servers leave and join their cluster.
    #[doc(hidden)]
    pub fn set_membership(&self, rules: Membership, servers: &[NodeId], changes: Changes) {
        self.administrator().manage(rules, servers, changes);
    }

    /// Returns whether a server must stay down, because it is no member.
    #[doc(hidden)]
    pub fn is_kept_down(&self, server: NodeId) -> bool {
        self.shared(|storm| storm.is_stopped(server))
    }

    /// Returns whether the cluster may just have removed a server.
    #[doc(hidden)]
    pub fn is_leaving(&self, server: NodeId) -> bool {
        self.roster().was_leaving(server, self.world().now())
    }

    pub(crate) fn roster(&self) -> Rc<Roster> {
        self.shared(|storm| storm.topology.roster.clone())
    }

    pub(crate) fn administrator(&self) -> Administrator {
        Administrator { world: self.world(), shared: self.record.borrow().storm.clone() }
    }
}
