//! Jobs whose processes are killed or cannot work, and that are resumed.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

use stormglass_systems::frames;
use stormglass_systems::mapreduce::message::{Input, Split};
use stormglass_systems::mapreduce::protocol::{Job, LogRecord};
use stormglass_systems::rsm::encode;

use super::{inputs, mapreduce, names, output, word_counts};
use crate::processes::{Process, free_address, until};

/// Kills the local worker with this number. Returns whether it ran.
fn kill_worker(folder: &Path, number: usize) -> bool {
    let name = fs::read_to_string(folder.join("out/.mapreduce/crew")).unwrap_or_default();
    let lock = format!("out/.mapreduce/worker-{number}-{}.stormglass-lock", name.trim());
    let lock = fs::read_to_string(folder.join(lock));
    let Some(pid) = lock.ok().and_then(|text| text.lines().next()?.parse::<u32>().ok()) else { return false };
    Command::new("kill").args(["-9", &pid.to_string()]).status().unwrap().success()
}

pub(super) fn checkpoint_length(folder: &Path) -> u64 {
    fs::metadata(folder.join("out/.mapreduce/checkpoint")).map_or(0, |found| found.len())
}

#[test]
fn a_job_survives_killed_workers_and_a_killed_coordinator() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let files = inputs(folder, 4, 12_000, 2);
    let line = format!("wc {} --reduce 4 --workers 2 --split 8K --dead-after 2s -o out", names(&files));
    let grown = |coordinator: &mut Process, by: u64| {
        let before = checkpoint_length(folder);
        until("a checkpoint that grows", || {
            (checkpoint_length(folder) > before + by || !coordinator.is_running()).then_some(())
        });
    };
    let mut coordinator = mapreduce(folder, &line);
    let mut killed = 0;
    for round in 0..4 {
        grown(&mut coordinator, 800);
        killed += u32::from(kill_worker(folder, round % 2));
    }
    assert!(killed > 0, "no worker was running");
    coordinator.kill_9();
    let mut coordinator = mapreduce(folder, &line);
    grown(&mut coordinator, 400);
    kill_worker(folder, 0);
    let said = coordinator.wait().code(0).stderr("resuming the job in out");
    assert!(said.out.contains("workers lost"), "{}", said.out);
    assert_eq!(output(folder, "out", 4), word_counts(&files));
}

#[test]
fn the_coordinator_does_not_wait_for_workers_that_are_known_to_be_dead() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let files = inputs(folder, 2, 6_000, 6);
    // The timeout is longer than any test waits.
    let line = format!("wc {} --reduce 2 --workers 2 --split 4K --dead-after 1h -o out", names(&files));
    for event in ["kill a worker", "interrupt"] {
        let before = checkpoint_length(folder);
        let mut coordinator = mapreduce(folder, &line);
        until("a checkpoint that grows", || {
            (checkpoint_length(folder) > before + 400 || !coordinator.is_running()).then_some(())
        });
        if event == "kill a worker" {
            // On a busy machine one of them may not have started yet.
            until("a worker that runs", || (0..2).find(|number| kill_worker(folder, *number)));
            let length = checkpoint_length(folder);
            until("progress after it", || (checkpoint_length(folder) > length + 400).then_some(()));
        }
        coordinator.interrupt();
        coordinator.wait().code(1).stderr("repeat the command to resume the job");
    }
    let said = mapreduce(folder, &line).wait().code(0).stderr("resuming the job in out");
    assert!(said.out.contains("worker lost") || said.out.contains("workers lost"), "{}", said.out);
    assert_eq!(output(folder, "out", 2), word_counts(&files));
}

#[test]
fn a_job_that_was_killed_before_it_stored_its_format_starts_again() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let files = inputs(folder, 1, 100, 1);
    let resume = |out: &str, format: &str, checkpoint: &str| {
        let unfinished = folder.join(out).join(".mapreduce");
        fs::create_dir_all(&unfinished).unwrap();
        fs::write(unfinished.join("format"), format).unwrap();
        fs::write(unfinished.join("checkpoint"), checkpoint).unwrap();
        mapreduce(folder, &format!("wc {} --reduce 1 --workers 1 -o {out}", names(&files))).wait()
    };
    for (out, format) in [("killed", ""), ("power-loss", "\0\0")] {
        resume(out, format, "").code(0);
        assert_eq!(output(folder, out, 1), word_counts(&files));
    }
    // The format is stored before the checkpoint, so only damage can leave it empty next to one.
    resume("damaged", "", "checkpoint").code(64).stderr(".mapreduce/format is damaged");
}

#[test]
fn a_full_disk_stops_the_job_until_there_is_space() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    fs::write(folder.join("in"), "a\n").unwrap();
    let waiting =
        mapreduce(folder, &format!("wc in --reduce 1 --workers 0 --listen {} -o out", free_address()));
    until("a checkpoint", || (checkpoint_length(folder) > 0).then_some(()));
    waiting.interrupt();
    waiting.wait().code(1);
    std::os::unix::fs::symlink("/dev/full", folder.join("out/.mapreduce/checkpoint.new")).unwrap();
    let said = mapreduce(folder, "wc in --reduce 1 --workers 1 -o out").wait().code(1);
    said.stderr("the job has stopped").stderr("No space left").stderr("repeat the command to resume the job");
    fs::remove_file(folder.join("out/.mapreduce/checkpoint.new")).unwrap();
    mapreduce(folder, "wc in --reduce 1 --workers 1 -o out").wait().code(0).stdout("1 map and 1 reduce in");
    assert_eq!(output(folder, "out", 1), "a 1\n");
}

#[test]
fn an_unfinished_job_is_resumed_only_by_the_same_command() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    fs::write(folder.join("in"), "a b\nc\n").unwrap();
    let job = format!("wc in --reduce 2 --workers 0 --listen {} -o out", free_address());
    let waiting = mapreduce(folder, &job);
    until("a checkpoint", || (checkpoint_length(folder) > 0).then_some(()));
    mapreduce(folder, "wc in --reduce 2 -o out").wait().code(64).stderr("another coordinator is using it");
    waiting.interrupt();
    waiting.wait().code(1).stderr("repeat the command to resume the job");
    mapreduce(folder, "wc in --reduce 3 --workers 1 -o out")
        .wait()
        .code(64)
        .stderr("it holds an unfinished job");
    // Another content of the same length.
    let written = fs::metadata(folder.join("in")).unwrap().modified().unwrap();
    fs::write(folder.join("in"), "x y\nz\n").unwrap();
    let edited = mapreduce(folder, "wc in --reduce 2 --workers 1 -o out").wait();
    edited.code(64).stderr("INPUT in: it has changed since the start of the unfinished job in out");
    fs::write(folder.join("in"), "a b\nc\n").unwrap();
    fs::File::options().append(true).open(folder.join("in")).unwrap().set_modified(written).unwrap();
    let said = mapreduce(folder, "wc in --reduce 2 --workers 1 -o out").wait().code(0);
    said.stderr("are repeated, because in may have changed").stderr("resuming the job");
    assert_eq!(output(folder, "out", 2), "a 1\nb 1\nc 1\n");
    mapreduce(folder, "wc in --reduce 2 --workers 1 -o out").wait().code(64).stderr("it is not empty");
}

#[test]
fn a_job_of_small_files_is_resumed_with_the_tasks_that_it_began_with() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let files = inputs(folder, 60, 3, 7);
    let line = format!("wc {} --reduce 1 -o out", names(&files));
    let waiting = mapreduce(folder, &format!("{line} --workers 0 --listen {}", free_address()));
    until("a checkpoint", || (checkpoint_length(folder) > 0).then_some(()));
    waiting.interrupt();
    waiting.wait().code(1);
    // A new job with this many workers would have more tasks.
    let said = mapreduce(folder, &format!("{line} --workers 5")).wait().code(0).stderr("resuming the job");
    assert!(!said.out.contains("60 maps"), "{}", said.out);
    assert_eq!(output(folder, "out", 1), word_counts(&files));

    // Earlier versions made a task of each file. A sample cannot show that, as its fingerprint depends on inodes.
    let mut job = Job { id: 1, app: "wc".into(), args: vec![], inputs: vec![], splits: vec![], reduces: 1 };
    for (input, (path, _)) in (0..).zip(&files) {
        let found = fs::metadata(folder.join(path)).unwrap();
        let version =
            (found.mtime() * 1_000_000_000 + found.mtime_nsec()) as u64 ^ found.ino().rotate_right(16);
        job.inputs.push(Input { path: path.clone(), length: found.len(), version, copies: vec![] });
        job.splits.push(Split { input, offset: 0, length: found.len() });
    }
    let started = LogRecord::Started { job: job.fingerprint(), id: job.id, epoch: 1 };
    let mut checkpoint = Vec::new();
    frames::encode(&mut checkpoint, 0, 0, &encode(&started)).unwrap();
    fs::remove_file(folder.join("out/mr-out-0")).unwrap();
    fs::create_dir(folder.join("out/.mapreduce")).unwrap();
    fs::write(folder.join("out/.mapreduce/checkpoint"), checkpoint).unwrap();
    mapreduce(folder, &format!("{line} --workers 2"))
        .wait()
        .code(0)
        .stderr("resuming the job")
        .stdout("60 maps");
    assert_eq!(output(folder, "out", 1), word_counts(&files));
}

#[test]
fn a_job_whose_workers_cannot_start_ends() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    fs::write(folder.join("in"), "a\n").unwrap();
    // A file stands in place of the worker's directory.
    fs::create_dir_all(folder.join("out/.mapreduce")).unwrap();
    fs::write(folder.join("out/.mapreduce/crew"), "5").unwrap();
    fs::write(folder.join("out/.mapreduce/worker-0-00000005"), "").unwrap();
    let said = mapreduce(folder, "wc in --reduce 1 --workers 1 -o out").wait().code(1);
    said.stderr("no worker can be started").stderr("repeat the command to resume the job");
    fs::remove_file(folder.join("out/.mapreduce/worker-0-00000005")).unwrap();
    mapreduce(folder, "wc in --reduce 1 --workers 1 -o out").wait().code(0);
    assert_eq!(output(folder, "out", 1), "a 1\n");
}
