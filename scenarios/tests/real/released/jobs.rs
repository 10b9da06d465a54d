//! Interrupted jobs of MapReduce, which are resumed.
//!
//! `mapreduce` and `mapreduce-ascii` have format 1, and the outputs of the latter have the ASCII parts of its words.
//! `mapreduce-2` has format 2. A checkpoint names its job by a hash that depends on the input's inode, so the tests
//! replace it by that of their own input.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use stormglass_systems::frames;
use stormglass_systems::mapreduce::coordinator::MadeFor;
use stormglass_systems::mapreduce::message::Input;
use stormglass_systems::mapreduce::protocol::{Job, LogRecord, combined_splits};
use stormglass_systems::rsm::{decode, encode};

use super::{copy, sample};
use crate::processes::{Process, free_address, until};

const JOB: &str = "mapreduce wc in --reduce 12 --split 300 --dead-after 1s -o out";

/// Makes the checkpoint of a sample that of the job with this fingerprint.
fn adopt(checkpoint: &Path, fingerprint: u64) {
    let mut records = Vec::new();
    for payload in frames::decode(&fs::read(checkpoint).unwrap()).unwrap().payloads {
        let mut record: LogRecord = decode(payload).unwrap();
        match &mut record {
            LogRecord::Started { job, .. } => *job = fingerprint,
            // Other workers try to fetch its output until it is declared dead.
            LogRecord::Joined { address, .. } => *address = free_address(),
            _ => {}
        }
        let at = records.len() as u64;
        frames::encode(&mut records, at, 0, &encode(&record)).unwrap();
    }
    fs::write(checkpoint, records).unwrap();
}

/// Resumes the job, and compares its sorted output with a file of the samples.
fn resume(folder: &Path, expected: &str) {
    Process::start(folder, &format!("{JOB} --workers 1")).wait().code(0).stderr("resuming the job in out");
    let mut lines: Vec<String> = Vec::new();
    for reduce in 0..12 {
        let text = fs::read_to_string(folder.join(format!("out/mr-out-{reduce}"))).unwrap();
        lines.extend(text.lines().map(|line| format!("{line}\n")));
    }
    lines.sort();
    assert_eq!(lines.concat(), fs::read_to_string(sample(expected)).unwrap());
}

#[test]
fn a_job_of_format_1_is_resumed_with_one_meaning_of_a_word() {
    for (name, expected) in [("mapreduce", "mapreduce.expected"), ("mapreduce-ascii", "mapreduce-2.expected")]
    {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        copy(name, folder);
        let found = fs::metadata(folder.join("in")).unwrap();
        let version =
            (found.mtime() * 1_000_000_000 + found.mtime_nsec()) as u64 ^ found.ino().rotate_right(16);
        let inputs = vec![Input { path: "in".into(), length: found.len(), version, copies: vec![] }];
        let splits = combined_splits(&inputs, 300, 8);
        let job = Job { id: 0, app: "wc".into(), args: vec![], inputs, splits, reduces: 12 };
        adopt(&folder.join("out/.mapreduce/checkpoint"), job.fingerprint());
        resume(folder, expected);
    }
}

#[test]
fn a_job_of_format_2_keeps_its_outputs() {
    let (folder, other) = (tempfile::tempdir().unwrap(), "mapreduce wc in --reduce 12 --split 300 -o other");
    let folder = folder.path();
    copy("mapreduce-2", folder);
    // The input is a copy, and so not the one in the job's list.
    Process::start(folder, JOB).wait().code(64).stderr("INPUT in: it has changed");
    let waiting = Process::start(folder, &format!("{other} --workers 0 --listen {}", free_address()));
    let own = folder.join("other/.mapreduce");
    let MadeFor(fingerprint) =
        until("a checkpoint", || MadeFor::read(&fs::read(own.join("checkpoint")).ok()?));
    waiting.interrupt();
    waiting.wait().code(1);
    fs::copy(own.join("inputs"), folder.join("out/.mapreduce/inputs")).unwrap();
    adopt(&folder.join("out/.mapreduce/checkpoint"), fingerprint);
    let finished = File::open(folder.join("out/mr-out-0")).unwrap();
    resume(folder, "mapreduce-2.expected");
    assert_eq!(finished.metadata().unwrap().nlink(), 1, "a finished output was replaced");
}
