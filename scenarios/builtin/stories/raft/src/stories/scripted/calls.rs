//! Reads, changes of membership and transfers at a leader whose followers answer late.

use stormglass_harness::Stage;
use stormglass_raft::message::{Appended, Outcome, Reply};
use stormglass_raft::protocol::{Change, ReadProof, Refusal};
use stormglass_raft::server::{Config, SubmitError};
use stormglass_sim::time::{ClockFault, sleep};

use super::peers::{Answers, Sent};
use super::script::{ELECTION, HEARTBEAT, HOP, LATENCY, MOMENT, Script, Tape, append, log, play};

pub(super) async fn story(stage: Stage) {
    let draw = stage.world().stream("limits");
    let (drift, batch) = (draw.below(400_000) as u32, 2 + draw.below(4) as usize);
    let bound = [0, 1_000_000, u32::MAX][draw.below(3) as usize];
    let noop = |config: &mut Config<Tape>| config.protocol.noop = draw.below(3) > 0;
    play(&stage, "early", 3, noop, early).await;
    play(&stage, "deposed", 3, |_| {}, deposed).await;
    play(&stage, "rounds", 3, |_| {}, rounds).await;
    play(&stage, "frozen", 3, |config| config.protocol.drift_ppm = bound, frozen).await;
    play(&stage, "lease", 3, |config| config.protocol.drift_ppm = drift, lease).await;
    let voters = 4 + draw.below(4);
    play(&stage, "minority", voters, |config| config.protocol.check_quorum = false, minority).await;
    play(&stage, "transfer", 3, |_| {}, transfer).await;
    play(&stage, "joint", 3, |_| {}, joint).await;
    play(&stage, "learner", 3, |config| config.protocol.batch_entries = batch, learner).await;
}

fn followers_answer(script: &Script, answers: Answers) {
    [2, 3].into_iter().for_each(|id| script.answers(id, answers));
}

fn is_for_2(sent: &Sent) -> bool {
    sent.to == 2 && sent.is_append()
}

/// Reads arrive before the leader's first entry has committed. Peer 3 has its log, and peer 2 none.
async fn early(script: &Script) {
    let entries = log(&[1, 1]);
    script.peers.set_log(3, entries.clone());
    script.feed(2, append(1, &entries, 0, 1)).await;
    if script.draw.below(2) == 0 {
        _ = script.queue.snapshot_now().await;
    }
    script.elect().await;
    let reads = [ReadProof::Quorum, ReadProof::Lease].map(|proof| script.read(proof));
    // The follower accepts the leader, but does not have its entry yet.
    script.answers(3, Answers::Heartbeats);
    script.next_round().await;
    let late = script.read(ReadProof::Lease);
    for read in reads.iter().chain([&late]) {
        script.waits(read, "a read waits until the leader knows what is committed").await;
    }
    if !script.settings.noop {
        script.propose(&[1]).await;
        sleep(HOP).await;
    }
    script.answers(3, Answers::Nothing);
    let confirmed = script.read(ReadProof::Quorum);
    sleep(HOP).await;
    script
        .take(|sent| sent.to == 3 && sent.has_entries())
        .into_iter()
        .for_each(|sent| script.peers.answer(sent));
    script.waits(&confirmed, "a read waits for replies to requests that were sent after it began").await;
    script.answers(3, Answers::All);
    for read in reads.into_iter().chain([late, confirmed]) {
        script.succeeds(read, "a read at a new leader is served once its first entry has committed").await;
    }
    _ = script.queue.snapshot_now().await;
    script
        .succeeds(script.read(ReadProof::Quorum), "a leader whose log is all in its snapshot serves reads")
        .await;
}

/// A leader is deposed, before or after its first entry has committed, while calls of all kinds wait.
async fn deposed(script: &Script) {
    script.feed(2, append(1, &log(&[1, 1]), 0, 1)).await;
    script.elect().await;
    if script.draw.below(3) > 0 {
        script.answers(3, Answers::All);
        sleep(MOMENT).await;
        script.answers(3, Answers::Nothing);
    }
    let is_settled = script.status().await.commit > 1;
    let reads = [ReadProof::Quorum; 2].map(|proof| script.read(proof));
    let command = script.begin(|queue| async move { queue.submit(vec![1]).await });
    let change = script.begin(|queue| async move { queue.change(Change::Replace([2, 3].into())).await });
    sleep(HOP).await;
    let transfer = script.begin(|queue| async move { queue.transfer(Some(2)).await });
    sleep(HOP).await;
    script.feed(3, append(3, &[], 0, 0)).await;
    script.succeeds(transfer, "a transfer ends with the leadership").await;
    for read in reads {
        let error = script.error_of(read).await;
        let is_refused = matches!(error, Some(SubmitError::Refused(Refusal::NotLeader(_))));
        script.claim(is_refused, "the reads that wait at a leader are refused when it is deposed");
    }
    let errors = [script.error_of(command).await, script.error_of(change).await];
    let expected = if is_settled { SubmitError::Unknown } else { Refusal::ChangeInProgress.into() };
    let claim = "a deposed leader does not know what becomes of the entries in its log";
    script
        .stage
        .claim(errors == [Some(SubmitError::Unknown), Some(expected)], claim, || format!("{errors:?}"));

    // The server has not voted for this leader, and cannot tell whether a call is valid.
    let errors = [
        script.queue.submit(vec![1]).await.err(),
        script.queue.read(Vec::new(), ReadProof::Lease).await.err(),
        script.queue.change(Change::Remove(9)).await.err(),
        script.queue.transfer(Some(9)).await.err(),
    ];
    let name_leader = errors.iter().all(|error| *error == Some(Refusal::NotLeader(Some(3)).into()));
    script.stage.claim(name_leader, "a follower refers callers to its leader", || format!("{errors:?}"));
}

/// Four reads wait for four rounds, which overlap.
async fn rounds(script: &Script) {
    let (confirmed, unconfirmed) = (
        "a read is served as soon as a quorum has answered a later request",
        "a read waits for replies to requests that were sent after it began",
    );
    script.lead().await;
    script.next_round().await;
    followers_answer(script, Answers::Nothing);
    let one = script.read(ReadProof::Quorum);
    let first = script.only("a read begins a round", is_for_2).await;
    let two = script.read(ReadProof::Quorum);
    let second = script.next(HEARTBEAT + MOMENT, "a leader sends heartbeats", is_for_2).await;
    script.peers.answer(first);
    script.succeeds(one, confirmed).await;
    let three = script.read(ReadProof::Quorum);
    script.waits(&two, unconfirmed).await;
    script.peers.answer(second);
    script.succeeds(two, confirmed).await;

    let third = script.only("reads that arrive during a round begin the next when it ends", is_for_2).await;
    let (term, round) = (third.request.term(), script.peers.round.get());
    third.reply(Reply::Appended(Appended { term, outcome: Outcome::Stale, round }));
    script.waits(&three, "a request that was ignored confirms no read").await;
    let four = script.read(ReadProof::Quorum);
    let fourth = script.next(HEARTBEAT + MOMENT, "a leader sends heartbeats", is_for_2).await;
    // A follower that refuses entries accepts the leader all the same.
    let (outcome, round) = (Outcome::Conflict { term: None, first: 1, refused: 1 }, script.peers.round.get());
    match script.draw.below(2) {
        0 => script.peers.answer(fourth),
        _ => fourth.reply(Reply::Appended(Appended { term, outcome, round })),
    }
    script.succeeds(three, confirmed).await;
    script.succeeds(four, confirmed).await;
}

/// The leader's clock stands still, as a coarse one does between two reads. With a bound on drift that
/// allows for this, there is no lease.
async fn frozen(script: &Script) {
    script.lead().await;
    script.stage.world().skew(script.node, ClockFault::Freeze);
    let proof = if script.settings.drift_ppm < 1_000_000 { ReadProof::Quorum } else { ReadProof::Lease };
    for _ in 0..3 {
        followers_answer(script, Answers::Nothing);
        let read = script.read(proof);
        script.waits(&read, "a confirmed read does not rely on the clock").await;
        followers_answer(script, Answers::All);
        script.succeeds(read, "a confirmed read does not rely on the clock").await;
    }
}

/// Two heartbeats are answered late and in reverse order, and no further one.
async fn lease(script: &Script) {
    script.lead().await;
    followers_answer(script, Answers::Nothing);
    let earlier = script.next(HEARTBEAT + MOMENT, "a leader sends heartbeats", is_for_2).await;
    let heartbeat = script.next(HEARTBEAT + MOMENT, "a leader sends heartbeats", is_for_2).await;
    // The follower's promise lasts an election timeout on its clock, which may be faster by the drift.
    let end = heartbeat.at - LATENCY + ELECTION - ELECTION * script.settings.drift_ppm / 1_000_000;
    let left = || end.saturating_sub(script.stage.world().now());
    sleep(MOMENT * 2).await;
    script.peers.answer(heartbeat);
    sleep(HOP).await;
    script.peers.answer(earlier);
    sleep(left().saturating_sub(MOMENT)).await;
    script.succeeds(script.read(ReadProof::Lease), "a read during a lease needs no message").await;
    sleep(left()).await;
    script.waits(&script.read(ReadProof::Lease), "a lease ends before a follower's promise can").await;
}

/// The leader is cut off together with a learner and some voters, one too few for a quorum. Then one more returns.
async fn minority(script: &Script) {
    script.lead().await;
    let learner = script.voters + 1;
    [2, learner].into_iter().for_each(|id| script.answers(id, Answers::All));
    let added = script.begin(|queue| async move { queue.change(Change::AddLearner(learner)).await });
    script.succeeds(added, "a learner can be added").await;
    let quorum = script.voters / 2 + 1;
    (quorum..=script.voters).for_each(|id| script.answers(id, Answers::Nothing));
    sleep(ELECTION).await;
    let reads = [ReadProof::Lease, ReadProof::Quorum].map(|proof| script.read(proof));
    for read in &reads {
        script.waits(read, "the replies of a minority neither renew a lease nor confirm a read").await;
    }
    script.answers(script.voters, Answers::All);
    sleep(HEARTBEAT).await;
    for read in reads {
        script.succeeds(read, "a bare majority confirms a read").await;
    }
    script.next_round().await;
    (2..=learner).for_each(|id| script.answers(id, Answers::Nothing));
    script.succeeds(script.read(ReadProof::Lease), "a bare majority renews a lease").await;
}

/// The target of a transfer lags, and then does not campaign, although it may do so at any time. Another transfer follows.
async fn transfer(script: &Script) {
    script.lead().await;
    script.next_round().await;
    script.propose(&[1]).await;
    let transfer = script.begin(|queue| async move { queue.transfer(Some(2)).await });
    script.none(MOMENT, "a server that lacks entries is not asked to campaign", Sent::is_timeout_now).await;
    script.answers(2, Answers::All);
    script.only("the target of a transfer campaigns as soon as it has the log", Sent::is_timeout_now).await;
    has_no_lease(script).await;
    sleep(*script.settings.election.end() - HEARTBEAT).await;
    let claim = "a transfer is given up after the longest election timeout";
    script.waits(&transfer, claim).await;
    sleep(HEARTBEAT).await;
    script.claim(script.error_of(transfer).await == Some(SubmitError::Unknown), claim);
    has_no_lease(script).await;

    // Only peer 3 acknowledges a further command, which is on its way to both.
    drop(script.take(Sent::is_timeout_now));
    script.answers(2, Answers::Heartbeats);
    script.propose(&[1]).await;
    sleep(HOP).await;
    let to = [Some(2), None][script.draw.below(2) as usize];
    drop(script.begin(|queue| async move { queue.transfer(to).await }));
    if to.is_none() {
        let claim = "a transfer without a target chooses the voter with the longest log";
        script.claim(script.only(claim, Sent::is_timeout_now).await.to == 3, claim);
    }
    sleep(HOP).await;
    has_no_lease(script).await;
}

async fn has_no_lease(script: &Script) {
    followers_answer(script, Answers::Nothing);
    let read = script.read(ReadProof::Lease);
    script.waits(&read, "a leader that has asked another server to campaign has no lease").await;
    followers_answer(script, Answers::All);
    script.succeeds(read, "without a lease a read is confirmed by a quorum").await;
}

/// Both followers are replaced. One old and one new voter answer, one after the other.
async fn joint(script: &Script) {
    script.lead().await;
    script.next_round().await;
    followers_answer(script, Answers::Nothing);
    let change = script.begin(|queue| async move { queue.change(Change::Replace([1, 4, 5].into())).await });
    sleep(HOP).await;
    let read = script.read(ReadProof::Lease);
    script.waits(&read, "a lease needs the promises of the new voters, too").await;
    let (first, second) = [(4, 2), (4, 3), (2, 5)][script.draw.below(3) as usize];
    script.answers(first, Answers::All);
    script.waits(&change, "a joint configuration needs both majorities").await;
    script.answers(second, Answers::All);
    sleep(HOP * 2).await;
    script.succeeds(change, "a replacement completes as soon as both majorities have answered").await;
    script.succeeds(read, "a read is served during a replacement").await;
}

/// A learner is silent at first. Later it lacks one entry more than a request holds, and then that entry arrives.
async fn learner(script: &Script) {
    let is_refused = async || {
        let promoted = script.begin(|queue| async move { queue.change(Change::Promote(4)).await });
        matches!(script.error_of(promoted).await, Some(SubmitError::Refused(Refusal::Pointless(_))))
    };
    script.lead().await;
    let added = script.begin(|queue| async move { queue.change(Change::AddLearner(4)).await });
    script.succeeds(added, "a learner can be added").await;
    script.claim(is_refused().await, "a learner that has never answered does not become a voter");
    script.answers(4, Answers::All);
    sleep(HOP * 2).await;
    [3, 4].into_iter().for_each(|id| script.answers(id, Answers::Heartbeats));
    script.propose(&vec![1; script.settings.batch_entries + 1]).await;
    script.claim(is_refused().await, "a learner that lags does not become a voter");
    script.peers.answer(script.next(HOP, "a learner gets entries", |sent| sent.to == 4).await);
    sleep(HOP).await;
    followers_answer(script, Answers::All);
    let promoted = script.begin(|queue| async move { queue.change(Change::Promote(4)).await });
    script.succeeds(promoted, "a learner that lacks only one request becomes a voter").await;
}
