//! Reads, changes of membership and transfers at a leader whose followers answer late.

use std::time::Duration;

use stormglass_sim::task::JoinHandle;
use stormglass_sim::time::{ClockFault, sleep};
use stormglass_systems::raft::message::{Appended, Outcome, Reply};
use stormglass_systems::raft::protocol::{Change, ReadProof, Refusal};
use stormglass_systems::raft::server::SubmitError;

use super::peers::{Answers, Sent};
use super::script::{ELECTION, HEARTBEAT, HOP, LATENCY, MOMENT, Script, append, log, play};
use crate::Stage;

pub(super) async fn story(stage: Stage) {
    let draw = stage.world().stream("limits");
    let (drift, batch) = (draw.below(400_000) as u32, 2 + draw.below(4) as usize);
    play(&stage, ("early", 3), |_| {}, early).await;
    play(&stage, ("deposed", 3), |_| {}, deposed).await;
    play(&stage, ("rounds", 3), |_| {}, rounds).await;
    play(&stage, ("frozen", 3), |_| {}, frozen).await;
    play(&stage, ("lease", 3), |config| config.protocol.drift_ppm = drift, lease).await;
    play(&stage, ("transfer", 3), |_| {}, transfer).await;
    play(&stage, ("joint", 3), |_| {}, joint).await;
    play(&stage, ("learner", 3), |config| config.protocol.batch_entries = batch, learner).await;
}

fn read(script: &Script, proof: ReadProof) -> JoinHandle<Result<Vec<u8>, SubmitError>> {
    script.begin(|queue| async move { queue.read(Vec::new(), proof).await })
}

fn followers_answer(script: &Script, answers: Answers) {
    [2, 3].into_iter().for_each(|id| script.answers(id, answers));
}

fn is_for_2(sent: &Sent) -> bool {
    sent.to == 2 && sent.is_append()
}

/// Reads arrive before the leader's first entry has committed.
async fn early(script: &Script) {
    script.feed(2, append(1, &log(&[1, 1]), 0, 1)).await;
    script.elect().await;
    let reads = [ReadProof::Quorum, ReadProof::Lease].map(|proof| read(script, proof));
    for read in &reads {
        script.waits(read, "a read waits until the leader knows what is committed").await;
    }
    followers_answer(script, Answers::All);
    for read in reads {
        script.succeeds(read, "a read at a new leader is served once its first entry has committed").await;
    }
}

/// A leader is deposed before its first entry has committed.
async fn deposed(script: &Script) {
    let entries = log(&[1, 1]);
    script.feed(2, append(1, &entries, 0, 1)).await;
    script.elect().await;
    let reads = [ReadProof::Quorum, ReadProof::Lease].map(|proof| read(script, proof));
    sleep(HOP).await;
    script.feed(3, append(3, &entries, 2, 1)).await;
    sleep(HOP).await;
    for read in reads {
        let has_failed = read.is_finished() && matches!(read.await, Ok(Err(_)));
        script.claim(has_failed, "the reads that wait at a leader fail when it is deposed");
    }
}

/// Three reads wait for three rounds, which overlap.
async fn rounds(script: &Script) {
    let (confirmed, unconfirmed) = (
        "a read is served as soon as a quorum has answered a later request",
        "a read waits for replies to requests that were sent after it began",
    );
    script.lead().await;
    script.next_round().await;
    followers_answer(script, Answers::Nothing);
    let one = read(script, ReadProof::Quorum);
    let first = script.only("a read begins a round", is_for_2).await;
    let two = read(script, ReadProof::Quorum);
    let second = script.next(HEARTBEAT + MOMENT, "a leader sends heartbeats", is_for_2).await;
    script.peers.answer(first);
    script.succeeds(one, confirmed).await;
    let three = read(script, ReadProof::Quorum);
    script.waits(&two, unconfirmed).await;
    script.peers.answer(second);
    script.succeeds(two, confirmed).await;

    let third = script.only("reads that arrive during a round begin the next when it ends", is_for_2).await;
    let (term, round) = (third.request.term(), script.peers.round.get());
    third.reply(Reply::Appended(Appended { term, outcome: Outcome::Stale, round }));
    script.waits(&three, "a request that was ignored confirms no read").await;
    script.answers(3, Answers::All);
    script.succeeds(three, confirmed).await;
}

/// The leader's clock stands still, as a coarse one does between two reads.
async fn frozen(script: &Script) {
    script.lead().await;
    script.stage.world().skew(script.node, ClockFault::Freeze);
    for _ in 0..3 {
        followers_answer(script, Answers::Nothing);
        let read = read(script, ReadProof::Quorum);
        script.waits(&read, "a confirmed read does not rely on the clock").await;
        followers_answer(script, Answers::All);
        script.succeeds(read, "a confirmed read does not rely on the clock").await;
    }
}

/// One heartbeat is answered late, and no further one.
async fn lease(script: &Script) {
    script.lead().await;
    followers_answer(script, Answers::Nothing);
    let heartbeat = script.next(HEARTBEAT + MOMENT, "a leader sends heartbeats", is_for_2).await;
    // The follower's promise lasts an election timeout on its clock, which may be faster by the drift.
    let end = heartbeat.at - LATENCY + ELECTION - ELECTION * script.settings.drift_ppm / 1_000_000;
    let left = || end.saturating_sub(script.stage.world().now());
    sleep(MOMENT * 2).await;
    script.peers.answer(heartbeat);
    sleep(left().saturating_sub(MOMENT)).await;
    script.succeeds(read(script, ReadProof::Lease), "a read during a lease needs no message").await;
    sleep(left()).await;
    script.waits(&read(script, ReadProof::Lease), "a lease ends before a follower's promise can").await;
}

/// The target of a transfer lags, and then does not campaign, although it may do so at any time.
async fn transfer(script: &Script) {
    script.lead().await;
    script.next_round().await;
    script.propose(&[1]).await;
    let transfer = script.begin(|queue| async move { queue.transfer(Some(2)).await });
    script.none(MOMENT, "a server that lacks entries is not asked to campaign", Sent::is_timeout_now).await;
    script.answers(2, Answers::All);
    script.only("the target of a transfer campaigns as soon as it has the log", Sent::is_timeout_now).await;
    for pause in [Duration::ZERO, ELECTION] {
        sleep(pause).await;
        followers_answer(script, Answers::Nothing);
        let read = read(script, ReadProof::Lease);
        script.waits(&read, "a leader that has asked another server to campaign has no lease").await;
        followers_answer(script, Answers::All);
        script.succeeds(read, "without a lease a read is confirmed by a quorum").await;
    }
    script.claim(transfer.is_finished(), "a transfer is given up after an election timeout");
}

/// Both followers are replaced. One old and one new voter answer, one after the other.
async fn joint(script: &Script) {
    script.lead().await;
    script.next_round().await;
    followers_answer(script, Answers::Nothing);
    let change = script.begin(|queue| async move { queue.change(Change::Replace([1, 4, 5].into())).await });
    sleep(HOP).await;
    let read = read(script, ReadProof::Lease);
    script.waits(&read, "a lease needs the promises of the new voters, too").await;
    let (first, second) = [(4, 2), (4, 3), (2, 5)][script.draw.below(3) as usize];
    script.answers(first, Answers::All);
    script.waits(&change, "a joint configuration needs both majorities").await;
    script.answers(second, Answers::All);
    sleep(HOP * 2).await;
    script.succeeds(change, "a replacement completes as soon as both majorities have answered").await;
    script.succeeds(read, "a read is served during a replacement").await;
}

/// A learner lacks one entry more than a request holds, and then that entry arrives.
async fn learner(script: &Script) {
    script.lead().await;
    script.answers(4, Answers::All);
    let added = script.begin(|queue| async move { queue.change(Change::AddLearner(4)).await });
    script.succeeds(added, "a learner can be added").await;
    [3, 4].into_iter().for_each(|id| script.answers(id, Answers::Heartbeats));
    script.propose(&vec![1; script.settings.batch_entries + 1]).await;
    let refused = script.queue.change(Change::Promote(4)).await;
    let is_refused = matches!(refused, Err(SubmitError::Refused(Refusal::Pointless(_))));
    script.claim(is_refused, "a learner that lags does not become a voter");
    sleep(HOP).await;
    script.peers.answer(script.next(HOP, "a learner gets entries", |sent| sent.to == 4).await);
    sleep(HOP).await;
    followers_answer(script, Answers::All);
    let promoted = script.begin(|queue| async move { queue.change(Change::Promote(4)).await });
    script.succeeds(promoted, "a learner that lacks only one request becomes a voter").await;
}
