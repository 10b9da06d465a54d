//! A task has several attempts, at the same time or one after the other. What happens to one of them must not affect
//! the others, also if the coordinator restarts in between.

use stormglass_harness::{Stage, Story};
use stormglass_mapreduce::coordinator::Config;
use stormglass_mapreduce::message::{Assignment, Pong, Task};
use stormglass_mapreduce::protocol::Backups;
use stormglass_sim::time::sleep;

use super::fake_workers::{FakeWorkers, Held};
use super::{MARGIN, expect, ms};

pub(super) fn story() -> Story {
    let claim = "The end of one attempt does not affect another, and the result counts one for each task";
    Story::new("mapreduce/attempts", claim, async |stage: Stage| {
        let workers = FakeWorkers::new(&stage);
        for reduces in [false, true] {
            for dies in stage.each("one of two ends", [false, true]) {
                end_one_of_two(&workers, reduces, dies).await;
            }
            if stage.step_enabled("earlier attempt") {
                report_earlier_attempt(&workers, reduces).await;
            }
            if stage.step_enabled("mean") {
                follow_the_mean(&workers, reduces).await;
            }
        }
        if stage.step_enabled("one of two is cancelled") {
            cancel_one_of_two(&workers).await;
        }
        for is_repeated in stage.each("result", [false, true]) {
            end_job(&workers, is_repeated).await;
        }
    })
}

/// Starts a job with four workers, and leads it to a phase with this many tasks.
async fn begin(workers: &FakeWorkers, reduces: bool, tasks: u32, backups: Option<Backups>) -> Config {
    let mut config = if reduces { workers.config(1, tasks) } else { workers.config(tasks, 1) };
    config.policy.backups = backups;
    workers.begin(&config, 4).await;
    if reduces {
        workers.complete(0).await;
    }
    config
}

async fn end_one_of_two(workers: &FakeWorkers, reduces: bool, dies: bool) {
    let (stage, least) = (&workers.stage, ms(500));
    let config = begin(workers, reduces, 2, Some(Backups { least, percent_of_mean: 100 })).await;
    workers.complete(0).await;
    let first = workers.take(1).await;
    sleep(least + MARGIN).await;
    let mut both = [first, workers.take(2).await];
    workers.maybe_resume(&config).await;
    sleep(least + MARGIN).await;
    expect(stage, "a task has at most one backup", workers.ask(3).await, Some(Assignment::Wait));

    workers.world.stream("attempts").shuffle(&mut both);
    let [ended, other] = both;
    if dies {
        workers.gone(ended.worker).await;
    } else {
        workers.fail(&ended, None, "a scratch").await;
    }
    workers.maybe_resume(&config).await;
    expect(stage, "a running attempt continues", workers.ping(&other).await, Some(Pong::Continue));
    sleep(least + MARGIN).await;
    let backup = workers.take(3).await;
    let kept = (workers.done(&ended).await, workers.done(&other).await, workers.done(&backup).await);
    expect(stage, "only the first completion of a running attempt is kept", kept, (false, true, false));
    let progress = workers.progress();
    let found = (progress.backups, progress.retries, progress.running);
    expect(stage, "the progress has the backup, repeated and running tasks", found, (2, 1, 0));
}

/// The backup of a reduce task cannot fetch, so that the slow attempt is alone again.
async fn cancel_one_of_two(workers: &FakeWorkers) {
    let (least, mut config) = (ms(500), workers.config(1, 2));
    (config.policy.backups, config.policy.complaints) = (Some(Backups { least, percent_of_mean: 100 }), 1);
    workers.begin(&config, 3).await;
    let maps = [workers.complete(0).await];
    workers.complete(0).await;
    let slow = workers.take(1).await;
    sleep(least + MARGIN).await;
    workers.report(&workers.take(2).await, &maps).await;
    expect(&workers.stage, "a slow task gets a backup", workers.take(0).await.task, slow.task);
}

/// Messages about a failed attempt arrive when the same worker executes the task again, and after its completion.
async fn report_earlier_attempt(workers: &FakeWorkers, reduces: bool) {
    let config = begin(workers, reduces, 2, None).await;
    workers.take(2).await;
    let earlier = workers.take(1).await;
    workers.fail(&earlier, None, "a scratch").await;
    workers.maybe_resume(&config).await;
    let current = workers.take(1).await;
    let unknown = Held { task: Task::Map(2), ..current.clone() };
    let found = workers.done(&unknown).await;
    expect(&workers.stage, "a task that does not exist is not completed", found, false);
    for _ in 0..2 {
        workers.fail(&earlier, None, "a scratch").await;
        let found =
            (workers.ping(&earlier).await, workers.report(&earlier, &[]).await, workers.done(&earlier).await);
        let claim = "an earlier attempt is not taken for the current one";
        expect(&workers.stage, claim, found, (Some(Pong::Cancel), false, false));
        workers.maybe_resume(&config).await;
        let found = (workers.done(&current).await, workers.next_progress().await.retries);
        expect(&workers.stage, claim, found, (true, 1));
    }
}

/// One task takes the usual time, and the backup of another takes none. So the mean is half of the usual time.
async fn follow_the_mean(workers: &FakeWorkers, reduces: bool) {
    let usual = ms(2000 + workers.world.stream("attempts").below(1000));
    let config = begin(workers, reduces, 3, Some(Backups { least: ms(100), percent_of_mean: 200 })).await;
    let quick = workers.take(0).await;
    workers.take(1).await;
    let last = workers.take(2).await;
    sleep(usual).await;
    workers.done(&quick).await;
    sleep(usual + MARGIN).await;
    workers.complete(3).await;
    workers.fail(&last, None, "a scratch").await;
    workers.maybe_resume(&config).await;
    workers.take(2).await;
    sleep(usual - MARGIN).await;
    let reply = workers.ask(0).await;
    expect(&workers.stage, "no task gets a backup before both limits", reply, Some(Assignment::Wait));
    sleep(MARGIN * 2).await;
    expect(&workers.stage, "a slow task gets a backup", workers.take(0).await.task, last.task);
}

/// A mapper dies when the reducer has fetched its output, and its task is repeated in time or not.
async fn end_job(workers: &FakeWorkers, is_repeated: bool) {
    let (stage, config, large) = (&workers.stage, workers.config(2, 1), 1 << 40);
    workers.begin(&config, 5).await;
    for worker in 0..2 {
        workers.done_with(&workers.take(worker).await, &[("bytes", large), ("files", 1)]).await;
    }
    let reducer = workers.take(2).await;
    workers.gone(0).await;
    if is_repeated {
        workers.done_with(&workers.take(3).await, &[("bytes", large + 7), ("files", 1)]).await;
    }
    workers.maybe_resume(&config).await;
    sleep(config.linger).await;
    workers.done_with(&reducer, &[("files", 1), ("keys", 5)]).await;
    // The job no longer needs the output of this worker.
    workers.gone(1).await;
    for worker in 2..5 {
        let reply = workers.ask(worker).await;
        expect(stage, "each worker learns that the job has ended", reply, Some(Assignment::Exit));
        sleep(if worker == 2 { config.linger / 3 } else { ms(0) }).await;
    }
    sleep(ms(100)).await;
    let repeated = u32::from(is_repeated);
    let counters = [("bytes", 2 * large + 7 * u64::from(repeated)), ("files", 3), ("keys", 5)];
    let expected = (counters.map(|(name, count)| (name.to_owned(), count)).into(), 1 + repeated, 1);
    let found = workers.summary().map(|it| (it.counters, it.progress.maps.0, it.progress.retries));
    expect(stage, "the result counts the last completion of each task", found, Some(expected));
}
