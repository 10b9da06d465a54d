//! Which task a worker gets, when a task gets a backup, when a silent worker is dead, and what the coordinator
//! reports meanwhile.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_mapreduce::message::{Assignment, Join, Joined, Ping, Pong, Task};
use stormglass_mapreduce::protocol::Backups;
use stormglass_sim::time::sleep;

use super::super::setup::address;
use super::fake_workers::FakeWorkers;
use super::{MARGIN, expect, expect_in, ms};

pub(super) fn story() -> Story {
    let claim = "Workers get the tasks whose input they have, and slow tasks get a backup on time";
    Story::new("mapreduce/scheduling", claim, async |stage: Stage| {
        let workers = FakeWorkers::new(&stage);
        if stage.step_enabled("local input") {
            prefer_local_input(&workers).await;
        }
        if stage.step_enabled("backups") {
            back_up(&workers).await;
        }
    })
}

pub(super) fn silence() -> Story {
    let claim = "A worker is declared dead soon after its timeout, and stays dead";
    Story::new("mapreduce/silence", claim, async |stage: Stage| {
        let workers = FakeWorkers::new(&stage);
        for is_busy in stage.each("silence", [false, true]) {
            fall_silent(&workers, is_busy).await;
        }
        if stage.step_enabled("pause") {
            stay_silent_in_a_pause(&workers).await;
        }
        if stage.step_enabled("ping in a pause") {
            ping_in_a_pause(&workers).await;
        }
        if stage.step_enabled("many at once") {
            let mut config = workers.config(1, 1);
            workers.begin(&config, 40).await;
            config.policy.dead_after = ms(1000);
            workers.restart(&config).await;
            sleep(config.policy.dead_after + MARGIN).await;
            let found = workers.progress().buried;
            expect(&stage, "workers that fall silent together are dead on time", found, 40);
        }
        if stage.step_enabled("successor") {
            workers.begin(&workers.config(2, 1), 1).await;
            workers.complete(0).await;
            workers.join(1, 0).await;
            // A late copy of the first worker's request.
            workers.join(0, 0).await;
            let progress = workers.progress();
            let found = (progress.workers, progress.buried, progress.maps.0);
            expect(&stage, "a worker is dead when another joins at its address", found, (1, 1, 0));
            for (worker, address) in [(2, "w0:7101"), (3, "w0:710"), (4, "w0:71000"), (4, "w0:71000")] {
                workers.call(Join { worker, address: address.to_owned() }).await;
            }
            let progress = workers.progress();
            expect(&stage, "a machine may have several workers", (progress.workers, progress.buried), (4, 1));
        }
    })
}

async fn prefer_local_input(workers: &FakeWorkers) {
    let draw = workers.world.stream("copies");
    let mut config = workers.config(8, 1);
    // A file has any number of splits and of copies.
    config.job.splits.iter_mut().for_each(|split| split.input = draw.below(8) as u32);
    for input in &mut config.job.inputs {
        input.copies = (0..draw.below(3)).map(|_| address(draw.below(3) as usize)).collect();
    }
    let copies = config.job.splits.iter().map(|split| &config.job.inputs[split.input as usize].copies);
    let mut idle: Vec<(Task, &Vec<String>)> = (0..).map(Task::Map).zip(copies).collect();
    workers.begin(&config, 3).await;
    for _ in 0..8 {
        let worker = draw.below(3);
        let task = workers.complete(worker).await.task;
        let local = idle.iter().filter(|(_, copies)| copies.contains(&address(worker as usize)));
        let local: Vec<Task> = local.map(|(task, _)| *task).collect();
        let is_best = local.is_empty() || local.contains(&task);
        workers.stage.claim(is_best, "a worker gets a task whose input it has, if there is one", || {
            format!("worker {worker} got {task}; the idle tasks and their workers are {idle:?}")
        });
        idle.retain(|(other, _)| *other != task);
    }
}

/// In each phase one of three tasks takes the usual time, and two are slow.
async fn back_up(workers: &FakeWorkers) {
    let (stage, world, draw) = (&workers.stage, workers.world, workers.world.stream("backups"));
    let usual = ms(2000 + draw.below(1000));
    let least = if draw.below(3) == 0 { usual * 3 } else { usual / 2 };
    let percent_of_mean = 140 + draw.below(25) as u32;
    let limit = least.max(usual * percent_of_mean / 100);
    let mut config = workers.config(3, 3);
    config.policy.backups = Some(Backups { least, percent_of_mean });
    workers.begin(&config, 4).await;
    for phase in 0..2 {
        let start = world.now();
        let until = |time: Duration| sleep((start + time).saturating_sub(world.now()));
        let (quick, slow, slower) = (workers.take(0).await, workers.take(1).await, workers.take(2).await);
        until(usual).await;
        let found = workers.ask(3).await;
        expect(stage, "no task gets a backup before there is a mean", found, Some(Assignment::Wait));
        workers.done(&quick).await;
        let progress = workers.progress();
        let found = (progress.maps.0 + progress.reduces.0, progress.running, progress.stragglers);
        expect(stage, "the progress has the completed, running and slow tasks", found, (3 * phase + 1, 2, 0));

        until(limit - MARGIN).await;
        expect(
            stage,
            "no task gets a backup before both limits",
            workers.ask(0).await,
            Some(Assignment::Wait),
        );
        until(limit + MARGIN).await;
        let backup = workers.take(0).await;
        expect(stage, "the task that has run longest gets a backup", backup.task, slow.task);
        let stragglers = u32::from(limit > usual * 2);
        expect(stage, "a slow task has run for twice the mean", workers.progress().stragglers, stragglers);
        until(usual * 2 + MARGIN).await;
        let progress = workers.next_progress().await;
        let found = (progress.running, progress.stragglers, progress.backups);
        expect(stage, "the progress has the running, slow and backup tasks", found, (2, 1, phase + 1));

        let (winner, loser) = if draw.below(2) == 0 { (backup, slow) } else { (slow, backup) };
        expect(stage, "a running attempt continues", workers.ping(&loser).await, Some(Pong::Continue));
        workers.done(&winner).await;
        expect(
            stage,
            "an attempt that has lost is cancelled",
            workers.ping(&loser).await,
            Some(Pong::Cancel),
        );
        let kept = (workers.done(&loser).await, workers.done(&winner).await);
        expect(stage, "only the output of the first completion is kept", kept, (false, true));
        workers.done(&slower).await;
    }
}

/// Returns the time until a worker is declared dead. In a busy cluster, worker 1 pings more often than the
/// coordinator checks.
async fn time_to_death(workers: &FakeWorkers, is_busy: bool) -> Duration {
    let start = workers.world.now();
    while workers.progress().buried == 0 && workers.world.now() - start < Duration::from_secs(20) {
        sleep(ms(15)).await;
        if is_busy {
            let pong = workers.call(Ping { worker: 1, running: None }).await;
            expect(&workers.stage, "an idle worker continues", pong, Some(Pong::Continue));
        }
    }
    workers.world.now() - start
}

async fn fall_silent(workers: &FakeWorkers, is_busy: bool) {
    let (stage, tick) = (&workers.stage, workers.tick);
    let limit = ms(2000 + workers.world.stream("limits").below(2000));
    let mut config = workers.config(2, 1);
    config.policy.dead_after = limit;
    workers.begin(&config, 1 + u64::from(is_busy)).await;
    let held = workers.complete(0).await;
    let before = workers.reports();
    let took = time_to_death(workers, is_busy).await;
    expect_in(stage, "a silent worker is dead on time", took, limit - ms(50)..=limit + tick * 2 + ms(100));
    let ticks = took.div_duration_f64(tick) as u64;
    let reports = workers.reports() - before;
    expect_in(stage, "the coordinator checks at the configured interval", reports, ticks / 2..=ticks + 4);

    // The second start reads the checkpoint that the first has written.
    for _ in 0..2 {
        workers.world.power_off(workers.coordinator);
        workers.restart(&config).await;
    }
    let replies = (workers.ping(&held).await, workers.ask(0).await, workers.join(0, 0).await);
    let expected = (Some(Pong::UnknownWorker), Some(Assignment::UnknownWorker), Some(Joined::Buried));
    expect(stage, "a worker is still dead after a restart of the coordinator", replies, expected);
    let progress = workers.next_progress().await;
    expect(stage, "the map task of a dead worker is repeated", (progress.maps.0, progress.retries), (0, 1));
}

async fn stay_silent_in_a_pause(workers: &FakeWorkers) {
    let (world, half) = (workers.world, ms(3000 + workers.world.stream("limits").below(2000)));
    let mut config = workers.config(1, 1);
    config.policy.dead_after = half * 2;
    workers.begin(&config, 1).await;
    sleep(half).await;
    world.pause(workers.coordinator);
    // The pause may be shorter than the time limit.
    sleep(if world.stream("limits").below(2) == 0 { half * 5 } else { half * 3 / 2 }).await;
    world.resume(workers.coordinator);
    let took = time_to_death(workers, false).await;
    // The usual interval between checks may count as silence.
    let expected = half - config.policy.look_every() - MARGIN..=half + MARGIN;
    expect_in(&workers.stage, "silence counts before and after a pause of the coordinator", took, expected);
}

/// A ping waits for the end of the coordinator's pause, and is the last message of its worker.
async fn ping_in_a_pause(workers: &FakeWorkers) {
    let (world, mut config) = (workers.world, workers.config(1, 1));
    config.policy.dead_after = ms(2000);
    workers.begin(&config, 1).await;
    world.pause(workers.coordinator);
    workers.call(Ping { worker: 0, running: None }).await;
    sleep(ms(5000)).await;
    world.resume(workers.coordinator);
    let (took, limit) = (time_to_death(workers, false).await, config.policy.dead_after);
    expect_in(&workers.stage, "a silent worker is dead on time", took, limit / 2..=limit + MARGIN);
}
