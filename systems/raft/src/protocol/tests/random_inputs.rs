//! `Raft::step` never panics, whatever arrives: unknown servers, extreme numbers, any order, any planted bug.

use std::time::Duration;

use bytes::Bytes;
use proptest::collection::{btree_set, vec};
use proptest::prelude::*;

use super::{Random, cluster, config, voters};
use crate::bugs::{Bug, Bugs};
use crate::message::{
    AppendEntries, Appended, Configuration, Entry, InstallSnapshot, Installed, Outcome, Payload, PreVote,
    Reply, Request, RequestVote, SnapshotMeta, TimeoutNow, Vote,
};
use crate::protocol::{Change, Input, Raft, ReadProof, Recovered};

/// Returns mostly small numbers, which are likely to match each other, and the ends of the range.
fn number() -> impl Strategy<Value = u64> {
    prop_oneof![12 => 0..8_u64, 1 => Just(u64::MAX), 1 => Just(u64::MAX - 1), 1 => any::<u64>()]
}

fn server() -> impl Strategy<Value = u64> {
    prop_oneof![8 => 1..5_u64, 1 => number()]
}

fn members() -> impl Strategy<Value = Configuration> {
    let set = || btree_set(server(), 0..4);
    (set(), set(), set()).prop_map(|(voters, outgoing, learners)| Configuration {
        voters,
        outgoing,
        learners,
    })
}

fn payload() -> impl Strategy<Value = Payload> {
    prop_oneof![
        Just(Payload::Noop),
        Just(Payload::Command(Bytes::from_static(b"x"))),
        members().prop_map(Payload::Config)
    ]
}

/// Returns entries whose indexes are mostly consecutive.
fn entries(first: u64) -> impl Strategy<Value = Vec<Entry>> {
    vec((number(), payload(), 0..20), 0..4).prop_map(move |all| {
        let place = |(offset, (term, payload, odd)): (u64, (u64, Payload, i32))| {
            let index = if odd == 0 { term } else { first.saturating_add(offset) };
            Entry { index, term: term.min(3 + offset), payload }
        };
        (1..).zip(all).map(place).collect()
    })
}

fn meta() -> impl Strategy<Value = SnapshotMeta> {
    (number(), number(), members()).prop_map(|(last_index, last_term, config)| SnapshotMeta {
        last_index,
        last_term,
        config,
    })
}

fn append() -> impl Strategy<Value = Request> {
    (number(), number(), number(), number(), number())
        .prop_flat_map(|(term, prev_index, prev_term, commit, round)| {
            entries(prev_index).prop_map(move |entries| AppendEntries {
                term,
                prev_index,
                prev_term,
                entries,
                commit,
                round,
            })
        })
        .prop_map(Request::AppendEntries)
}

fn install() -> impl Strategy<Value = Request> {
    let numbers = (number(), number(), number(), number());
    (numbers, meta(), vec(any::<u8>(), 0..5)).prop_map(|((term, total, offset, round), meta, chunk)| {
        let chunk = Bytes::from(chunk);
        Request::InstallSnapshot(InstallSnapshot { term, meta, total, offset, chunk, round })
    })
}

fn request() -> impl Strategy<Value = Request> {
    let ask = || (number(), number(), number());
    prop_oneof![
        ask().prop_map(|(term, last_index, last_term)| Request::PreVote(PreVote {
            term,
            last_index,
            last_term
        })),
        (ask(), any::<bool>()).prop_map(|((term, last_index, last_term), transfer)| {
            Request::RequestVote(RequestVote { term, last_index, last_term, transfer })
        }),
        append().boxed(),
        install().boxed(),
        number().prop_map(|term| Request::TimeoutNow(TimeoutNow { term })),
    ]
}

fn reply() -> impl Strategy<Value = Reply> {
    let vote = || (number(), any::<bool>()).prop_map(|(term, granted)| Vote { term, granted });
    let outcome = prop_oneof![
        3 => number().prop_map(Outcome::Matched),
        1 => (proptest::option::of(number()), number(), number())
            .prop_map(|(term, first, refused)| Outcome::Conflict { term, first, refused }),
        1 => Just(Outcome::Stale),
    ];
    prop_oneof![
        vote().prop_map(Reply::PreVote),
        vote().prop_map(Reply::Vote),
        (number(), outcome, number()).prop_map(|(term, outcome, round)| Reply::Appended(Appended {
            term,
            outcome,
            round
        })),
        (number(), number(), proptest::option::of(number()), number()).prop_map(
            |(term, last_index, next, round)| Reply::Installed(Installed { term, last_index, next, round })
        ),
    ]
}

fn local() -> impl Strategy<Value = Input> {
    let change = prop_oneof![
        server().prop_map(Change::AddLearner),
        server().prop_map(Change::Promote),
        server().prop_map(Change::Remove),
        btree_set(server(), 0..4).prop_map(Change::Replace),
    ];
    let proof = prop_oneof![Just(ReadProof::Quorum), Just(ReadProof::Lease)];
    prop_oneof![
        Just(Input::Propose { ticket: 1, command: Bytes::from_static(b"c") }),
        proof.prop_map(|proof| Input::Read { ticket: 2, proof }),
        change.prop_map(|change| Input::Change { ticket: 3, change }),
        proptest::option::of(server()).prop_map(|to| Input::Transfer { ticket: 4, to }),
        (number(), number()).prop_map(|(term, index)| Input::Persisted { term, index }),
        (meta(), number()).prop_map(|(meta, length)| Input::Snapshotted { meta, length }),
        number().prop_map(Input::Applied),
        server().prop_map(Input::Silence),
        Just(Input::Tick),
    ]
}

/// An event at a server: any input, or one that lets it make progress.
#[derive(Debug, Clone)]
enum Event {
    /// Any input, after some milliseconds.
    Any(u16, Input),
    /// This server grants its vote.
    Granted(u64),
    /// The log of this server matches the leader's.
    Matched(u64),
    /// Everything is on disk.
    Synced,
    /// The server makes a snapshot.
    Snapshot,
}

fn event() -> impl Strategy<Value = Event> {
    let input = prop_oneof![
        3 => (server(), request().boxed()).prop_map(|(from, request)| Input::Request(from, request)),
        3 => (server(), reply().boxed()).prop_map(|(from, reply)| Input::Reply(from, reply)),
        4 => local().boxed(),
    ];
    prop_oneof![
        6 => (any::<u16>(), input.boxed()).prop_map(|(millis, input)| Event::Any(millis % 400, input)),
        2 => server().prop_map(Event::Granted),
        2 => server().prop_map(Event::Matched),
        2 => Just(Event::Synced),
        1 => Just(Event::Snapshot),
    ]
}

struct Server {
    raft: Raft,
    now: Duration,
}

impl Server {
    /// Creates server 1 of `n` voters, in term 1 with two entries.
    fn new(n: u64, bugs: Bugs) -> Server {
        let disk = cluster::disk(voters(1..=n), 1, &[1, 1]);
        let recovered = Recovered {
            admitted_at: (0, 0),
            hard: disk.hard_state,
            snapshot: disk.snapshot,
            snapshot_length: 0,
            entries: disk.log,
        };
        let mut random = Random(1);
        let random = Box::new(move |n| random.below(n));
        Server { raft: Raft::new(config(1, bugs), recovered, Duration::ZERO, random), now: Duration::ZERO }
    }

    fn step(&mut self, input: Input) {
        self.raft.step(self.now, input);
    }

    fn handle(&mut self, event: Event) {
        let (term, index) = (self.raft.term(), self.raft.last_index());
        match event {
            Event::Any(millis, input) => {
                self.now += Duration::from_millis(u64::from(millis));
                let is_tick = input == Input::Tick;
                self.step(input);
                let is_due_again = is_tick && self.raft.deadline() <= self.now;
                assert!(!is_due_again, "a tick must move the deadline: {:?}", self.raft);
            }
            Event::Granted(from) => {
                let next_term = Vote { term: term.saturating_add(1), granted: true };
                self.step(Input::Reply(from, Reply::PreVote(next_term)));
                self.step(Input::Reply(from, Reply::Vote(Vote { term, granted: true })));
            }
            Event::Matched(from) => {
                let round = self.raft.leader_state.as_ref().map_or(0, |state| state.round);
                let outcome = Outcome::Matched(index);
                self.step(Input::Reply(from, Reply::Appended(Appended { term, outcome, round })));
            }
            Event::Synced => self.step(Input::Persisted { term, index }),
            Event::Snapshot => {
                if let Some(meta) = self.raft.snapshot_meta(self.raft.handed_out()) {
                    self.step(Input::Snapshotted { meta, length: 9 });
                }
            }
        }
        _ = (self.raft.deadline(), self.raft.status());
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1500, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn step_never_panics(
        events in vec(event().boxed(), 1..60),
        bug in 0..2 * Bug::ALL.len(),
        n in 1..4_u64,
    ) {
        let bugs = Bug::ALL.get(bug).map_or(Bugs::NONE, |&bug| Bugs::only(bug));
        let mut server = Server::new(n, bugs);
        for event in events {
            server.handle(event);
        }
    }
}

/// After the last term there is no further one to campaign in. The timer must be set again all the same.
#[test]
fn candidate_of_the_last_term_waits_for_its_next_timeout() {
    let mut server = Server::new(2, Bugs::only(Bug::NoPreVote));
    let appended = Appended { term: u64::MAX - 1, outcome: Outcome::Matched(0), round: 0 };
    server.handle(Event::Any(145, Input::Reply(1, Reply::Appended(appended))));
    for _ in 0..3 {
        server.handle(Event::Any(300, Input::Tick));
    }
    assert_eq!(server.raft.term(), u64::MAX);
}
