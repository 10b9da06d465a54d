//! Each write and each sync of a coordinator fails in turn, at its start, for a request, and for a death. Then a
//! checkpoint is damaged, or is of another job. The coordinator must end and say why. A job that resumes keeps
//! its id.

use std::collections::BTreeSet;

use stormglass_sim::fs::{Disk, Fault};
use stormglass_sim::time::sleep;
use stormglass_systems::mapreduce::coordinator::{CheckpointError, Config, Error};
use stormglass_systems::mapreduce::message::{Bytes, Joined, WriteOutput};
use stormglass_systems::mapreduce::protocol::Job;
use stormglass_systems::mapreduce::store;

use super::fake_workers::FakeWorkers;
use super::{EIO, clear, expect, expect_in, fail_nth, ms};
use crate::{Stage, Story};

pub(super) fn story() -> Story {
    let claim = "A coordinator that cannot rely on its checkpoint ends with the reason, and forgets nothing";
    Story::new("mapreduce/bad_checkpoints", claim, run)
}

async fn run(stage: Stage) {
    let workers = FakeWorkers::new(&stage);
    // Without input, so that the death of a worker loses no completed task.
    let mut config = workers.config(0, 2);
    config.policy.dead_after = ms(900);
    let (bugs, probe) = (config.bugs, config.probe.clone());
    config.store = Some(store::Config { inputs: Vec::new(), output: "out".into(), bugs, probe });
    for fault in stage.each("errors", [Fault::WriteError, Fault::SyncError]) {
        let mut n = 1;
        while fail_once(&workers, &config, fault, n).await {
            n += 1;
        }
    }
    if stage.step_enabled("ids") {
        keep_ids(&workers).await;
    }
    if stage.step_enabled("damage") {
        damage(&workers, &config).await;
    }
    if stage.step_enabled("other job") {
        workers.begin(&config, 1).await;
        let (job, attempt) = (config.job.id, workers.take(0).await.attempt);
        let write = WriteOutput { job, reduce: 0, attempt, offset: 0, bytes: Bytes::default() };
        expect(&stage, "a coordinator serves its store", workers.call(write).await, Some(Ok(())));
        other_jobs(&workers).await;
    }
}

/// Each job differs from that of the checkpoint in one respect.
async fn other_jobs(workers: &FakeWorkers) {
    let config = workers.config(2, 2);
    workers.begin(&config, 1).await;
    let changes: [fn(&mut Job); 6] = [
        |job| job.reduces += 1,
        |job| job.args.push(Bytes::default()),
        |job| job.inputs[0].version += 1,
        |job| job.inputs[0].length += 1,
        |job| job.inputs[0].path.push('2'),
        |job| _ = job.splits.pop(),
    ];
    for change in changes {
        let mut other = config.clone();
        change(&mut other.job);
        workers.restart(&other).await;
        let error = workers.error();
        let is_refused = matches!(error, Some(Error::Checkpoint(CheckpointError::OtherJob { .. })));
        workers.stage.claim(is_refused, "the checkpoint of another job is refused", || {
            format!("{error:?} for {:?}", other.job)
        });
    }
}

/// Lets the `n`th operation fail. Returns whether there were as many.
async fn fail_once(workers: &FakeWorkers, config: &Config, fault: Fault, n: u64) -> bool {
    let (stage, world) = (&workers.stage, workers.world);
    clear(world, workers.coordinator);
    let has_failed = fail_nth(world, workers.coordinator, fault, n);
    workers.restart(config).await;
    workers.join(0, 0).await;
    let is_confirmed = match workers.try_take(0).await {
        Ok(held) => workers.done(&held).await,
        Err(_) => false,
    };
    if !has_failed() {
        workers.restart(config).await;
        sleep(config.policy.dead_after + workers.tick * 2).await;
    }
    if !has_failed() {
        return false;
    }
    sleep(ms(100)).await;
    let error = workers.error();
    let is_named = matches!(&error, Some(error @ (Error::Checkpoint(_) | Error::Store { .. }))
        if error.to_string().contains(EIO));
    stage.claim(is_named, "a coordinator ends with the error of its disk", || {
        format!("{error:?} after {fault:?} in operation {n}")
    });
    world.power_off(workers.coordinator);
    workers.restart(config).await;
    let progress = workers.next_progress().await;
    expect(stage, "a coordinator resumes after an error of its disk", progress.reduces.1, 2);
    expect_in(stage, "a confirmed task stays completed", progress.reduces.0, u32::from(is_confirmed)..=1);
    true
}

/// Each start draws another id for its job, as the command does.
async fn keep_ids(workers: &FakeWorkers) {
    let mut config = workers.config(0, 3);
    let (first, mut attempts) = (config.job.id, BTreeSet::new());
    workers.begin(&config, 1).await;
    for _ in 0..3 {
        let job = match workers.join(0, 0).await {
            Some(Joined::Welcome(job)) => Some(job.job),
            _ => None,
        };
        expect(&workers.stage, "a resumed job keeps its id", job, Some(first));
        attempts.insert(workers.complete(0).await.attempt);
        config.job.id += 1;
        workers.restart(&config).await;
    }
    expect(&workers.stage, "no attempt has the id of one before a restart", attempts.len(), 3);
}

async fn damage(workers: &FakeWorkers, config: &Config) {
    let (world, path) = (workers.world, "checkpoint/checkpoint");
    workers.begin(config, 1).await;
    // Later records show that these bytes were durable.
    let durable = world.disk(workers.coordinator, |disk| disk.content(path)).unwrap_or_default().len();
    workers.complete(0).await;
    world.crash(workers.coordinator);
    let at = world.stream("damage").below(durable.max(1) as u64);
    let flipped = world.disk(workers.coordinator, |disk| disk.flip_bit(path, at, 0));
    world.disk(workers.coordinator, Disk::drop_caches);
    workers.restart(config).await;
    let error = workers.error();
    let is_refused = matches!(error, Some(Error::Checkpoint(CheckpointError::Damaged { .. })));
    workers.stage.claim(is_refused, "a damaged checkpoint is refused", || {
        format!("{error:?} after a change of byte {at}: {flipped:?}")
    });
}
