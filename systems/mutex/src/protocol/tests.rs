//! Members that exchange messages without a network.

use std::collections::{BTreeMap, VecDeque};

use super::*;
use crate::bugs::Bugs;
use crate::message::{FencingToken, Read, Vote, Write};

const LEASE: Duration = Duration::from_millis(100);

fn config(member: u32, members: u32) -> Config {
    Config { member, members, process: u64::from(member), lease: LEASE, bugs: Bugs::NONE }
}

/// Members whose channels keep the order of messages. The next channel is chosen by a number.
struct Network {
    members: Vec<Box<dyn Exclusion>>,
    channels: BTreeMap<(u32, u32), VecDeque<Message>>,
    sent: usize,
}

impl Network {
    fn new(algorithm: Algorithm, members: u32) -> Network {
        let members = (0..members).map(|member| algorithm.start(config(member, members))).collect();
        let mut network = Network { members, channels: BTreeMap::new(), sent: 0 };
        network.collect();
        network
    }

    fn collect(&mut self) {
        for (from, member) in (0..).zip(&mut self.members) {
            for (to, message) in member.take_messages() {
                self.sent += 1;
                self.channels.entry((from, to)).or_default().push_back(message);
            }
        }
    }

    /// Delivers one message. Returns whether there was one.
    fn deliver(&mut self, choice: u64) -> bool {
        self.channels.retain(|_, messages| !messages.is_empty());
        let count = self.channels.len() as u64;
        let chosen = (count > 0).then(|| self.channels.iter_mut().nth((choice % count) as usize)).flatten();
        let Some((&(from, to), messages)) = chosen else { return false };
        if let Some(message) = messages.pop_front() {
            self.members[to as usize].receive(from, message);
        }
        self.collect();
        true
    }

    fn inside(&self) -> Vec<usize> {
        (0..self.members.len()).filter(|member| self.members[*member].entered().is_some()).collect()
    }
}

/// All members request at once, several times, and messages arrive in many orders.
#[test]
fn one_member_enters_at_a_time_and_all_do() {
    for algorithm in [Algorithm::Lamport, Algorithm::RicartAgrawala, Algorithm::Maekawa] {
        for members in [1, 2, 3, 5, 7] {
            for seed in 1..40_u64 {
                let mut network = Network::new(algorithm, members);
                let mut choice = seed.wrapping_mul(0x9E37_79B9_7F4A_7C15);
                let (mut left, mut last) = (vec![3; members as usize], FencingToken::default());
                network.members.iter_mut().for_each(|member| member.request());
                network.collect();
                loop {
                    choice ^= choice << 13;
                    choice ^= choice >> 7;
                    choice ^= choice << 17;
                    let inside = network.inside();
                    assert!(inside.len() <= 1, "{algorithm:?}: {inside:?} are inside");
                    // A member stays inside while other messages arrive.
                    if let Some(member) = inside.first().filter(|_| choice.is_multiple_of(5)) {
                        let token = network.members[*member].entered().unwrap();
                        assert!(token > last, "{algorithm:?}: {token} after {last}");
                        last = token;
                        network.members[*member].leave(None);
                        left[*member] -= 1;
                        if left[*member] > 0 {
                            network.members[*member].request();
                        }
                        network.collect();
                    } else if !network.deliver(choice >> 8) && inside.is_empty() {
                        break;
                    }
                }
                assert_eq!(left, vec![0; members as usize], "{algorithm:?} stopped");
            }
        }
    }
}

/// The messages of one entry while no other member wants to enter.
#[test]
fn entries_cost_the_messages_of_the_papers() {
    for (algorithm, formula) in [
        (Algorithm::Lamport, (|members| 3 * (members - 1)) as fn(usize) -> usize),
        (Algorithm::RicartAgrawala, |members| 2 * (members - 1)),
        (Algorithm::Maekawa, |members| 3 * (quorum(0, members as u32).len() - 1)),
    ] {
        for members in [2, 3, 7, 10, 13] {
            let mut network = Network::new(algorithm, members as u32);
            network.members[0].request();
            network.collect();
            while network.deliver(0) {}
            assert_eq!(network.inside(), [0]);
            network.members[0].leave(None);
            network.collect();
            while network.deliver(0) {}
            assert_eq!(network.sent, formula(members), "{algorithm:?} with {members} members");
        }
    }
}

#[test]
fn any_two_quorums_have_a_member_in_common() {
    for members in 1..40 {
        let quorums: Vec<_> = (0..members).map(|member| quorum(member, members)).collect();
        for (member, one) in (0..).zip(&quorums) {
            assert!(one.contains(&member));
            assert!(one.len() as f64 <= 2.0 * f64::from(members).sqrt() + 1.0, "{members}: {one:?}");
            assert!(quorums.iter().all(|other| !one.is_disjoint(other)), "{members} members");
        }
    }
    assert_eq!([3, 7, 13, 21, 31].map(|members| quorum(0, members).len()), [2, 3, 4, 5, 6]);
}

/// Sends all messages of these elections, except to the member that is down. Returns how many there were.
fn elect(members: &mut [Box<dyn Election>], down: Option<u32>, now: Duration) -> usize {
    let mut sent = 0;
    loop {
        let mut messages = Vec::new();
        for (from, member) in (0..).zip(members.iter_mut()) {
            let of_member = member.take_messages().into_iter().map(|(to, vote)| (from, to, vote));
            messages.extend(of_member.filter(|_| Some(from) != down));
        }
        if messages.is_empty() {
            return sent;
        }
        sent += messages.len();
        for (from, to, vote) in messages {
            if Some(to) == down {
                members[from as usize].undelivered(to, vote);
            } else {
                members[to as usize].receive(from, vote, now);
            }
        }
    }
}

#[test]
fn the_highest_member_that_runs_is_elected() {
    let rings: fn(u32) -> Box<dyn Election> =
        |member| Box::new(ChangRoberts::new(member, (0..5).collect(), Bugs::NONE));
    let bullies: fn(u32) -> Box<dyn Election> = |member| Box::new(Bully::new(member, 5, Bugs::NONE));
    for new in [rings, bullies] {
        for first in 0..4 {
            let mut members: Vec<_> = (0..5).map(new).collect();
            members[first].start(Duration::ZERO);
            elect(&mut members, None, Duration::ZERO);
            assert!(members.iter().all(|member| member.coordinator() == Some(4)), "{members:?}");

            members[first].start(Duration::ZERO);
            elect(&mut members, Some(4), Duration::ZERO);
            for second in 1..20 {
                let now = Duration::from_secs(second);
                members.iter_mut().for_each(|member| member.advance(now));
                elect(&mut members, Some(4), now);
            }
            assert!(members[..4].iter().all(|member| member.coordinator() == Some(3)), "{members:?}");
        }
    }
}

/// In a slow network each message is taken for lost, and arrives.
#[test]
fn an_election_in_a_slow_ring_has_few_messages() {
    const MEMBERS: u32 = 12;
    let new = |member| ChangRoberts::new(member, (0..MEMBERS).collect(), Bugs::NONE);
    let mut members: Vec<_> = (0..MEMBERS).map(new).collect();
    members[0].start(Duration::ZERO);
    let mut messages: VecDeque<(usize, u32, Vote)> = VecDeque::new();
    for sent in 0.. {
        for (from, member) in members.iter_mut().enumerate() {
            messages.extend(member.take_messages().into_iter().map(|(to, vote)| (from, to, vote)));
        }
        let Some((from, to, vote)) = messages.pop_front() else { break };
        // Each member passes each candidate and each result to the others once.
        assert!(sent < 2 * MEMBERS.pow(3), "there is no end of messages");
        if from != to as usize {
            members[from].undelivered(to, vote);
        }
        members[to as usize].receive(from as u32, vote, Duration::ZERO);
    }
}

#[test]
fn the_resource_remembers_its_fence() {
    let token = |entry| FencingToken { generation: Default::default(), entry };
    let read = |entry| Read { token: token(entry), key: "k".into() };
    let write = |entry, value: &str| Write { token: token(entry), key: "k".into(), value: value.into() };
    let (mut resource, mut log) = (Resource::new(Bugs::NONE), Vec::new());
    log.extend(resource.write(write(1, "a")).1);
    let (found, records) = resource.read(&read(2));
    assert_eq!(found, Ok(Some("a".into())));
    log.extend(records);
    assert_eq!(resource.write(write(1, "b")), (Err(token(2)), vec![]));
    assert!(resource.read(&read(2)).1.is_empty(), "a repeated read changes nothing");

    let mut restarted = Resource::new(Bugs::NONE);
    log.into_iter()
        .for_each(|record| stormglass_base::storage::journal::Logged::replay(&mut restarted, record));
    assert_eq!(restarted.write(write(1, "b")).0, Err(token(2)));
    assert_eq!(restarted.read(&read(2)).0, Ok(Some("a".into())));
}

#[test]
fn a_member_that_restarts_gives_out_other_tokens() {
    for algorithm in &Algorithm::ALL[..3] {
        let [before, after] = [1, 2].map(|process| {
            let mut member = algorithm.start(Config { process, ..config(0, 1) });
            member.request();
            member.entered().unwrap()
        });
        assert_ne!(before, after, "{algorithm:?}");
    }
}
