//! A server with a past: many leaders and configurations, high indexes and terms, and weeks without a restart.

use std::collections::BTreeSet;
use std::time::Duration;

use stormglass_harness::Stage;
use stormglass_raft::message::{
    AppendEntries, Configuration, Entry, Outcome, Payload, Request, RequestVote, ServerId, Term, TimeoutNow,
};
use stormglass_raft::protocol::ReadProof;
use stormglass_raft::server::{Config, Status};
use stormglass_sim::time::{ClockFault, sleep};

use super::follower::{chunk, state_after};
use super::peers::{Answers, SERVER, Sent, describe};
use super::script::{ELECTION, HOP, LATENCY, MOMENT, Script, Tape, append, members, play};

/// Voters whose IDs differ only in their high bits, as random ones may.
const VOTERS: [ServerId; 3] = [SERVER, SERVER + (1 << 32), SERVER + (1 << 63)];

pub(super) async fn story(stage: Stage) {
    let addresses = |config: &mut Config<Tape>| {
        config.peers.extend(VOTERS.map(|id| (id, "veteran-peers:7000".to_owned())));
    };
    play(&stage, "leaders", 3, |_| {}, leaders).await;
    play(&stage, "veteran", 3, addresses, veteran).await;
}

/// Returns a number that is small, or just below the end of a narrow integer.
fn start(script: &Script) -> u64 {
    [3, 1 << 16, 1 << 31, 1 << 32][script.draw.below(4) as usize] - 1 - script.draw.below(2)
}

/// Returns the configurations among these entries.
fn configurations(entries: &[Entry]) -> impl DoubleEndedIterator<Item = (u64, &Configuration)> {
    entries.iter().filter_map(|entry| match &entry.payload {
        Payload::Config(config) => Some((entry.index, config)),
        Payload::Noop | Payload::Command(_) => None,
    })
}

/// Sends the snapshot that replaces these entries, of which the first is a configuration.
async fn install(script: &Script, from: ServerId, term: Term, entries: &[Entry]) {
    let config = configurations(entries).next_back().map(|(_, config)| config.clone()).unwrap_or_default();
    script.ask(from, chunk(term, entries, &config, 0..state_after(entries).len())).await;
}

/// Lets the server begin with a snapshot. Returns an entry that stands for all that it replaces.
async fn begin_late(script: &Script, voters: &[ServerId]) -> Entry {
    let payload = Payload::Config(members(voters, &[]));
    let last = Entry { index: start(script), term: start(script), payload };
    install(script, voters[1], last.term, std::slice::from_ref(&last)).await;
    last
}

/// Returns a command, or any configuration in which the server cannot win alone.
fn any_payload(script: &Script) -> Payload {
    let draw = script.draw;
    let some = || (1..=4).filter(|_| draw.below(2) == 0).chain([5]).collect::<BTreeSet<ServerId>>();
    if draw.below(2) == 0 {
        return Payload::Command(vec![draw.below(256) as u8].into());
    }
    let (voters, outgoing) = (some(), if draw.below(2) == 0 { some() } else { BTreeSet::new() });
    let learners = some().into_iter().filter(|id| !voters.contains(id) && !outgoing.contains(id)).collect();
    Payload::Config(Configuration { voters, outgoing, learners })
}

/// Each leader has some of the server's uncommitted entries, and others after them. It sends entries or a snapshot.
async fn leaders(script: &Script) {
    let between = |least: usize, most: usize| least + script.draw.below((most - least + 1) as u64) as usize;
    let (mut own, mut committed) = (vec![begin_late(script, &[1, 2, 3]).await], 1);
    // The server may campaign in the terms between.
    for term in (own[0].term + 2..).step_by(2).take(12) {
        let (leader, common) = (2 + script.draw.below(2), between(committed, own.len()));
        let mut entries = own[..common].to_vec();
        for index in (own[common - 1].index + 1..).take(between(1, 6)) {
            entries.push(Entry { index, term, payload: any_payload(script) });
        }
        if common < own.len() {
            probe(script, leader, term, &own).await;
        }
        let last = between(committed, [common, entries.len()][between(0, 1)]);
        if script.draw.below(3) == 0 && last > committed {
            install(script, leader, term, &entries[..last]).await;
            committed = last;
            if last > common {
                own = entries[..last].to_vec();
            }
        } else {
            committed = between(committed, last);
            script
                .feed(leader, append(term, &entries, between(1, common), entries[committed - 1].index))
                .await;
            own = entries;
        }
        if script.draw.below(3) == 0 {
            _ = script.queue.snapshot_now().await;
        }
        if script.draw.below(5) == 0 {
            script.restart().await;
            script.feed(leader, append(term, &own[..committed], committed, own[committed - 1].index)).await;
        }
        check_follower(script, &own, committed).await;
    }
}

/// Asks for the last of the server's entries, with another term.
async fn probe(script: &Script, leader: ServerId, term: Term, own: &[Entry]) {
    let (Entry { index: refused, term: held, .. }, snapshot) =
        (&own[own.len() - 1], script.status().await.snapshot);
    let first =
        own.iter().find(|entry| entry.index > snapshot && entry.term == *held).map_or(0, |entry| entry.index);
    let reply =
        script.ask(leader, AppendEntries { prev_term: term, ..append(term, own, own.len(), 0) }).await;
    let expected = Outcome::Conflict { term: Some(*held), first, refused: *refused };
    let claim = "a follower that refuses entries says where its conflicting term begins";
    script.stage.claim(reply.outcome == expected, claim, || format!("{reply:?}, instead of {expected:?}"));
}

/// Checks what follows from having this log, of which some entries are committed.
async fn check_follower(script: &Script, own: &[Entry], committed: usize) {
    sleep(MOMENT).await;
    let Status { term, leader, commit, applied, last_index, configuration, .. } = script.status().await;
    let (last_committed, last) = (own[committed - 1].index, own[own.len() - 1].index);
    let is_right = (commit, applied, last_index) == (last_committed, last_committed, last)
        && *script.state.borrow() == state_after(&own[..committed])
        && configurations(own).next_back().is_some_and(|(_, latest)| *latest == configuration);
    let witness = || format!("{own:?} are committed up to {last_committed}; {:?}", script.queue.status());
    script.stage.claim(is_right, "a follower's state and configuration are those of its log", witness);

    let is_settled = configurations(own).all(|(index, _)| index <= commit);
    let mut deciding = configurations(own).rev().take(if is_settled { 1 } else { 2 });
    let is_needed = deciding.any(|(_, config)| config.voters.union(&config.outgoing).any(|&id| id == SERVER));
    script.send(leader.unwrap_or(2), TimeoutNow { term }).await;
    let ballots = script.take(Sent::is_ballot);
    script.stage.claim(ballots.is_empty() != is_needed, "a server campaigns if its vote may count", witness);
    let request =
        RequestVote { term: term + 1, last_index, last_term: own[own.len() - 1].term, transfer: true };
    let is_true = ballots.iter().all(|sent| sent.request == Request::RequestVote(request.clone()));
    script.stage.claim(is_true, "a candidate names the last entry of its log", || describe(&ballots));
}

/// The server leads while its clock passes the end of a narrow integer of microseconds or milliseconds.
async fn veteran(script: &Script) {
    let (world, draw) = (script.stage.world(), script.draw);
    let unit = [Duration::from_micros(1), Duration::from_millis(1)][draw.below(2) as usize];
    let age = unit * [1 << 31, u32::MAX][draw.below(2) as usize] - ELECTION / 2;
    // A millisecond at this rate moves the clock on by that time.
    world.pause(script.node);
    world.skew(script.node, ClockFault::Drift(age.as_nanos() as i64));
    sleep(LATENCY).await;
    world.skew(script.node, ClockFault::Drift(0));
    world.resume(script.node);
    sleep(MOMENT).await;
    drop(script.take(Sent::is_ballot));

    let Entry { index, term, .. } = begin_late(script, &VOTERS).await;
    script.send(VOTERS[1], TimeoutNow { term }).await;
    script.claim(!script.status().await.leads, "a candidate needs a majority, and no more");
    script.take(Sent::is_ballot).into_iter().for_each(|sent| sent.vote(true));
    script.answers(VOTERS[2], Answers::All);
    script.peers.answer(script.only("a follower without a log gets the snapshot", Sent::is_chunk).await);
    let claim = "a leader serves calls, however high its indexes, terms and clock are";
    for _ in 0..4 {
        script.succeeds(script.begin(|queue| async move { queue.submit(vec![1]).await }), claim).await;
        sleep(ELECTION / 2).await;
    }
    script.next_round().await;
    script.claim(script.peers.progress(VOTERS[2]) == (index + 5, index + 5), claim);
    script.answers(VOTERS[2], Answers::Nothing);
    script.succeeds(script.read(ReadProof::Lease), "a read during a lease needs no message").await;
    sleep(ELECTION + HOP).await;
    let read = script.read(ReadProof::Lease);
    sleep(HOP).await;
    let is_served = read.is_finished() && matches!(read.await, Ok(Ok(_)));
    script.claim(!is_served, "a lease ends before a follower's promise can");
}
