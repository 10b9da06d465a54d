//! Calls from the server's own process: their answers, their errors, and the limit on how many may wait.

use std::ops::Range;
use std::time::Duration;

use futures::future::{join, join_all};
use stormglass_harness::{Stage, Story};
use stormglass_raft::protocol::{Change, ReadProof, Refusal};
use stormglass_raft::server::{ProposalQueue, SubmitError};
use stormglass_sim::fs::{Fault, FaultRule};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::{sleep, timeout};

use super::super::background::millis;
use super::super::checksum_machine::command;
use super::super::cluster::{Plan, RaftCluster};
use super::host::{DISK_WORK, Host, SEGMENT, answer, count};

const RECOVERY: Duration = Duration::from_secs(10);

/// The time that the slow state machine takes for a batch of entries.
const PAUSE: Duration = millis(100);

const BUSY: SubmitError = SubmitError::Refused(Refusal::Busy);

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new("raft/failed_calls", "A call that fails says why, and whether it may take effect", failed)
            .requires_fair_schedule(),
        Story::new(
            "raft/slow_machine",
            "Reads wait for a slow state machine no longer than they must, and calls do not pile up before it",
            slow,
        )
        .requires_fair_schedule(),
    ]
}

async fn failed(stage: Stage) {
    let cluster = RaftCluster::new(&stage, Plan::of(&stage, 3));
    cluster.world.links(LinkConfig::with_latency(Latency::Constant(millis(2))));
    let leader = cluster.agree(&cluster.all(), RECOVERY).await;
    let follower = (leader + 1) % 3;
    let (id, queue) = (cluster.servers[leader].id, &cluster.servers[follower].queue);
    for (call, error) in errors(&cluster, queue).await {
        let names_leader =
            error.as_ref().is_some_and(|error| error.is_certain() && error.leader() == Some(id));
        stage.claim(names_leader, "a follower refuses a call and names the leader", || {
            format!("s{id} leads, and {call} ended with {error:?}")
        });
    }
    cluster.crash(follower);
    for (call, error) in errors(&cluster, queue).await {
        stage.claim(
            error == Some(SubmitError::Down) && SubmitError::Down.is_certain(),
            "a server that is down says so",
            || format!("{call} ended with {error:?}"),
        );
    }
    cluster.restart(follower);

    // The followers have the entry when the leader stops.
    let leader = cluster.agree(&cluster.all(), RECOVERY).await;
    let submit = answer(&stage, cluster.servers[leader].queue.submit(command(cluster.fresh(), 0)));
    let crash = async {
        sleep(millis(3)).await;
        cluster.crash(leader);
    };
    let (result, ()) = join(submit, crash).await;
    let is_open = result.as_ref().is_err_and(|error| !error.is_certain());
    stage
        .claim(is_open, "a server that stops leaves the outcome of a command open", || format!("{result:?}"));
    cluster.restart(leader);
    cluster.agree(&cluster.all(), RECOVERY).await;
}

/// Makes each call that needs a leader, and returns its error.
async fn errors(cluster: &RaftCluster, queue: &ProposalQueue) -> [(&'static str, Option<SubmitError>); 6] {
    let (stage, value) = (&cluster.stage, || command(cluster.fresh(), 0));
    [
        ("a proposal", answer(stage, queue.propose(value())).await.err()),
        ("a command", answer(stage, queue.submit(value())).await.err()),
        ("a read by quorum", answer(stage, queue.read(Vec::new(), ReadProof::Quorum)).await.err()),
        ("a read by lease", answer(stage, queue.read(Vec::new(), ReadProof::Lease)).await.err()),
        ("a change of members", answer(stage, queue.change(Change::AddLearner(9))).await.err()),
        ("a transfer", answer(stage, queue.transfer(None)).await.err()),
    ]
}

/// The only voter commits an entry with one fsync, and applies it much later.
async fn slow(stage: Stage) {
    let half = 3 + stage.world().stream("plan").below(5) as usize;
    let queue = 2 * half - 1;
    let group = [128, 2, 1, 0][stage.world().stream("plan").below(4) as usize];
    let host = Host::start(&stage, 1, &[1], |config| {
        (config.apply_pause, config.queue, config.group) = (PAUSE, queue, group);
    });
    host.leads().await;
    let mut state = reads(&host).await;
    // A caller that stops waiting does not take its command back.
    _ = timeout(PAUSE / 2, host.queue.submit(vec![b't'])).await;
    state.push(b't');
    host.leads().await;

    let (before, syncs) = (host.status().await, count(host.world, host.node, Fault::SyncError, SEGMENT));
    let flood = join_all((0..3 * queue).map(|_| answer(&stage, host.queue.propose(vec![b'f'])))).await;
    let accepted = flood.iter().filter(|result| result.is_ok()).count();
    let is_kept = (1..=half).contains(&accepted)
        && flood.iter().flat_map(|result| result.as_ref().err()).all(|error| *error == BUSY);
    stage.claim(
        is_kept,
        "calls fill half of the queue at most, and further ones are refused as busy",
        || format!("with room for {queue} events: {flood:?}"),
    );
    let places = (before.last_index + 1..).map(|index| (index, before.term)).take(accepted);
    stage.claim(flood.iter().flatten().copied().eq(places), "each proposal has the next index", || {
        format!("{flood:?}")
    });
    let groups = accepted.div_ceil(group.max(1)) as u64;
    let claim = "proposals that arrive together share an fsync, as many as may";
    stage.claim((groups..=groups + 1).contains(&syncs.get()), claim, || {
        format!("{accepted} took {} in groups of {group}", syncs.get())
    });
    state.extend(vec![b'f'; accepted]);
    host.leads().await;

    // All this happens within one pause.
    let mut results = Vec::new();
    for _ in 0..queue + 3 {
        results.push(answer(&stage, host.queue.propose(vec![b'p'])).await.map(drop));
    }
    results.push(answer(&stage, host.queue.submit(vec![b's'])).await.map(drop));
    let accepted = results.iter().take_while(|result| result.is_ok()).count();
    let is_kept = (queue..=queue + 1).contains(&accepted)
        && results[accepted..].iter().all(|result| *result == Err(BUSY));
    stage.claim(is_kept, "a leader is busy once its state machine is a whole queue behind", || {
        format!("with room for {queue} events: {results:?}")
    });
    let moved = answer(&stage, host.queue.transfer(None)).await;
    stage.claim(moved != Err(BUSY), "a leader that lags still hears its operator", || format!("{moved:?}"));
    state.extend(vec![b'p'; accepted]);
    host.leads().await;
    host.check_state(&state);
    stop(&host, &state).await;
}

/// The disk fails while a committed command waits for the state machine.
async fn stop(host: &Host, state: &[u8]) {
    let stage = &host.stage;
    let failing = async {
        sleep(DISK_WORK).await;
        host.fault(FaultRule::new(Fault::SyncError));
        answer(stage, host.queue.propose(vec![b'y'])).await.err()
    };
    let (waiting, written) = join(answer(stage, host.queue.submit(vec![b'x'])), failing).await;
    sleep(2 * PAUSE).await;
    let errors = [waiting.err(), written, answer(stage, host.queue.snapshot_now()).await.err()];
    let expected = [SubmitError::Unknown, SubmitError::Unknown, SubmitError::Down].map(Some);
    let has_ended = errors == expected && host.queue.status().is_none();
    stage.claim(has_ended, "a server that an error stops ends all calls, and is down", || {
        format!("{errors:?}; its status is {:?}", host.queue.status())
    });
    host.check_state(state);
}

/// Reads after a command that is committed but not applied, and while a snapshot is written. Returns the state.
async fn reads(host: &Host) -> Vec<u8> {
    let (stage, mut state) = (&host.stage, Vec::new());
    let read = async |query, proof, state: &[u8], expected: Range<Duration>| {
        let (start, state) = (host.world.now(), [&[query][..], state].concat());
        let found = answer(stage, host.queue.read(vec![query], proof)).await;
        let took = host.world.now() - start;
        stage.claim(
            found.as_ref() == Ok(&state),
            "a read answers its query from all committed commands",
            || format!("it returned {found:?} instead of {state:?}"),
        );
        stage.claim(
            expected.contains(&took),
            "a read waits for the commands before it, and nothing else",
            || format!("it took {took:?}, and {expected:?} are expected"),
        );
    };
    for (proof, value) in stage.each("reads", [(ReadProof::Quorum, b'q'), (ReadProof::Lease, b'l')]) {
        _ = answer(stage, host.queue.propose(vec![value])).await;
        host.check_durable();
        state.push(value);
        join_all([1, 2].map(|query| read(query, proof, &state, PAUSE / 2..PAUSE + millis(5)))).await;

        host.stall(PAUSE);
        let meanwhile = async {
            sleep(millis(1)).await;
            read(3, proof, &state, Duration::ZERO..millis(5)).await;
        };
        _ = join(answer(stage, host.queue.snapshot_now()), meanwhile).await;
        sleep(DISK_WORK).await;
    }
    state
}
