//! Reducers report failed fetches. The coordinator blames the mapper or the reducer by who reports whom, after
//! exactly as many reports as its policy says, and gives the work to others.

use stormglass_harness::{Stage, Story};
use stormglass_mapreduce::coordinator::Config;
use stormglass_mapreduce::message::{Assignment, Task, WorkerId};
use stormglass_mapreduce::protocol::Backups;
use stormglass_sim::time::sleep;

use super::super::setup::address;
use super::fake_workers::{FakeWorkers, Held};
use super::{MARGIN, expect, ms};

pub(super) fn story() -> Story {
    Story::new("mapreduce/complaints", "Failed fetches move work away from the worker that is to blame", run)
}

async fn run(stage: Stage) {
    let script =
        Script { workers: FakeWorkers::new(&stage), limit: 2 + stage.world().stream("limits").below(3) };
    if stage.step_enabled("one reducer") {
        script.one_reducer_reports().await;
    }
    for mappers in stage.each("two reducers", [1, 2]) {
        script.two_reducers_report(mappers).await;
    }
    for mappers in stage.each("cut off", [2, 4]) {
        script.reducers_report_all(mappers).await;
    }
    if stage.step_enabled("dead reducer") {
        script.dead_reducer_reported().await;
    }
    if stage.step_enabled("several outputs") {
        script.several_outputs_are_lost().await;
    }
    if stage.step_enabled("one worker") {
        script.only_worker_reports_itself().await;
    }
    if stage.step_enabled("all reducers") {
        script.all_report_each_other().await;
    }
    if stage.step_enabled("no free worker") {
        script.reducer_is_needed().await;
    }
}

struct Script {
    workers: FakeWorkers,
    /// The number of reports that the policy demands.
    limit: u64,
}

impl Script {
    /// Returns a job that fails if a cancelled attempt or an unreachable worker is taken for a failure of its task.
    fn config(&self, maps: u32, reduces: u32) -> Config {
        let mut config = self.workers.config(maps, reduces);
        (config.policy.complaints, config.policy.max_failures) = (self.limit as u32, 1);
        config
    }

    /// Starts a job in which each of the first workers has completed one map task. Returns these attempts.
    async fn begin(&self, workers: WorkerId, mappers: u32, reduces: u32) -> Vec<Held> {
        self.workers.begin(&self.config(mappers, reduces), workers).await;
        let mut maps = Vec::new();
        for worker in 0..mappers {
            maps.push(self.workers.complete(worker.into()).await);
        }
        maps
    }

    /// Sends reports after each of which the reducer must continue.
    async fn report(&self, times: u64, reducer: &Held, lost: &[Held]) {
        for _ in 0..times {
            let continues = self.workers.report(reducer, lost).await;
            self.workers.stage.claim(continues, "a reducer is not cancelled without a reason", || {
                format!("{reducer:?} after it reported {lost:?}; the limit is {} reports", self.limit)
            });
        }
    }

    fn expect_dead(&self, claim: &str, dead: u32) {
        expect(&self.workers.stage, claim, self.workers.progress().buried, dead);
    }

    async fn one_reducer_reports(&self) {
        let (workers, stage) = (&self.workers, &self.workers.stage);
        let maps = self.begin(3, 2, 1).await;
        let reducer = workers.take(2).await;
        // A fetch that succeeds begins a new count.
        self.report(self.limit - 1, &reducer, &maps[..1]).await;
        self.report(1, &reducer, &[]).await;
        self.report(self.limit - 1, &reducer, &maps[..1]).await;
        let continues = workers.report(&reducer, &maps[..1]).await;
        expect(stage, "a reducer that alone cannot fetch is cancelled", continues, false);
        // What it reports now must not be added to the reports of the next reducer.
        let continues = workers.report(&reducer, &maps[1..]).await;
        expect(stage, "a cancelled reducer stays cancelled", continues, false);
        self.expect_dead("the reports of one reducer do not make a worker dead", 0);
        expect(stage, "another worker gets the reducer's task", workers.ask(2).await, Some(Assignment::Wait));
        // The second reducer cannot fetch from another worker, and one is left that has not tried.
        let second = workers.take(0).await;
        self.report(self.limit - 1, &second, &maps[1..]).await;
        expect(
            stage,
            "a reducer that alone cannot fetch is cancelled",
            workers.report(&second, &maps[1..]).await,
            false,
        );

        // It was the mapper's fault after all.
        workers.gone(0).await;
        workers.complete(2).await;
        let reducer = workers.take(2).await;
        // Reports of an output that was replaced say nothing about the new one.
        self.report(self.limit, &reducer, &maps[..1]).await;
    }

    async fn two_reducers_report(&self, mappers: u32) {
        let (workers, stage) = (&self.workers, &self.workers.stage);
        let maps = self.begin(4, mappers, 3).await;
        let reducers = [workers.take(2).await, workers.take(3).await];
        for reducer in reducers.iter().cycle().take(self.limit as usize) {
            self.expect_dead("too few reports do not make a worker dead", 0);
            self.report(1, reducer, &maps[..1]).await;
        }
        self.expect_dead("a worker that two reducers cannot reach is dead", 1);
        workers.join(10, 0).await;
        let reply = workers.ask(10).await;
        expect(stage, "a map task does not return to an unreachable address", reply, Some(Assignment::Wait));
        expect(stage, "another worker repeats the map task", workers.complete(1).await.task, maps[0].task);
        // The output is lost again, and the reducer at the unreachable address can do nothing about it.
        let third = workers.take(10).await;
        workers.gone(1).await;
        let continues = workers.report(&third, &[]).await;
        expect(stage, "a reducer yields only to a map task that it may get", continues, mappers == 1);
    }

    async fn reducers_report_all(&self, mappers: u32) {
        let workers = &self.workers;
        let maps = self.begin(4, mappers, 2).await;
        let reducers = [workers.take(2).await, workers.take(3).await];
        for reducer in reducers.iter().cycle().take(2 * self.limit as usize) {
            // A reducer that is cut off still has its own outputs.
            let lost: Vec<Held> = maps.iter().filter(|map| map.worker != reducer.worker).cloned().collect();
            workers.report(reducer, &lost).await;
        }
        self.expect_dead("reducers that reach no worker make none dead", 0);
        workers.complete(0).await;
        workers.complete(1).await;
    }

    async fn dead_reducer_reported(&self) {
        let (workers, mut config) = (&self.workers, self.config(1, 2));
        config.policy.max_failures = 2;
        workers.begin(&config, 3).await;
        let maps = [workers.complete(0).await];
        let reducers = [workers.take(1).await, workers.take(2).await];
        self.report(self.limit - 1, &reducers[0], &maps).await;
        workers.gone(1).await;
        self.report(1, &reducers[1], &maps).await;
        self.expect_dead("the reports of a dead reducer do not count", 1);
    }

    /// The unreachable worker has the outputs of both map tasks, and copies of their input.
    async fn several_outputs_are_lost(&self) {
        let (workers, stage, mut config) = (&self.workers, &self.workers.stage, self.config(2, 3));
        config.job.inputs.iter_mut().for_each(|input| input.copies = vec![address(0)]);
        config.policy.backups = Some(Backups { least: ms(500), percent_of_mean: 100 });
        workers.begin(&config, 4).await;
        let maps = [workers.complete(0).await, workers.complete(0).await];
        let reducers = [workers.take(1).await, workers.take(2).await, workers.take(3).await];
        self.report(self.limit - 1, &reducers[0], &maps).await;
        // Neither a question before any fetch nor the success of another reducer takes a report back.
        workers.locate(&reducers[0], &[], false).await;
        self.report(1, &reducers[1], &[]).await;
        workers.report(&reducers[2], &maps).await;
        self.expect_dead("a worker that two reducers cannot reach is dead", 1);

        workers.join(10, 0).await;
        let claim = "a map task does not return to an unreachable address";
        workers.take(3).await;
        expect(stage, claim, workers.ask(10).await, Some(Assignment::Wait));
        let found = (workers.locate(&reducers[0], &[], false).await, workers.report(&reducers[0], &[]).await);
        expect(
            stage,
            "only a waiting reducer yields to a map task that no free worker may get",
            found,
            (true, false),
        );
        workers.take(1).await;
        sleep(ms(500) + MARGIN).await;
        expect(stage, claim, workers.ask(10).await, Some(Assignment::Wait));
        expect(stage, "the progress has the running tasks of both phases", workers.progress().running, 3);
        workers.join(11, 11).await;
        expect(stage, "a repeated map task gets a backup, too", workers.take(11).await.task, maps[0].task);
    }

    /// The disk of the only worker has lost an output.
    async fn only_worker_reports_itself(&self) {
        let workers = &self.workers;
        let maps = self.begin(1, 1, 1).await;
        let reducer = workers.take(0).await;
        for _ in 0..self.limit {
            workers.report(&reducer, &maps).await;
        }
        self.expect_dead("a worker from which no worker can fetch is dead", 1);
        workers.join(10, 0).await;
        workers.complete(10).await;
    }

    /// No worker reaches another, and each tries the reduce task in turn.
    async fn all_report_each_other(&self) {
        let maps = self.begin(3, 3, 1).await;
        for worker in 0..3 {
            self.expect_dead("reducers that reach no worker make none dead", 0);
            let reducer = self.workers.take(worker).await;
            let lost: Vec<Held> = maps.iter().filter(|map| map.worker != worker).cloned().collect();
            for _ in 0..self.limit {
                self.workers.report(&reducer, &lost).await;
            }
        }
        self.expect_dead("all workers that the last reducer reports are dead", 2);
    }

    async fn reducer_is_needed(&self) {
        let (workers, stage) = (&self.workers, &self.workers.stage);
        self.begin(3, 1, 1).await;
        let reducer = workers.take(1).await;
        self.report(1, &reducer, &[]).await;
        workers.gone(0).await;
        // A free worker can repeat the map task, until it dies, too.
        self.report(1, &reducer, &[]).await;
        workers.gone(2).await;
        let continues = workers.report(&reducer, &[]).await;
        expect(stage, "a reducer does not wait for a map task that only it can execute", continues, false);
        workers.maybe_resume(&self.config(1, 1)).await;
        expect(stage, "the reducer's worker repeats the map task", workers.take(1).await.task, Task::Map(0));
    }
}
