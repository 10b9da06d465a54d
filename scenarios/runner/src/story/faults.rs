//! The methods of [`Stage`] with which a story injects faults. `context/faults/` does the work.

use std::future::ready;
use std::rc::Rc;

use futures::FutureExt;
use stormglass_sim::NodeId;

use super::stage::Stage;
use crate::faults::actions::{Action, ActionEnd, PerformAction};
use crate::weather::{Strike, Weather};

impl Stage {
    /// Runs the storm: draws the faults from the seed, injects them, and ends them all. The clients keep
    /// running. Most seeds also inject faults at the servers' events.
    pub async fn storm(&self, weather: Weather, servers: &[NodeId], clients: &[NodeId]) {
        let dependencies = [];
        self.context.faults.storm_of_application(weather, servers, clients, &dependencies).await;
    }

    /// Runs a storm of exactly these faults, as a regression test does. It ends with the last of them.
    pub async fn inject(&self, strikes: Vec<Strike>, servers: &[NodeId], clients: &[NodeId]) {
        self.context.faults.inject(strikes, servers, clients).await;
    }

    /// Declares that the story has no faults on purpose. Otherwise a story with servers warns if it passes without any.
    pub fn without_faults(&self) {
        self.context.evidence.note_no_faults_wanted();
    }

    /// Tells the storm how to find the leader, which is a preferred target of faults. If `find` returns `None`, the
    /// server that has sent most to the others in the last second counts as the leader.
    pub fn find_leader_by<F: Future<Output = Option<NodeId>> + 'static>(
        &self,
        find: impl Fn() -> F + 'static,
    ) {
        self.context.faults.find_leader_by(Rc::new(move || find().boxed_local()));
    }

    /// Sets what [`Kind::Upgrades`](crate::weather::Kind::Upgrades) does to a server while it is down.
    pub fn on_upgrade(&self, upgrade: impl Fn(NodeId) + 'static) {
        self.context.faults.on_upgrade(Rc::new(upgrade));
    }

    /// Sets the callback that prepares a server for its restart after [`Kind::Wipes`](crate::weather::Kind::Wipes) has
    /// emptied its disk.
    pub fn on_wipe(&self, prepare: impl Fn(NodeId) + 'static) {
        self.context.faults.on_wipe(Rc::new(prepare));
    }

    /// Adds a command for [`Kind::Commands`](crate::weather::Kind::Commands). It gets a server that is up, and starts
    /// its work without waiting for it. An [action](crate::cluster::Cluster::action) of a cluster test is awaited.
    pub fn add_command(&self, name: &str, command: impl Fn(NodeId) + 'static) {
        let perform: PerformAction = Rc::new(move |server, _| {
            command(server);
            Box::pin(ready(ActionEnd::Unknown))
        });
        // The effect of the command is unknown, so assume that it may remove a server from its cluster.
        let action = Action { may_remove_members: true, ..Action::new(Vec::new(), perform) };
        self.context.faults.add_action(name, action);
    }

    /// Returns whether the storm has destroyed synced data of a server. It may then refuse to start. In a
    /// cluster test, a wiped server is only damaged until it is ready again.
    pub fn is_damaged(&self, server: NodeId) -> bool {
        self.context.faults.is_damaged(server)
    }
}
