//! How a server with an empty directory enters its cluster.
//!
//! Founders [agree that all of them are new](stormglass_base::admission). A server that joins later asks the leader,
//! which refuses if the cluster already relies on a server of that ID, and otherwise commits an entry.

use serde::{Deserialize, Serialize};
use stormglass_base::admission::{self, Admission, Applicant, PAUSE, REPLY, Witnesses};
use stormglass_base::requests;
use stormglass_sim::net::rpc;
use stormglass_sim::time::{Instant, sleep};

use super::{Config, Error, SubmitError};
use crate::bugs::Bug;
use crate::message::ServerId;
use crate::protocol::Refusal;
use crate::spec::Observation;

/// Asks the leader to admit a server that has no state.
#[derive(Debug, Serialize, Deserialize)]
struct Admit {
    cluster: u64,
    id: ServerId,
}

#[derive(Debug, Serialize, Deserialize)]
enum Decision {
    Admitted(Admission),
    /// A server of this ID is a member, and has had state.
    Member,
    /// The receiver cannot decide, for example because it does not lead.
    Unknown,
}

requests! { Admit -> Decision; }

impl<S> Config<S> {
    pub(super) fn applicant(&self) -> Applicant<'_> {
        Applicant { id: self.protocol.id, address: &self.address, directory: &self.storage.directory }
    }
}

/// Waits until the server is admitted. Returns `None` if it does not ask for that.
pub(super) async fn enter<S>(config: &Config<S>) -> Result<Option<Admission>, Error> {
    if config.trusts_empty_directory || config.protocol.bugs.has(Bug::ReturnsWithoutState) {
        return Ok(None);
    }
    let applicant = config.applicant();
    let known = applicant.recall().await?;
    let admission = match known {
        Some(admission) => admission,
        None if config.initial.voters.is_empty() => applicant.wait(async |_| join(config).await).await?,
        None => applicant.found(&witnesses(config)).await?,
    };
    config.probe.observe(|| Observation::Admitted { server: applicant.id, admission: admission.clone() });
    Ok(Some(admission))
}

/// Splits the peers into those that must answer before the cluster is founded, and the others.
fn witnesses<S>(config: &Config<S>) -> Witnesses {
    let (initial, peers) = (&config.initial, config.peers.clone());
    // A minority may have lost its state while those that joined later have the data, as after `--voters 1`.
    let is_minority = 2 * (initial.voters.len() + initial.learners.len()) <= peers.len();
    let is_needed = |id| is_minority || initial.voters.contains(&id) || initial.learners.contains(&id);
    let (founders, others) = peers.into_iter().partition(|(id, _)| is_needed(*id));
    Witnesses { founders, others, registry: config.registry.clone() }
}

/// Asks the other servers in turn until a leader decides.
async fn join<S>(config: &Config<S>) -> Option<Admission> {
    let request = Admit { cluster: config.cluster, id: config.protocol.id };
    let mut warn_at = Some(Instant::now() + 2 * REPLY);
    loop {
        if warn_at.take_if(|at| *at <= Instant::now()).is_some() {
            let directory = config.storage.directory.display();
            tracing::warn!("{directory} has no data, so this server waits until a leader admits it");
        }
        for (_, address) in config.peers.iter().filter(|(id, _)| **id != request.id) {
            match rpc::call(address, &request, REPLY.max(config.patience)).await {
                Ok(Decision::Admitted(admission)) => return Some(admission),
                Ok(Decision::Member) => return None,
                Ok(Decision::Unknown) | Err(_) => {}
            }
        }
        sleep(PAUSE).await;
    }
}

/// Lets a running server, which has this admission itself, answer those that wait for theirs.
pub(super) fn serve<S>(server: &mut rpc::Server, config: &Config<S>, own: Admission) {
    admission::answer(server, &config.storage.directory);
    let (own_cluster, queue) = (config.cluster, config.door.clone());
    server.on(move |_, Admit { cluster, id }| {
        let (queue, roster) = (queue.clone(), own.roster.clone());
        async move {
            let term = || queue.status().map(|status| status.term);
            let Some(before) = term().filter(|_| cluster == own_cluster) else { return Decision::Unknown };
            match queue.admit(id).await {
                // The entry is of this term only if the term has not changed meanwhile.
                Ok(index) if term() == Some(before) => {
                    Decision::Admitted(Admission { roster, entry: (before, index) })
                }
                Err(SubmitError::Refused(Refusal::Pointless(_))) => Decision::Member,
                _ => Decision::Unknown,
            }
        }
    });
}
