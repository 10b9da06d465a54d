//! Reducers report failed fetches. The coordinator blames the mapper or the reducer by who reports whom, after
//! exactly as many reports as its policy says, and gives the work to others.

use stormglass_systems::mapreduce::message::{Assignment, Task, WorkerId};

use super::expect;
use super::fake_workers::{FakeWorkers, Held};
use crate::{Stage, Story};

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
    if stage.step_enabled("cut off") {
        script.reducers_report_all().await;
    }
    if stage.step_enabled("one worker") {
        script.only_worker_reports_itself().await;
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
    /// Starts a job in which each of the first workers has completed one map task. Returns these attempts.
    async fn begin(&self, workers: WorkerId, mappers: u32, reduces: u32) -> Vec<Held> {
        let mut config = self.workers.config(mappers, reduces);
        config.policy.complaints = self.limit as u32;
        self.workers.begin(&config, workers).await;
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
        expect(stage, "a cancelled reducer stays cancelled", workers.report(&reducer, &[]).await, false);
        self.expect_dead("the reports of one reducer do not make a worker dead", 0);
        expect(stage, "another worker gets the reducer's task", workers.ask(2).await, Some(Assignment::Wait));

        // It was the mapper's fault after all.
        workers.gone(0).await;
        workers.complete(2).await;
        let reducer = workers.take(2).await;
        // Reports of an output that was replaced say nothing about the new one.
        self.report(self.limit, &reducer, &maps[..1]).await;
    }

    async fn two_reducers_report(&self, mappers: u32) {
        let (workers, stage) = (&self.workers, &self.workers.stage);
        let maps = self.begin(4, mappers, 2).await;
        let reducers = [workers.take(2).await, workers.take(3).await];
        for reducer in reducers.iter().cycle().take(self.limit as usize) {
            self.expect_dead("too few reports do not make a worker dead", 0);
            self.report(1, reducer, &maps[..1]).await;
        }
        self.expect_dead("a worker that two reducers cannot reach is dead", 1);
        workers.join(10, 0).await;
        let reply = workers.ask(10).await;
        expect(stage, "a map task does not return to an unreachable address", reply, Some(Assignment::Wait));
        expect(stage, "another worker repeats the map task", workers.take(1).await.task, maps[0].task);
    }

    async fn reducers_report_all(&self) {
        let workers = &self.workers;
        let maps = self.begin(4, 2, 2).await;
        let reducers = [workers.take(2).await, workers.take(3).await];
        for reducer in reducers.iter().cycle().take(2 * self.limit as usize) {
            workers.report(reducer, &maps).await;
        }
        self.expect_dead("reducers that reach no worker make none dead", 0);
        workers.complete(0).await;
        workers.complete(1).await;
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

    async fn reducer_is_needed(&self) {
        let (workers, stage) = (&self.workers, &self.workers.stage);
        self.begin(2, 1, 1).await;
        let reducer = workers.take(1).await;
        self.report(1, &reducer, &[]).await;
        workers.gone(0).await;
        let continues = workers.report(&reducer, &[]).await;
        expect(stage, "a reducer does not wait for a map task that only it can execute", continues, false);
        expect(stage, "the reducer's worker repeats the map task", workers.take(1).await.task, Task::Map(0));
    }
}
