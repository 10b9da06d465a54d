//! The store on a log that the story plays. It shows the route of each request, fails as a real log seldom
//! does, and is fast enough for more keys than fit into a page.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::{Future, ready};
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::rsm::{Log, encode};
use stormglass_harness::{Stage, Story};
use stormglass_kvraft::client::{Clerk, Config};
use stormglass_kvraft::message::{
    Action, Command, Open, PAGE_KEYS, ReadPath, Reply, Write, WriteId, WriteStatus,
};
use stormglass_kvraft::server::{self, StoreMachine};
use stormglass_raft::protocol::{ReadProof, Refusal};
use stormglass_raft::server::{StateMachine, SubmitError};
use stormglass_sim::net::{Latency, LinkConfig, rpc};
use stormglass_sim::time::sleep;
use stormglass_stories_raft::millis;

const SERVER: &str = "s1:7000";

const REPLY: Duration = Duration::from_secs(1);

pub(super) fn stories() -> Vec<Story> {
    let claim =
        "A server uses the read path that a request names, and reports the log's result to its client";
    vec![Story::new("kvraft/handlers", claim, run).requires_fair_schedule()]
}

type Submitted = Result<Vec<u8>, SubmitError>;

/// A log that commits each command at once.
#[derive(Clone)]
struct PlayedLog(Rc<RefCell<State>>);

struct State {
    machine: StoreMachine,
    index: u64,
    /// How the last request wanted the leadership to be confirmed, if it was a read beside the log. `None` if it was submitted
    /// as a command.
    proof: Option<ReadProof>,
    /// The result of the next command, which is then not executed.
    next: Option<Submitted>,
}

impl Log for PlayedLog {
    fn submit(&self, command: Vec<u8>) -> impl Future<Output = Submitted> {
        let state = &mut *self.0.borrow_mut();
        (state.index, state.proof) = (state.index + 1, None);
        ready(state.next.take().unwrap_or_else(|| Ok(state.machine.apply(state.index, 1, &command))))
    }

    fn read(&self, query: Vec<u8>, proof: ReadProof) -> impl Future<Output = Submitted> {
        self.0.borrow_mut().proof = Some(proof);
        ready(Ok(self.0.borrow().machine.read(&query)))
    }
}

async fn run(stage: Stage) {
    let machine = StoreMachine::new(1, server::Config::default());
    let log = PlayedLog(Rc::new(RefCell::new(State { machine, index: 0, proof: None, next: None })));
    let (served, checks) = (log.clone(), stage.clone());
    stage.world().links(LinkConfig::with_latency(Latency::Constant(millis(1))));
    stage.world().node("s1", move || serve(served.clone()));
    sleep(millis(10)).await;
    stage.client("c0", async move {
        failures(&checks, &log).await;
        old_session(&checks, &log).await;
        reads(&checks, &log).await;
    });
    stage.clients_finish(Duration::from_secs(60)).await;
}

/// The ids of the servers have gaps, as they have after changes of membership.
async fn serve(log: PlayedLog) -> std::io::Result<()> {
    let mut server = rpc::Server::bind("0.0.0.0:7000").await?;
    let peers = BTreeMap::from([1, 3, 7].map(|id| (id, format!("s{id}:7000"))));
    server::serve(&mut server, &log, &Rc::new(peers), 8);
    server.serve().await
}

async fn failures(stage: &Stage, log: &PlayedLog) {
    let follower = |leader| Err(Refusal::NotLeader(leader).into());
    let cases = [
        (follower(Some(3)), Reply::Elsewhere(Some("s3:7000".into()))),
        (follower(Some(2)), Reply::Elsewhere(None)),
        (follower(None), Reply::Elsewhere(None)),
        (Err(Refusal::Busy.into()), Reply::Refused),
        (Err(Refusal::Transferring.into()), Reply::Refused),
        (Err(SubmitError::Replaced), Reply::Refused),
        (Err(SubmitError::Unknown), Reply::Unknown),
        // The command was applied, but its result cannot be decoded.
        (Ok(Vec::new()), Reply::Unknown),
    ];
    for (result, expected) in stage.each("failures", cases) {
        log.0.borrow_mut().next = Some(result.clone());
        let reply = rpc::call(SERVER, &Open, REPLY).await;
        stage.claim(reply == Ok(expected), "a reply tells what is certain, and who leads", || {
            format!("the log returned {result:?}, and the client got {reply:?}")
        });
    }
}

/// Checks that duplicates of a write are recognised for write numbers up to 2⁶³, and that a session ends when a leader with
/// room for only one opens another.
async fn old_session(stage: &Stage, log: &PlayedLog) {
    let Ok(Reply::Done(session)) = rpc::call(SERVER, &Open, REPLY).await else {
        return stage.fail("a session is opened", "the request failed");
    };
    let (mut expected, mut previous) = (String::new(), 0);
    for number in stage.each("appends", [1, 1 << 8, 1 << 16, 1 << 31, 1 << 32, 1 << 63]) {
        for number in [number, number, previous] {
            let (by, action) = (WriteId { session, number }, Action::Append(format!("{number},")));
            _ = rpc::call(SERVER, &Write { by, key: "k".into(), action }, REPLY).await;
        }
        (expected, previous) = (format!("{expected}{number},"), number);
    }
    let found = Clerk::new(vec![SERVER.into()], Config::default()).get("k").await;
    let found = found.ok().flatten().map(|found| found.value).unwrap_or_default();
    stage.claim(found == expected, "a write is executed once, however large its number is", || found.clone());
    _ = log.submit(encode(&Command::Open { room: 1 })).await;
    let (by, action) = (WriteId { session, number: u64::MAX }, Action::Put(String::new()));
    let reply = rpc::call(SERVER, &Write { by, key: "k".into(), action }, REPLY).await;
    let has_ended = reply == Ok(Reply::Done(WriteStatus::Expired));
    stage.claim(has_ended, "the latest leader sets the maximum of sessions", || format!("{reply:?}"));
}

async fn reads(stage: &Stage, log: &PlayedLog) {
    let mut writer = Clerk::new(vec![SERVER.into()], Config::default());
    let keys: Vec<String> = (0..=PAGE_KEYS).map(|n| format!("n{n:04}")).collect();
    for key in &keys {
        _ = writer.put(key, "").await;
    }
    let cases = [
        (ReadPath::Log, None, PAGE_KEYS / 2),
        (ReadPath::Quorum, Some(ReadProof::Quorum), PAGE_KEYS + 1),
        (ReadPath::Lease, Some(ReadProof::Lease), 1 << 16),
    ];
    for (reads, proof, limit) in stage.each("reads", cases) {
        let mut clerk = Clerk::new(vec![SERVER.into()], Config { reads, ..Config::default() });
        _ = clerk.get("k").await;
        let of_get = log.0.borrow().proof;
        let page = clerk.scan("n", None, limit).await.ok().map(|page| (page.entries.len(), page.next));
        let proofs = [of_get, log.0.borrow().proof];
        stage.claim(proofs == [proof; 2], "a read takes the path of its clerk", || {
            format!("a get and a scan by {reads:?} asked for {proofs:?}")
        });
        let most = limit.min(PAGE_KEYS);
        let is_full = page == Some((most, Some(keys[most].clone())));
        stage.claim(is_full, "a page ends at its limit of keys", || format!("a limit of {limit}: {page:?}"));
    }
}
