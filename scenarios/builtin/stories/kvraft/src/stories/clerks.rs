//! A clerk whose servers are played by the story, so that it gets answers that real servers seldom give.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::retry::Retry;
use stormglass_harness::{Stage, Story};
use stormglass_kit::planted_bugs;
use stormglass_kvraft::client::{Clerk, Config, WriteError};
use stormglass_kvraft::message::{Answer, Get, Open, Rejection, Reply, Write, WriteId, WriteStatus};
use stormglass_kvraft::protocol::PutError;
use stormglass_sim::net::{Fate, Latency, LinkConfig, Rule, rpc};
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;
use stormglass_stories_raft::millis;

const LATENCY: Duration = millis(10);

const PATIENCE: Duration = Duration::from_secs(30);

/// A time limit that ends after a few messages.
const LIMIT: Duration = Duration::from_secs(2);

const EXPIRED: Reply<WriteStatus<Answer>> = Reply::Done(WriteStatus::Expired);

/// The identity of a message, and the reply to it.
type Heard = (WriteId, Reply<WriteStatus<Answer>>);

/// What a clerk returns from a write.
#[derive(Debug, PartialEq)]
enum Returned {
    Put(Result<(), PutError>),
    Cas(Result<bool, WriteError>),
}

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
    /// Whether the others name no leader.
    is_secret: bool,
    /// The leader's next answers to writes, the last one first; that one is repeated. Without any it executes writes.
    answers: Vec<Reply<WriteStatus<Answer>>>,
    sessions: u64,
    writes: Vec<Heard>,
}

impl Script {
    /// Returns the reply of a server: `answer` if it leads.
    fn reply<T>(&mut self, at: usize, answer: impl FnOnce(&mut Script) -> Reply<T>) -> Reply<T> {
        let hint = self.hints.get(at).copied().unwrap_or(self.leader);
        if at == self.leader {
            answer(self)
        } else {
            Reply::Elsewhere((!self.is_secret).then(|| address(hint)))
        }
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
            let next =
                if script.answers.len() > 1 { script.answers.pop() } else { script.answers.last().cloned() };
            let reply = next.unwrap_or(Reply::Done(WriteStatus::Done(Answer::Done)));
            script.writes.push((write.by, reply.clone()));
            reply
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
    stage.runs_indefinitely(world.node(&format!("s{}", servers + 1), futures::future::pending::<()>));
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
        searches(&checks, &script, servers).await;
    });
    stage.clients_finish(Duration::from_secs(700)).await;
}

/// The leader is not on the clerk's list, or busy, or no server knows it, at last for minutes. Then it fails, and returns.
async fn searches(stage: &Stage, script: &RefCell<Script>, servers: usize) {
    let (world, mut all) = (stage.world(), clerk(stage, servers, PATIENCE));
    script.replace(Script { leader: servers - 1, ..Script::default() });
    let found = clerk(stage, 1, PATIENCE).get("k").await;
    stage.claim(found.is_ok(), "a clerk follows a hint to a new server", || format!("{found:?}"));
    _ = all.put("k", "v").await;
    script.borrow_mut().answers = vec![Reply::Done(WriteStatus::Done(Answer::Done)), Reply::Refused];
    let requests = || world.counters().total().messages as usize / 2;
    let before = requests();
    let (result, sent) = (all.put("k", "v").await, requests() - before);
    stage
        .claim(sent == 2, "a clerk stays with a busy leader", || format!("{result:?} after {sent} requests"));
    for leader in stage.each("leaders without hints", 0..servers) {
        script.replace(Script { leader, is_secret: true, ..Script::default() });
        let start = world.now();
        let (found, took) = (all.get("k").await, world.now() - start);
        let is_quick = took < (2 * servers as u32 + 1) * LATENCY;
        stage.claim(is_quick, "a clerk asks all servers before it pauses", || format!("{found:?}, {took:?}"));
    }
    script.replace(Script { leader: servers, is_secret: true, ..Script::default() });
    for _ in stage.each("gets without a leader", 0..4) {
        let before = requests();
        let (found, sent) = (all.get("k").await, requests() - before);
        // All pauses but the first four last half a second or more.
        let is_calm = sent <= servers * (2 * PATIENCE.as_secs() as usize + 5);
        stage
            .claim(is_calm, "a clerk pauses after each round", || format!("{found:?} after {sent} requests"));
    }
    let leader = below(servers as u64) as usize;
    script.borrow_mut().leader = leader;
    let found = all.get("k").await;
    stage.claim(found.is_ok(), "a clerk finds a leader after minutes without one", || format!("{found:?}"));
    _ = all.put("k", "v").await;
    let node = world.id(&format!("s{}", leader + 1)).expect("the leader has a node");
    world.crash(node);
    let result = all.put("k", "v").await;
    let is_certain = result == Err(WriteError::NotDone);
    stage.claim(is_certain, "a write to a closed port is not executed", || format!("{result:?}"));
    let silence = world.rule(Rule::new(Fate::Drop).to(node));
    for next in stage.each("successors", 1..servers) {
        script.borrow_mut().leader = (leader + servers - next) % servers;
        let start = world.now();
        let (found, took) = (all.get("k").await, world.now() - start);
        // One timeout, one pause, and a request to each other server.
        let is_quick = took < millis(500 + 100) + 2 * servers as u32 * LATENCY;
        stage.claim(is_quick, "a clerk leaves a server that is silent", || format!("{found:?}, {took:?}"));
    }
    world.remove_rule(silence);
    world.restart(node);
    script.borrow_mut().leader = leader;
    let found = all.get("k").await;
    stage.claim(found.is_ok(), "a clerk returns to a server that was down", || format!("{found:?}"));
}

async fn doubts(stage: Stage) {
    let (script, checks) = (start(&stage, 1), stage.clone());
    stage.client("c0", async move {
        sleep(LATENCY).await;
        let retry = Retry { reply: LIMIT, patience: Some(LIMIT), ..Retry::default() };
        let config = Config { retry, bugs: planted_bugs(&checks), ..Config::default() };
        let (mut hasty, mut earlier) = (Clerk::new(vec![address(0)], config), Vec::new());
        for _ in checks.each("writes", 0..100) {
            let is_versioned = below(2) == 0;
            let writes = write(&checks, &script, &mut hasty, is_versioned).await;
            check_identities(&checks, &earlier, &writes, is_versioned);
            earlier.extend(writes);
        }
        idle(&checks, &script).await;
        late_session(&checks).await;
        unanswered_reads(&checks).await;
    });
    stage.clients_finish(Duration::from_secs(500)).await;
}

/// A write gets a few answers that settle nothing, and then its result, or only refusals. The replies to writes may be
/// lost, or a new session may come when too little time is left for a write. Returns what the clerk has sent and heard.
async fn write(stage: &Stage, script: &RefCell<Script>, clerk: &mut Clerk, is_versioned: bool) -> Vec<Heard> {
    let (world, done) = (stage.world(), |answer| Reply::Done(WriteStatus::Done(answer)));
    let refusals = [Answer::Refused(Rejection::Version), Answer::Refused(Rejection::NoKey)];
    let answer = [Answer::Done, if is_versioned { refusals[below(2) as usize] } else { Answer::Differs }];
    let (answer, ending) = (answer[below(3).min(1) as usize], below(6));
    let open = [Reply::Refused, Reply::Elsewhere(None), Reply::Unknown, EXPIRED];
    let mut answers = vec![if ending == 0 { Reply::Refused } else { done(answer) }];
    answers.extend((0..below(4)).map(|_| open[below(4) as usize].clone()));
    script.borrow_mut().answers = answers;
    let rule = match ending {
        1 => Some(world.rule(Rule::new(Fate::Drop).kind("Write reply"))),
        2 => Some(world.rule(Rule::new(Fate::Delay(LIMIT * 4 / 5)).kind("Open reply"))),
        _ => None,
    };
    let start = world.now();
    let result = match is_versioned {
        true => Returned::Put(clerk.put_at("k", "v", 1).await),
        false => Returned::Cas(clerk.cas("k", None, "v").await),
    };
    let (took, mut writes) = (world.now() - start, script.borrow_mut().writes.split_off(0));
    rule.into_iter().for_each(|rule| world.remove_rule(rule));
    writes.iter_mut().filter(|_| ending == 1).for_each(|(_, reply)| *reply = Reply::Unknown);
    let last = writes.last().map(|(_, reply)| reply);
    let (is_answered, is_expired) = (last == Some(&done(answer)), last == Some(&EXPIRED) && !is_versioned);
    let doubt = writes.iter().any(|(_, reply)| [Reply::Unknown, EXPIRED].contains(reply));
    let expected = match (is_versioned, is_answered.then_some(answer)) {
        (true, Some(Answer::Done)) => Returned::Put(Ok(())),
        (true, Some(Answer::Refused(Rejection::NoKey))) => Returned::Put(Err(PutError::NoKey)),
        (true, Some(_)) => Returned::Put(Err(if doubt { PutError::Maybe } else { PutError::Version })),
        (true, None) => Returned::Put(Err(if doubt { PutError::Unknown } else { PutError::NotDone })),
        (false, Some(_)) => Returned::Cas(Ok(answer == Answer::Done)),
        (false, None) if is_expired => Returned::Cas(Err(WriteError::Expired)),
        (false, None) => Returned::Cas(Err(if doubt { WriteError::Unknown } else { WriteError::NotDone })),
    };
    // The first three pauses take less than half of the time limit, so there is time for every answer.
    let is_right = result == expected && (ending <= 2 || is_answered || is_expired) && took < LIMIT + LATENCY;
    stage.claim(is_right, "a clerk reports what it knows, within its time limit", || {
        format!("after {writes:?} it returned {result:?} instead of {expected:?}, and took {took:?}")
    });
    writes
}

/// Checks the ids (session and number) under which a clerk sent one write. They differ from those of earlier writes, and a
/// resend keeps its id. The exception is a versioned put, which gets a new id after the reply `Unknown` or the end of its
/// session. The session changes only after a reply says that it has ended.
fn check_identities(stage: &Stage, earlier: &[Heard], writes: &[Heard], is_versioned: bool) {
    let is_new = writes.iter().all(|(id, _)| earlier.iter().all(|(used, _)| used != id));
    let is_repeated = writes.is_sorted_by(|(id, reply), (next, _)| {
        (id != next) == (is_versioned && [Reply::Unknown, EXPIRED].contains(reply))
    });
    let all = earlier.last().into_iter().chain(writes);
    let keeps_session =
        all.is_sorted_by(|(id, reply), (next, _)| (id.session != next.session) == (*reply == EXPIRED));
    stage.claim(is_new && is_repeated && keeps_session, "each write has an identity of its own", || {
        format!("after {:?}, a write was sent as {writes:?}", earlier.last())
    });
}

/// A clerk opens a new session after a minute without writes. Reads do not keep a session open.
async fn idle(stage: &Stage, script: &RefCell<Script>) {
    script.replace(Script::default());
    let mut clerk = clerk(stage, 1, PATIENCE);
    for (pause, sessions) in [(0, 1), (50, 1), (50, 1), (70, 2)] {
        sleep(Duration::from_secs(pause)).await;
        _ = clerk.get("k").await;
        _ = if below(2) == 0 { clerk.put("k", "v").await.ok() } else { clerk.put_at("k", "v", 0).await.ok() };
        let opened = script.borrow().sessions;
        stage.claim(opened == sessions, "a clerk opens a new session after a minute without writes", || {
            format!("after a pause of {pause} s it had opened {opened} sessions")
        });
    }
    // The minute ends between two messages of one write. In a new session the write could be executed again.
    sleep(Duration::from_secs(59)).await;
    let mut answers = vec![Reply::Done(WriteStatus::Done(Answer::Done))];
    answers.resize(9, Reply::Unknown);
    script.replace(Script { answers, sessions: 2, ..Script::default() });
    _ = clerk.put("k", "v").await;
    check_identities(stage, &[], &script.borrow().writes, false);
}

/// The reply that opens the session comes shortly before the clerk's time limit. A write could not be answered in time
/// any more, so the clerk must not send it.
async fn late_session(stage: &Stage) {
    let patience = 20 * LATENCY;
    stage.world().rule(Rule::new(Fate::Delay(patience - 3 * LATENCY)).kind("Open reply").first(1));
    let result = clerk(stage, 1, patience).put("k", "v").await;
    stage.claim(result == Err(WriteError::NotDone), "a write is not sent without time for its reply", || {
        format!("it returned {result:?}")
    });
}

/// The time limit ends while the clerk waits for the reply to its second message.
async fn unanswered_reads(stage: &Stage) {
    let (world, patience) = (stage.world(), millis(900));
    let (mut clerk, start) = (clerk(stage, 1, patience), world.now());
    world.rule(Rule::new(Fate::Drop));
    let (found, page) = (clerk.get("k").await, clerk.scan("", None, 1).await);
    let took = world.now() - start;
    let is_right = found.is_err() && page.is_err() && took < 2 * patience + LATENCY;
    stage.claim(is_right, "a read without an answer fails within its time limit", || {
        format!("a get and a scan returned {found:?} and {page:?} after {took:?}")
    });
}
