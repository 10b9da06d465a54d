//! A clerk whose servers are played by the story, so that it gets answers that real servers seldom give.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::net::{Fate, Latency, LinkConfig, Rule, rpc};
use stormglass_sim::time::sleep;
use stormglass_systems::kvraft::client::{Clerk, Config, WriteError};
use stormglass_systems::kvraft::message::{Answer, Get, Open, Rejection, Reply, Write, WriteId, WriteStatus};
use stormglass_systems::kvraft::protocol::PutError;
use stormglass_systems::retry::Retry;

use crate::harness::planted_bugs;
use crate::systems::raft::stories::background::millis;
use crate::{Stage, Story};

const LATENCY: Duration = millis(10);

const PATIENCE: Duration = Duration::from_secs(30);

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "kvraft/redirects",
            "A clerk follows a right hint at once, and finds the leader in spite of wrong ones",
            redirects,
        )
        .requires_fair_schedule(),
        Story::new(
            "kvraft/doubts",
            "A clerk repeats a write only if that is safe, and reports no more and no less than it knows",
            doubts,
        )
        .requires_fair_schedule(),
    ]
}

/// What the servers answer, and what they have received.
#[derive(Default)]
struct Script {
    leader: usize,
    /// The server that each of the others names as the leader; the right one if this is empty.
    hints: Vec<usize>,
    /// The leader's next answers to writes, the last one first. After them it executes writes.
    answers: Vec<Reply<WriteStatus<Answer>>>,
    sessions: u64,
    writes: Vec<WriteId>,
}

impl Script {
    /// Returns the reply of a server: `answer` if it leads.
    fn reply<T>(&mut self, at: usize, answer: impl FnOnce(&mut Script) -> Reply<T>) -> Reply<T> {
        let hint = self.hints.get(at).copied().unwrap_or(self.leader);
        if at == self.leader { answer(self) } else { Reply::Elsewhere(Some(address(hint))) }
    }
}

fn address(at: usize) -> String {
    format!("s{}:7000", at + 1)
}

/// Starts servers that follow the returned script.
fn start(stage: &Stage, servers: usize) -> Rc<RefCell<Script>> {
    let script = Rc::new(RefCell::new(Script::default()));
    for at in 0..servers {
        let script = script.clone();
        stage.world().node(&format!("s{}", at + 1), move || serve(at, script.clone()));
    }
    stage.world().links(LinkConfig::with_latency(Latency::Constant(LATENCY)));
    script
}

async fn serve(at: usize, script: Rc<RefCell<Script>>) -> std::io::Result<()> {
    let mut server = rpc::Server::bind("0.0.0.0:7000").await?;
    let (opens, gets) = (script.clone(), script.clone());
    server.on(move |_, _: Get| std::future::ready(gets.borrow_mut().reply(at, |_| Reply::Done(None))));
    server.on(move |_, _: Open| {
        std::future::ready(opens.borrow_mut().reply(at, |script| {
            script.sessions += 1;
            Reply::Done(script.sessions)
        }))
    });
    server.on(move |_, write: Write| {
        std::future::ready(script.borrow_mut().reply(at, |script| {
            script.writes.push(write.by);
            script.answers.pop().unwrap_or(Reply::Done(WriteStatus::Done(Answer::Done)))
        }))
    });
    server.serve().await
}

fn clerk(stage: &Stage, servers: usize, patience: Duration) -> Clerk {
    let retry = Retry { patience: Some(patience), ..Retry::default() };
    Clerk::new(
        (0..servers).map(address).collect(),
        Config { retry, bugs: planted_bugs(stage), ..Config::default() },
    )
}

/// The leader changes again and again. Then the others name each other, or an address at which nothing listens.
async fn redirects(stage: Stage) {
    let (world, draw) = (stage.world(), stage.world().stream("plan"));
    let below = move |limit: usize| draw.below(limit as u64) as usize;
    let servers = [3, 5][below(2)];
    let (script, checks) = (start(&stage, servers), stage.clone());
    world.node(&format!("s{}", servers + 1), futures::future::pending::<()>);
    stage.client("c0", async move {
        let mut clerk = clerk(&checks, servers, PATIENCE);
        for _ in checks.each("leaders", 0..3 * servers) {
            script.borrow_mut().leader = below(servers);
            let start = world.now();
            let found = clerk.get("k").await;
            let took = world.now() - start;
            checks.claim(
                found.is_ok() && took < 5 * LATENCY,
                "a change of leader costs one more request",
                || format!("a get returned {found:?} after {took:?}"),
            );
        }
        for _ in checks.each("hints", 0..80) {
            let leader = below(servers);
            let hints: Vec<usize> =
                (0..servers).map(|_| (leader + 1 + below(servers)) % (servers + 1)).collect();
            script.replace(Script { leader, hints: hints.clone(), ..Script::default() });
            let sent = || world.counters().kinds.get("Get").map_or(0, |tally| tally.messages as usize);
            let before = sent();
            let (found, requests) = (clerk.get("k").await, sent() - before);
            // Enough to go round a circle of hints once for each server, and to ask each.
            let is_found = found.is_ok() && requests <= servers * (servers + 2);
            checks.claim(is_found, "wrong hints do not keep a clerk from the leader", || {
                let (leader, hints) = (address(leader), hints.into_iter().map(address).collect::<Vec<_>>());
                format!("{leader} leads, and the servers name {hints:?}: {found:?} after {requests} requests")
            });
        }
    });
    stage.clients_finish(Duration::from_secs(500)).await;
}

async fn doubts(stage: Stage) {
    let (script, checks) = (start(&stage, 1), stage.clone());
    stage.client("c0", async move {
        sleep(LATENCY).await;
        repeated_writes(&checks, &script).await;
        versioned_puts(&checks, &script).await;
        late_session(&checks).await;
    });
    stage.clients_finish(PATIENCE).await;
}

/// Sets the next answers to writes, and forgets earlier writes.
fn expect(script: &RefCell<Script>, answers: &[Reply<WriteStatus<Answer>>]) {
    let mut script = script.borrow_mut();
    (script.answers, script.writes) = (answers.iter().rev().cloned().collect(), Vec::new());
}

/// An append may be repeated only under the same identity. So it cannot be once its session has ended.
async fn repeated_writes(stage: &Stage, script: &RefCell<Script>) {
    let mut clerk = clerk(stage, 1, PATIENCE);
    let expired = Reply::Done(WriteStatus::Expired);
    let mut used = Vec::new();
    for (answers, expected) in stage.each(
        "appends",
        [
            (vec![Reply::Refused, Reply::Unknown], Ok(())),
            (vec![Reply::Unknown, expired.clone()], Err(WriteError::Expired)),
            (vec![expired], Err(WriteError::Expired)),
            (vec![], Ok(())),
        ],
    ) {
        expect(script, &answers);
        let result = clerk.append("k", "v").await;
        let mut writes = script.borrow_mut().writes.split_off(0);
        writes.dedup();
        let is_right = result == expected && writes.len() == 1 && !used.contains(&writes[0]);
        stage.claim(is_right, "an append has one identity, which no other has", || {
            format!("after {answers:?} it returned {result:?}, and was sent as {writes:?}; earlier ones were {used:?}")
        });
        used.extend(writes);
    }
}

/// The last answer to each put is that the key has another version. That is certain unless an earlier message may have been
/// executed; the next one is then a new write.
async fn versioned_puts(stage: &Stage, script: &RefCell<Script>) {
    let mut clerk = clerk(stage, 1, PATIENCE);
    for (first, expected) in stage.each(
        "puts",
        [
            (Reply::Refused, PutError::Version),
            (Reply::Elsewhere(None), PutError::Version),
            (Reply::Unknown, PutError::Maybe),
            (Reply::Done(WriteStatus::Expired), PutError::Maybe),
        ],
    ) {
        expect(script, &[first.clone(), Reply::Done(WriteStatus::Done(Answer::Refused(Rejection::Version)))]);
        let result = clerk.put_at("k", "v", 1).await;
        let mut writes = script.borrow_mut().writes.split_off(0);
        writes.dedup();
        let is_right =
            result == Err(expected) && writes.len() == 1 + usize::from(expected == PutError::Maybe);
        stage.claim(
            is_right,
            "a refused put is in doubt if an earlier message may have been executed",
            || format!("after {first:?} it returned {result:?}, and was sent as {writes:?}"),
        );
    }
}

/// The session is opened when too little time is left for the reply to a write.
async fn late_session(stage: &Stage) {
    let patience = 20 * LATENCY;
    stage.world().rule(Rule::new(Fate::Delay(patience - 3 * LATENCY)).kind("Open reply").first(1));
    let result = clerk(stage, 1, patience).put("k", "v").await;
    stage.claim(result == Err(WriteError::NotDone), "a write is not sent without time for its reply", || {
        format!("it returned {result:?}")
    });
}
