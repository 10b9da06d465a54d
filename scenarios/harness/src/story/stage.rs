//! The handle that a story gets: its world, and what a story adds to it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::{Future, pending};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::LocalBoxFuture;
use serde::{Deserialize, Serialize};
use stormglass_checker::Model;
use stormglass_sim::task::JoinHandle;
use stormglass_sim::{NodeId, Schedule, Seed, World};

use crate::dispute::Dispute;
use crate::faults::shared::Shared;
use crate::outcome::{EventCounts, Examination, Failure, Pass, Rules, Verdict, Violation};
use crate::story::failures::Reported;
use crate::story::history::History;
use crate::story::programs::Roles;
use crate::story::stalls::Stalls;
use crate::support::streams::RandomStream;
use crate::support::units::span;
use crate::verdict::Evidence;

/// A check that runs when the run is over.
pub(crate) type FinalCheck = Box<dyn FnOnce() -> Vec<Failure>>;

/// Describes what a client is waiting for, if it knows the client.
type DescribeWait = Box<dyn Fn(&str) -> Option<String>>;

/// The number of lies that the outcome of a run lists.
const MAX_LISTED_LIES: usize = 20;

/// The time for which a run waits for a further step, while `shrink` has removed every one that was due.
const MAX_IDLE: Duration = Duration::from_secs(1);

/// What decides a run, or its start, besides overrides.
#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Course {
    pub(crate) seed: u64,
    pub(crate) schedule: Schedule,
}

/// What a story has recorded, for the outcome of the run.
#[derive(Default)]
pub(crate) struct Record {
    pub(crate) course: Course,
    pub(crate) starts: Option<super::starts::SharedStarts>,
    /// Whether other seeds have had the same run so far.
    pub(crate) shares_start: bool,
    pub(crate) rules: Rules,
    pub(crate) reported: Reported,
    /// The time at which the latest storm ended.
    pub(super) storm_ended_at: Option<Duration>,
    /// The time since which every optional step was a removed one.
    steps_removed_since: Option<Duration>,
    /// Why the run is inconclusive, if it is.
    pub(crate) inconclusive: Option<String>,
    pub(crate) settings: BTreeMap<String, super::settings::Drawn>,
    pub(crate) seen: EventCounts,
    pub(crate) weather: Vec<String>,
    pub(crate) storm: Rc<RefCell<Shared>>,
    pub(crate) evidence: Evidence,
    pub(crate) pass: Pass,
    pub(crate) role_counts: crate::outcome::RoleCounts,
    pub(crate) examination: Examination,
    pub(super) roles: Roles,
    pub(super) stalls: Stalls,
    /// The first lies, and the number of all.
    pub(crate) lies: (Vec<String>, usize),
    pub(crate) final_checks: Vec<FinalCheck>,
    pub(crate) dispute: Option<Dispute>,
    /// The server that the trace shows as the leader.
    pub(super) shown_leader: Option<NodeId>,
    pub(crate) wants_history: bool,
    /// The file for `--history`.
    pub(crate) history: Option<String>,
    /// Whether another history of the story replaces that file if it is violated.
    pub(crate) prefers_violated_history: bool,
    pub(crate) converged: Option<Duration>,
    /// When a schedule that was not fair was replaced by the default; zero if none was.
    pub(super) fair_from: Duration,
    clients: Vec<Client>,
    describe_wait: Vec<DescribeWait>,
}

impl Record {
    pub(crate) fn new(course: Course, rules: Rules, shares_start: bool) -> Record {
        Record { course, rules, shares_start, ..Record::default() }
    }

    pub(super) fn have_clients_returned(&self) -> bool {
        self.unfinished_clients().next().is_none()
    }

    /// Has the end of an unfinished client wake the caller. Is ready if there is none.
    pub(super) fn poll_clients(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let node = self.unfinished_clients().next().map(|client| client.node);
        let client = self.clients.iter_mut().find(|client| Some(client.node) == node);
        client.map_or(Poll::Ready(()), |client| Pin::new(&mut client.task).poll(cx).map(drop))
    }

    fn unfinished_clients(&self) -> impl Iterator<Item = &Client> {
        self.clients
            .iter()
            .filter(|client| !client.task.is_finished() && !self.roles.indefinite.contains(&client.node))
    }
}

struct Client {
    name: String,
    node: NodeId,
    task: JoinHandle<()>,
}

/// The handle that a story gets: the world of this run, the planted bug, and the steps, faults and checks of
/// the story.
#[derive(Clone)]
pub struct Stage {
    world: World,
    bug: Option<Rc<str>>,
    pub(crate) record: Rc<RefCell<Record>>,
}

impl Stage {
    pub(crate) fn new(world: World, bug: Option<String>, record: Rc<RefCell<Record>>) -> Stage {
        Stage { world, bug: bug.map(Into::into), record }
    }

    /// Returns the world: nodes, links, faults, time.
    pub fn world(&self) -> World {
        self.world
    }

    /// Returns the seed of this run, for messages. A story makes its random decisions with the streams of the
    /// world.
    pub fn seed(&self) -> Seed {
        Seed(self.record.borrow().course.seed)
    }

    /// Returns the name of the planted bug, which the system switches on.
    pub fn bug(&self) -> Option<&str> {
        self.bug.as_deref()
    }

    /// Starts a client: a new node on which `work` runs once. [`clients_finish`](Stage::clients_finish) waits
    /// for it.
    #[track_caller]
    pub fn client(&self, name: &str, work: impl Future<Output = ()> + 'static) -> NodeId {
        self.boxed_client(name, Box::pin(work))
    }

    /// The non-generic body of [`client`](Stage::client), so that it is compiled once.
    #[track_caller]
    fn boxed_client(&self, name: &str, work: LocalBoxFuture<'static, ()>) -> NodeId {
        let node = self.world.node(name, pending::<()>);
        let task = self.world.spawn_on(node, self.noting_finish(node, work));
        self.record.borrow_mut().clients.push(Client { name: name.into(), node, task });
        node
    }

    /// Returns whether `node` was created by [`client`](Stage::client).
    pub(super) fn has_client_task(&self, node: NodeId) -> bool {
        self.record.borrow().clients.iter().any(|client| client.node == node)
    }

    /// Returns the first of the names `c0`, `c1` and so on that no client has.
    pub(crate) fn free_client_name(&self) -> String {
        let record = self.record.borrow();
        let mut names = (0..).map(|number| format!("c{number}"));
        let is_free = |name: &String| record.clients.iter().all(|client| client.name != *name);
        names.find(is_free).expect("there are more names than clients")
    }

    /// Returns whether an optional step of the story takes place: a client, an operation. It always does,
    /// except when `shrink` tests whether the failure occurs without it.
    ///
    /// Call it for every step that the story can do without; for a loop, see [`each`](Stage::each).
    pub fn step_enabled(&self, step: &str) -> bool {
        let is_enabled = self.decide(RandomStream::Step(step));
        let since = &mut self.record.borrow_mut().steps_removed_since;
        *since = (!is_enabled).then(|| since.unwrap_or_else(|| self.world.now()));
        is_enabled
    }

    /// Returns whether a wait for an operation, which `began` at this time, should end because `shrink` has removed
    /// the operations.
    #[doc(hidden)]
    pub fn waits_for_removed_steps(&self, began: Duration) -> bool {
        let record = self.record.borrow();
        record.rules.switches().skips_removed_steps
            && record.steps_removed_since.is_some_and(|since| self.world.now() >= since.max(began) + MAX_IDLE)
    }

    /// Returns whether a fault that the story itself injects takes place. It always does, except when
    /// `shrink` tests whether the failure occurs without it.
    ///
    /// Do not call it for a fault that the story's claims depend on: they would be wrong without it.
    pub fn fault_enabled(&self, fault: &str) -> bool {
        self.decide(RandomStream::StoryFault(fault))
    }

    /// Returns those of `steps` that take place: all, except in a run that `shrink` has reduced. `name` is
    /// the name of the client, or of whatever else takes the steps.
    ///
    /// `for n in stage.each("c1", 0..20)`
    pub fn each<I: IntoIterator>(&self, name: &str, steps: I) -> impl Iterator<Item = I::Item> + use<I> {
        self.enabled(RandomStream::Step(name), steps)
    }

    /// Returns the number of servers: `min + extra`, except in a run that `shrink` has reduced, which has
    /// fewer extra ones.
    pub fn server_count(&self, min: u64, extra: u64) -> u64 {
        min + self.enabled(RandomStream::Servers, 0..extra).count() as u64
    }

    /// Counts an event that the story declared with [`Story::sometimes`](crate::Story::sometimes).
    pub fn sometimes(&self, event: &str) {
        *self.record.borrow_mut().seen.entry(event.into()).or_default() += 1;
    }

    /// Declares an event that a program of a story file must reach in some run of a campaign.
    #[doc(hidden)]
    pub fn expect_event(&self, event: &str) {
        self.record.borrow_mut().seen.entry(event.into()).or_default();
    }

    /// Checks an invariant after every step of every task. Its first violation ends the run.
    ///
    /// `check` cannot wait. A node may hold a lock between its steps, so use `try_lock`, and skip the check if that fails.
    #[track_caller]
    pub fn watch(&self, check: impl Fn() -> Result<(), Violation> + 'static) {
        self.world.watch("story", self.recorded(check));
    }

    /// Checks an invariant of what probes have observed, after every step in which one observed something. Its first
    /// violation ends the run.
    #[doc(hidden)]
    #[track_caller]
    pub fn watch_probes(&self, check: impl Fn() -> Result<(), Violation> + 'static) {
        self.world.watch_notified("story", self.recorded(check));
    }

    /// Returns a check that records the violation for the outcome.
    fn recorded(
        &self,
        check: impl Fn() -> Result<(), Violation> + 'static,
    ) -> impl Fn() -> Result<(), String> + 'static {
        let record = self.record.clone();
        move || {
            check().map_err(|violation| {
                let message = format!("{}: {}", violation.claim, violation.witness);
                record.borrow_mut().reported.end_with(vec![Failure::new(Verdict::Safety, violation)]);
                message
            })
        }
    }

    /// Creates a history, which is checked against `model` when the run is over, however it ended.
    pub fn history<M: Model + 'static>(&self, model: M) -> History<M> {
        let stage = self.clone();
        self.history_with_final_reads(model, move || stage.storm_ended_at())
    }

    /// Like [`history`](Stage::history). `final_from` returns the time from which reads show the final state.
    pub(crate) fn history_with_final_reads<M: Model + 'static>(
        &self,
        model: M,
        final_from: impl FnOnce() -> Option<u64> + 'static,
    ) -> History<M> {
        let history = History::new(model);
        let (checked, waited) = (history.clone(), history.clone());
        let stage = self.clone();
        self.add_final_check(move || {
            stage.record_history(&checked);
            let failures = checked.check(final_from(), |dispute| stage.keep_dispute(dispute));
            if checked.answered() > 0 && failures.iter().all(|it| it.verdict != Verdict::Undecided) {
                stage.evidence(|evidence| evidence.check_ran("the history (linearizable)"));
            }
            failures
        });
        self.describe_wait(move |client| waited.describe_wait(client));
        history
    }

    /// Runs `check` when the run is over, however it ended. It returns a violation, if there is one: see
    /// [`linearizable`](crate::linearizable).
    pub fn check_at_end(&self, check: impl FnOnce() -> Option<(Verdict, Violation)> + 'static) {
        self.add_final_check(|| {
            Vec::from_iter(check().map(|(verdict, violation)| Failure::new(verdict, violation)))
        });
    }

    /// Describes what a client is waiting for, by its name. The message of a client that did not finish
    /// contains it.
    pub fn describe_wait(&self, describe: impl Fn(&str) -> Option<String> + 'static) {
        self.record.borrow_mut().describe_wait.push(Box::new(describe));
    }

    /// Reports that a safety claim is violated, which ends the run. The witness is a sentence that a person
    /// can check.
    pub fn fail(&self, claim: &str, witness: impl Into<String>) {
        self.end(Verdict::Safety, Violation::new("claim", claim, witness));
    }

    /// Checks a safety claim: unless it holds, the run ends with the witness.
    pub fn claim(&self, holds: bool, claim: &str, witness: impl FnOnce() -> String) {
        self.evidence(|evidence| evidence.rust.has_claim = true);
        if !holds {
            self.fail(claim, witness());
        }
    }

    /// Marks the run inconclusive and ends it: the injected faults exceed what the protocol tolerates, so a
    /// lack of progress is not a violation. Violations of safety still count.
    pub async fn inconclusive(&self, reason: impl Into<String>) {
        let reason = reason.into();
        self.record.borrow_mut().inconclusive.get_or_insert_with(|| reason.clone());
        self.world.fail(format!("inconclusive: {reason}"));
        pending::<()>().await;
    }

    /// Adds a line about the random faults of the run to its outcome.
    #[doc(hidden)]
    pub fn add_weather(&self, line: String) {
        self.record.borrow_mut().weather.push(line);
    }

    /// Adds a lie to the outcome of the run, which lists the first ones.
    pub(crate) fn add_lie(&self, lie: String) {
        let (listed, number) = &mut self.record.borrow_mut().lies;
        *number += 1;
        if listed.len() < MAX_LISTED_LIES {
            listed.push(format!("at {}: {lie}", span(self.world.now())));
        }
    }

    /// Switches to the default schedule, which is fair. Returns whether another one was in use; it may have
    /// delayed what the story waits for, so every timeout restarts.
    pub fn use_fair_schedule(&self) -> bool {
        let replaced = self.world.default_schedule();
        if replaced {
            self.record.borrow_mut().fair_from = self.world.now();
        }
        replaced
    }

    /// Describes the clients that have not finished, with what each waits for.
    pub(super) fn unfinished(&self) -> String {
        let programs = self.unfinished_programs();
        let mut names =
            Vec::from_iter(self.record.borrow().unfinished_clients().map(|client| client.name.clone()));
        names.extend(programs.iter().map(|node| self.world.name(*node)));
        let mut text = self.describe_waits(&names);
        if !programs.is_empty() {
            text.push_str("; if a client is not meant to finish, call `stage.runs_indefinitely` for it");
        }
        text
    }

    /// Describes what each of these clients waits for.
    #[doc(hidden)]
    pub fn describe_waits(&self, clients: &[String]) -> String {
        let record = self.record.borrow();
        let waiting: Vec<String> = clients
            .iter()
            .map(|client| {
                let operation = record.describe_wait.iter().find_map(|describe| describe(client));
                operation.unwrap_or_else(|| format!("{client} has not finished"))
            })
            .collect();
        waiting.join("; ")
    }

    pub(crate) fn decide(&self, stream: RandomStream<'_>) -> bool {
        self.world.stream(&stream.to_string()).happens()
    }

    fn enabled<I: IntoIterator>(
        &self,
        stream: RandomStream<'_>,
        steps: I,
    ) -> impl Iterator<Item = I::Item> + use<I> {
        let stream = self.world.stream(&stream.to_string());
        steps.into_iter().filter(move |_| stream.happens())
    }
}

/// Former names.
impl Stage {
    /// See [`step_enabled`](Stage::step_enabled).
    #[deprecated(since = "0.2.0", note = "renamed to `step_enabled`")]
    pub fn happens(&self, what: &str) -> bool {
        self.step_enabled(what)
    }

    /// See [`fault_enabled`](Stage::fault_enabled).
    #[deprecated(since = "0.2.0", note = "renamed to `fault_enabled`")]
    pub fn strikes(&self, fault: &str) -> bool {
        self.fault_enabled(fault)
    }

    /// See [`server_count`](Stage::server_count).
    #[deprecated(since = "0.2.0", note = "renamed to `server_count`")]
    pub fn servers(&self, least: u64, more: u64) -> u64 {
        self.server_count(least, more)
    }

    /// See [`check_at_end`](Stage::check_at_end).
    #[deprecated(since = "0.2.0", note = "renamed to `check_at_end`")]
    pub fn judge(&self, judge: impl FnOnce() -> Option<(Verdict, Violation)> + 'static) {
        self.check_at_end(judge);
    }

    /// See [`describe_wait`](Stage::describe_wait).
    #[deprecated(since = "0.2.0", note = "renamed to `describe_wait`")]
    pub fn waits(&self, waits: impl Fn(&str) -> Option<String> + 'static) {
        self.describe_wait(waits);
    }

    /// See [`inconclusive`](Stage::inconclusive).
    #[deprecated(since = "0.2.0", note = "renamed to `inconclusive`")]
    pub async fn excuse(&self, why: impl Into<String>) {
        self.inconclusive(why).await;
    }

    /// See [`use_fair_schedule`](Stage::use_fair_schedule).
    #[deprecated(since = "0.2.0", note = "renamed to `use_fair_schedule`")]
    pub fn fair(&self) -> bool {
        self.use_fair_schedule()
    }
}
