//! What a server says about itself, compared with what the observer has seen it do.

use std::cell::RefCell;
use std::rc::Rc;

use stormglass_harness::{Stage, Violation};
use stormglass_raft::server::Status;
use stormglass_raft::spec::{Ghost, Mirror, Probe};

use super::cluster::{RaftCluster, Server};

impl RaftCluster {
    pub(super) fn watch_statuses(&self) {
        watch_statuses(&self.stage, self.probe.clone(), self.servers.clone());
    }
}

/// Checks the status of a server after every step that changes it. Operators act on it, and clients follow it to the
/// leader.
pub(super) fn watch_statuses(stage: &Stage, probe: Probe, servers: Rc<[Server]>) {
    // A planted bug must be caught by the property that it breaks, which may be violated later.
    if stage.bug().is_some() {
        return;
    }
    let checked = RefCell::new(vec![None; servers.len()]);
    let check = move |ghost: &Ghost| {
        for (server, checked) in servers.iter().zip(checked.borrow_mut().iter_mut()) {
            let Some(mirror) = ghost.server(server.id).filter(|mirror| mirror.up) else { continue };
            // A status is too expensive to be made for all servers in every step.
            let seen = Some((mirror.term, mirror.leads, mirror.commit, mirror.base(), mirror.last()));
            if std::mem::replace(checked, seen) != seen
                && let Some(status) = server.queue.status()
                && let Some(wrong) = wrong_part(&status, mirror, ghost)
            {
                let witness = format!("{wrong} is wrong in {status:?}");
                return Err(Violation::new("claim", "a server's status is true", witness));
            }
        }
        Ok(())
    };
    stage.context().evidence.watch_probes(move || probe.ghost(&check).unwrap_or(Ok(())));
}

fn wrong_part(status: &Status, mirror: &Mirror, ghost: &Ghost) -> Option<&'static str> {
    let snapshot = mirror.base().0;
    let names_leader =
        status.leader.zip(ghost.leader_of(status.term)).is_none_or(|(named, real)| named == real);
    let parts = [
        ("the term", status.term == mirror.term),
        ("the role", status.leads == mirror.leads.is_some()),
        ("the leader", names_leader && status.leads == (status.leader == Some(status.id))),
        ("the commit index", status.commit == mirror.commit),
        ("the last applied entry", (snapshot..=mirror.applied.max(snapshot)).contains(&status.applied)),
        ("the snapshot", status.snapshot == snapshot),
        ("the log", (status.first_index, status.last_index) == (snapshot + 1, mirror.last().0)),
        ("the configuration", mirror.config().is_none_or(|(_, config)| **config == status.configuration)),
    ];
    parts.into_iter().find(|(_, is_true)| !is_true).map(|(part, _)| part)
}
