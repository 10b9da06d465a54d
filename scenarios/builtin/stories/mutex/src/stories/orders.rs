//! The algorithms whose members never fail, without a network: messages arrive in thousands of orders, and all members want to enter
//! again and again.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::planted_bugs;
use stormglass_mutex::bugs::{Bug, Bugs};
use stormglass_mutex::message::{FencingToken, Message, Timestamp};
use stormglass_mutex::protocol::{Algorithm, Config, Exclusion, quorum};
use stormglass_sim::chance::Stream;

/// How often each member enters.
const ENTRIES: u32 = 6;

pub(super) fn story() -> Story {
    Story::new(
        "mutex/orders",
        "In any message order, mutual exclusion holds, no member starves, and message counts match the papers",
        run,
    )
}

async fn run(stage: Stage) {
    let (stream, bugs) = (stage.world().stream("orders"), planted_bugs::<Bug>(&stage));
    for algorithm in &Algorithm::ALL[..3] {
        let count = [2, 3, 3, 4, 5, 7, 7, 13][stream.below(8) as usize];
        let mut group = Group::new(&stage, *algorithm, count, bugs);
        while group.step(stream) {}
        group.check_end();
    }
}

struct Group<'a> {
    stage: &'a Stage,
    algorithm: Algorithm,
    members: Vec<Member>,
    /// The messages on their way from one member to another. Channels keep the order.
    channels: BTreeMap<(usize, usize), VecDeque<Message>>,
    /// The token of the last entry.
    last: Option<FencingToken>,
    sent: u64,
}

struct Member {
    state: Box<dyn Exclusion>,
    phase: Phase,
    /// How often it has yet to enter.
    left: u32,
    /// Its last request.
    last: Option<Timestamp>,
    /// The token because of which the resource has refused it.
    refused: Option<FencingToken>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Idle,
    Waiting,
    Inside,
}

/// What can happen next.
enum Action {
    Deliver(usize, usize),
    Request(usize),
    Leave(usize),
}

impl Group<'_> {
    fn new(stage: &Stage, algorithm: Algorithm, count: u32, bugs: Bugs) -> Group<'_> {
        let members = (0..count).map(|member| {
            let (process, lease) = (u64::from(member), Duration::ZERO);
            let state = algorithm.start(Config { member, members: count, process, lease, bugs });
            Member { state, phase: Phase::Idle, left: ENTRIES, last: None, refused: None }
        });
        let (members, channels) = (members.collect(), BTreeMap::new());
        Group { stage, algorithm, members, channels, last: None, sent: 0 }
    }

    /// Lets something happen. Returns whether anything could.
    fn step(&mut self, stream: Stream) -> bool {
        self.channels.retain(|_, messages| !messages.is_empty());
        let mut actions: Vec<Action> =
            self.channels.keys().map(|(from, to)| Action::Deliver(*from, *to)).collect();
        actions.extend(self.members.iter().enumerate().filter_map(|(index, member)| match member.phase {
            Phase::Idle if member.left > 0 => Some(Action::Request(index)),
            Phase::Inside => Some(Action::Leave(index)),
            _ => None,
        }));
        if actions.is_empty() {
            return false;
        }
        let acts = match actions.swap_remove(stream.below(actions.len() as u64) as usize) {
            Action::Deliver(from, to) => {
                let message = self.channels.get_mut(&(from, to)).and_then(VecDeque::pop_front);
                message.into_iter().for_each(|message| self.members[to].state.receive(from as u32, message));
                to
            }
            Action::Request(member) => {
                self.members[member].phase = Phase::Waiting;
                self.members[member].state.request();
                member
            }
            Action::Leave(member) => {
                self.leave(member, stream.below(10) == 0);
                member
            }
        };
        let before = self.members[acts].last;
        for (to, message) in self.members[acts].state.take_messages() {
            self.sent += 1;
            if let Message::Request(request) = message {
                self.stage.claim(before < Some(request), "each request of a member is a new one", || {
                    format!("{:?}: {request:?} after {before:?}", self.algorithm)
                });
                self.members[acts].last = Some(request);
            }
            self.channels.entry((acts, to as usize)).or_default().push_back(message);
        }
        self.enter();
        true
    }

    /// Lets a member leave. If the resource refuses it, that is because of a token which all members have forgotten.
    fn leave(&mut self, member: usize, is_refused: bool) {
        let refused = self.last.filter(|_| is_refused).map(|mut token| {
            token.generation.round += 3;
            token
        });
        let member = &mut self.members[member];
        member.phase = Phase::Idle;
        member.left -= 1;
        member.refused = refused.or(member.refused);
        member.state.leave(refused);
    }

    /// Notes who is inside, and checks that it is one member with a new token.
    fn enter(&mut self) {
        let tokens: Vec<_> = self.members.iter().map(|member| member.state.entered()).collect();
        let count = tokens.iter().flatten().count();
        self.stage.claim(count <= 1, "one member is inside at a time", || {
            format!("{:?}: the tokens of the members inside are {tokens:?}", self.algorithm)
        });
        for (member, token) in self.members.iter_mut().zip(tokens) {
            let Some(token) = token.filter(|_| member.phase == Phase::Waiting) else { continue };
            member.phase = Phase::Inside;
            let before = self.last.max(member.refused);
            self.stage.claim(before < Some(token), "each entry has a higher token", || {
                format!("{:?}: an entry has token {token} after {before:?}", self.algorithm)
            });
            self.last = Some(token);
        }
    }

    /// Checks that all members have entered, and the number of messages.
    fn check_end(&self) {
        let waiting = self.members.iter().filter(|member| member.left > 0).count();
        self.stage.claim(waiting == 0, "all members enter", || {
            format!("{:?}: {waiting} members wait, but no message is in flight", self.algorithm)
        });
        let count = self.members.len() as u64;
        // The least numbers are known for some groups.
        let arbiters = match count {
            3 => 1,
            7 => 2,
            13 => 3,
            _ => quorum(0, count as u32).len() as u64 - 1,
        };
        let (least, most) = match self.algorithm {
            Algorithm::Lamport => (3 * (count - 1), 3 * (count - 1)),
            Algorithm::RicartAgrawala => (2 * (count - 1), 2 * (count - 1)),
            _ => (3 * arbiters, 5 * arbiters),
        };
        let entries = count * u64::from(ENTRIES);
        let is_right = (least * entries..=most * entries).contains(&self.sent);
        self.stage.claim(is_right, "an entry costs the messages that the paper says", || {
            let (algorithm, sent) = (self.algorithm, self.sent);
            format!("{algorithm:?}: {entries} entries of {count} members cost {sent} messages, not {least} to {most} each")
        });
    }
}
