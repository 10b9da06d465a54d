//! How long the server keeps a promise, waits for a leader, for votes and for a quorum, and what it does then.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_harness::Stage;
use stormglass_raft::message::{PreVote, Reply, Request, RequestVote, TimeoutNow, Vote};
use stormglass_raft::protocol::{self, ReadProof};
use stormglass_raft::server::Config;
use stormglass_sim::time::sleep;

use super::elections::{next_ballots, request_vote};
use super::peers::{Answers, SERVER, Sent, describe};
use super::script::{
    ELECTION, HEARTBEAT, HOP, LATENCY, MOMENT, Script, Tape, append, log, members, play, punctual,
};

pub(super) async fn story(stage: Stage) {
    let draw = stage.world().stream("limits");
    let (shortest, longest) = [(1, 2), (4, 5), (2, 50)][draw.below(3) as usize];
    let spread = |config: &mut Config<Tape>| {
        punctual(config);
        config.protocol.election = ELECTION * shortest..=ELECTION * longest;
    };
    let with_learner = |config: &mut Config<Tape>| config.initial = members(&[1, 2, 3], &[4]);
    let patient = |config: &mut Config<Tape>| {
        with_learner(config);
        (config.protocol.election, config.patience) = (ELECTION..=ELECTION, ELECTION * 3);
    };
    play(&stage, "timeouts", 3, spread, timeouts).await;
    play(&stage, "retries", 3, patient, retries).await;
    play(&stage, "abandoned", 3, with_learner, abandoned).await;
    let untouched = |config: &mut Config<Tape>| {
        config.protocol = protocol::Config { bugs: config.protocol.bugs, ..protocol::Config::new(SERVER) };
    };
    play(&stage, "defaults", 3, untouched, defaults).await;
    for name in ["promise-one", "promise-two"] {
        play(&stage, name, 3, |_| {}, promise).await;
    }
    // A server may have become a voter without knowing it, so that a candidate needs its vote.
    let unaware = [members(&[2, 3], &[1]), members(&[], &[])][draw.below(2) as usize].clone();
    play(&stage, "unaware", 3, |config| config.initial = unaware, promise).await;
}

/// The peers refuse all pre-votes, so that the server waits one election timeout after the other.
async fn timeouts(script: &Script) {
    let range = &script.settings.election;
    let mut attempts = Vec::new();
    for _ in 0..12 {
        let ballots = next_ballots(script).await;
        attempts.extend(ballots.get(&2).map(|sent| sent.at));
        ballots.into_values().for_each(|sent| sent.vote(false));
    }
    let mut waits: Vec<Duration> = attempts.windows(2).map(|pair| pair[1] - pair[0]).collect();
    waits.sort();
    // Eleven uniform numbers lie within a tenth of their range once in a billion runs.
    let are_spread = waits[waits.len() - 1] - waits[0] > (*range.end() - *range.start()) / 10;
    let are_right = are_spread && waits.iter().all(|wait| range.contains(wait));
    script.stage.claim(are_right, "election timeouts are spread over their range", || format!("{waits:?}"));
}

/// The leader asks the server to campaign, which may have given it up already. No voter answers in time.
async fn retries(script: &Script) {
    let has_pre_vote = script.settings.pre_vote;
    script.feed(2, append(3, &log(&[1]), 0, 0)).await;
    sleep(ELECTION / 2).await;
    let has_given_up = has_pre_vote && script.draw.below(2) == 0;
    let pre_votes = if has_given_up { next_ballots(script).await } else { BTreeMap::new() };
    script.send(2, TimeoutNow { term: 3 }).await;
    sleep(ELECTION - MOMENT * 2).await;
    let ballots = script.take(Sent::is_ballot);
    let is_chosen = |sent: &Sent| sent.to <= 3 && sent.request == Request::RequestVote(request_vote(4, true));
    let claim = "the target of a transfer asks the voters for an election timeout, in its leader's name";
    script.stage.claim(ballots.len() > 2 && ballots.iter().all(is_chosen), claim, || describe(&ballots));

    let (term, request) = match has_pre_vote {
        true => (4, Request::PreVote(PreVote { term: 5, last_index: 1, last_term: 1 })),
        false => (5, Request::RequestVote(request_vote(5, false))),
    };
    let ballots: Vec<Sent> = next_ballots(script).await.into_values().collect();
    let is_ordinary = ballots.iter().all(|sent| sent.request == request);
    script.stage.claim(is_ordinary, "an election that fails is followed by an ordinary one", || {
        format!("{request:?} was due, but {}", describe(&ballots))
    });
    pre_votes.into_values().for_each(|sent| sent.vote(true));
    sleep(HOP).await;
    script.claim(script.status().await.term == term, "a pre-vote counts only for its term");
}

/// A leader's followers fall silent, one after the other. A learner goes on answering, which is of no use.
async fn abandoned(script: &Script) {
    script.answers(4, Answers::All);
    script.lead().await;
    script.answers(3, Answers::Nothing);
    sleep(ELECTION * 2).await;
    script.next_round().await;
    script.answers(2, Answers::Nothing);
    sleep(*script.settings.election.end() - MOMENT).await;
    let claim =
        "a leader waits the longest election timeout for a quorum, and then steps down if it is set to";
    script.claim(script.status().await.leads, claim);
    if script.draw.below(2) == 0 {
        drop(script.begin(|queue| async move { queue.transfer(None).await }));
    }
    sleep(HEARTBEAT + MOMENT * 2).await;
    let (status, stays) = (script.status().await, !script.settings.check_quorum);
    script.claim((status.term, status.leads, status.leader) == (2, stays, stays.then_some(SERVER)), claim);
    let vote = script.ask(2, RequestVote { last_term: 2, ..request_vote(3, false) }).await;
    script.claim(vote.granted, "a leader without a quorum does not stand in the way of a candidate");
}

/// A leader with the default settings gets no replies for the shortest election timeout.
async fn defaults(script: &Script) {
    script.lead().await;
    script.next_round().await;
    [2, 3].into_iter().for_each(|id| script.answers(id, Answers::Nothing));
    // Ordinary clocks differ by a ten-thousandth.
    let promise = *script.settings.election.start();
    let end = script.peers.heard(2) - LATENCY + promise - promise / 10_000;
    sleep(end.saturating_sub(script.stage.world().now())).await;
    let heartbeats = script.take(|sent| sent.to == 2);
    let claim = "by default two lost heartbeats cause no election";
    script.stage.claim(heartbeats.len() > 2, claim, || describe(&heartbeats));
    script.waits(&script.read(ReadProof::Lease), "by default a lease allows for ordinary clocks").await;
    script.propose(&[1]).await;
    script.propose(&[1]).await;
    sleep(HOP).await;
    let requests = script.take(|sent| sent.to == 2 && sent.has_entries());
    let claim = "by default a command does not wait for the reply to the one before";
    script.stage.claim(requests.len() == 2, claim, || describe(&requests));
}

/// The server hears from a leader, whose lease rests on that. Then it restarts, or a late reply tells it of a later
/// term. It does not know the candidate.
async fn promise(script: &Script) {
    let draw = script.draw;
    let entries = log(&vec![1; draw.below(3) as usize]);
    let (last_index, last_term) = (entries.len() as u64, u64::from(!entries.is_empty()));
    script.feed(2, append(1, &entries, 0, last_index)).await;
    if draw.below(2) == 0 {
        _ = script.queue.snapshot_now().await;
    }
    if draw.below(3) > 0 {
        script.send(2, TimeoutNow { term: 1 }).await;
    }
    let ballots = script.take(Sent::is_ballot);
    script.feed(3, append(2, &entries, entries.len(), last_index)).await;
    match draw.below(3) {
        0 => script.restart().await,
        1 => ballots.into_iter().for_each(|sent| sent.reply(Reply::Vote(Vote { term: 3, granted: false }))),
        _ => {}
    }
    for (pause, is_over) in [(ELECTION - MOMENT * 2, false), (MOMENT * 3, true)] {
        sleep(pause).await;
        let pre_vote = script.ask(4, PreVote { term: 9, last_index, last_term }).await;
        let vote = script.ask(4, RequestVote { term: 9, last_index, last_term, transfer: false }).await;
        let claim = "after a leader's message a server refuses votes for the shortest election timeout";
        script.claim((pre_vote.granted, vote.granted) == (is_over, is_over), claim);
    }
}
