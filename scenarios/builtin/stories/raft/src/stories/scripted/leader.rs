//! The server as a leader that replicates entries.

use std::collections::VecDeque;

use stormglass_harness::Stage;
use stormglass_raft::message::{Appended, Index, Outcome, Payload, Reply, Term};
use stormglass_raft::protocol::Refusal;
use stormglass_raft::server::{Config, SubmitError};
use stormglass_sim::time::sleep;

use super::peers::{Answers, Sent, describe};
use super::script::{ELECTION, HEARTBEAT, HOP, MOMENT, PATIENCE, Script, Tape, append, log, play};

pub(super) async fn story(stage: Stage) {
    let draw = stage.world().stream("limits");
    let limits = |config: &mut Config<Tape>| {
        config.protocol.pipeline = draw.below(5) as usize;
        config.protocol.batch_entries = draw.below(6) as usize;
        config.protocol.batch_bytes = [64, 64, 0][draw.below(3) as usize];
    };
    let backlog = |config: &mut Config<Tape>| {
        (config.protocol.noop, config.protocol.uncommitted) = (false, 1 + draw.below(6) as usize);
        config.apply_pause = HEARTBEAT * draw.below(2) as u32;
    };
    play(&stage, "repair", 6, |_| {}, async |script| repair(script, false).await).await;
    play(&stage, "compacted", 6, |_| {}, async |script| repair(script, true).await).await;
    play(&stage, "pipeline", 3, limits, pipeline).await;
    play(&stage, "busy", 3, backlog, busy).await;
    play(&stage, "gap", 3, |_| {}, gap).await;
    play(&stage, "overtaking", 3, |_| {}, overtaking).await;
    play(&stage, "silence", 3, |_| {}, silence).await;
    play(&stage, "large", 3, |config| config.protocol.pipeline = 1, large).await;
    play(&stage, "earlier-term", 3, |_| {}, earlier_term).await;
}

/// Each follower's log departs from the leader's in another way, as in Figure 7.
async fn repair(script: &Script, compacts: bool) {
    let run = |term: Term| vec![term; 2 + script.draw.below(5) as usize];
    let (ones, threes) = (run(1), run(3));
    let own = [&ones[..], &threes, &run(5)].concat();
    let logs = [
        [&ones[..], &run(1)].concat(),
        [&ones[..], &run(2), &run(2), &run(2)].concat(),
        [&ones[..], &threes, &run(3)].concat(),
        [&ones[..], &threes[1..], &run(4)].concat(),
        own[..own.len() - 1].to_vec(),
    ];
    (2..).zip(&logs).for_each(|(id, terms)| script.peers.set_log(id, log(terms)));
    script.feed(2, append(5, &log(&own), 0, ones.len() as u64)).await;
    if compacts {
        _ = script.queue.snapshot_now().await;
    }
    script.elect().await;
    for (id, terms) in (2..).zip(&logs) {
        let common = terms.iter().zip(&own).take_while(|(one, other)| one == other).count() as Index;
        let mut requests = Vec::new();
        // One refusal for the length of the log, and one for the term that conflicts.
        for _ in 0..3 {
            let claim = "after a refusal a leader sends earlier entries at once";
            let sent = script.next(HOP, claim, |sent| sent.to == id && sent.has_entries()).await;
            let reply = script.peers.deliver(&sent);
            let is_accepted =
                matches!(reply, Some(Reply::Appended(Appended { outcome: Outcome::Matched(_), .. })));
            requests.push((sent.indexes(), is_accepted));
            script.peers.answer(sent);
            if is_accepted {
                break;
            }
        }
        let missing = (common + 1..=own.len() as u64 + 1).collect();
        let claim = "a leader skips a term per refusal, and sends only the entries that a follower lacks";
        script.stage.claim(requests.last() == Some(&(missing, true)), claim, || {
            format!("the leader has the terms {own:?} and s{id} {terms:?}; sent and accepted: {requests:?}")
        });
    }
    script.none(HOP, "a follower that has all entries gets no more", |sent| sent.has_entries()).await;
}

/// A slow follower acknowledges a backlog of commands of different lengths, request by request.
async fn pipeline(script: &Script) {
    let mut limits = script.settings.clone();
    // A limit of zero still lets a follower get entries.
    (limits.pipeline, limits.batch_entries) = (limits.pipeline.max(1), limits.batch_entries.max(1));
    script.lead().await;
    let lengths: Vec<usize> = (0..40).map(|_| [0, 16, 16, 32, 100][script.draw.below(5) as usize]).collect();
    let last = script.propose(&lengths).await;
    let first = last + 1 - lengths.len() as u64;
    let bytes = |indexes: &[Index]| -> usize {
        indexes.iter().filter_map(|&index| lengths.get((index - first) as usize)).sum()
    };
    let fits = |indexes: &[Index], room| indexes.len() <= limits.batch_entries && bytes(indexes) <= room;
    // A heartbeat is no reason to send anything again.
    script.next_round().await;
    script.next_round().await;
    let (mut next, mut waiting, mut overtaken) = (first, VecDeque::new(), None::<(Reply, Sent)>);
    for acknowledged in 0.. {
        for sent in script.take(Sent::has_entries) {
            let mut indexes = sent.indexes();
            let witness = || format!("entry {next} was due; commands have {lengths:?} bytes; {limits:?}");
            script.stage.claim(indexes[0] == next, "a follower gets each entry once, in order", witness);
            let is_intact = sent.entries().iter().all(
                |entry| matches!(&entry.payload, Payload::Command(command) if command.len() == bytes(&[entry.index])),
            );
            script.stage.claim(is_intact, "a follower gets the commands as they were proposed", witness);
            // The first command may be longer than the limit.
            let is_small = fits(&indexes, limits.batch_bytes.max(bytes(&indexes[..1])));
            script.stage.claim(is_small, "a request keeps the limits on entries and bytes", witness);
            let after = next + indexes.len() as u64;
            indexes.push(after);
            // The first requests left before the other commands were there.
            let is_full = acknowledged == 0 || after > last || !fits(&indexes, limits.batch_bytes);
            script.stage.claim(is_full, "a backlog is sent in full requests", witness);
            next = after;
            waiting.push_back(sent);
        }
        overtaken.take().into_iter().for_each(|(reply, sent)| sent.reply(reply));
        let is_right = waiting.len() == limits.pipeline || next > last && waiting.len() < limits.pipeline;
        script.stage.claim(is_right, "as many requests await replies as the pipeline allows", || {
            format!("it allows {}; {}", limits.pipeline, describe(waiting.make_contiguous()))
        });
        let Some(oldest) = waiting.pop_front() else { break };
        // The reply to a later request may come first, and then acknowledges both.
        match (script.draw.below(3) == 0).then(|| waiting.pop_front()).flatten() {
            Some(later) => {
                overtaken = script.peers.deliver(&oldest).zip(Some(oldest));
                script.peers.answer(later);
            }
            None => script.peers.answer(oldest),
        }
        sleep(HOP).await;
    }
}

/// A leader with inherited entries cannot commit for a while.
async fn busy(script: &Script) {
    let entries = log(&[1; 8]);
    for id in [2, 3] {
        script.peers.set_log(id, entries.clone());
        script.answers(id, Answers::Heartbeats);
    }
    script.feed(2, append(1, &entries, 0, 0)).await;
    script.elect().await;
    for _ in 0..2 {
        script.answers(2, Answers::Heartbeats);
        let last = script.propose(&vec![1; script.settings.uncommitted]).await;
        let refused = script.queue.propose(vec![1]).await;
        let is_refused = refused == Err(SubmitError::Refused(Refusal::Busy));
        let claim = "a leader refuses commands beyond the limit of uncommitted entries";
        script.claim(is_refused && script.status().await.last_index == last, claim);
        script.answers(2, Answers::All);
        sleep(MOMENT).await;
    }
}

/// A leader's first request to a follower is lost; later, the first of several.
async fn gap(script: &Script) {
    let entries = log(&[1, 1]);
    script.peers.set_log(2, entries.clone());
    script.answers(2, Answers::Heartbeats);
    script.answers(3, Answers::All);
    script.feed(2, append(1, &entries, 0, 0)).await;
    script.elect().await;
    drop(script.only("a new leader probes each follower once", Sent::has_entries).await);
    let claim = "the next heartbeat makes up for a lost probe";
    script.peers.answer(script.next(HEARTBEAT + MOMENT, claim, Sent::has_entries).await);
    // The timeout of the lost request passes.
    sleep(PATIENCE).await;

    script.answers(2, Answers::Nothing);
    let late = script.next(HEARTBEAT + MOMENT, "a leader sends heartbeats", Sent::is_append).await;
    script.answers(2, Answers::All);
    script.propose(&[1]).await;
    sleep(HOP).await;
    script.answers(2, Answers::Heartbeats);
    let count = 2 + script.draw.below(4);
    let last = script.propose(&vec![1; count as usize]).await;
    sleep(HOP).await;
    script.take(Sent::has_entries).into_iter().skip(1).for_each(|sent| script.peers.answer(sent));
    let claim = "the entries from a lost request on are sent again at once, and only once";
    let again = script.only(claim, Sent::has_entries).await;
    script.claim(again.indexes().into_iter().eq(last + 1 - count..=last), claim);
    script.peers.answer(late);
    script.none(HOP, "a late reply is no reason to send anything again", Sent::has_entries).await;
}

/// A request overtakes the one before it and is refused. The two replies arrive in either order.
async fn overtaking(script: &Script) {
    script.lead().await;
    for is_refusal_late in [false, true] {
        script.next_round().await;
        let last = script.propose(&[1, 1]).await;
        sleep(HOP).await;
        let requests = script.take(Sent::has_entries).into_iter().rev();
        let mut replies: Vec<_> =
            requests.filter_map(|sent| Some((script.peers.deliver(&sent)?, sent))).collect();
        if is_refusal_late {
            replies.reverse();
        }
        for (reply, sent) in replies {
            sent.reply(reply);
            sleep(HOP).await;
        }
        script.take(Sent::has_entries).into_iter().for_each(|sent| script.peers.answer(sent));
        script.claim(script.peers.progress(2).0 == last, "entries that were refused are sent again at once");
    }
}

/// Loses a request with one entry, which must come again when its timeout ends.
async fn lose_request(script: &Script) {
    script.next_round().await;
    let index = script.propose(&[1]).await;
    drop(script.only("a command is sent at once", Sent::has_entries).await);
    script.none(PATIENCE - MOMENT, "a leader waits for a reply until the timeout", Sent::has_entries).await;
    script.answers(2, Answers::Nothing);
    let claim = "a lost entry is sent again when the timeout ends";
    let again = script.next(MOMENT * 2, claim, Sent::is_append).await;
    script.stage.claim(again.indexes() == [index], claim, || format!("{index}, but {:?}", again.indexes()));
    script.peers.answer(again);
    script.answers(2, Answers::Heartbeats);
}

/// A follower loses a request, is silent for long, returns, and loses another one.
async fn silence(script: &Script) {
    const INTERVALS: u32 = 20;
    script.lead().await;
    lose_request(script).await;

    script.answers(2, Answers::Nothing);
    let last = script.propose(&[1]).await;
    sleep(HEARTBEAT * INTERVALS).await;
    let sent = script.take(Sent::is_append);
    let with_entries = sent.iter().filter(|sent| sent.has_entries()).count();
    // A heartbeat and a probe per interval.
    let is_cheap = with_entries <= 3 && sent.len() <= 2 * INTERVALS as usize + 2;
    script.stage.claim(is_cheap, "a follower that stays silent is only probed", || describe(&sent));

    script.answers(2, Answers::All);
    sleep(HEARTBEAT + MOMENT).await;
    script.claim(script.peers.progress(2) == (last, last), "a follower that returns gets its entries");
    sleep(ELECTION).await;
    script.answers(2, Answers::Heartbeats);
    lose_request(script).await;
}

/// The timeout of a lost heartbeat ends while a large entry may still be on its way.
async fn large(script: &Script) {
    script.lead().await;
    script.answers(2, Answers::Nothing);
    script.next_round().await;
    drop(script.take(Sent::is_append));
    script.answers(2, Answers::Heartbeats);
    sleep(PATIENCE - MOMENT * 2).await;
    script.propose(&[128 << 10]).await;
    sleep(HEARTBEAT).await;
    let sent = script.only("a large entry has time to arrive", Sent::has_entries).await;
    // These share the next request, which gets almost a fifth of a second more.
    script.propose(&[50 << 10; 4]).await;
    script.peers.answer(sent);
    sleep(PATIENCE + HEARTBEAT / 2).await;
    script.only("a large request has time to arrive", Sent::has_entries).await;
}

/// Acknowledgements of entries that were overwritten arrive when the server leads again.
async fn earlier_term(script: &Script) {
    script.lead().await;
    [2, 3].into_iter().for_each(|id| script.answers(id, Answers::Nothing));
    script.propose(&[1, 1, 1]).await;
    sleep(HOP).await;
    let late = script.take(|sent| sent.to == 2);
    script.feed(3, append(3, &log(&[2, 3]), 1, 1)).await;
    script.elect().await;
    late.into_iter().for_each(|sent| script.peers.answer(sent));
    sleep(HOP).await;
    script.claim(script.status().await.commit == 1, "replies of an earlier term commit nothing");
}
