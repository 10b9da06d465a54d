//! The clients of one member, without a network: it is known at each moment who is in the critical section.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::planted_bugs;
use stormglass_mutex::bugs::Bug;
use stormglass_mutex::message::{FencingToken, Leave, WriteId};
use stormglass_mutex::protocol::{Algorithm, Config, Member};

use super::cluster::LEASE;

/// The time after which a client that no longer asks has given up.
const ABSENT: Duration = Duration::from_secs(2);

pub(super) fn story() -> Story {
    Story::new(
        "mutex/queue",
        "The clients of a member enter in the order of their requests, each until it leaves or its lease ends",
        run,
    )
}

/// Who waits, each with the time until which it counts as present, and who is inside until when.
#[derive(Debug, Default)]
struct Expected {
    waiting: Vec<(u64, Duration)>,
    inside: Option<(u64, Duration)>,
}

impl Expected {
    fn advance(&mut self, now: Duration) {
        self.inside = self.inside.filter(|(_, until)| now < *until);
        self.waiting.retain(|(_, present)| now < *present);
        if self.inside.is_none() && !self.waiting.is_empty() {
            self.inside = Some((self.waiting.remove(0).0, now + LEASE));
        }
    }

    fn ask(&mut self, client: u64, now: Duration) {
        if self.inside.is_some_and(|(inside, _)| inside == client) {
            return;
        }
        match self.waiting.iter_mut().find(|(waiting, _)| *waiting == client) {
            Some((_, present)) => *present = now + ABSENT,
            None => self.waiting.push((client, now + ABSENT)),
        }
    }

    fn leave(&mut self, client: u64) {
        self.waiting.retain(|(waiting, _)| *waiting != client);
        self.inside = self.inside.filter(|(inside, _)| *inside != client);
    }
}

async fn run(stage: Stage) {
    let (stream, bugs) = (stage.world().stream("clients"), planted_bugs::<Bug>(&stage));
    let clients = 2 + stream.below(14);
    for algorithm in &Algorithm::ALL[..3] {
        let config = Config { member: 0, members: 1, process: 1, lease: LEASE, bugs };
        let (mut member, mut expected) = (Member::new(*algorithm, config), Expected::default());
        let (mut now, mut last) = (Duration::ZERO, None::<(u64, FencingToken)>);
        for _ in 0..300 {
            now += Duration::from_millis([0, 1, 20, 100, 100, 700][stream.below(6) as usize]);
            member.advance(now);
            expected.advance(now);
            let client = stream.below(clients);
            let id = |client| WriteId { session: client, number: 1 };
            if stream.below(4) > 0 {
                member.acquire(id(client));
                expected.ask(client, now);
            } else {
                member.leave(Leave { id: id(client), refused: None });
                expected.leave(client);
            }
            expected.advance(now);
            let inside = (0..clients).find_map(|client| Some((client, member.token_of(id(client))?)));
            let is_right = inside.map(|(client, _)| client) == expected.inside.map(|(client, _)| client);
            stage.claim(is_right, "clients enter in turn", || {
                format!("{algorithm:?}: {inside:?} is inside at {now:?}; expected: {expected:?}")
            });
            let due = expected.inside.map(|(_, until)| until);
            stage.claim(member.deadline() == due, "a turn ends with its lease", || {
                format!("{algorithm:?}: something is due at {:?}; expected: {due:?}", member.deadline())
            });
            let is_new = inside.is_some() && inside != last;
            stage.claim(
                !is_new || inside.map(|(_, token)| token) > last.map(|(_, token)| token),
                "tokens grow",
                || format!("{algorithm:?}: {inside:?} after {last:?}"),
            );
            last = inside.or(last);
        }
    }
}
