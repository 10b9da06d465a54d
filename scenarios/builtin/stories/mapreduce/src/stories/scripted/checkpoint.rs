//! Each read, write and sync of a coordinator fails in turn, at its start, for a request, and for a death. Then a
//! checkpoint is damaged, or is of another job or version. The coordinator must end and say why. A job that resumes
//! keeps its id, however often its start is interrupted. Requests that wait for the disk together share a sync.

use std::collections::BTreeSet;

use futures::future::join_all;
use stormglass_base::storage::frames;
use stormglass_harness::{Stage, Story};
use stormglass_mapreduce::coordinator::{CheckpointError, Config, Error, MadeFor};
use stormglass_mapreduce::message::{Bytes, Joined, Ping, WriteOutput};
use stormglass_mapreduce::protocol::Job;
use stormglass_mapreduce::store;
use stormglass_sim::fs::{Disk, Fault, FaultRule};
use stormglass_sim::time::sleep;

use super::super::cluster::put_files;
use super::super::setup::address;
use super::fake_workers::FakeWorkers;
use super::{EIO, clear, expect, expect_in, fail_nth, ms, shorten};

const PATH: &str = "checkpoint/checkpoint";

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
    for fault in stage.each("errors", [Fault::WriteError, Fault::SyncError, Fault::ReadError]) {
        let mut n = 1;
        while fail_once(&workers, &config, fault, n).await {
            n += 1;
        }
    }
    if stage.step_enabled("ids") {
        keep_ids(&workers, config.store.clone()).await;
    }
    if stage.step_enabled("interrupted starts") {
        interrupt_starts(&workers).await;
    }
    if stage.step_enabled("slow disk") {
        share_syncs(&workers).await;
    }
    if stage.step_enabled("other version") {
        add_unknown_record(&workers, &config).await;
    }
    for is_restarted in stage.each("damage", [false, true]) {
        damage(&workers, &config, is_restarted).await;
    }
    if stage.step_enabled("page cache") {
        resume_from_cache(&workers, &config).await;
    }
    if stage.step_enabled("nested directories") {
        nest_directories(&workers, config.clone()).await;
    }
    if stage.step_enabled("other job") {
        other_jobs(&workers).await;
    }
}

/// Each job differs from that of the checkpoint in one respect.
async fn other_jobs(workers: &FakeWorkers) {
    let config = workers.config(2, 2);
    workers.begin(&config, 1).await;
    let changes: [fn(&mut Job); 8] = [
        |job| job.app.push('2'),
        |job| job.splits[0].length += 1,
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
    workers.restart(&config).await;
    expect(&workers.stage, "a refused checkpoint stays as it is", workers.next_progress().await.workers, 1);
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
async fn keep_ids(workers: &FakeWorkers, store: Option<store::Config>) {
    let mut config = Config { store, ..workers.config(0, 3) };
    let (first, mut attempts) = (config.job.id, BTreeSet::new());
    workers.begin(&config, 1).await;
    shorten(workers.world, workers.coordinator);
    for _ in 0..3 {
        let job = match workers.join(0, 0).await {
            Some(Joined::Welcome(job)) => Some(job.job),
            _ => None,
        };
        expect(&workers.stage, "a resumed job keeps its id", job, Some(first));
        let held = workers.take(0).await;
        let (attempt, bytes) = (held.attempt, Bytes::default());
        let written = workers.call(WriteOutput { job: first, reduce: 0, attempt, offset: 0, bytes }).await;
        expect(&workers.stage, "a coordinator serves the store of its job", written, Some(Ok(())));
        workers.done(&held).await;
        attempts.insert(attempt);
        let expected = Some(MadeFor(config.job.fingerprint()));
        expect(&workers.stage, "a checkpoint names its job", MadeFor::read(&content(workers)), expected);
        config.job.id += 1;
        workers.restart(&config).await;
    }
    expect(&workers.stage, "no attempt has the id of one before a restart", attempts.len(), 3);
}

fn content(workers: &FakeWorkers) -> Vec<u8> {
    workers.world.disk(workers.coordinator, |disk| disk.content(PATH)).unwrap_or_default()
}

/// The power fails during each operation of a start in turn.
async fn interrupt_starts(workers: &FakeWorkers) {
    let (world, node, config) = (workers.world, workers.coordinator, workers.config(3, 1));
    workers.begin(&config, 1).await;
    workers.complete(0).await;
    world.disk(node, |disk| disk.fault(FaultRule::new(Fault::Stall(ms(10)))));
    for operations in 0..16 {
        world.power_off(node);
        world.restart(node);
        sleep(ms(10 * operations + 5)).await;
    }
    world.power_off(node);
    world.disk(node, Disk::clear_faults);
    workers.restart(&config).await;
    expect(&workers.stage, "a confirmed task stays completed", workers.next_progress().await.maps, (1, 3));
}

/// With a sync for each of them, the last workers would not be answered within their time limit of a second.
async fn share_syncs(workers: &FakeWorkers) {
    workers.begin(&workers.config(1, 1), 0).await;
    let delay = ms(50);
    workers.world.disk(workers.coordinator, |disk| disk.fault(FaultRule::new(Fault::Stall(delay))));
    let join = async |worker| {
        let (reply, address) = (workers.join(worker, worker).await?, address(worker as usize));
        let durable = workers.world.disk(workers.coordinator, |disk| disk.platter_content(PATH));
        let is_durable = String::from_utf8_lossy(&durable.unwrap_or_default()).contains(&address);
        workers.stage.claim(is_durable, "no reply leaves before its record is durable", || address);
        Some(reply)
    };
    // Each request is sent twice, and the copy has no record of its own.
    let replies = join_all((0..60).map(|number| join(number / 2))).await;
    expect(&workers.stage, "requests that wait together share a sync", replies.iter().flatten().count(), 60);
    let start = workers.world.now();
    workers.call(Ping { worker: 0, running: None }).await;
    expect_in(
        &workers.stage,
        "a ping does not wait for the disk",
        workers.world.now() - start,
        ms(0)..=delay,
    );
}

async fn add_unknown_record(workers: &FakeWorkers, config: &Config) {
    workers.begin(config, 1).await;
    workers.world.crash(workers.coordinator);
    let mut bytes = content(workers);
    let end = bytes.len() as u64;
    frames::encode(&mut bytes, end, end, b"x").expect("the record is short");
    put_files(workers.world, workers.coordinator, &[(PATH.to_owned(), bytes)]);
    workers.restart(config).await;
    let error = workers.error();
    let is_refused = matches!(error, Some(Error::Checkpoint(CheckpointError::Foreign { .. })));
    workers.stage.claim(is_refused, "a checkpoint of another version is refused", || format!("{error:?}"));
}

/// The sync of a record of several blocks fails, so that the next process finds it only in the page cache.
async fn resume_from_cache(workers: &FakeWorkers, config: &Config) {
    let (world, name) = (workers.world, "sea".repeat(4000));
    workers.begin(config, 1).await;
    let held = workers.take(0).await;
    world.disk(workers.coordinator, |disk| disk.fault(FaultRule::new(Fault::SyncError).once()));
    workers.done_with(&held, &[(&name, 1)]).await;
    workers.restart(config).await;
    let is_confirmed = workers.done(&held).await;
    world.power_off(workers.coordinator);
    workers.restart(config).await;
    let found = (is_confirmed, workers.next_progress().await.reduces.0);
    expect(&workers.stage, "a confirmed task stays completed", found, (true, 1));
}

/// None of the directories above the checkpoint and the output exists yet.
async fn nest_directories(workers: &FakeWorkers, mut config: Config) {
    let (checkpoint, output) = ("state/today/job", "results/today/out");
    config.checkpoint = Some(checkpoint.into());
    config.store.iter_mut().for_each(|store| store.output = output.into());
    workers.begin(&config, 1).await;
    let is_durable = |path| workers.world.disk(workers.coordinator, |disk| disk.is_durable(path).ok());
    let claim = "the directories of the checkpoint and the output outlast a power loss";
    expect(&workers.stage, claim, [checkpoint, output].map(is_durable), [Some(true); 2]);
}

async fn damage(workers: &FakeWorkers, config: &Config, is_restarted: bool) {
    let world = workers.world;
    workers.begin(config, 1).await;
    // Later records show that these bytes were durable.
    let durable = content(workers).len();
    if is_restarted {
        workers.restart(config).await;
    } else {
        workers.complete(0).await;
    }
    world.crash(workers.coordinator);
    let at = world.stream("damage").below(durable.max(1) as u64);
    let flipped = world.disk(workers.coordinator, |disk| disk.flip_bit(PATH, at, 0));
    world.disk(workers.coordinator, Disk::drop_caches);
    workers.restart(config).await;
    let error = workers.error();
    let is_refused = matches!(error, Some(Error::Checkpoint(CheckpointError::Damaged { .. })));
    workers.stage.claim(is_refused, "a damaged checkpoint is refused", || {
        format!("{error:?} after a change of byte {at}: {flipped:?}")
    });
}
