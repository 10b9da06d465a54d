//! Jobs whose outputs or inputs are removed or changed.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::failures::checkpoint_length;
use super::{mapreduce, output, word_counts};
use crate::processes::{Process, free_address, until};

const REDUCES: usize = 60;

/// Starts a job that waits for workers, and returns it with its address.
fn waiting_job(folder: &Path, arguments: &str) -> (Process, String) {
    let address = free_address();
    let before = checkpoint_length(folder);
    let job = mapreduce(folder, &format!("{arguments} --workers 0 --listen {address} -o out"));
    until("a checkpoint", || (checkpoint_length(folder) > before).then_some(()));
    (job, address)
}

/// Writes an input that leaves no output empty, and returns its word counts.
fn many_words(folder: &Path) -> String {
    let letters = || 'a'..='z';
    let text: String =
        letters().flat_map(|first| letters().map(move |second| format!("{first}{second}x\n"))).collect();
    fs::write(folder.join("in"), &text).unwrap();
    word_counts(&[("in".to_owned(), text.into_bytes())])
}

/// Runs a job until it stops at the last output, which it cannot write.
fn stopped_job(folder: &Path) -> String {
    let job = format!("wc in --reduce {REDUCES}");
    let (waiting, address) = waiting_job(folder, &job);
    let last = folder.join(format!("out/mr-out-{}", REDUCES - 1));
    fs::create_dir(&last).unwrap();
    let worker = mapreduce(folder, &format!("worker --join {address}"));
    waiting.wait().code(1).stderr("repeat the command to resume the job");
    drop(worker);
    fs::remove_dir(last).unwrap();
    format!("{job} --workers 1 --dead-after 1s -o out")
}

#[test]
fn a_resumed_job_writes_exactly_the_damaged_outputs_again() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let expected = many_words(folder);
    let line = stopped_job(folder);
    let path = |reduce: usize| folder.join(format!("out/mr-out-{reduce}"));
    let text = |reduce| fs::read_to_string(path(reduce)).unwrap();
    fs::remove_file(path(0)).unwrap();
    fs::write(path(1), "").unwrap();
    fs::write(path(2), &text(2)[..6]).unwrap();
    fs::write(path(3), text(3).replace('1', "2")).unwrap();
    fs::write(path(4), text(4) + "zzz 1\n").unwrap();
    // The name of a task that has not completed yet.
    fs::write(path(REDUCES - 1), "stray 1\n").unwrap();
    let intact = File::open(path(5)).unwrap();
    mapreduce(folder, &line).wait().code(0).stderr("resuming the job");
    assert_eq!(output(folder, "out", REDUCES), expected);
    assert_eq!(intact.metadata().unwrap().nlink(), 1, "an intact output was replaced");
}

#[test]
fn an_input_that_changes_ends_the_job_with_its_name() {
    type Change = fn(&Path);
    let changes: [(Change, &str); 5] = [
        (|path| fs::write(path, "new new new\n").unwrap(), "is longer"),
        (|path| fs::write(path, "new\n").unwrap(), "is shorter"),
        (|path| fs::remove_file(path).unwrap(), "was removed"),
        (
            |path| {
                fs::write(path.with_extension("next"), "new new\n").unwrap();
                fs::rename(path.with_extension("next"), path).unwrap();
            },
            "has changed",
        ),
        (
            |path| {
                let written = fs::metadata(path).unwrap().modified().unwrap();
                fs::write(path, "new new\n").unwrap();
                File::options().append(true).open(path).unwrap().set_modified(written).unwrap();
            },
            "has changed",
        ),
    ];
    let jobs = changes.map(|(change, what)| {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("in"), "old old\n").unwrap();
        let (job, _) = waiting_job(folder.path(), "wc in --reduce 1");
        change(&folder.path().join("in"));
        (folder, job, what)
    });
    for (_folder, job, what) in jobs {
        job.wait()
            .code(1)
            .stderr(&format!("in: the file {what}"))
            .stderr("remove out or move the original input back");
    }
}

#[test]
fn a_job_that_has_read_another_input_forgets_it_when_the_original_is_back() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    fs::write(folder.join("in"), "old old\n").unwrap();
    let (job, address) = waiting_job(folder, "wc in --reduce 1");
    fs::rename(folder.join("in"), folder.join("original")).unwrap();
    fs::write(folder.join("in"), "new new\n").unwrap();
    let worker = mapreduce(folder, &format!("worker --join {address}"));
    job.wait().code(1).stderr("in: the file has changed");
    drop(worker);
    let line = "wc in --reduce 1 --workers 1 -o out";
    mapreduce(folder, line).wait().code(64).stderr("INPUT in: it has changed");
    fs::rename(folder.join("original"), folder.join("in")).unwrap();
    mapreduce(folder, line).wait().code(0);
    assert_eq!(output(folder, "out", 1), "old 2\n");
}

/// Unlike a file that is moved, the input keeps all its timestamps.
#[test]
fn nothing_is_read_from_a_folder_that_is_exchanged_for_a_while() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    for (name, text) in [("in", "old old\n"), ("next", "new new\n")] {
        fs::create_dir(folder.join(name)).unwrap();
        fs::write(folder.join(name).join("text"), text).unwrap();
    }
    let rename = |from: &str, to: &str| fs::rename(folder.join(from), folder.join(to)).unwrap();
    let (job, address) = waiting_job(folder, "wc in --reduce 1");
    rename("in", "original");
    rename("next", "in");
    let worker = mapreduce(folder, &format!("worker --join {address}"));
    job.wait().code(1).stderr("text: the file has changed");
    drop(worker);
    rename("in", "next");
    rename("original", "in");
    mapreduce(folder, "wc in --reduce 1 --workers 1 --dead-after 1s -o out").wait().code(0);
    assert_eq!(output(folder, "out", 1), "old 2\n");
}
