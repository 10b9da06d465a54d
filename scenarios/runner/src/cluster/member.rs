//! Implements `Server` for the nodes of a Rust cluster test, so that the shared phases in `cluster/engine/mod.rs` can
//! wait for them and ask for their state.

use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_sim::NodeId;

use super::Cluster;
use super::caller::{CallTask, OnServer};
use super::engine::{FINAL_TIMEOUT, Server};

struct RustServer {
    id: NodeId,
    group: String,
    may_be_idle: bool,
    /// Its number in its group, from 1.
    number: u64,
    state: Option<OnServer<String>>,
    has_static_state: bool,
    timeout: Duration,
}

impl Server for RustServer {
    fn id(&self) -> NodeId {
        self.id
    }

    fn group(&self) -> &str {
        &self.group
    }

    fn may_be_idle(&self) -> bool {
        self.may_be_idle
    }

    fn describes_state(&self) -> bool {
        self.state.is_some()
    }

    fn has_static_state(&self) -> bool {
        self.has_static_state
    }

    fn state(&self) -> LocalBoxFuture<'_, Result<String, String>> {
        let state = self.state.as_ref().expect("the server describes its state");
        Box::pin(async { CallTask::default().ask(state, self.number, self.timeout).await })
    }
}

/// Returns the servers of all groups, or an error if the test has declared a name as `idle` that none of them has.
pub(super) fn members(cluster: &Cluster) -> Result<Vec<Rc<dyn Server>>, String> {
    let (mut members, mut unknown) = (Vec::<Rc<dyn Server>>::new(), cluster.idle.clone());
    let timeout = cluster.pace.timeout.max(FINAL_TIMEOUT);
    for (index, group) in cluster.groups.iter().enumerate() {
        for (number, &id) in (1..).zip(&group.nodes) {
            let names = [cluster.stage.world().name(id), group.name.clone()];
            unknown.retain(|name| !names.contains(name));
            let may_be_idle = names.iter().any(|name| cluster.idle.contains(name));
            // Only the first group is checked for convergence.
            let state = if index == 0 { cluster.state.clone() } else { None };
            members.push(Rc::new(RustServer {
                id,
                group: group.name.clone(),
                may_be_idle,
                number,
                state,
                has_static_state: cluster.has_static_state,
                timeout,
            }));
        }
    }
    match unknown.first() {
        Some(name) => Err(format!("`idle` names {name:?}, which is no server or group")),
        None => Ok(members),
    }
}
