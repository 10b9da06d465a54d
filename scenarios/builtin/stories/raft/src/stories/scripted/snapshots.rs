//! The server as a leader that sends its snapshot.

use stormglass_harness::Stage;
use stormglass_raft::message::{Entry, Installed, Payload, Reply};
use stormglass_raft::protocol::ReadProof;
use stormglass_raft::server::Config;
use stormglass_sim::time::sleep;

use super::follower;
use super::peers::{Answers, Sent};
use super::script::{HEARTBEAT, HOP, MOMENT, PATIENCE, Script, Tape, append, log, members, play};

/// The bytes of a chunk: the commands of two entries.
const CHUNK: u64 = 4;

pub(super) async fn story(stage: Stage) {
    let small = |config: &mut Config<Tape>| config.protocol.chunk = CHUNK as usize;
    let without_noop = |config: &mut Config<Tape>| {
        small(config);
        config.protocol.noop = false;
    };
    play(&stage, "chunks", 3, without_noop, chunks).await;
    play(&stage, "empty", 3, small, empty).await;
    play(&stage, "slow", 3, small, slow).await;
    play(&stage, "again", 3, small, again).await;
    play(&stage, "needless", 3, small, needless).await;
    play(&stage, "refusals", 3, small, refusals).await;
}

/// Makes the server a leader whose snapshot replaces `entries`. Peer 3 has them, and peer 2 none. The server has made
/// the snapshot or received it, and may have restarted since.
async fn lead_with_snapshot(script: &Script, entries: Vec<Entry>) {
    if script.draw.below(2) == 0 {
        script.feed(3, append(1, &entries, 0, entries.len() as u64)).await;
        _ = script.queue.snapshot_now().await;
    } else {
        let whole = 0..follower::state_after(&entries).len();
        script.ask(3, follower::chunk(1, &entries, &members(&[1, 2, 3], &[]), whole)).await;
    }
    if script.draw.below(3) == 0 {
        script.restart().await;
        script.feed(3, append(1, &entries, entries.len(), entries.len() as u64)).await;
    }
    script.peers.set_log(3, entries);
    [2, 3].into_iter().for_each(|id| script.answers(id, Answers::All));
    script.elect().await;
    sleep(HOP).await;
    script.answers(2, Answers::Heartbeats);
}

/// Returns the chunk with this number, which must be the only one on its way.
async fn chunk(script: &Script, number: u64) -> Sent {
    let claim = "each chunk is sent once, as soon as the one before is acknowledged";
    let sent = script.only(claim, Sent::is_chunk).await;
    script.stage.claim(sent.offset() == Some(number * CHUNK), claim, || {
        format!("chunk {number} was due, but the offset is {:?}", sent.offset())
    });
    sent
}

/// The follower answers heartbeats between the chunks, and is to become the leader when it has the last.
async fn chunks(script: &Script) {
    let count = 3 + script.draw.below(6);
    lead_with_snapshot(script, log(&vec![1; count as usize])).await;
    let last = count.div_ceil(2) - 1;
    for number in 0..=last {
        let sent = chunk(script, number).await;
        script.next_round().await;
        if number == last {
            drop(script.begin(|queue| async move { queue.transfer(Some(2)).await }));
            script
                .none(HOP, "a server that lacks entries is not asked to campaign", Sent::is_timeout_now)
                .await;
        }
        script.peers.answer(sent);
    }
    script.only("the target of a transfer campaigns as soon as it has the log", Sent::is_timeout_now).await;
    script.claim(script.peers.progress(2) == (count, count), "a snapshot takes the place of its entries");
    script.none(HEARTBEAT * 2, "a snapshot is sent once", Sent::is_chunk).await;
}

/// The state machine's snapshot has no bytes.
async fn empty(script: &Script) {
    let entries = log(&[1; 3]).into_iter().map(|entry| Entry { payload: Payload::Noop, ..entry });
    lead_with_snapshot(script, entries.collect()).await;
    script.peers.answer(chunk(script, 0).await);
    script.only("entries follow a snapshot at once, even an empty one", Sent::has_entries).await;
}

/// The follower's heartbeats are lost, and the other follower is silent. Then a chunk is answered twice.
async fn slow(script: &Script) {
    lead_with_snapshot(script, log(&[1; 10])).await;
    let first = chunk(script, 0).await;
    [2, 3].into_iter().for_each(|id| script.answers(id, Answers::Nothing));
    let read = script.read(ReadProof::Quorum);
    sleep(MOMENT * 2).await;
    drop(script.take(Sent::is_append));
    script.peers.answer(first);
    let second = chunk(script, 1).await;
    script.waits(&read, "a read waits for replies to requests that were sent after it began").await;
    script.peers.answer(second);
    script.succeeds(read, "a follower that acknowledges chunks counts for a quorum").await;

    script.answers(2, Answers::Heartbeats);
    let third = chunk(script, 2).await;
    let again = script.next(PATIENCE + MOMENT, "a chunk without a reply is sent again", Sent::is_chunk).await;
    script.claim(again.offset() == third.offset(), "a chunk without a reply is sent again");
    [third, again].into_iter().for_each(|sent| script.peers.answer(sent));
    chunk(script, 3).await;
}

/// The follower forgets what it has received. Later the leader makes another snapshot, which may be shorter.
async fn again(script: &Script) {
    lead_with_snapshot(script, log(&[1; 6])).await;
    script.peers.answer(chunk(script, 0).await);
    script.peers.set_log(2, Vec::new());
    script.peers.answer(chunk(script, 1).await);
    script.peers.answer(chunk(script, 0).await);
    let outdated = chunk(script, 1).await;

    let last = script.propose(&[CHUNK as usize]).await;
    sleep(MOMENT).await;
    let count = 1 + script.draw.below(4);
    script.state.borrow_mut().truncate((count * CHUNK) as usize);
    _ = script.queue.snapshot_now().await;
    script.next_round().await;
    script.peers.answer(outdated);
    for number in 0..count {
        script.peers.answer(chunk(script, number).await);
    }
    script.claim(script.peers.progress(2) == (last, last), "a follower gets the leader's latest snapshot");
    script.none(HEARTBEAT * 2, "a snapshot is sent once", Sent::is_chunk).await;
}

/// The follower refuses two requests, and one refusal arrives between the chunks. Then it is in a later term.
async fn refusals(script: &Script) {
    let entries = log(&[1; 6]);
    script.feed(3, append(1, &entries, 0, 6)).await;
    _ = script.queue.snapshot_now().await;
    script.elect().await;
    script.next_round().await;
    let mut refused = script.take(|sent| sent.to == 2).into_iter();
    refused.next().into_iter().for_each(|sent| script.peers.answer(sent));
    script.peers.answer(chunk(script, 0).await);
    let second = chunk(script, 1).await;
    refused.for_each(|sent| script.peers.answer(sent));
    script.none(HOP, "a late reply is no reason to send anything again", Sent::is_chunk).await;
    let round = script.peers.round.get();
    second.reply(Reply::Installed(Installed { term: 3, last_index: 6, next: None, round }));
    sleep(HOP).await;
    let status = script.status().await;
    script
        .claim((status.term, status.leads) == (3, false), "a leader that learns of a later term steps down");
}

/// The leader has begun to send its snapshot, when a late reply shows that the follower has all its entries.
async fn needless(script: &Script) {
    script.lead().await;
    script.propose(&[10]).await;
    script.peers.deliver(&script.only("a command is sent at once", Sent::has_entries).await);
    sleep(PATIENCE / 2).await;
    script.propose(&[10]).await;
    let late = script.only("a command is sent at once", Sent::has_entries).await;
    _ = script.queue.snapshot_now().await;
    let first = script.next(PATIENCE, "compacted entries are replaced by the snapshot", Sent::is_chunk).await;
    script.peers.answer(late);
    sleep(HOP).await;
    script.propose(&[10]).await;
    let claim = "a follower that has the entries of a snapshot gets the next ones in its place";
    script.only(claim, Sent::has_entries).await;
    script.peers.answer(first);
    script.none(HOP, claim, Sent::is_chunk).await;
}
