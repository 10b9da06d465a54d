//! Servers that exchange messages by hand.

use std::time::Duration;

use super::*;
use crate::message::{Accept, Accepted, Ballot, Prepare, Promise, Slot, Snapshot, Value};

const NOW: Duration = Duration::from_secs(10);

fn command(text: &'static str) -> Value {
    Value::Command(text.into())
}

fn servers(count: u64) -> Vec<Paxos> {
    (1..=count).map(|id| Paxos::new(Config::new(id, (1..=count).collect()))).collect()
}

/// Lets server `id` prepare a ballot with these acceptors, and returns what it proposes if it wins.
fn elect(servers: &mut [Paxos], id: usize, acceptors: &[usize], now: Duration) -> Option<Accept> {
    let prepare = servers[id - 1].campaign();
    for from in acceptors {
        let promise = servers[from - 1].acceptor.prepare(now, &prepare);
        let campaign = servers[id - 1].promised(now, *from as u64, prepare.ballot, promise);
        match campaign {
            Campaign::Open => {}
            Campaign::Won(accept) => return Some(accept),
            Campaign::Lost => return None,
        }
    }
    None
}

/// Delivers a message of server `id` to these acceptors, and their answers to it.
fn send(servers: &mut [Paxos], id: usize, accept: &Accept, acceptors: &[usize], now: Duration) {
    for to in acceptors {
        let accepted = servers[to - 1].acceptor.accept(now, accept.clone());
        servers[id - 1].accepted(*to as u64, now, accept, accepted);
    }
}

fn propose(servers: &mut [Paxos], id: usize, text: &'static str, acceptors: &[usize]) -> Slot {
    let (slot, accept) = servers[id - 1].propose(command(text)).unwrap();
    send(servers, id, &accept, acceptors, NOW);
    slot
}

fn decided(server: &Paxos) -> Vec<Value> {
    server.acceptor.decided(1).map(|(_, value)| value.clone()).collect()
}

#[test]
fn a_new_leader_finishes_what_others_began_and_fills_gaps() {
    let mut servers = servers(3);
    let first = elect(&mut servers, 1, &[1, 2], NOW).unwrap();
    assert!(first.proposals.is_empty());
    propose(&mut servers, 1, "decided", &[1, 2]);
    assert_eq!(decided(&servers[0]), [command("decided")]);
    propose(&mut servers, 1, "lost", &[1]);
    propose(&mut servers, 1, "late", &[1, 2]);
    assert_eq!(servers[0].acceptor.slot_out(), 2, "slot 2 is not decided");

    let later = NOW + Duration::from_secs(1);
    let second = elect(&mut servers, 3, &[3, 2], later).unwrap();
    assert_eq!(second.proposals, [(1, command("decided")), (2, Value::Noop), (3, command("late"))]);
    assert!(!servers[2].may_read(later, later, false), "earlier leaders may have decided more");
    send(&mut servers, 3, &second, &[3, 2], later);
    assert_eq!(decided(&servers[2]), [command("decided"), Value::Noop, command("late")]);
    assert!(servers[2].may_read(later, later, false));
    assert_eq!(servers[2].propose(command("next")).unwrap().0, 4);

    // Server 1 still has "lost" in slot 2: it learns nothing there before it has accepted the new value.
    let heartbeat = servers[2].heartbeat().unwrap();
    send(&mut servers, 3, &heartbeat, &[1], later);
    assert_eq!(decided(&servers[0]), [command("decided")]);
    assert!(!servers[0].leads());
    let update = servers[2].update(1).unwrap();
    assert_eq!(update.proposals, [(2, Value::Noop), (3, command("late")), (4, command("next"))]);
    send(&mut servers, 3, &update, &[1], later);
    assert_eq!(decided(&servers[0]), decided(&servers[2]));
    assert_eq!(servers[2].update(1), servers[2].heartbeat(), "nothing is missing");
}

#[test]
fn the_highest_ballot_counts_and_not_the_number_of_reports() {
    let mut servers = servers(5);
    elect(&mut servers, 1, &[1, 2, 3], NOW).unwrap();
    propose(&mut servers, 1, "old", &[1, 2]);
    let later = NOW + Duration::from_secs(1);
    assert!(elect(&mut servers, 5, &[5, 4, 3], later).unwrap().proposals.is_empty());
    let (_, accept) = servers[4].propose(command("new")).unwrap();
    send(&mut servers, 5, &accept, &[5], later);
    for order in [[2, 1, 5], [5, 2, 1]] {
        let third = elect(&mut servers, order[0], &order, later + Duration::from_secs(1)).unwrap();
        assert_eq!(third.proposals, [(1, command("new"))]);
        let update = servers[order[0] - 1].update(3).unwrap();
        assert_eq!(update.proposals, third.proposals, "its own acceptor still has another value");
    }
}

#[test]
fn an_acceptor_keeps_promises_and_leases_across_restarts() {
    let mut servers = servers(3);
    elect(&mut servers, 2, &[2, 1], NOW).unwrap();
    propose(&mut servers, 2, "a", &[2, 1]);
    let lease = Config::new(1, [1].into()).lease;
    let ballot = |round, leader| Ballot { round, leader };
    let prepare = |round, leader| Prepare { ballot: ballot(round, leader), slot_out: 1 };

    let mut restarted = Paxos::new(Config::new(1, (1..=3).collect()));
    servers[0].snapshot().into_iter().for_each(|record| restarted.replay(record));
    assert_eq!(restarted.acceptor.memory(), servers[0].acceptor.memory());
    assert_eq!(restarted.campaign().ballot, ballot(2, 1));
    for (acceptor, since) in [(&mut servers[0].acceptor, NOW), (&mut restarted.acceptor, Duration::ZERO)] {
        let before = since + lease - Duration::from_nanos(1);
        assert_eq!(acceptor.prepare(before, &prepare(9, 3)), Promise::Refused(ballot(1, 2)));
        assert!(matches!(acceptor.prepare(before, &prepare(2, 2)), Promise::Granted { .. }));
        assert!(matches!(acceptor.prepare(since + lease, &prepare(9, 3)), Promise::Granted { .. }));
        assert_eq!(acceptor.prepare(since + lease, &prepare(9, 2)), Promise::Refused(ballot(9, 3)));
        let accept =
            |ballot| Accept { ballot, slot_out: 1, snapshot: None, proposals: vec![(7, Value::Noop)] };
        assert_eq!(acceptor.accept(since, accept(ballot(8, 2))).promised, ballot(9, 3));
        assert_eq!(acceptor.memory().accepted.len(), 1);
        assert_eq!(acceptor.accept(since, accept(ballot(9, 3))).promised, ballot(9, 3));
        assert_eq!(acceptor.memory().accepted.len(), 2);
    }
}

#[test]
fn a_server_that_lags_behind_gets_a_snapshot() {
    let mut servers = servers(3);
    elect(&mut servers, 1, &[1, 2], NOW).unwrap();
    for text in ["a", "b"] {
        propose(&mut servers, 1, text, &[1, 2]);
    }
    servers[0].acceptor.compact(b"ab".to_vec());
    propose(&mut servers, 1, "c", &[1, 2]);
    let snapshot = Snapshot { slot_out: 3, state: "ab".into() };

    // As a follower: the leader finds out from its first answer what it lacks.
    let update = servers[0].update(3).unwrap();
    assert_eq!(update.snapshot, None);
    send(&mut servers, 1, &update, &[3], NOW);
    let update = servers[0].update(3).unwrap();
    assert_eq!(
        (update.snapshot.as_ref(), &update.proposals[..]),
        (Some(&snapshot), &[(3, command("c"))][..])
    );
    let mut follower = Paxos::new(Config::new(3, (1..=3).collect()));
    assert_eq!(follower.acceptor.accept(NOW, update).slot_out, 4);

    // As a leader: the promises have the snapshot.
    let later = NOW + Duration::from_secs(1);
    let accept = elect(&mut servers, 3, &[3, 1], later).unwrap();
    assert_eq!((accept.slot_out, &accept.proposals[..]), (3, &[(3, command("c"))][..]));
    assert_eq!(servers[2].acceptor.memory().snapshot, snapshot);
}

#[test]
fn a_leader_reads_while_no_other_can_be_elected() {
    let mut servers = servers(3);
    let heartbeat = elect(&mut servers, 1, &[1, 2], NOW).unwrap();
    assert!(!servers[0].may_read(NOW, NOW, true), "a promise is no lease");
    send(&mut servers, 1, &heartbeat, &[1], NOW);
    assert!(!servers[0].may_read(NOW, NOW, true), "no majority has answered");
    send(&mut servers, 1, &heartbeat, &[2], NOW);
    // Clocks may drift apart by a thousandth.
    let end = NOW + Duration::from_micros(499_500);
    let just_before = end - Duration::from_nanos(1);
    assert!(servers[0].may_read(just_before, just_before, true));
    assert!(!servers[0].may_read(end, end, true));
    assert!(
        !servers[0].may_read(just_before, just_before, false),
        "another could lead if there were no leases"
    );
    assert!(servers[0].may_read(just_before, NOW, false));

    let lease_end = NOW + Duration::from_millis(500);
    servers[0].resign_if_alone(lease_end - Duration::from_nanos(1));
    assert!(servers[0].leads() && !servers[0].may_campaign(lease_end));
    servers[0].resign_if_alone(lease_end);
    assert!(!servers[0].leads() && servers[0].may_campaign(lease_end));
    assert!(!servers[1].may_campaign(just_before) && servers[1].may_campaign(lease_end));
}

#[test]
fn a_refused_leader_tries_a_higher_round_than_the_other() {
    let other = Ballot { round: 9, leader: 3 };
    let mut server = Paxos::new(Config::new(1, (1..=3).collect()));
    let prepare = server.campaign();
    server.acceptor.prepare(NOW, &prepare);
    assert_eq!(server.promised(NOW, 3, prepare.ballot, Promise::Refused(other)), Campaign::Lost);
    assert_eq!(server.campaign().ballot.round, 10);

    let mut servers = servers(3);
    let accept = elect(&mut servers, 1, &[1, 2], NOW).unwrap();
    servers[0].accepted(3, NOW, &accept, Accepted { promised: other, slot_out: 1 });
    assert!(!servers[0].leads());
    assert_eq!(servers[0].campaign().ballot.round, 10);
}

#[test]
fn late_answers_do_not_count() {
    let mut servers = servers(3);
    let first = servers[0].campaign();
    let [_, late] = [0, 1].map(|at| servers[at].acceptor.prepare(NOW, &first));
    assert!(elect(&mut servers, 1, &[1], NOW).is_none());
    assert_eq!(servers[0].promised(NOW, 2, first.ballot, late), Campaign::Lost);
    assert!(!servers[0].leads());

    elect(&mut servers, 1, &[1, 2], NOW).unwrap();
    let (_, before) = servers[0].propose(command("a")).unwrap();
    send(&mut servers, 1, &before, &[1], NOW);
    let again = elect(&mut servers, 1, &[1, 2], NOW).unwrap();
    assert_eq!(again.proposals, [(1, command("a"))]);
    send(&mut servers, 1, &again, &[1], NOW);
    servers[0].accepted(2, NOW, &before, Accepted { promised: before.ballot, slot_out: 1 });
    assert!(decided(&servers[0]).is_empty(), "server 2 has accepted it in an earlier ballot");
    send(&mut servers, 1, &again, &[2], NOW);
    assert_eq!(decided(&servers[0]), [command("a")]);
}

#[test]
fn a_restarted_leader_learns_what_its_followers_know() {
    let mut servers = servers(3);
    elect(&mut servers, 1, &[1, 2], NOW).unwrap();
    propose(&mut servers, 1, "a", &[1, 2]);
    let heartbeat = servers[0].heartbeat().unwrap();
    send(&mut servers, 1, &heartbeat, &[2], NOW);
    assert_eq!(decided(&servers[1]), [command("a")]);
    let mut restarted = Paxos::new(Config::new(1, (1..=3).collect()));
    servers[0].snapshot().into_iter().for_each(|record| restarted.replay(record));
    servers[0] = restarted;

    let lost = elect(&mut servers, 1, &[1, 2], NOW).unwrap();
    send(&mut servers, 1, &lost, &[1], NOW);
    let heartbeat = servers[0].heartbeat().unwrap();
    send(&mut servers, 1, &heartbeat, &[2], NOW);
    let update = servers[0].update(2).unwrap();
    assert_eq!(update.proposals, [(1, command("a"))]);
    send(&mut servers, 1, &update, &[2], NOW);
    assert_eq!(decided(&servers[0]), [command("a")]);
}

#[test]
fn two_majorities_have_a_server_in_common() {
    let majority = |count| Config::new(1, (1..=count).collect()).majority();
    assert_eq!([1, 2, 3, 4, 5].map(majority), [1, 2, 2, 3, 3]);
}
