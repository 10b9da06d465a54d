//! A worker gets jobs and input of unusual kinds: one job after another, jobs that it cannot execute, a file on its
//! own disk, and very large numbers.

use stormglass_harness::{Stage, Story};
use stormglass_mapreduce::message::{Assignment, Bytes, JobInfo};
use stormglass_mapreduce::protocol::hash;
use stormglass_mapreduce::worker::{Config, Error};
use stormglass_sim::fs::Fault;
use stormglass_sim::net::{Fate, Rule};
use stormglass_sim::time::sleep;

use super::super::cluster::put_files;
use super::apps::{lines, sorted};
use super::fake_coordinator::FakeCoordinator;
use super::heartbeats::expect_rate;
use super::{expect, fail_nth, files, ms, shorten};

pub(super) fn story() -> Story {
    let claim = "A worker executes each job as it is described, or ends because it cannot";
    Story::new("mapreduce/jobs", claim, async |stage: Stage| {
        let coordinator = FakeCoordinator::new(&stage);
        if stage.step_enabled("next job") {
            follow_jobs(&coordinator).await;
        }
        let wrong: [(&str, &[&str]); 4] =
            [("wv", &[]), ("wc", &["sea"]), ("grep", &[""]), ("grep", &["sea", "sail"])];
        for (app, args) in stage.each("wrong job", wrong) {
            coordinator.begin(&coordinator.config(), "wc", 1).await;
            change_job(&coordinator, app, args, 1).await;
            let ended = coordinator.heard(|heard| heard.ended.take());
            let is_named = matches!(&ended, Some(Err(Error::Application(why))) if why.contains(app));
            stage.claim(is_named, "a worker refuses a job that it cannot execute", || {
                format!("{ended:?} for {app} with {args:?}")
            });
        }
        if stage.step_enabled("own disk") {
            read_own_disk(&coordinator).await;
        }
        if stage.step_enabled("damaged output") {
            damage_output(&coordinator).await;
        }
        if stage.step_enabled("large job") {
            join_large_job(&coordinator).await;
        }
        // This step takes longer than all others together.
        if stage.world().stream("frequent word").below(3) == 1 {
            coordinator.begin(&coordinator.config(), "wc", 1).await;
            let output = coordinator.map(0, &b"a ".repeat(70_000)).await;
            coordinator.reduce(0, &[output]).await;
            coordinator.expect_output(b"a 70000\n");
        }
    })
}

/// Starts another job at the same address, which does not know the worker.
async fn change_job(coordinator: &FakeCoordinator, app: &str, args: &[&str], reduces: u32) {
    let args = args.iter().map(|arg| Bytes(arg.as_bytes().to_vec())).collect();
    let last = coordinator.orders().job.clone().expect("a job has begun");
    coordinator.orders().job =
        Some(JobInfo { job: last.job + 1, app: app.to_owned(), args, reduces, ..last });
    coordinator.orders().next = Some(Assignment::UnknownWorker);
    sleep(ms(500)).await;
}

async fn follow_jobs(coordinator: &FakeCoordinator) {
    coordinator.begin(&coordinator.config(), "wc", 2).await;
    for (text, reduces, ping_every) in [("sea", 3, ms(100)), ("sail", 1, ms(500))] {
        coordinator.orders().job.iter_mut().for_each(|job| job.ping_every = ping_every);
        change_job(coordinator, "grep", &[text], reduces).await;
        expect_rate(coordinator, "Ping", ping_every).await;
        let (output, mut all) = (coordinator.map(0, &b"sea\nsail\n".repeat(8)).await, Vec::new());
        for reduce in 0..reduces {
            coordinator.reduce(reduce, &[output]).await;
            all.extend(coordinator.heard(|heard| heard.output.0.clone()));
        }
        let (found, expected) = (String::from_utf8(all), format!("in/0.txt:{text}\n").repeat(8));
        expect(&coordinator.stage, "a worker keeps nothing of an earlier job", found, Ok(expected));
    }
}

/// The worker shares the store's disk, whose reads and writes handle fewer bytes than they could.
async fn read_own_disk(coordinator: &FakeCoordinator) {
    let (world, content) = (coordinator.world, lines(coordinator.world, 30, 20));
    let config = Config { near_store: true, chunk: 200, memory: 500, ..coordinator.config() };
    coordinator.begin(&config, "copy", 1).await;
    put_files(world, coordinator.worker, &[("in/0.txt".to_owned(), content.clone())]);
    shorten(world, coordinator.worker);
    let has_synced = fail_nth(world, coordinator.worker, Fault::SyncError, 1);
    let output = coordinator.map(0, &content).await;
    let reads = coordinator.heard(|heard| heard.reads.len());
    expect(&coordinator.stage, "a worker does not ask the store for input that it has", reads, 0);
    coordinator.reduce(0, &[output]).await;
    coordinator.expect_output(&sorted(&content));
    expect(&coordinator.stage, "a worker does not sync files that a restart deletes", has_synced(), false);
}

/// A byte of a map output that has several blocks is overwritten.
async fn damage_output(coordinator: &FakeCoordinator) {
    coordinator.begin(&coordinator.config(), "copy", 1).await;
    let world = coordinator.world;
    let output = coordinator.map(0, &lines(world, 10, 1000)).await;
    let path = format!("worker/{}", files(world, coordinator.worker, "worker").concat());
    let mut content = world.disk(coordinator.worker, |disk| disk.content(&path)).unwrap_or_default();
    let at = world.stream("damage").below(content.len() as u64);
    content[at as usize] ^= 1;
    put_files(world, coordinator.worker, &[(path, content)]);
    coordinator.expect_served(output, false).await;
    sleep(ms(500)).await;
    let joins = coordinator.heard(|heard| heard.joins.len());
    expect(&coordinator.stage, "a worker that has lost an output joins again", joins, 2);
}

/// The offsets of a split need 33 bits, tasks have large numbers, and replies take longer than the default time limit.
async fn join_large_job(coordinator: &FakeCoordinator) {
    let (world, parts) = (coordinator.world, 300);
    let config = Config { reply: ms(3000), memory: 20_000, ..coordinator.config() };
    coordinator.begin(&config, "copy", parts).await;
    let slow = Rule::new(Fate::Delay(ms(2100))).to(coordinator.worker).matching(|message| message.reply);
    let (rule, content) = (world.rule(slow), lines(world, 600, 9));
    coordinator.orders().base = 1 << 32;
    // The split begins after the first line.
    let output = coordinator.assign_split(70_000, &content, 10, 5990);
    coordinator.completion().await;
    for reduce in [0, parts - 1] {
        coordinator.reduce(reduce, &[output]).await;
        let part = content.chunks(10).skip(1).filter(|line| hash(&line[..9]) % parts == reduce);
        coordinator.expect_output(&sorted(&part.collect::<Vec<_>>().concat()));
    }
    world.remove_rule(rule);
}
