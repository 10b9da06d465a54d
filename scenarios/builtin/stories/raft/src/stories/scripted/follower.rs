//! The server as a follower.

use std::ops::Range;

use stormglass_harness::Stage;
use stormglass_raft::message::{
    AppendEntries, Configuration, Entry, Index, InstallSnapshot, Outcome, Payload, SnapshotMeta, Term,
};
use stormglass_raft::server::{Error, Status};
use stormglass_sim::fs;
use stormglass_sim::time::sleep;

use super::peers::Sent;
use super::script::{ELECTION, MOMENT, Script, append, log, members, play};

pub(super) async fn story(stage: Stage) {
    play(&stage, "conflicts", 3, |_| {}, conflicts).await;
    play(&stage, "malformed", 3, |_| {}, malformed).await;
    play(&stage, "rollback", 3, |_| {}, rollback).await;
    play(&stage, "joiner", 3, |config| config.initial = Configuration::default(), joiner).await;
    play(&stage, "senders", 3, |_| {}, senders).await;
    play(&stage, "overtaken", 3, |_| {}, overtaken).await;
}

/// Returns the state after these entries.
pub(super) fn state_after(entries: &[Entry]) -> Vec<u8> {
    let commands = entries.iter().filter_map(|entry| match &entry.payload {
        Payload::Command(command) => Some(command.to_vec()),
        Payload::Noop | Payload::Config(_) => None,
    });
    commands.flatten().collect()
}

/// Returns a request with a part of the snapshot that replaces `entries`.
pub(super) fn chunk(
    term: Term,
    entries: &[Entry],
    config: &Configuration,
    part: Range<usize>,
) -> InstallSnapshot {
    let (last_index, last_term) = entries.last().map_or((0, 0), |entry| (entry.index, entry.term));
    let (state, meta) =
        (state_after(entries), SnapshotMeta { last_index, last_term, config: config.clone() });
    let (total, offset) = (state.len() as u64, part.start as u64);
    InstallSnapshot { term, meta, total, offset, chunk: state[part].to_vec().into(), round: 1 }
}

/// Checks the extent of snapshot and log, and the configuration.
async fn has(script: &Script, snapshot: Index, last: Index, config: &Configuration, claim: &str) {
    let Status { snapshot: found, first_index, last_index, configuration, .. } = script.status().await;
    script.claim(
        (found, first_index, last_index, &configuration) == (snapshot, snapshot + 1, last, config),
        claim,
    );
}

/// A leader whose log has another term everywhere probes each index.
async fn conflicts(script: &Script) {
    let run = |term| vec![term; 1 + script.draw.below(4) as usize];
    let terms = [run(1), run(2), run(4)].concat();
    script.feed(2, append(4, &log(&terms), 0, 0)).await;
    for refused in 1..=terms.len() as u64 + 2 {
        let probe = AppendEntries { prev_index: refused, prev_term: 3, ..append(5, &[], 0, refused) };
        let found = script.ask(3, probe).await.outcome;
        let term = terms.get(refused as usize - 1).copied();
        let first = 1 + terms.iter().take_while(|&&other| Some(other) != term).count() as u64;
        let claim = "a follower that refuses entries says where its conflicting term begins";
        script.stage.claim(found == Outcome::Conflict { term, first, refused }, claim, || {
            format!("its entries have the terms {terms:?}, and it replied {found:?}")
        });
    }
    let Status { commit, last_index, .. } = script.status().await;
    script.claim((commit, last_index) == (0, terms.len() as u64), "a refused request changes no entry");
}

/// Requests that no correct leader sends.
async fn malformed(script: &Script) {
    let entries = log(&[1, 1]);
    script.feed(2, append(3, &entries, 0, 2)).await;
    let mut gap = append(3, &log(&[1, 1, 2, 2, 2]), 2, 2);
    gap.entries.remove(script.draw.below(2) as usize);
    for request in [gap, append(3, &log(&[1, 1, 3, 2]), 2, 2), append(3, &log(&[1, 1, 3, 4]), 2, 2)] {
        let outcome = script.ask(2, request).await.outcome;
        let is_ignored = outcome == Outcome::Stale && script.status().await.last_index == 2;
        script.claim(is_ignored, "entries with a gap or an impossible term are ignored");
    }
    let reply = script.send(3, append(4, &log(&[1, 4]), 1, 2)).await;
    let has_stopped = reply.is_none() && matches!(*script.error.borrow(), Some(Error::Broken(_)));
    let claim = "a server stops rather than remove a committed entry";
    script.claim(has_stopped, claim);
    script.restart().await;
    script.feed(2, append(5, &entries, 2, 2)).await;
    sleep(MOMENT).await;
    script.claim(*script.state.borrow() == state_after(&entries), claim);
}

/// The server makes snapshots before a configuration that is then overwritten, and exactly at one.
async fn rollback(script: &Script) {
    let (founders, lost, kept) =
        (members(&[1, 2, 3], &[]), members(&[1, 2, 3], &[4]), members(&[1, 2, 3], &[5]));
    let mut entries = log(&[1; 5]);
    entries[3].payload = Payload::Config(lost.clone());
    let committed = 1 + script.draw.below(3);
    script.feed(2, append(1, &entries, 0, committed)).await;
    _ = script.queue.snapshot_now().await;
    sleep(MOMENT).await;
    has(script, committed, 5, &lost, "a snapshot replaces the applied entries, and no others").await;

    let mut entries = log(&[1, 1, 1, 2, 2, 2]);
    script.feed(3, append(2, &entries[..4], 3, 3)).await;
    has(script, committed, 4, &founders, "a configuration ends when its entry is overwritten").await;

    entries[4].payload = Payload::Config(kept.clone());
    script.feed(3, append(2, &entries, 4, 5)).await;
    _ = script.queue.snapshot_now().await;
    script.restart().await;
    has(script, 5, 6, &kept, "a snapshot holds the configuration of its last entry").await;
}

/// A server that was added later gets a snapshot of entries that it has, between chunks that are late.
async fn joiner(script: &Script) {
    let (founders, joined) = (members(&[2, 3], &[]), members(&[2, 3], &[1]));
    let mut entries = log(&[1; 9]);
    entries[6].payload = Payload::Config(joined.clone());
    script.feed(2, append(1, &entries[..8], 0, 2)).await;
    _ = script.queue.snapshot_now().await;
    sleep(MOMENT).await;
    has(script, 0, 8, &joined, "a server makes no snapshot whose configuration it does not know").await;

    let part = |last: usize, part| chunk(1, &entries[..last], &founders, part);
    let steps = [
        (part(5, 4..8), 0, "a snapshot is received from its beginning"),
        (part(5, 0..4), 4, "a follower asks for the next chunk"),
        (part(4, 4..8), 0, "a chunk of another snapshot is refused"),
        (part(5, 8..10), 4, "a chunk that comes early is refused"),
        (part(5, 4..8), 8, "a refused chunk does not undo what was received"),
        (part(5, 0..4), 8, "a chunk that comes again is ignored"),
        (part(5, 8..10), 10, "the last chunk completes a snapshot"),
        (part(4, 0..4), 8, "a follower needs no snapshot of what it has committed"),
    ];
    for (request, next, claim) in steps {
        let reply = script.ask(2, request).await;
        script
            .stage
            .claim(reply.next == Some(next), claim, || format!("{reply:?}, instead of offset {next}"));
    }
    has(script, 5, 8, &joined, "the entries that follow a snapshot are kept").await;
    script.feed(2, append(1, &entries, 1 + script.draw.below(4) as usize, 5)).await;
    has(script, 5, 9, &joined, "a request may begin with entries that a snapshot has replaced").await;

    let entries = log(&[1, 1, 1, 1, 1, 1, 2]);
    script.feed(3, append(2, &entries, 6, 7)).await;
    has(script, 5, 7, &founders, "the configuration of a snapshot returns when later ones are overwritten")
        .await;
    sleep(MOMENT).await;
    script
        .claim(*script.state.borrow() == state_after(&entries), "the state is that of snapshot and entries");
}

/// Two leaders slowly send snapshots of the same entries, which they may encode differently.
async fn senders(script: &Script) {
    let (founders, entries) = (members(&[1, 2, 3], &[]), log(&[1; 4]));
    let steps = [
        (2, 1, 0..4, Some(4), "a follower asks for the next chunk"),
        (3, 2, 4..8, Some(0), "a snapshot is not continued with chunks of another leader"),
        (3, 2, 0..4, Some(4), "a new leader's snapshot replaces one that is incomplete"),
        (2, 1, 4..8, None, "a chunk of a former leader is refused"),
        (3, 2, 4..8, Some(8), "the last chunk completes a snapshot"),
    ];
    for (from, term, part, next, claim) in steps {
        let reply = script.ask(from, chunk(term, &entries, &founders, part)).await;
        script.stage.claim(reply.next == next, claim, || format!("{reply:?}, instead of offset {next:?}"));
        script.none(ELECTION / 3, "a follower that gets chunks does not campaign", Sent::is_ballot).await;
    }
    script.restart().await;
    has(script, 4, 4, &founders, "a snapshot that was acknowledged is on disk").await;
}

/// The leader's snapshot arrives while the server writes an earlier one of its own.
async fn overtaken(script: &Script) {
    let (founders, entries) = (members(&[1, 2, 3], &[]), log(&[1, 1, 1, 2, 2, 2, 2, 2]));
    script.feed(2, append(1, &log(&[1; 8]), 0, 3)).await;
    let own = script.begin(|queue| async move { queue.snapshot_now().await });
    script.ask(3, chunk(2, &entries[..6], &founders, 0..12)).await;
    sleep(MOMENT).await;
    script.succeeds(own, "a snapshot that is overtaken is no error").await;
    let claim = "a leader's snapshot replaces an earlier one, and entries that conflict with it";
    has(script, 6, 6, &founders, claim).await;
    script.feed(3, append(2, &entries, 6, 7)).await;
    _ = script.queue.snapshot_now().await;
    sleep(MOMENT).await;
    let files = script.stage.world().spawn_on(script.node, fs::read_dir("raft")).await;
    let names: Vec<String> = files.into_iter().flatten().flatten().map(|file| file.name).collect();
    let snapshots = names.iter().filter(|name| name.starts_with("snapshot-")).count();
    script.stage.claim(snapshots == 1, "only the latest snapshot stays on disk", || format!("{names:?}"));
    script.restart().await;
    has(script, 7, 8, &founders, claim).await;
    script.claim(*script.state.borrow() == state_after(&entries[..7]), claim);
}
