//! The server as a voter and as a candidate.

use std::collections::BTreeMap;

use stormglass_harness::Stage;
use stormglass_raft::message::{
    Appended, Configuration, Outcome, Payload, PreVote, Reply, Request, RequestVote, ServerId, Term,
    TimeoutNow,
};
use stormglass_raft::spec::decides;
use stormglass_sim::time::sleep;

use super::peers::{Answers, SERVER, Sent, describe};
use super::script::{ELECTION, HEARTBEAT, HOP, MOMENT, Script, append, log, members, play, punctual};

pub(super) async fn voter(stage: Stage) {
    play(&stage, "ballots", 5, punctual, ballots).await;
    play(&stage, "patience", 3, punctual, patience).await;
}

pub(super) async fn candidate(stage: Stage) {
    play(&stage, "campaign", 5, punctual, campaign).await;
    play(&stage, "rivals", 3, punctual, rivals).await;
    play(&stage, "deposed", 3, |_| {}, deposed).await;
    play(&stage, "removed", 3, punctual, removed).await;
    play(&stage, "successor", 5, |_| {}, successor).await;
    let draw = stage.world().stream("size");
    play(&stage, "few", 2 + draw.below(6), |_| {}, majority).await;
    play(&stage, "many", 14 + draw.below(8), |_| {}, majority).await;
}

/// Returns the request of a candidate whose log ends with entry 1 of term 1.
pub(super) fn request_vote(term: Term, transfer: bool) -> RequestVote {
    RequestVote { term, last_index: 1, last_term: 1, transfer }
}

/// Candidates with terms and logs around the server's own ask for a pre-vote, and then for the vote.
async fn ballots(script: &Script) {
    let (draw, own_log) = (script.draw, (2, 3));
    script.feed(2, append(4, &log(&[1, 2, 2]), 0, 0)).await;
    let early = PreVote { term: 5, last_index: 9, last_term: 4 };
    let pre_vote = script.ask(3, early).await;
    let vote = script.ask(3, RequestVote { term: 5, last_index: 9, last_term: 4, transfer: false }).await;
    let is_loyal = !pre_vote.granted && !vote.granted && script.status().await.term == 4;
    script.claim(is_loyal, "a server that hears from a leader ignores candidates");
    sleep(ELECTION).await;

    let (mut own_term, mut voted_for) = (4, None);
    for _ in 0..30 {
        let (from, term) = (2 + draw.below(2), own_term - 1 + [0, 1, 1, 2][draw.below(4) as usize]);
        let (last_term, last_index) = (1 + draw.below(3), 2 + draw.below(3));
        let is_free = term > own_term || term == own_term && voted_for.is_none_or(|other| other == from);
        let deserves = is_free && (last_term, last_index) >= own_log;
        let pre_vote = script.ask(from, PreVote { term, last_index, last_term }).await;
        script.claim(script.status().await.term == own_term, "a pre-vote changes no term");
        let vote = script.ask(from, RequestVote { term, last_index, last_term, transfer: false }).await;
        let is_right =
            (pre_vote.granted, vote.granted, vote.term) == (deserves, deserves, term.max(own_term));
        script.stage.claim(is_right, "a server votes for the first candidate whose log is up to date", || {
            format!(
                "in term {own_term} with a vote for {voted_for:?} and a log that ends with {own_log:?}, s{from} of term \
                 {term} with {:?} got {pre_vote:?} and {vote:?}",
                (last_term, last_index)
            )
        });
        voted_for = if deserves { Some(from) } else { voted_for.filter(|_| term <= own_term) };
        own_term = own_term.max(term);
        if draw.below(10) == 9 {
            script.restart().await;
            sleep(ELECTION).await;
        }
    }
}

/// A heartbeat, and then a vote, each postpone the server's campaign.
async fn patience(script: &Script) {
    script.feed(2, append(1, &log(&[1]), 0, 0)).await;
    script
        .none(ELECTION - MOMENT, "a follower waits an election timeout for its leader", Sent::is_ballot)
        .await;
    let vote = script.ask(3, request_vote(2, true)).await;
    script.claim(vote.granted, "a candidate whom the leader has chosen gets the vote");
    script.claim(script.status().await.leader.is_none(), "a candidate is not yet a leader");
    script.none(ELECTION - MOMENT, "a voter gives its candidate an election timeout", Sent::is_ballot).await;
    script.feed(3, append(2, &log(&[1]), 1, 0)).await;
    script.claim(script.status().await.leader == Some(3), "a follower names its leader");
    sleep(ELECTION / 2).await;
    script.ask(2, append(1, &[], 0, 0)).await;
    script.ask(2, request_vote(2, true)).await;
    // A later term makes the server forget its leader in any case.
    let is_later = script.draw.below(2) == 0;
    let vote = script
        .ask(2, RequestVote { last_index: 0, last_term: 0, ..request_vote(2 + u64::from(is_later), true) })
        .await;
    script.claim(!vote.granted, "even a candidate whom the leader has chosen needs all entries");
    let claim = "a follower without a leader campaigns, whatever requests it has refused";
    script.next(ELECTION / 2 + MOMENT, claim, Sent::is_ballot).await;
    script.claim(
        script.status().await.leader.is_none(),
        "a server does not name a leader that it has given up",
    );
}

/// Waits until the server asks peer 2 for its vote or pre-vote. Returns the latest request to each peer.
pub(super) async fn next_ballots(script: &Script) -> BTreeMap<ServerId, Sent> {
    let claim = "a candidate asks every voter";
    let within = *script.settings.election.end() + MOMENT;
    let first = script.next(within, claim, |sent| sent.is_ballot() && sent.to == 2).await;
    sleep(HOP).await;
    let all = script.take(Sent::is_ballot).into_iter().chain([first]);
    let latest: BTreeMap<ServerId, Sent> = all.map(|sent| (sent.to, sent)).collect();
    script.claim(latest.keys().copied().eq(2..=script.voters), claim);
    latest
}

fn cast(ballots: &mut BTreeMap<ServerId, Sent>, voter: ServerId, granted: bool) {
    ballots.remove(&voter).into_iter().for_each(|sent| sent.vote(granted));
}

/// Lets peer 2 grant and peer 3 refuse. Peers 4 and 5 must get the same request again in each heartbeat interval.
async fn undecided(script: &Script, ballots: &mut BTreeMap<ServerId, Sent>) {
    let request = ballots.get(&2).map(|sent| sent.request.clone());
    cast(ballots, 2, true);
    cast(ballots, 3, false);
    sleep(HEARTBEAT * 3 + MOMENT).await;
    let again = script.take(Sent::is_ballot);
    let count = |id| again.iter().filter(|sent| sent.to == id).count();
    let is_same = again.iter().all(|sent| Some(&sent.request) == request.as_ref());
    let is_right =
        is_same && count(2) + count(3) == 0 && [4, 5].iter().all(|&id| (2..=4).contains(&count(id)));
    script
        .stage
        .claim(is_right, "a candidate asks again only those that have not answered", || describe(&again));
}

/// The server needs two attempts for the pre-votes, and gets the last vote late.
async fn campaign(script: &Script) {
    script.feed(2, append(1, &log(&[1]), 0, 0)).await;
    undecided(script, &mut next_ballots(script).await).await;
    let mut pre_votes = next_ballots(script).await;
    cast(&mut pre_votes, 3, true);
    sleep(MOMENT).await;
    let claim = "a server enters a new term only with a majority of recent pre-votes";
    script.claim(script.status().await.term == 1, claim);

    cast(&mut pre_votes, 2, true);
    let mut votes = next_ballots(script).await;
    let is_election = votes.values().all(|sent| sent.request == Request::RequestVote(request_vote(2, false)));
    script.claim(is_election, "a majority of pre-votes starts an election");
    cast(&mut pre_votes, 4, true);
    cast(&mut pre_votes, 5, false);
    let rival = script.ask(3, request_vote(2, false)).await;
    script.claim(!rival.granted, "a candidate votes for no rival");
    undecided(script, &mut votes).await;
    script.claim(!script.status().await.leads, "a late pre-vote is no vote");

    let claim = "a candidate that has refused a rival can still win";
    script.next(HEARTBEAT + MOMENT, claim, |sent| sent.is_ballot() && sent.to == 4).await.vote(true);
    sleep(HOP).await;
    script.claim(script.status().await.leads, claim);
}

/// The server campaigns, and learns that another one has won, or is about to.
async fn rivals(script: &Script) {
    let heartbeat = |term| append(term, &log(&[1]), 0, 0);
    script.feed(2, heartbeat(2)).await;
    script.send(2, TimeoutNow { term: 1 }).await;
    script.send(3, TimeoutNow { term: 2 }).await;
    script.none(HOP, "only the current leader can start an election", Sent::is_ballot).await;
    script.send(2, TimeoutNow { term: 2 }).await;
    next_ballots(script).await;
    script.claim(script.status().await.leader.is_none(), "a candidate names no leader");
    script.feed(3, heartbeat(3)).await;
    script.none(ELECTION - MOMENT, "a candidate that hears from the winner gives up", Sent::is_ballot).await;

    // In this term the server has not voted.
    script.feed(3, heartbeat(4)).await;
    let pre_votes = next_ballots(script).await;
    let vote = script.ask(2, request_vote(4, false)).await;
    script.claim(vote.granted, "a server that has only asked for pre-votes can vote for another");
    pre_votes.into_values().for_each(|sent| sent.vote(true));
    script.none(ELECTION - MOMENT, "a voter gives its candidate an election timeout", Sent::is_ballot).await;
}

/// A leader gets requests that no correct peer sends, and then a reply of a later term.
async fn deposed(script: &Script) {
    script.lead().await;
    sleep(ELECTION * 2).await;
    let own = script.send(SERVER, append(3, &[], 0, 0)).await;
    let rival = script.ask(2, append(2, &[], 0, 0)).await;
    let vote = script.ask(2, RequestVote { term: 3, last_index: 9, last_term: 2, transfer: false }).await;
    let is_firm = own.is_none() && rival.outcome == Outcome::Stale && !vote.granted;
    let claim =
        "a leader with a quorum yields neither to itself, nor to a rival of its term, nor to a candidate";
    script.claim(is_firm && script.status().await.leads, claim);

    script.answers(2, Answers::Nothing);
    let heartbeat = script.next(HEARTBEAT + MOMENT, "a leader sends heartbeats", Sent::is_append).await;
    let round = script.peers.round.get();
    heartbeat.reply(Reply::Appended(Appended { term: 3, outcome: Outcome::Stale, round }));
    script
        .none(ELECTION - MOMENT, "a deposed leader gives its successor an election timeout", |_| true)
        .await;
    let status = script.status().await;
    let claim = "a leader that learns of a later term steps down";
    script.claim((status.term, status.leads, status.leader) == (3, false, None), claim);
}

/// The leader fails in the middle of replacing some voters by others. The server is an old one, a new one, or both.
async fn successor(script: &Script) {
    let (draw, mut ids) = (script.draw, vec![1, 2, 3, 4, 5]);
    draw.shuffle(&mut ids);
    let count = 1 + draw.below(4) as usize;
    let old = members(&ids[..count], &[]);
    let new = members(&ids[count - draw.below(count as u64) as usize..], &[]);
    let (joint, mut entries) = (Configuration { outgoing: old.voters.clone(), ..new.clone() }, log(&[1, 1]));
    (entries[0].payload, entries[1].payload) = (Payload::Config(old), Payload::Config(joint.clone()));
    script.feed(2, append(1, &entries, 0, 1 + draw.below(2))).await;
    script.send(2, TimeoutNow { term: 1 }).await;
    let mut votes = next_ballots(script).await;
    draw.shuffle(&mut ids);
    for count in 1..=ids.len() {
        cast(&mut votes, ids[count - 1], true);
        sleep(HOP).await;
        let has_won = decides(&joint, |id| id == SERVER || ids[..count].contains(&id));
        let leads = script.status().await.leads;
        script.claim(leads == has_won, "in a joint configuration a candidate needs both majorities");
    }
    (2..=5).for_each(|id| script.answers(id, Answers::All));
    sleep(MOMENT).await;
    let status = script.status().await;
    let is_complete = status.configuration == new && status.commit == status.last_index;
    script.claim(is_complete, "a new leader completes the change that its predecessor began");
}

/// A server that is no longer a voter campaigns only while the others may need it (thesis §4.2.2).
async fn removed(script: &Script) {
    let mut entries = log(&[1, 1, 1]);
    let learners: &[ServerId] = if script.draw.below(2) == 0 { &[] } else { &[SERVER] };
    entries[1].payload = Payload::Config(members(&[2, 3], learners));
    script.feed(2, append(1, &entries[..2], 0, 1)).await;
    let claim = "a server campaigns until it knows that its removal is committed";
    script.next(ELECTION + MOMENT, claim, Sent::is_ballot).await;
    for known in [2, 3] {
        script.feed(2, append(1, &entries[..known], 2, known as u64)).await;
        drop(script.take(Sent::is_ballot));
        script.send(2, TimeoutNow { term: 1 }).await;
        script.none(ELECTION * 2, "a server that is no voter does not campaign", Sent::is_ballot).await;
        script
            .claim(script.status().await.leader.is_none(), "a server does not name a leader that is silent");
    }
}

/// Votes, and then acknowledgements, arrive one by one.
async fn majority(script: &Script) {
    let mut order: Vec<ServerId> = (2..=script.voters).collect();
    script.draw.shuffle(&mut order);
    script.feed(2, append(1, &[], 0, 0)).await;
    script.send(2, TimeoutNow { term: 1 }).await;
    let mut votes = next_ballots(script).await;
    for (count, &id) in (2..).zip(&order) {
        cast(&mut votes, id, true);
        sleep(HOP).await;
        let leads = script.status().await.leads;
        script.claim(leads == (2 * count > script.voters), "a candidate needs a majority, and no more");
    }
    for (count, &id) in (2..).zip(order.iter().rev()) {
        script.answers(id, Answers::All);
        sleep(HOP).await;
        let is_committed = script.status().await.commit == 1;
        script.claim(is_committed == (2 * count > script.voters), "an entry needs a majority, and no more");
    }
}
