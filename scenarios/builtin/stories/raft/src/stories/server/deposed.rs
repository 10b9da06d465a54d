//! What the callers of a leader learn when it loses its followers or its leadership.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use futures::future::{join, join_all, join3};
use stormglass_harness::{Stage, Story};
use stormglass_raft::message::{
    AppendEntries, Appended, Entry, Index, Outcome, Payload, PreVote, RequestVote, Vote,
};
use stormglass_raft::protocol::{Change, ReadProof, Refusal};
use stormglass_raft::server::SubmitError;
use stormglass_sim::net::rpc;
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;

use super::super::background::millis;
use super::host::{DISK_WORK, Host, answer};
use super::scripted_leader::{Envelope, ScriptedLeader};

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "raft/replaced_command",
            "The callers of a deposed leader learn at once whether their calls may still take effect",
            deposed,
        )
        .requires_fair_schedule(),
    ]
}

/// Server 2 while server 1 leads.
#[derive(Default)]
struct Voter {
    log: RefCell<Vec<Entry>>,
    /// The last entry that it accepts. It ignores requests that reach further.
    limit: Cell<Index>,
}

impl Voter {
    /// Grants every vote, and stores entries up to the limit.
    async fn serve(self: Rc<Self>) -> std::io::Result<()> {
        let mut server = rpc::Server::bind("0.0.0.0:7000").await?;
        let grant = |term| async move { Vote { term, granted: true } };
        server.on(move |_, request: Envelope<PreVote>| grant(request.message.term));
        server.on(move |_, request: Envelope<RequestVote>| grant(request.message.term));
        server.on_maybe(move |_, request: Envelope<AppendEntries>| {
            let AppendEntries { term, prev_index, entries, round, .. } = request.message;
            let (mut log, last) = (self.log.borrow_mut(), prev_index + entries.len() as u64);
            let known = log.len() as Index;
            let reply = (last <= self.limit.get()).then(|| {
                if prev_index > known {
                    let outcome = Outcome::Conflict { term: None, first: known + 1, refused: prev_index };
                    return Appended { term, outcome, round };
                }
                log.extend(entries.into_iter().filter(|entry| entry.index > known));
                Appended { term, outcome: Outcome::Matched(last), round }
            });
            async move { reply }
        });
        server.serve().await
    }
}

/// Server 1 is elected by server 2 again and again. In between, server 2 is elected by server 3.
async fn deposed(stage: Stage) {
    let mut next = ScriptedLeader::of(Host::start(&stage, 1, &[1, 2, 3], |config| {
        (config.queue, config.protocol.uncommitted) = (64, 4096);
    }));
    let voter = Rc::new(Voter::default());
    drop(stage.world().spawn_on(next.node, voter.clone().serve()));
    for scene in stage.each("scenes", 0..5) {
        voter.limit.set(Index::MAX);
        next.host.leads().await;
        next.host.submit(vec![b'a']).await;
        let status = next.host.status().await;
        voter.limit.set(status.last_index);
        (next.term, next.commit) = (status.term + 1, status.last_index);
        match scene {
            0 => same_group(&mut next, &voter).await,
            1 => covered(&mut next, &voter).await,
            2 | 3 => replaced(&mut next, &voter, scene == 3).await,
            _ => steady_load(&next.host, &voter).await,
        }
    }
}

/// The next leader commits other entries in the place of a command, or of the second step of a change of members.
async fn replaced(next: &mut ScriptedLeader, voter: &Voter, is_change: bool) {
    let (stage, queue) = (next.host.stage.clone(), next.host.queue.clone());
    voter.limit.set(voter.limit.get() + u64::from(is_change));
    let call = async {
        if is_change {
            queue.change(Change::Replace([1, 2].into())).await.map(drop)
        } else {
            queue.submit(vec![b'x']).await.map(drop)
        }
    };
    let take_over = async {
        sleep(DISK_WORK).await;
        (next.log, next.confirmed) = (voter.log.take(), voter.limit.get());
        next.commit_more();
        voter.log.replace(next.log.clone());
        next.replicate().await
    };
    let (result, _) = join(answer(&stage, call), take_over).await;
    // The next leader has the joint configuration, and may complete the change.
    let expected = if is_change { SubmitError::Unknown } else { SubmitError::Replaced };
    let is_right = expected.is_certain() != is_change && result == Err(expected);
    stage.claim(is_right, "a replaced command had no effect, but a change of members may have one", || {
        format!("{result:?}")
    });
    sleep(DISK_WORK).await;
    next.host.check_state(&next.state(next.commit));
}

/// The first message of the next leader is a snapshot, which does not tell which of two waiting commands it includes.
async fn covered(next: &mut ScriptedLeader, voter: &Voter) {
    let (stage, queue, executed) = (next.host.stage.clone(), next.host.queue.clone(), next.draw.below(3));
    let submit = || answer(&stage, queue.submit(vec![b'x']));
    let take_over = async {
        sleep(DISK_WORK).await;
        next.log = voter.log.take();
        for _ in 0..executed {
            let payload = Payload::Command(vec![b'x'].into());
            next.log.push(Entry { index: next.last() + 1, term: next.term - 1, payload });
        }
        next.commit_more();
        voter.log.replace(next.log.clone());
        let mut snapshot = next.chunks(1).remove(0);
        snapshot.meta.config = next.host.config.initial.clone();
        next.install(snapshot).await
    };
    let (first, second, _) = join3(submit(), submit(), take_over).await;
    let results = [first, second];
    let are_open = results.iter().all(|result| *result == Err(SubmitError::Unknown));
    stage.claim(are_open, "the outcome of a command that a leader's snapshot covers is unknown", || {
        format!("{executed} of the commands were executed: {results:?}")
    });
    sleep(DISK_WORK).await;
    next.host.check_state(&next.state(next.commit));
}

/// While the disk stalls, a command arrives, and then heartbeats of the next leader, which leave the log as it is.
async fn same_group(next: &mut ScriptedLeader, voter: &Voter) {
    (next.log, next.confirmed) = (voter.log.borrow().clone(), voter.limit.get());
    let (host, start) = (&next.host, next.host.world.now());
    host.stall(millis(20));
    let submit = async |delay| {
        sleep(delay).await;
        answer(&host.stage, host.queue.submit(vec![b'x'])).await
    };
    let heartbeats = async {
        sleep(millis(5)).await;
        join(next.send(next.entries()), next.send(next.entries())).await
    };
    let (first, second, _) = join3(submit(millis(0)), submit(millis(3)), heartbeats).await;
    let (results, took) = ([first, second], host.world.now() - start);
    let are_open = results.iter().all(|result| *result == Err(SubmitError::Unknown));
    let claim = "a deposed leader says at once that the outcome of its commands is unknown";
    host.stage
        .claim(are_open && took < millis(20) + DISK_WORK, claim, || format!("{results:?} after {took:?}"));
}

/// No follower answers, a read waits, and commands arrive faster than the disk syncs, so that the queue is never empty.
async fn steady_load(host: &Host, voter: &Voter) {
    const PACE: Duration = Duration::from_micros(400);
    let protocol = &host.config.protocol;
    // The leader notices in the first round after an election timeout.
    let limit = *protocol.election.end() + 2 * protocol.heartbeat;
    let (queue, start, mut proposals) = (host.queue.clone(), host.world.now(), Vec::new());
    voter.limit.set(0);
    let read = spawn(async move { queue.read(Vec::new(), ReadProof::Quorum).await });
    while host.world.now() - start < limit && !read.is_finished() {
        let queue = host.queue.clone();
        proposals.push(spawn(async move { queue.propose(Vec::new()).await }));
        sleep(PACE).await;
    }
    let read = if read.is_finished() { read.await.ok() } else { None };
    let has_left = read == Some(Err(Refusal::NotLeader(None).into()));
    host.stage.claim(has_left, "a leader without followers steps down although it is never idle", || {
        format!("a read ended with {read:?}; {}", host.describe())
    });
    let accepted = join_all(proposals).await.into_iter().flatten().flatten().count();
    let claim = "the length of the queue does not limit the entries that wait for followers";
    host.stage.claim(accepted > 2 * host.config.queue, claim, || format!("{accepted} were accepted"));
}
