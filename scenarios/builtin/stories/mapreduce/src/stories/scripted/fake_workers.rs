//! A real coordinator, whose workers the story plays.

use std::cell::RefCell;
use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::Stage;
use stormglass_kit as kit;
use stormglass_mapreduce::coordinator::{self, Config, Error, Summary};
use stormglass_mapreduce::message::{
    Ask, Assignment, Attempt, Culprit, Done, Failed, Gone, Input, JobInfo, Join, Joined, Kept, Locate,
    Located, Ping, Pong, Split, Task, WorkerId,
};
use stormglass_mapreduce::protocol::{Job, Policy, Progress};
use stormglass_sim::net::rpc::Request;
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World};

use super::super::setup::{ID, address};
use super::{add_caller, call, clear, expect, ms, restart};

/// An attempt that a worker has got.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Held {
    pub(super) worker: WorkerId,
    pub(super) task: Task,
    pub(super) attempt: Attempt,
    pub(super) skip: Vec<Culprit>,
}

/// What the coordinator's process is started with, and what it tells its user.
#[derive(Default)]
struct Process {
    config: Option<Config>,
    progress: Progress,
    reports: u64,
    ended: Option<Result<Summary, Error>>,
}

pub(super) struct FakeWorkers {
    pub(super) stage: Stage,
    pub(super) world: World,
    pub(super) coordinator: NodeId,
    /// The interval between the coordinator's checks.
    pub(super) tick: Duration,
    caller: NodeId,
    process: Rc<RefCell<Process>>,
}

impl FakeWorkers {
    pub(super) fn new(stage: &Stage) -> FakeWorkers {
        let (world, process) = (stage.world(), Rc::new(RefCell::new(Process::default())));
        let shared = process.clone();
        let coordinator = world.node("coordinator", move || {
            let process = shared.clone();
            async move {
                let Some(config) = process.borrow().config.clone() else { return };
                let ended = coordinator::run(config).await;
                process.borrow_mut().ended = Some(ended);
            }
        });
        let tick = Duration::from_micros(50_000 + world.stream("tick").below(50_000));
        FakeWorkers { stage: stage.clone(), world, coordinator, tick, caller: add_caller(world), process }
    }

    /// Returns the configuration of a job with a checkpoint and without backup tasks, whose workers need not ping.
    pub(super) fn config(&self, maps: u32, reduces: u32) -> Config {
        let input = |n| Input { path: format!("in/{n}.txt"), length: 10, version: 0, copies: Vec::new() };
        let job = Job {
            id: ID,
            app: "wc".to_owned(),
            args: Vec::new(),
            // The last file has no split.
            inputs: (0..=maps).map(input).collect(),
            splits: (0..maps).map(|input| Split { input, offset: 0, length: 10 }).collect(),
            reduces,
        };
        let process = Rc::downgrade(&self.process);
        let report = move |progress: &Progress| {
            if let Some(process) = process.upgrade() {
                let mut process = process.borrow_mut();
                process.progress = progress.clone();
                process.reports += 1;
            }
        };
        Config {
            policy: Policy {
                dead_after: Duration::from_secs(3600),
                ping_every: self.tick * 3,
                backups: None,
                ..Policy::default()
            },
            checkpoint: Some("checkpoint".into()),
            tick: self.tick,
            linger: ms(500),
            report: Some(Rc::new(report)),
            bugs: kit::planted_bugs(&self.stage),
            ..Config::new(job)
        }
    }

    /// Starts a new job, which the workers `0..workers` join.
    pub(super) async fn begin(&self, config: &Config, workers: WorkerId) {
        clear(self.world, self.coordinator);
        self.restart(config).await;
        let (Job { id: job, app, args, splits, reduces, .. }, ping_every) =
            (config.job.clone(), config.policy.ping_every);
        let welcome =
            Joined::Welcome(JobInfo { job, app, args, maps: splits.len() as u32, reduces, ping_every });
        for worker in 0..workers {
            expect(
                &self.stage,
                "a worker is told its job",
                self.join(worker, worker).await.as_ref(),
                Some(&welcome),
            );
        }
    }

    /// Starts another process with the checkpoint of the last one.
    pub(super) async fn restart(&self, config: &Config) {
        self.world.crash(self.coordinator);
        self.process.replace(Process { config: Some(config.clone()), ..Process::default() });
        restart(self.world, self.coordinator).await;
    }

    /// Cuts the coordinator's power in one of two cases. The next process must know what the last one has reported.
    pub(super) async fn maybe_resume(&self, config: &Config) {
        if self.world.stream("restarts").below(2) == 0 {
            return;
        }
        // The times at which the running attempts began are not in the checkpoint.
        let before = Progress { stragglers: 0, ..self.next_progress().await };
        self.world.power_off(self.coordinator);
        self.restart(config).await;
        let after = Progress { stragglers: 0, ..self.next_progress().await };
        expect(&self.stage, "a restart does not change the progress", after, before);
    }

    /// Returns the last progress that the coordinator has reported.
    pub(super) fn progress(&self) -> Progress {
        self.process.borrow().progress.clone()
    }

    /// Returns the progress after the coordinator's next check.
    pub(super) async fn next_progress(&self) -> Progress {
        sleep(self.tick * 2).await;
        self.progress()
    }

    /// Returns how often the coordinator has reported its progress.
    pub(super) fn reports(&self) -> u64 {
        self.process.borrow().reports
    }

    /// Returns the error with which the coordinator has ended.
    pub(super) fn error(&self) -> Option<Error> {
        self.process.borrow_mut().ended.take()?.err()
    }

    /// Returns the result with which the coordinator has ended.
    pub(super) fn summary(&self) -> Option<Summary> {
        self.process.borrow_mut().ended.take()?.ok()
    }

    pub(super) async fn call<R: Request>(&self, request: R) -> Option<R::Reply> {
        call(self.world, self.caller, "coordinator:7000", request).await
    }

    /// Joins with an id, at the address of the machine with this number.
    pub(super) async fn join(&self, worker: WorkerId, machine: u64) -> Option<Joined> {
        self.call(Join { worker, address: address(machine as usize) }).await
    }

    pub(super) async fn gone(&self, machine: u64) {
        self.call(Gone { address: address(machine as usize) }).await;
    }

    pub(super) async fn ask(&self, worker: WorkerId) -> Option<Assignment> {
        self.call(Ask { worker }).await.map(|assignment| *assignment)
    }

    /// Asks for a task. Returns the reply as an error if it has none.
    pub(super) async fn try_take(&self, worker: WorkerId) -> Result<Held, String> {
        let (task, attempt, skip) = match self.ask(worker).await {
            Some(Assignment::Map { map, attempt, skip, .. }) => {
                (Task::Map(map), attempt, skip.into_iter().map(Culprit::Record).collect())
            }
            Some(Assignment::Reduce { reduce, attempt, skip }) => {
                (Task::Reduce(reduce), attempt, skip.into_iter().map(Culprit::Key).collect())
            }
            other => return Err(format!("worker {worker} got {other:?}")),
        };
        Ok(Held { worker, task, attempt, skip })
    }

    /// Asks for a task, which the worker must get. Asks twice, as if the first reply were lost.
    pub(super) async fn take(&self, worker: WorkerId) -> Held {
        let (first, second) = (self.try_take(worker).await, self.try_take(worker).await);
        expect(&self.stage, "a repeated request gets the same attempt", &second, &first);
        match second {
            Ok(held) => held,
            Err(reply) => {
                self.stage.fail("a free worker gets a task that waits for one", reply);
                pending().await
            }
        }
    }

    /// Reports the completion of an attempt. Returns whether its output is used.
    pub(super) async fn done(&self, held: &Held) -> bool {
        self.done_with(held, &[]).await
    }

    pub(super) async fn done_with(&self, held: &Held, counters: &[(&str, u64)]) -> bool {
        let Held { worker, task, attempt, .. } = *held;
        let counters = counters.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect();
        self.call(Done { worker, task, attempt, counters }).await == Some(Kept(true))
    }

    /// Asks for a task and completes it.
    pub(super) async fn complete(&self, worker: WorkerId) -> Held {
        let held = self.take(worker).await;
        self.stage.claim(self.done(&held).await, "the first completion counts", || format!("{held:?}"));
        held
    }

    pub(super) async fn fail(&self, held: &Held, culprit: Option<Culprit>, why: &str) {
        let Held { worker, task, attempt, .. } = *held;
        self.call(Failed { worker, task, attempt, culprit, why: why.to_owned() }).await;
    }

    pub(super) async fn ping(&self, held: &Held) -> Option<Pong> {
        self.call(Ping { worker: held.worker, running: Some((held.task, held.attempt)) }).await
    }

    /// Reports that a reducer has fetched all outputs except these. Returns whether it may continue.
    pub(super) async fn report(&self, reducer: &Held, lost: &[Held]) -> bool {
        self.locate(reducer, lost, true).await
    }

    pub(super) async fn locate(&self, reducer: &Held, lost: &[Held], waits: bool) -> bool {
        let (Task::Map(reduce) | Task::Reduce(reduce)) = reducer.task;
        let lost = lost.iter().map(|held| {
            let (Task::Map(map) | Task::Reduce(map)) = held.task;
            (map, held.attempt)
        });
        let Held { worker, attempt, .. } = *reducer;
        let locate = Locate { worker, reduce, attempt, lost: lost.collect(), waits };
        matches!(self.call(locate).await, Some(Located::Here { .. }))
    }
}
