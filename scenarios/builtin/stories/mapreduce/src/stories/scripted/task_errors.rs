//! The reads and writes of a map task and of a reduce task fail in turn, as do fetches, the store and each function of
//! the application. The attempt fails with the reason, or its output is right; and it leaves no file behind.

use stormglass_harness::{Stage, Story};
use stormglass_mapreduce::message::{Bytes, Culprit};
use stormglass_mapreduce::worker::Config;
use stormglass_sim::fs::{Disk, Fault};
use stormglass_sim::net::{Fate, Rule};

use super::apps::{BAD_FINISH, BAD_MAP, BAD_PARTITION, BAD_REDUCE, NO_PART, lines, sorted};
use super::fake_coordinator::{FakeCoordinator, Output, REFUSAL, Report};
use super::{EIO, expect, expect_in, fail_nth};

/// The length of a line. A run of a few lines needs several reads and writes.
const LINE: usize = 150;

pub(super) fn story() -> Story {
    let claim = "An attempt that meets an error fails with its reason, or has the right output";
    Story::new("mapreduce/task_errors", claim, run)
}

async fn run(stage: Stage) {
    let coordinator = FakeCoordinator::new(&stage);
    // A map task merges spills in rounds, and a reduce task merges in memory and on disk.
    let config = Config { memory: 700, chunk: 300, fan_in: 2, ..coordinator.config() };
    for fault in stage.each("errors", [Fault::WriteError, Fault::ReadError]) {
        fail_maps(&coordinator, &config, fault).await;
        fail_reduces(&coordinator, &config, fault).await;
    }
    if stage.step_enabled("fetch") {
        interrupt_fetch(&coordinator, &config).await;
    }
    if stage.step_enabled("store") {
        refuse_writes(&coordinator, &config).await;
    }
    for bad in stage.each("panic", [BAD_MAP, BAD_PARTITION, BAD_REDUCE, BAD_FINISH]) {
        panic_in(&coordinator, bad).await;
    }
    if stage.step_enabled("no part") {
        name_no_part(&coordinator).await;
    }
}

/// Returns the operations to fail: every second one, which keeps a run short.
fn operations(coordinator: &FakeCoordinator) -> impl Iterator<Item = u64> {
    (1 + coordinator.world.stream("errors").below(2)..).step_by(2)
}

/// Waits for the assigned attempt while its `n`th operation fails. Also returns whether it had as many.
async fn fail_once(coordinator: &FakeCoordinator, fault: Fault, n: u64) -> (Report, bool) {
    let has_failed = fail_nth(coordinator.world, coordinator.worker, fault, n);
    let report = coordinator.report().await;
    coordinator.world.disk(coordinator.worker, Disk::clear_faults);
    if let Err(failed) = &report {
        let is_named = failed.why.contains(EIO) && failed.culprit.is_none();
        coordinator.stage.claim(is_named, "a failure names its cause", || {
            format!("{failed:?} after {fault:?} in operation {n}")
        });
    }
    (report, has_failed())
}

async fn fail_maps(coordinator: &FakeCoordinator, config: &Config, fault: Fault) {
    coordinator.begin(config, "copy", 1).await;
    let (content, mut completed) = (lines(coordinator.world, 11, LINE), 0);
    for n in operations(coordinator) {
        let output = coordinator.assign_map(0, &content);
        let (report, has_failed) = fail_once(coordinator, fault, n).await;
        completed += usize::from(report.is_ok());
        coordinator.expect_files(completed);
        if report.is_ok() {
            coordinator.reduce(0, &[output]).await;
            coordinator.expect_output(&sorted(&content));
        }
        if !has_failed {
            break;
        }
    }
}

/// Starts a worker with small outputs, which a reducer keeps in memory, and a large one. Also returns the result.
async fn begin_reduce(coordinator: &FakeCoordinator, config: &Config) -> (Vec<Output>, Vec<u8>) {
    coordinator.begin(config, "copy", 1).await;
    let (mut outputs, mut all) = (Vec::new(), Vec::new());
    for (map, count) in (0..).zip([1, 1, 1, 6]) {
        let content = lines(coordinator.world, count, LINE);
        outputs.push(coordinator.map(map, &content).await);
        all.extend(content);
    }
    (outputs, sorted(&all))
}

async fn fail_reduces(coordinator: &FakeCoordinator, config: &Config, fault: Fault) {
    let (outputs, expected) = begin_reduce(coordinator, config).await;
    for n in operations(coordinator) {
        coordinator.assign_reduce(0, &outputs, outputs.len());
        let (report, has_failed) = fail_once(coordinator, fault, n).await;
        coordinator.expect_files(outputs.len());
        if report.is_ok() {
            coordinator.expect_output(&expected);
        }
        if !has_failed {
            break;
        }
    }
}

/// A reducer has written the first piece of a part to its disk when the connection fails.
async fn interrupt_fetch(coordinator: &FakeCoordinator, config: &Config) {
    let (outputs, expected) = begin_reduce(coordinator, config).await;
    let rule = coordinator.world.rule(Rule::new(Fate::Drop).kind("Fetch").from(coordinator.worker).nth(3));
    coordinator.reduce(0, &outputs).await;
    coordinator.world.remove_rule(rule);
    coordinator.expect_output(&expected);
    coordinator.expect_files(outputs.len());
}

async fn refuse_writes(coordinator: &FakeCoordinator, config: &Config) {
    let (outputs, _) = begin_reduce(coordinator, config).await;
    // Without map tasks, the output is empty.
    for outputs in [&outputs[..], &[]] {
        for accepted in 0.. {
            coordinator.orders().refuses_after = Some(accepted);
            coordinator.assign_reduce(0, outputs, outputs.len());
            let report = coordinator.report().await;
            if coordinator.orders().refuses_after.is_some() {
                break;
            }
            let is_named = report.as_ref().is_err_and(|failed| failed.why.contains(REFUSAL));
            coordinator.stage.claim(is_named, "an attempt fails with the error of the store", || {
                format!("{report:?} after {accepted} writes")
            });
        }
    }
}

async fn panic_in(coordinator: &FakeCoordinator, bad: &str) {
    coordinator.begin(&coordinator.config(), "copy", 1).await;
    let (before, line) = (lines(coordinator.world, 3, 10), format!("{bad}{}", "!".repeat(2000)));
    let output = coordinator.assign_map(0, &[&before, line.as_bytes(), b"\nsea\n"].concat());
    // The worker must repeat its report.
    coordinator.world.rule(Rule::new(Fate::Drop).kind("Failed").nth(1));
    let mut report = coordinator.report().await;
    if report.is_ok() {
        coordinator.assign_reduce(0, &[output], 1);
        report = coordinator.report().await;
    }
    let culprit =
        if bad == BAD_MAP { Culprit::Record(before.len() as u64) } else { Culprit::Key(Bytes(line.into())) };
    let length = report.as_ref().err().map_or(0, |failed| failed.why.len());
    expect_in(&coordinator.stage, "the reason of a failure is short enough to read", length, 0..=500);
    let found = report.err().map(|failed| (failed.culprit, failed.why.contains("a dragon")));
    expect(
        &coordinator.stage,
        "a panic is reported with its input and message",
        found,
        Some((Some(culprit), true)),
    );
}

/// The application returns a part that does not exist.
async fn name_no_part(coordinator: &FakeCoordinator) {
    coordinator.begin(&coordinator.config(), "copy", 2).await;
    let content = [&lines(coordinator.world, 5, 10), NO_PART.as_bytes(), b"\n"].concat();
    let (output, mut all) = (coordinator.map(0, &content).await, Vec::new());
    for reduce in 0..2 {
        coordinator.reduce(reduce, &[output]).await;
        all.extend(coordinator.heard(|heard| heard.output.0.clone()));
    }
    expect(&coordinator.stage, "a wrong partition function loses no pair", sorted(&all), sorted(&content));
}
