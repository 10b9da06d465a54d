//! The check `progress`: while a majority is connected, some write is acknowledged in time.

use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::NodeId;
use stormglass_sim::time::sleep;

use super::{Participants, Phases, Server};
use crate::faults::topology::is_majority;
use crate::support::span;

const INTERVAL: Duration = Duration::from_millis(20);

/// Watches the run, and fails it if a connected majority acknowledges no write for the time `limit`.
pub(super) async fn watch(phases: Rc<Phases>, participants: Participants, limit: Duration) {
    let Phases { stage, world, faults, answers: Some(answers), .. } = &*phases else { return };
    let reaches = |from, to| !world.is_cut(from, to) && !world.is_held(from, to);
    let are_connected = |one, other| reaches(one, other) && reaches(other, one);
    let (mut since, mut known) = (world.now(), Vec::new());
    let member_list = faults.member_list();
    loop {
        sleep(INTERVAL).await;
        let running = Vec::from_iter(participants.clients.iter().filter(|client| !client.has_ended()));
        // A job that has finished does not count towards a majority. A server that leaves or joins counts as a
        // member that does not work, so the others are a majority both with and without it.
        let mut nodes = participants.servers.clone();
        nodes.retain(|node| !member_list.is_absent(node.id()));
        nodes.retain(|node| !node.has_finished() || stage.is_damaged(node.id()));
        let is_reachable = |node| {
            // Ignore clients whose node is down, because they make no requests.
            let mut active = running.iter().filter(|client| !client.is_guest || world.is_up(client.host));
            active.all(|client| are_connected(client.host, node) && !world.is_paused(client.host))
        };
        let works = |node: &&Rc<dyn Server>| {
            is_reachable(node.id())
                && member_list.is_member(node.id())
                && world.is_up(node.id())
                && faults.fault_of(node.id()).is_none()
                && !stage.is_damaged(node.id())
        };
        let working = Vec::from_iter(nodes.iter().filter(works));
        // Each fault and each recovery may cost an election, so the time counts from the latest change.
        let links = working
            .iter()
            .flat_map(|one| working.iter().map(|other| u64::from(are_connected(one.id(), other.id()))));
        let state = Vec::from_iter(
            nodes.iter().map(|node| world.starts(node.id()) * u64::from(works(&node))).chain(links),
        );
        if std::mem::replace(&mut known, state) != known {
            since = world.now();
        }
        let answers = answers.borrow();
        let tried =
            &answers.unacknowledged_writes[answers.unacknowledged_writes.partition_point(|at| *at < since)..];
        // The clients must have kept trying.
        let waited = match tried {
            [first, .., last] => *last - *first,
            _ => Duration::ZERO,
        };
        // If writes have failed for longer than an election usually takes, the current faults are frozen below, so that
        // the outage can reach `limit` before they heal.
        let suspicious = (limit / 3).min(phases.plan.storm / 8)..3 * limit;
        let is_suspicious = tried.first().is_some_and(|first| {
            suspicious.contains(&(world.now() - *first))
                && !stage.context().clients.waits_for_removed_steps(*first)
        }) && !faults.has_wrong_clock();
        // A freeze lasts only until the next poll, unless it is renewed below.
        faults.unfreeze();
        if waited < limit && !is_suspicious || running.is_empty() {
            continue;
        }
        let Some(group) = connected_majority(&nodes, &working, &are_connected) else { continue };
        // A server that reaches the majority may lead it, and cannot know that the clients are cut off.
        let mut awake = nodes.iter().map(|it| it.id()).filter(|it| world.is_up(*it) && !world.is_paused(*it));
        if awake.clone().any(|it| !is_reachable(it) && group.iter().any(|peer| are_connected(it, *peer))) {
            since = world.now();
        } else if waited < limit {
            // Few systems replace a leader that is only slow, so such a fault ends as planned.
            if awake.any(|it| faults.fault_of(it).is_some()) {
                continue;
            }
            faults.freeze(INTERVAL);
        } else if warns_of_guess(&phases, &nodes, &group) {
            since = world.now();
        } else {
            let waiting = Vec::from_iter(running.iter().map(|client| client.name.clone()));
            return report(&phases, &group, &waiting, limit, since);
        }
    }
}

/// Records a warning and returns `true` if a server outside the majority was only guessed to be a replica. It may
/// instead be a shard that writes need. A strict test trusts the guess.
fn warns_of_guess(phases: &Phases, nodes: &[Rc<dyn Server>], majority: &[NodeId]) -> bool {
    let strictness = phases.plan.strictness;
    let absent = nodes.iter().find(|it| it.is_group_guessed() && !majority.contains(&it.id()));
    let Some(absent) = absent.filter(|_| !strictness.is_strict) else { return false };
    let what =
        format!("writes stop while one of {} has a fault, and these look like replicas", absent.group());
    phases.evidence.note(strictness.advise(&what, "set `replicas = []`"));
    true
}

fn report(phases: &Phases, majority: &[NodeId], waiting: &[String], limit: Duration, since: Duration) {
    let names = Vec::from_iter(majority.iter().map(|node| phases.world.name(*node))).join(", ");
    let witness = format!(
        "no write was acknowledged for {}, although {names} have been up and connected since {}{}",
        span(limit),
        span(since),
        (phases.last_lines)(waiting)
    );
    phases.evidence.stall_now("a connected majority acknowledges a write", witness, waiting);
}

/// Returns working servers that all reach each other, and are a majority of each group of replicas.
fn connected_majority(
    all: &[Rc<dyn Server>],
    working: &[&Rc<dyn Server>],
    are_connected: &dyn Fn(NodeId, NodeId) -> bool,
) -> Option<Vec<NodeId>> {
    // Collects mutually connected servers greedily, beginning at the index `first`.
    let around = |first: usize| {
        let mut connected = Vec::new();
        for node in working[first..].iter().chain(&working[..first]).map(|it| it.id()) {
            if connected.iter().all(|other| are_connected(node, *other)) {
                connected.push(node);
            }
        }
        connected
    };
    (0..working.len()).map(around).find(|connected| {
        Participants::groups(all).all(|group| {
            is_majority(group.iter().filter(|it| connected.contains(&it.id())).count(), group.len())
        })
    })
}
