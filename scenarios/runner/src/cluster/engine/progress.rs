//! The check `progress`, a task that runs from the start of the storm: while a majority of each group is up and
//! connected, some write must be acknowledged in time.

use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::NodeId;
use stormglass_sim::time::sleep;

use super::{Participants, Phases, Server, cancellation};
use crate::faults::topology::is_majority;
use crate::outcome::Remark;
use crate::support::span;

const INTERVAL: Duration = Duration::from_millis(20);

/// How much longer the faults may stay frozen after the limit, so that clients with long timeouts reach every server.
const TIME_TO_ASK_ALL: Duration = Duration::from_secs(30);

/// Watches the run, and fails it if a connected majority acknowledges no write for the time `limit`.
///
/// Each poll finds the servers that work, and how long writes have failed since these or their links last changed. If
/// that is suspiciously long, it *freezes* the faults: none begins or heals, so that the outage can reach `limit`.
pub(super) async fn watch(phases: Rc<Phases>, participants: Participants, limit: Duration) {
    let Phases { stage, world, faults, answers: Some(answers), .. } = &*phases else { return };
    let reaches = |from, to| !world.is_cut(from, to) && !world.is_held(from, to);
    let are_connected = |one, other| reaches(one, other) && reaches(other, one);
    let (mut stable_since, mut previous_state) = (world.now(), Vec::new());
    let member_list = faults.member_list();
    // The lower bound is how long an election usually takes.
    let suspicious_waits = (limit / 3).min(phases.plan.storm / 8)..3 * limit;
    loop {
        sleep(INTERVAL).await;
        let clients: Vec<_> = participants.clients.iter().filter(|client| !client.has_ended()).collect();
        // A job that has finished does not count towards a majority. A server that leaves or joins counts as a
        // member that does not work, so the others are a majority both with and without it.
        let mut servers = participants.servers.clone();
        servers.retain(|server| !member_list.is_absent(server.id()));
        servers.retain(|server| !server.has_finished() || stage.is_damaged(server.id()));
        let nodes = || servers.iter().map(|server| server.id());
        let is_reachable = |node| {
            // Ignore clients whose node is down, because they make no requests.
            let mut active = clients.iter().filter(|client| !client.is_guest || world.is_up(client.host));
            active.all(|client| are_connected(client.host, node) && !world.is_paused(client.host))
        };
        let is_healthy =
            |node| world.is_up(node) && faults.fault_of(node).is_none() && !stage.is_damaged(node);
        let works = |node| is_reachable(node) && member_list.is_member(node) && is_healthy(node);
        let working: Vec<_> = nodes().filter(|node| works(*node)).collect();

        // Each fault and each recovery may cost an election, so the time counts from the latest change of the state:
        // the start number of each working server, and which of them are connected.
        let mut state: Vec<_> =
            nodes().map(|node| if works(node) { world.starts(node) } else { 0 }).collect();
        for &one in &working {
            state.extend(working.iter().map(|other| u64::from(are_connected(one, *other))));
        }
        // A call that its client has abandoned had no time to succeed.
        state.extend(world.activity(|activity| activity.faults.get(cancellation::FAULT).copied()));
        // Faulty links may stop a correct majority for as long as they last, unless the system sends no messages.
        let has_traffic = || nodes().any(|node| world.traffic_of(node).received > 0);
        if state != previous_state || faults.has_faulty_links() && has_traffic() {
            (stable_since, previous_state) = (world.now(), state);
        }
        let call_times = &answers.borrow().unacknowledged_writes;
        let call_times = &call_times[call_times.partition_point(|at| *at < stable_since)..];
        // The clients must have kept trying.
        let waited = match call_times {
            [first, .., last] => *last - *first,
            _ => Duration::ZERO,
        };
        let extension = if waited < limit { Duration::ZERO } else { TIME_TO_ASK_ALL };
        let is_suspicious = call_times.first().is_some_and(|first| {
            (suspicious_waits.start..suspicious_waits.end + extension).contains(&(world.now() - *first))
                && !stage.context().clients.waits_for_removed_steps(*first)
        }) && !faults.has_wrong_clock();
        // A freeze lasts only until the next poll, unless it is renewed below.
        faults.unfreeze();
        if waited < limit && !is_suspicious || clients.is_empty() {
            continue;
        }

        let Some(majority) = connected_majority(&servers, &working, &are_connected) else { continue };
        // A server that reaches the majority may lead it, and cannot know that the clients are cut off.
        let may_lead_unseen =
            |node| !is_reachable(node) && majority.iter().any(|peer| are_connected(node, *peer));
        let mut awake = nodes().filter(|node| world.is_up(*node) && !world.is_paused(*node));
        if awake.clone().any(may_lead_unseen) {
            stable_since = world.now();
        } else if waited < limit || !has_asked_all(&phases, &majority, call_times[0], limit) {
            // Few systems replace a leader that is only slow, so such a fault ends as planned.
            if is_suspicious && awake.all(|node| faults.fault_of(node).is_none()) {
                faults.freeze(INTERVAL);
            }
        } else if warn_of_guessed_replica(&phases, &servers, &majority) {
            stable_since = world.now();
        } else {
            let waiting: Vec<_> = clients.iter().map(|client| client.name.clone()).collect();
            return report(&phases, &majority, &waiting, limit, stable_since);
        }
    }
}

/// Returns whether each server of the majority has failed a write that was sent `limit` after the first such write
/// `since` a time. Until then, the clients may only have waited for servers that cannot help. Clients that choose their
/// servers themselves are a part of the system, so nothing is required for them.
fn has_asked_all(phases: &Phases, majority: &[NodeId], since: Duration, limit: Duration) -> bool {
    let failed_writes = phases.meter.failed_writes.borrow();
    let of_servers = || majority.iter().filter_map(|server| failed_writes.get(server));
    let first = of_servers().flatten().filter(|sent| **sent >= since).min();
    of_servers().all(|times| first.is_some_and(|first| times.iter().any(|sent| *sent >= *first + limit)))
}

/// Records a warning and returns `true` if a server outside the majority was only guessed to be a replica. It may
/// instead be a shard that writes need. A strict test trusts the guess.
fn warn_of_guessed_replica(phases: &Phases, nodes: &[Rc<dyn Server>], majority: &[NodeId]) -> bool {
    let strictness = phases.plan.strictness;
    let absent = nodes.iter().find(|server| server.is_group_guessed() && !majority.contains(&server.id()));
    let (Some(absent), false) = (absent, strictness.is_strict) else { return false };
    let what =
        format!("writes stop while one of {} has a fault, and these look like replicas", absent.group());
    phases.evidence.note(Remark::NotStrict { what: &what, declaration: "set `replicas = []`" });
    true
}

fn report(phases: &Phases, majority: &[NodeId], waiting: &[String], limit: Duration, since: Duration) {
    let names = majority.iter().map(|node| phases.world.name(*node)).collect::<Vec<_>>().join(", ");
    let (limit, since, output) = (span(limit), span(since), (phases.last_lines)(waiting));
    let witness = format!(
        "no write was acknowledged for {limit}, although {names} have been up and connected since {since}{output}"
    );
    phases.evidence.stall_now("a connected majority acknowledges a write", witness, waiting);
}

/// Returns working servers that all reach each other, and are a majority of each group of replicas.
fn connected_majority(
    all: &[Rc<dyn Server>],
    working: &[NodeId],
    are_connected: &dyn Fn(NodeId, NodeId) -> bool,
) -> Option<Vec<NodeId>> {
    // Collects mutually connected servers greedily, beginning at the index `first`.
    let around = |first: usize| {
        let mut connected = Vec::new();
        for &node in working[first..].iter().chain(&working[..first]) {
            if connected.iter().all(|other| are_connected(node, *other)) {
                connected.push(node);
            }
        }
        connected
    };
    (0..working.len()).map(around).find(|connected| {
        Participants::groups(all).all(|group| {
            is_majority(group.iter().filter(|server| connected.contains(&server.id())).count(), group.len())
        })
    })
}
