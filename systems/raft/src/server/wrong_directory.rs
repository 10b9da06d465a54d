//! Detects a data directory that is undamaged, but belongs to another cluster or is out of date.
//!
//! * A directory may be of another *founding*: of another cluster, or of this one after all its servers have started
//!   empty. Its log has the same indexes and terms for other entries, so each could overwrite the other. A server
//!   therefore compares [`Roster`]s with the running members before it acts.
//! * A directory may be an old copy. Only a leader to which the server has acknowledged more can tell, and it then sends
//!   [`Forgotten`].

use std::future::ready;

use futures::future::join_all;
use serde::{Deserialize, Serialize};
use stormglass_base::admission::{Admission, REPLY, Roster, is_same_founding};
use stormglass_base::requests;
use stormglass_sim::net::rpc;
use stormglass_sim::task::spawn;

use super::{Config, Error};
use crate::message::{Configuration, Index, ServerId, Term};

/// Asks a server for its roster. A server of another cluster has none to give.
#[derive(Debug, Serialize, Deserialize)]
struct AskRoster {
    cluster: u64,
}

/// Tells a follower that it no longer has the entry at `index`, which it has acknowledged to the leader of `term`.
#[derive(Debug, Serialize, Deserialize)]
struct Forgotten {
    roster: Roster,
    id: ServerId,
    term: Term,
    index: Index,
}

requests! { AskRoster -> Option<Roster>; Forgotten -> (); }

/// Answers the requests of this module at a server with this admission.
pub(super) fn serve<S>(server: &mut rpc::Server, config: &Config<S>, own: &Admission) {
    let (own_cluster, own_roster) = (config.cluster, own.roster.clone());
    server.on(move |_, AskRoster { cluster }| ready((cluster == own_cluster).then(|| own_roster.clone())));
    let (own_id, own, door) = (config.protocol.id, own.clone(), config.door.clone());
    server.on(move |_, Forgotten { roster, id, term, index }| {
        // A late message may be meant for the server that this one has replaced.
        if id == own_id && is_same_founding(&roster, &own.roster) && (term, index) >= own.entry {
            door.condemn(format!(
                "this server has acknowledged entry {index} to the leader of term {term}, and no longer has it, as if \
                 the directory were an old copy"
            ));
        }
        ready(())
    });
}

/// Fails if one of the `members` runs with a directory of another founding. Waits for answers only for the shortest
/// election timeout, because a member that is down makes the same check when it starts.
pub(super) async fn check_members<S>(
    config: &Config<S>,
    members: &Configuration,
    own: &Roster,
) -> Result<(), Error> {
    let is_member =
        |id| [&members.voters, &members.outgoing, &members.learners].iter().any(|it| it.contains(id));
    let others = config.peers.iter().filter(|(id, _)| **id != config.protocol.id && is_member(*id));
    let (request, timeout) = (AskRoster { cluster: config.cluster }, *config.protocol.election.start());
    let ask = async |(id, address): (&ServerId, &String)| match rpc::call(address, &request, timeout).await {
        Ok(Some(roster)) if !is_same_founding(&roster, own) => Err(Error::Broken(format!(
            "its directory and that of server {id} at {address} were not founded together (stop the server that has \
             started with an empty or a wrong one)"
        ))),
        _ => Ok(()),
    };
    join_all(others.map(ask)).await.into_iter().collect()
}

/// Sends [`Forgotten`]. If it is lost, the follower's next refusal of entries causes another.
pub(super) fn report_forgotten<S>(
    config: &Config<S>,
    id: ServerId,
    term: Term,
    index: Index,
    roster: Roster,
) {
    if let Some(address) = config.peers.get(&id).cloned()
        && !config.trusts_empty_directory
    {
        let request = Forgotten { roster, id, term, index };
        drop(spawn(async move { rpc::call(&address, &request, REPLY).await }));
    }
}
