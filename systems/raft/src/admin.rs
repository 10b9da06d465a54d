//! Requests of operators: status, membership changes, leadership transfer, snapshots.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_base::admission::{PAUSE, REPLY};
use stormglass_base::requests;
use stormglass_sim::net::rpc;
use stormglass_sim::time::{Instant, sleep};

use crate::message::{Index, ServerId};
use crate::protocol::{Change, Refusal};
use crate::server::{ProposalQueue, Serve, Status, SubmitError};

/// Asks a server for its status.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inspect;

requests! { Inspect -> Option<Status>; }

/// An operator's command. The leader executes all of them except `Snapshot`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Order {
    /// See [`Change::AddLearner`].
    AddLearner(ServerId),
    /// See [`Change::Promote`].
    Promote(ServerId),
    /// See [`Change::Remove`].
    Remove(ServerId),
    /// See [`Change::Replace`].
    Replace(BTreeSet<ServerId>),
    /// Transfers leadership to this server, or to the voter whose log is most up to date.
    Transfer(Option<ServerId>),
    /// Makes a snapshot at the server that receives the command.
    Snapshot,
}

requests! { Order -> Obeyed; }

/// The reply to an [`Order`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Obeyed {
    /// Done. Has the index of the last configuration or of the snapshot, and 0 after a transfer.
    Done(Index),
    /// Not done, because this server does not lead. Has the leader's address, if known.
    Elsewhere(Option<String>),
    /// Not done; says why.
    Refused(String),
    /// The command may have been executed, or may still be.
    Unknown,
}

/// Why an operator's command failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OrderError {
    /// Not done: a server refused the command.
    #[error("{0}")]
    Refused(String),
    /// Not done: no leader was found.
    #[error("no leader answered in time; nothing was done")]
    NoLeader,
    /// The command may have been executed, or may still be.
    #[error("unknown: the command may have been executed, or may still be")]
    Unknown,
}

/// Serves operators' requests. `peers` has the addresses to which they are redirected.
pub fn serve(peers: BTreeMap<ServerId, String>) -> Serve {
    let peers = Rc::new(peers);
    Rc::new(move |server: &mut rpc::Server, queue: &ProposalQueue| {
        let inspected = queue.clone();
        server.on(move |_, _: Inspect| {
            let status = inspected.status();
            async move { status }
        });
        let (queue, peers) = (queue.clone(), peers.clone());
        server.on(move |_, order: Order| {
            let (queue, peers) = (queue.clone(), peers.clone());
            async move {
                if let Order::Replace(voters) = &order {
                    // A server that begins to lead in this moment must not execute the order unchecked.
                    let status = match queue.status() {
                        Some(status) if status.leads => status,
                        other => {
                            let leader = other.and_then(|status| peers.get(&status.leader?).cloned());
                            return Obeyed::Elsewhere(leader);
                        }
                    };
                    if let Some(id) = first_silent(voters - &status.configuration.voters, &peers).await {
                        return Obeyed::Refused(format!(
                            "server {id} does not answer: start it before it becomes a voter"
                        ));
                    }
                }
                match execute(&queue, order).await {
                    Ok(index) => Obeyed::Done(index),
                    Err(SubmitError::Unknown) => Obeyed::Unknown,
                    Err(SubmitError::Refused(Refusal::NotLeader(leader))) => {
                        Obeyed::Elsewhere(leader.and_then(|leader| peers.get(&leader).cloned()))
                    }
                    Err(SubmitError::Refused(why)) => Obeyed::Refused(why.to_string()),
                    Err(error) => Obeyed::Refused(error.to_string()),
                }
            }
        });
    })
}

/// Returns one of these future voters that is not running. It would never be admitted, because a voter without state is
/// taken for one that has lost it.
async fn first_silent(voters: BTreeSet<ServerId>, peers: &BTreeMap<ServerId, String>) -> Option<ServerId> {
    let deadline = Instant::now() + REPLY;
    for id in voters {
        let Some(address) = peers.get(&id) else { return Some(id) };
        while !matches!(rpc::call(address, &Inspect, REPLY).await, Ok(Some(_))) {
            if Instant::now() >= deadline {
                return Some(id);
            }
            sleep(PAUSE).await;
        }
    }
    None
}

async fn execute(queue: &ProposalQueue, order: Order) -> Result<Index, SubmitError> {
    let change = match order {
        Order::AddLearner(id) => Change::AddLearner(id),
        Order::Promote(id) => Change::Promote(id),
        Order::Remove(id) => Change::Remove(id),
        Order::Replace(voters) => Change::Replace(voters),
        Order::Transfer(to) => return queue.transfer(to).await.map(|()| 0),
        Order::Snapshot => return queue.snapshot_now().await,
    };
    queue.change(change).await
}

/// Sends a command to the leader of `servers` and waits for at most `timeout` until it is executed.
///
/// # Errors
/// See [`OrderError`].
pub async fn order(servers: &[String], order: &Order, timeout: Duration) -> Result<Index, OrderError> {
    let deadline = Instant::now() + timeout;
    let mut leader = None;
    for server in servers.iter().cycle() {
        let remaining = deadline.saturating_duration_since(Instant::now());
        if remaining.is_zero() {
            break;
        }
        let target = leader.take().unwrap_or_else(|| server.clone());
        match rpc::call(&target, order, remaining).await {
            Ok(Obeyed::Done(index)) => return Ok(index),
            Ok(Obeyed::Refused(why)) => return Err(OrderError::Refused(why)),
            Ok(Obeyed::Unknown) | Err(rpc::Error::Unknown(_)) => return Err(OrderError::Unknown),
            Ok(Obeyed::Elsewhere(address)) => leader = address.filter(|address| *address != target),
            Err(rpc::Error::Refused(_)) => {}
        }
        sleep(Duration::from_millis(20)).await;
    }
    Err(OrderError::NoLeader)
}
