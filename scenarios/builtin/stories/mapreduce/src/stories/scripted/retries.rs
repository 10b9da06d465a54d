//! A task fails again and again. The job ends after exactly as many failures as its policy allows, with an error
//! that says whether another start can help. Input is skipped after exactly as many failures as it says.

use stormglass_harness::{Stage, Story};
use stormglass_mapreduce::coordinator::Error;
use stormglass_mapreduce::message::{Assignment, Bytes, Culprit, Task, WorkerId};
use stormglass_sim::time::sleep;

use super::fake_workers::{FakeWorkers, Held};
use super::{MARGIN, expect, ms};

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
        if stage.step_enabled("skip in turns") {
            fail_in_turns(&workers, task).await;
        }
    }
    for is_reported in stage.each("death in an outage", [false, true]) {
        for is_heard in [false, true] {
            die_after_restart(&workers, is_reported, is_heard).await;
        }
    }
    for last in stage.each("mixed causes", [Cause::Application, Cause::Disk, Cause::Death]) {
        mix_causes(&workers, last).await;
    }
    if stage.step_enabled("busy workers") {
        fail_beside_others(&workers).await;
    }
    if stage.step_enabled("lost output") {
        // The death of a worker is not counted against the task that it has completed.
        let mut config = workers.config(1, 1);
        config.policy.max_failures = 2;
        workers.begin(&config, 3).await;
        workers.complete(0).await;
        workers.gone(0).await;
        workers.take(1).await;
        workers.gone(1).await;
        workers.complete(2).await;
    }
}

fn culprit(task: Task, number: u8) -> Culprit {
    match task {
        Task::Map(_) => Culprit::Record(number.into()),
        Task::Reduce(_) => Culprit::Key(Bytes(vec![number])),
    }
}

async fn end_attempt(workers: &FakeWorkers, held: &Held, machine: u64, cause: Cause) {
    match cause {
        Cause::Application => workers.fail(held, Some(culprit(held.task, 0)), "a dragon").await,
        Cause::Disk => workers.fail(held, None, "a scratch").await,
        Cause::Death => workers.gone(machine).await,
    }
}

fn expect_failure(workers: &FakeWorkers, cause: Cause) {
    let error = workers.error();
    let is_right = match (&error, cause) {
        (Some(Error::Job(why)), Cause::Application) => why.contains("a dragon"),
        (Some(Error::Stopped(why)), Cause::Disk) => why.contains("a scratch"),
        (Some(Error::Stopped(why)), Cause::Death) => why.contains("died"),
        _ => false,
    };
    workers
        .stage
        .claim(is_right, "a failure names its cause", || format!("{error:?} after failures by {cause:?}"));
}

async fn fail_until_the_limit(workers: &FakeWorkers, task: Task, cause: Cause) {
    let stage = &workers.stage;
    let most = [2, 3, 4, 10][workers.world.stream("limits").below(4) as usize];
    let mut config = workers.config(1, 1);
    // Ten is the default.
    if most != 10 {
        config.policy.max_failures = most;
    }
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
            end_attempt(workers, &held, 1, cause).await;
        }
        expect(stage, "each repeated task is counted", workers.progress().retries, failure);
    }
    sleep(config.linger / 2).await;
    for worker in [STRANGER, 0] {
        let found = workers.ask(worker).await;
        expect(stage, "workers learn that the job has failed", found, Some(Assignment::Exit));
    }
    sleep(config.linger + workers.tick * 2 + ms(100)).await;
    expect_failure(workers, cause);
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

/// Attempts fail on three inputs in any order. The count of each outlasts restarts and a completion whose output is lost.
async fn fail_in_turns(workers: &FakeWorkers, task: Task) {
    let draw = workers.world.stream("culprits");
    let (after, mut config) = (1 + draw.below(3) as u32, workers.config(1, 1));
    (config.policy.skip_after, config.policy.max_failures) = (Some(after), 100);
    workers.begin(&config, 2).await;
    if let Task::Reduce(_) = task {
        workers.complete(0).await;
    }
    let (mut failures, mut worker) = ([0; 3], 1);
    for turn in 0..9 {
        let held = workers.take(worker).await;
        let skipped = (0..).zip(failures).filter(|(_, failures)| *failures >= after);
        let skipped: Vec<Culprit> = skipped.map(|(number, _)| culprit(task, number)).collect();
        expect(
            &workers.stage,
            "exactly the input that has failed often enough is skipped",
            &held.skip,
            &skipped,
        );
        if turn == 6 && task == Task::Map(0) {
            workers.done(&held).await;
            workers.gone(1).await;
            worker = 0;
            continue;
        }
        // An attempt that was assigned before an input was skipped may fail on it once more.
        let number = draw.below(3) as u8;
        failures[usize::from(number)] += 1;
        workers.fail(&held, Some(culprit(task, number)), "a dragon").await;
        if turn == 3 {
            workers.maybe_resume(&config).await;
        }
    }
}

/// Two tasks have one failure and one death too few. Then one reaches a limit, and the other one after it.
async fn mix_causes(workers: &FakeWorkers, last: Cause) {
    let mut config = workers.config(2, 1);
    config.policy.max_failures = 2;
    workers.begin(&config, 0).await;
    let other = if last == Cause::Application { Cause::Disk } else { Cause::Application };
    let mut earlier = [[other; 2], [Cause::Death; 2]];
    workers.world.stream("causes").shuffle(&mut earlier);
    for (round, causes) in (0..).zip(earlier.into_iter().chain([[last, other]])) {
        let mut held = Vec::new();
        for machine in 0..2 {
            workers.join(2 * round + machine, machine).await;
            held.push(workers.take(2 * round + machine).await);
        }
        for (machine, (held, cause)) in (0..).zip(held.iter().zip(causes)) {
            end_attempt(workers, held, machine, cause).await;
        }
    }
    workers.gone(0).await;
    let reply = workers.ask(5).await;
    expect(&workers.stage, "workers learn that the job has failed", reply, Some(Assignment::Exit));
    sleep(ms(100)).await;
    expect_failure(workers, last);
}

/// A worker that a restarted coordinator never hears may have ended for want of a coordinator.
async fn die_after_restart(workers: &FakeWorkers, is_reported: bool, is_heard: bool) {
    let mut config = workers.config(1, 1);
    (config.policy.max_failures, config.policy.dead_after, config.linger) = (1, ms(900), ms(0));
    workers.begin(&config, 1).await;
    let held = workers.take(0).await;
    workers.restart(&config).await;
    if is_heard {
        workers.ping(&held).await;
    }
    if is_reported {
        workers.gone(0).await;
    }
    sleep(config.policy.dead_after + MARGIN).await;
    if is_heard {
        return expect_failure(workers, Cause::Death);
    }
    workers.join(1, 1).await;
    workers.complete(1).await;
}

/// The job fails while other workers have tasks. The last of them only pings, and so never learns of the end.
async fn fail_beside_others(workers: &FakeWorkers) {
    let (stage, mut config) = (&workers.stage, workers.config(4, 1));
    (config.policy.max_failures, config.linger) = (2, ms(2000));
    workers.begin(&config, 4).await;
    let (_, last, other) = (workers.take(1).await, workers.take(2).await, workers.take(0).await);
    workers.fail(&workers.take(3).await, None, "a scratch").await;
    // The completion of another task does not begin a new count.
    workers.done(&other).await;
    workers.fail(&workers.take(3).await, None, "a scratch").await;
    let end = workers.world.now() + config.linger;
    for worker in [0, 1, 3] {
        let found = workers.ask(worker).await;
        expect(stage, "workers learn that the job has failed", found, Some(Assignment::Exit));
    }
    expect(stage, "a completion counts for the next start of a failed job", workers.done(&last).await, true);
    while workers.world.now() < end - MARGIN {
        let is_there = workers.ping(&last).await.is_some();
        expect(stage, "a coordinator waits for workers that do not know of the end", is_there, true);
        sleep(ms(100)).await;
    }
    sleep(MARGIN * 2).await;
    expect_failure(workers, Cause::Disk);
}
