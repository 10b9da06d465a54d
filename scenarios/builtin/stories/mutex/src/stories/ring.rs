//! Rings of members without a network: each message takes the same time, so it is known when an election ends and when the token
//! comes.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::planted_bugs;
use stormglass_mutex::bugs::{Bug, Bugs};
use stormglass_mutex::message::{Leave, Message, WriteId};
use stormglass_mutex::protocol::{Config, Member};

use super::RINGS;
use super::cluster::{COPIES, LEASE};

/// The time for which a member keeps a token that it does not need.
const REST: Duration = Duration::from_millis(50);
/// The time after which a message to a member that is off is given up.
const PATIENCE: Duration = Duration::from_millis(300);
/// The time after which a waiting client asks again.
const REPEAT: Duration = Duration::from_millis(500);

pub(super) fn story() -> Story {
    Story::new(
        "mutex/ring",
        "The highest member of a ring is elected, one token passes all members, and a lost one is replaced, each in a known time",
        run,
    )
}

async fn run(stage: Stage) {
    let stream = stage.world().stream("ring");
    let mut ring = Ring::new(&stage, planted_bugs::<Bug>(&stage));
    let count = ring.members.len();
    // A token is made when none was seen for as long as it may take to pass the ring.
    let round = count as u32 * (LEASE + REST) + Duration::from_millis(1500);
    ring.elect();
    let start = ring.now;
    ring.enter_all(round + ring.pass());
    stage.claim(ring.now - start > round - ring.pass(), "the first token is made late enough", || {
        format!("all members entered after {:?}", ring.now - start)
    });
    for _ in 0..3 {
        ring.advance(COPIES + ring.pass());
        ring.rest();
        ring.enter_all(ring.pass());
        ring.advance(Duration::from_millis(stream.below(500)));
        let (failed, highest) = (stream.below(count as u64) as usize, count - 1);
        if stream.below(3) == 0 {
            // Both sides have a token for a while.
            ring.cut_off = Some(failed);
            ring.enter_all(5 * round + ring.pass());
            ring.cut_off = None;
            ring.advance(5 * round);
            ring.elect();
            continue;
        }
        let (holds, others) = (ring.holder == Some(failed), stream.below(2) == 0 && failed != highest);
        ring.members[failed].state = None;
        if others && count > 2 {
            ring.members[highest].state = None;
        }
        // The token is replaced by the member that cannot pass it on; if it is lost, by the coordinator; without one, after an
        // election.
        let limit = match (holds || others, failed == highest || others) {
            (false, false) => 2 * PATIENCE,
            (_, false) => round + 2 * PATIENCE,
            (_, true) => 4 * round,
        };
        ring.enter_all(limit + ring.pass());
        ring.elect_among_the_rest(5 * round);
        for member in [failed, highest] {
            ring.start(member);
        }
        ring.elect();
    }
}

struct Ring<'a> {
    stage: &'a Stage,
    algorithm: super::Algorithm,
    bugs: Bugs,
    members: Vec<Process>,
    now: Duration,
    latency: Duration,
    /// What happens at which time, with a number for its order.
    events: BTreeMap<(Duration, u64), Event>,
    sent: u64,
    /// The member that has the token.
    holder: Option<usize>,
    /// The member that the others cannot reach, nor it them.
    cut_off: Option<usize>,
    tokens: u64,
    votes: u64,
}

struct Process {
    /// `None` while it is off.
    state: Option<Member>,
    started: Duration,
}

enum Event {
    Delivered(usize, usize, Message),
    Undelivered(usize, usize, Message),
}

impl Ring<'_> {
    fn new(stage: &Stage, bugs: Bugs) -> Ring<'_> {
        let stream = stage.world().stream("ring");
        let algorithm = RINGS[stream.below(2) as usize];
        let count = 2 + stream.below(5) as usize;
        let members = (0..count).map(|_| Process { state: None, started: Duration::ZERO }).collect();
        let (latency, events) = (Duration::from_millis(1 + stream.below(10)), BTreeMap::new());
        let (now, sent, holder, cut_off, tokens, votes) = Default::default();
        let mut ring = Ring {
            stage,
            algorithm,
            bugs,
            members,
            now,
            latency,
            events,
            sent,
            holder,
            cut_off,
            tokens,
            votes,
        };
        (0..count).for_each(|member| ring.start(member));
        ring
    }

    /// Returns the time in which the token passes all members, each of which lets a client enter for a moment.
    fn pass(&self) -> Duration {
        (self.members.len() as u32 + 1) * (REST + self.latency)
    }

    /// Starts a member, unless it runs.
    fn start(&mut self, index: usize) {
        if self.members[index].state.is_none() {
            let (member, members, process) = (index as u32, self.members.len() as u32, self.sent);
            let config = Config { member, members, process, lease: LEASE, bugs: self.bugs };
            self.members[index] =
                Process { state: Some(Member::new(self.algorithm, config)), started: self.now };
            self.change(index, |_| ());
        }
    }

    /// Changes the state of a member that runs, and sends its messages.
    fn change(&mut self, index: usize, act: impl FnOnce(&mut Member)) {
        let Process { state: Some(state), started } = &mut self.members[index] else { return };
        state.advance(self.now - *started);
        act(state);
        for (to, message) in state.take_messages() {
            self.sent += 1;
            if matches!(message, Message::Token { .. }) {
                self.holder = None;
            }
            let event = Event::Delivered(index, to as usize, message);
            self.events.insert((self.now + self.latency, self.sent), event);
        }
    }

    /// Lets this time pass.
    fn advance(&mut self, time: Duration) {
        let end = self.now + time;
        loop {
            let due = |process: &Process| Some(process.started + process.state.as_ref()?.deadline()?);
            let timers =
                self.members.iter().enumerate().filter_map(|(index, member)| Some((due(member)?, index)));
            let timer = timers.min();
            let event = self.events.first_key_value().map(|((at, _), _)| *at);
            let next = timer.map(|(at, _)| at).into_iter().chain(event).min().filter(|at| *at <= end);
            let Some(next) = next else { break };
            self.now = self.now.max(next);
            match timer {
                Some((at, member)) if at == next => self.change(member, |_| ()),
                _ => self.deliver(),
            }
        }
        self.now = end;
    }

    fn is_cut(&self, from: usize, to: usize) -> bool {
        from != to && self.cut_off.is_some_and(|cut_off| [from, to].contains(&cut_off))
    }

    fn deliver(&mut self) {
        let Some((_, event)) = self.events.pop_first() else { return };
        match event {
            Event::Delivered(from, to, message)
                if self.members[to].state.is_none() || self.is_cut(from, to) =>
            {
                self.sent += 1;
                let at = self.now + PATIENCE - self.latency;
                self.events.insert((at, self.sent), Event::Undelivered(from, to, message));
            }
            Event::Delivered(from, to, message) => {
                if let Message::Token { .. } = message {
                    (self.holder, self.tokens) = (Some(to), self.tokens + 1);
                } else {
                    self.votes += 1;
                }
                self.change(to, |state| state.receive(from as u32, message));
            }
            Event::Undelivered(from, to, message) => {
                self.change(from, |state| state.undelivered(to as u32, message));
            }
        }
    }

    /// Claims that all members, which run, soon know the highest one.
    fn elect(&mut self) {
        // Chang and Roberts: a candidate passes the ring, and then the result does.
        self.advance((2 * self.members.len() as u32 + 2) * self.latency);
        let highest = Some(self.members.len() as u32 - 1);
        let known: Vec<_> =
            self.members.iter().map(|member| member.state.as_ref().and_then(Member::coordinator)).collect();
        self.stage.claim(
            known.iter().all(|known| *known == highest),
            "the highest member is elected in time",
            || format!("{:?}: the coordinators by member are {known:?}", self.algorithm),
        );
    }

    /// Restarts the lowest member that runs, which begins an election. Claims that no other one than the highest that runs takes
    /// itself for the coordinator, and that all know it after this time.
    fn elect_among_the_rest(&mut self, time: Duration) {
        let running: Vec<usize> =
            (0..self.members.len()).filter(|it| self.members[*it].state.is_some()).collect();
        let (lowest, highest, end) = (running[0], running[running.len() - 1], self.now + time);
        self.members[lowest].state = None;
        self.start(lowest);
        while self.now < end {
            self.advance(Duration::from_millis(20));
            let known = |member: &usize| Some(self.members[*member].state.as_ref()?.coordinator()? as usize);
            let is_right = |member: &usize| {
                known(member) == Some(highest) || (self.now < end && known(member) != Some(*member))
            };
            self.stage.claim(running.iter().all(is_right), "the highest member that runs is elected", || {
                let known: Vec<_> = running.iter().map(known).collect();
                format!("{:?}: the coordinators of {running:?} are {known:?}", self.algorithm)
            });
        }
    }

    /// Claims that one token passes the members, and nothing else happens.
    fn rest(&mut self) {
        (self.tokens, self.votes) = (0, 0);
        let passes = 20;
        self.advance(passes * (REST + self.latency));
        let is_right = self.tokens.abs_diff(u64::from(passes)) <= 1 && self.votes == 0;
        self.stage.claim(is_right, "one token passes the ring", || {
            let (tokens, votes) = (self.tokens, self.votes);
            format!(
                "{:?}: {tokens} token messages instead of {passes}, and {votes} election messages",
                self.algorithm
            )
        });
    }

    /// Lets a client of each member that runs enter and leave at once, and claims that this takes at most so long.
    fn enter_all(&mut self, limit: Duration) {
        let (start, number) = (self.now, self.sent);
        let id = |member: usize| WriteId { session: member as u64, number };
        let mut waiting: Vec<usize> =
            (0..self.members.len()).filter(|member| self.members[*member].state.is_some()).collect();
        let mut asked = None;
        while !waiting.is_empty() {
            let is_late = self.now - start > limit;
            self.stage.claim(!is_late, "all members enter in time", || {
                format!("{:?}: the members {waiting:?} have waited for {limit:?}", self.algorithm)
            });
            if is_late {
                return;
            }
            if asked.is_none_or(|asked| self.now >= asked + REPEAT) {
                asked = Some(self.now);
                waiting.iter().for_each(|member| self.change(*member, |state| state.acquire(id(*member))));
            }
            waiting.retain(|member| {
                let state = self.members[*member].state.as_ref();
                let has_entered = state.is_some_and(|state| state.token_of(id(*member)).is_some());
                if has_entered {
                    self.change(*member, |state| state.leave(Leave { id: id(*member), refused: None }));
                }
                !has_entered
            });
            self.advance(Duration::from_millis(5));
        }
    }
}
