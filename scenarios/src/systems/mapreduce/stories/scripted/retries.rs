//! A task fails again and again. The job ends after exactly as many failures as its policy allows, with an error
//! that says whether another start can help. Input is skipped after exactly as many failures as it says.

use stormglass_sim::time::sleep;
use stormglass_systems::mapreduce::coordinator::Error;
use stormglass_systems::mapreduce::message::{Assignment, Bytes, Culprit, Task, WorkerId};

use super::fake_workers::FakeWorkers;
use super::{expect, ms};
use crate::{Stage, Story};

/// An id with which no worker has joined.
const STRANGER: WorkerId = 999;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cause {
    Application,
    Disk,
    Death,
}

pub(super) fn story() -> Story {
    Story::new("mapreduce/retries", "A task is repeated as often as the policy says, and no more", run)
}

async fn run(stage: Stage) {
    let workers = FakeWorkers::new(&stage);
    for task in [Task::Map(0), Task::Reduce(0)] {
        for cause in stage.each("limit", [Cause::Application, Cause::Disk, Cause::Death]) {
            fail_until_the_limit(&workers, task, cause).await;
        }
        if stage.step_enabled("skip") {
            skip_bad_input(&workers, task).await;
        }
    }
    if stage.step_enabled("death in an outage") {
        die_unheard(&workers).await;
    }
}

fn culprit(task: Task, number: u8) -> Culprit {
    match task {
        Task::Map(_) => Culprit::Record(number.into()),
        Task::Reduce(_) => Culprit::Key(Bytes(vec![number])),
    }
}

async fn fail_until_the_limit(workers: &FakeWorkers, task: Task, cause: Cause) {
    let stage = &workers.stage;
    let most = 2 + workers.world.stream("limits").below(3) as u32;
    let mut config = workers.config(1, 1);
    config.policy.max_failures = most;
    workers.begin(&config, 1).await;
    if let Task::Reduce(_) = task {
        workers.complete(0).await;
    }
    // One failure too few before a restart, which begins a new count.
    for failure in 1..2 * most {
        if failure == most {
            workers.restart(&config).await;
        }
        let worker = WorkerId::from(failure);
        workers.join(worker, 1).await;
        let held = workers.take(worker).await;
        // A repeated report counts once.
        for _ in 0..2 {
            match cause {
                Cause::Application => workers.fail(&held, Some(culprit(task, 0)), "a dragon").await,
                Cause::Disk => workers.fail(&held, None, "a scratch").await,
                Cause::Death => workers.gone(1).await,
            }
        }
        expect(stage, "each repeated task is counted", workers.progress().retries, failure);
    }
    sleep(config.linger / 2).await;
    for worker in [STRANGER, 0] {
        expect(
            stage,
            "workers learn that the job has failed",
            workers.ask(worker).await,
            Some(Assignment::Exit),
        );
    }
    sleep(config.linger + workers.tick * 2 + ms(100)).await;
    let error = workers.error();
    let is_right = match (&error, cause) {
        (Some(Error::Job(why)), Cause::Application) => why.contains("a dragon"),
        (Some(Error::Stopped(why)), Cause::Disk) => why.contains("a scratch"),
        (Some(Error::Stopped(why)), Cause::Death) => why.contains("died"),
        _ => false,
    };
    stage.claim(is_right, "a failure names its cause", || format!("{error:?} after failures by {cause:?}"));
    workers.restart(&config).await;
    expect(stage, "a job that has failed resumes with its task", workers.complete(0).await.task, task);
}

async fn skip_bad_input(workers: &FakeWorkers, task: Task) {
    let stage = &workers.stage;
    let after = 2 + workers.world.stream("limits").below(2) as u32;
    let mut config = workers.config(1, 1);
    (config.policy.skip_after, config.policy.max_failures) = (Some(after), after + 1);
    workers.begin(&config, 1).await;
    if let Task::Reduce(_) = task {
        workers.complete(0).await;
    }
    let mut skipped = Vec::new();
    let fail = async |number, skipped: &Vec<Culprit>| {
        let held = workers.take(0).await;
        expect(stage, "exactly the input that has failed often enough is skipped", &held.skip, skipped);
        workers.fail(&held, Some(culprit(task, number)), "a dragon").await;
    };
    // Failures that lead to a skip do not count, however many they are.
    for number in 0..4 {
        for _ in 0..after {
            fail(number, &skipped).await;
        }
        skipped.push(culprit(task, number));
    }
    for number in 0..config.policy.max_failures {
        fail(10 + number as u8, &skipped).await;
    }
    expect(
        stage,
        "failures on ever different input end the job",
        workers.ask(0).await,
        Some(Assignment::Exit),
    );
}

/// A worker that a restarted coordinator never hears may have ended for want of a coordinator.
async fn die_unheard(workers: &FakeWorkers) {
    let mut config = workers.config(1, 1);
    config.policy.max_failures = 1;
    workers.begin(&config, 2).await;
    workers.take(0).await;
    workers.restart(&config).await;
    workers.gone(0).await;
    workers.complete(1).await;
}
