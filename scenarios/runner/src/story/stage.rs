//! [`Stage`], the handle that a story's function gets, with its decisions and checks. `clients.rs` and `faults.rs` have
//! its other methods, and `context/mod.rs` the state behind it.

use std::cell::Cell;
use std::fmt::Debug;
use std::future::pending;
use std::rc::Rc;

use stormglass_checker::Model;
use stormglass_sim::{Seed, World};

use super::context::RunContext;
use super::history::History;
use crate::outcome::{Failure, Remark, Verdict, Violation};
use crate::support::RandomStream;
use crate::weather::conditions::Condition;

/// The argument of a story, through which it starts clients, injects random faults and checks the result.
///
/// A story runs once for each seed, with a new stage and a new [`World`]. To test a replicated system, call
/// [`cluster`](Stage::cluster), which supplies the clients, the faults and the checks. Otherwise start the servers in the
/// [`world`](Stage::world), add clients, and await a [`storm`](Stage::storm). A panic of the story, a client or a server
/// fails the run.
///
/// ```
/// use std::time::Duration;
/// use stormglass_runner::{Stage, Weather};
/// # async fn serve() {}
/// # async fn next_number() -> std::io::Result<u64> { Ok(1) }
///
/// // In a test, this function has the attribute `#[stormglass::story]`.
/// async fn numbers_only_grow(stage: Stage) {
///     let server = stage.world().process("server", serve);
///     let client = stage.client("client", async {
///         let mut last = 0;
///         for _ in 0..100 {
///             if let Ok(number) = next_number().await {
///                 assert!(number > last, "{number} after {last}");
///                 last = number;
///             }
///             tokio::time::sleep(Duration::from_millis(100)).await;
///         }
///     });
///     stage.storm(Weather::default(), &[server], &[client]).await;
/// }
/// ```
///
/// | to | call |
/// | --- | --- |
/// | test a replicated system | [`cluster`](Stage::cluster) |
/// | start nodes, or inject a particular fault | [`world`](Stage::world) |
/// | start one client, or several whose operations shrinking can remove | [`client`](Stage::client), [`clients`](Stage::clients) |
/// | inject random faults for a while | [`storm`](Stage::storm) |
/// | let each seed choose a value, such as a timeout | [`setting`](Stage::setting) |
/// | check the clients' operations against a model | [`history`](Stage::history) |
/// | check an invariant over the state of several nodes | [`always`](Stage::always) |
/// | require that the system recovers | [`clients_finish`](Stage::clients_finish), [`converges`](Stage::converges) |
/// | declare that a node never ends, or may exit | [`runs_indefinitely`](Stage::runs_indefinitely), [`allow_exits`](Stage::allow_exits) |
///
/// Clones refer to the same run.
#[derive(Clone)]
pub struct Stage {
    world: World,
    bug: Option<Rc<str>>,
    pub(super) context: Rc<RunContext>,
}

impl Stage {
    pub(crate) fn new(world: World, bug: Option<String>, context: Rc<RunContext>) -> Stage {
        Stage { world, bug: bug.map(Into::into), context }
    }

    /// Returns the state of the run, for front ends.
    #[doc(hidden)]
    pub fn context(&self) -> &RunContext {
        &self.context
    }

    /// Returns the world: nodes, links, faults, time.
    pub fn world(&self) -> World {
        self.world
    }

    /// Returns the seed of this run, for messages. A story makes its random decisions with the streams of the world.
    pub fn seed(&self) -> Seed {
        Seed(self.context.setup.random.get().seed)
    }

    /// Returns the name of the planted bug, which the system switches on.
    pub fn bug(&self) -> Option<&str> {
        self.bug.as_deref()
    }

    /// Returns whether an optional step of the story takes place: a client, an operation. It always does,
    /// except when `shrink` tests whether the failure occurs without it.
    ///
    /// Call it for every step that the story can do without; for a loop, see [`each`](Stage::each).
    pub fn step_enabled(&self, step: &str) -> bool {
        self.context.clients.step_enabled(step)
    }

    /// Returns whether a fault that the story itself injects takes place. It always does, except when
    /// `shrink` tests whether the failure occurs without it.
    ///
    /// Do not call it for a fault that the story's claims depend on: they would be wrong without it.
    pub fn fault_enabled(&self, fault: &str) -> bool {
        RandomStream::StoryFault(fault).open(self.world).happens()
    }

    /// Returns those of `steps` that take place: all, except in a run that `shrink` has reduced. `name` is
    /// the name of the client, or of whatever else takes the steps.
    ///
    /// `for n in stage.each("c1", 0..20)`
    pub fn each<I: IntoIterator>(&self, name: &str, steps: I) -> impl Iterator<Item = I::Item> + use<I> {
        self.kept_by_shrink(RandomStream::Step(name), steps)
    }

    /// Returns the number of servers: `min + extra`, or fewer extra ones in a run that `shrink` has reduced.
    pub fn server_count(&self, min: u64, extra: u64) -> u64 {
        min + self.kept_by_shrink(RandomStream::Servers, 0..extra).count() as u64
    }

    /// Draws one of `values` for this run, such as a snapshot threshold or the number of servers. Consecutive seeds
    /// cycle through the values. A failure's report shows the value, and `shrink` prefers values earlier in the list.
    /// Another call with the same name returns the same value.
    ///
    /// `let size = stage.setting("size", [3, 5]);`
    pub fn setting<T: Debug, const N: usize>(&self, name: &str, values: [T; N]) -> T {
        const { assert!(N > 0, "a setting needs a value") };
        let index = self.context.setting_index(name, &values.each_ref().map(|value| format!("{value:?}")));
        values.into_iter().nth(index).expect("the index is that of a value")
    }

    /// Sets a condition for all seeds, which would otherwise draw it. Call it before the clients and the
    /// storm start. The manual lists the conditions in `docs/reference/faults.md`.
    ///
    /// `stage.condition("cancellation", "off");`
    pub fn condition(&self, name: &str, value: &str) {
        match Condition::named(name, value) {
            Ok(condition) => self.context.conditions.fix(condition),
            Err(why) => self.context.evidence.end_broken("the story's conditions exist", why),
        }
    }

    /// Turns off the simulated operator, who restarts a server that exits or stays stuck after a disk error. Servers
    /// must then recover by themselves. Call it before the storm.
    pub fn without_operator(&self) {
        self.context.faults.dismiss_operator();
    }

    /// Declares that a server may leave requests unanswered after a disk error, until the operator restarts it. By default
    /// it must refuse them or exit, since silence looks like a deadlock.
    pub fn allow_silence_after_disk_errors(&self) {
        self.context.faults.allow_silence();
    }

    /// Counts an event that the story declared with `Story::sometimes`.
    pub fn sometimes(&self, event: &str) {
        self.context.evidence.count_event(event, 1);
    }

    /// Checks an invariant after every step of every task. Its first violation ends the run.
    ///
    /// This is for native nodes, which share the test's memory. `check` cannot wait, and does not see the static variables
    /// of linked processes. For those, use [`always`](Stage::always).
    #[track_caller]
    pub fn watch(&self, check: impl Fn() -> Result<(), Violation> + 'static) {
        let (world, evidence, known) = (self.world, self.context.evidence.clone(), Cell::new(0));
        let check = move || {
            for node in world.all_nodes().skip(known.get()) {
                known.update(|count| count + 1);
                if world.is_linked(node) {
                    evidence.note(Remark::WatchMissesStatics);
                }
            }
            check()
        };
        self.world.watch("story", self.context.evidence.recording_invariant(check));
    }

    /// Creates a history, which is checked against `model` when the run is over, however it ended.
    pub fn history<M: Model + 'static>(&self, model: M) -> History<M> {
        let history = History::new(model);
        let (stage, checked) = (self.clone(), history.clone());
        self.context.evidence.add_final_check(move || {
            let evidence = &stage.context.evidence;
            stage.context.record_history(&checked);
            let failures =
                checked.check(stage.context.faults.storm_ended_at(), &evidence.disks(), |dispute| {
                    evidence.keep_dispute(dispute)
                });
            let is_decided = failures.iter().all(|failure| failure.verdict != Verdict::Undecided);
            if is_decided && checked.answered() > 0 {
                evidence.check_ran(&super::history::rules().title());
            }
            failures
        });
        let described = history.clone();
        self.describe_wait(move |client| described.describe_wait(client));
        history
    }

    /// Runs `check` when the run is over, however it ended. It returns a violation, if there is one: see
    /// [`linearizable`](crate::linearizable).
    pub fn check_at_end(&self, check: impl FnOnce() -> Option<(Verdict, Violation)> + 'static) {
        self.context.evidence.add_final_check(|| match check() {
            Some((verdict, violation)) => vec![Failure::new(verdict, violation)],
            None => Vec::new(),
        });
    }

    /// Reports that a safety claim is violated, which ends the run. The witness is a sentence that a person can check.
    pub fn fail(&self, claim: &str, witness: impl Into<String>) {
        self.context.evidence.end(Verdict::Safety, Violation::new("claim", claim, witness));
    }

    /// Checks a safety claim: unless it holds, the run ends with the witness.
    pub fn claim(&self, holds: bool, claim: &str, witness: impl FnOnce() -> String) {
        // Even a claim that holds is evidence that the run has tested something.
        self.context.evidence.note_claim();
        if !holds {
            self.fail(claim, witness());
        }
    }

    /// Marks the run inconclusive and ends it: the injected faults exceed what the protocol tolerates, so a
    /// lack of progress is not a violation. Violations of safety still count.
    pub async fn inconclusive(&self, reason: impl Into<String>) {
        self.context.evidence.end_inconclusive(&reason.into());
        pending::<()>().await;
    }

    /// Makes one decision for each step. It is always to keep the step, unless `shrink` overrides it.
    fn kept_by_shrink<I: IntoIterator>(
        &self,
        stream: RandomStream<'_>,
        steps: I,
    ) -> impl Iterator<Item = I::Item> + use<I> {
        let stream = stream.open(self.world);
        steps.into_iter().filter(move |_| stream.happens())
    }
}
