//! Decides whether a command repeats that of an unfinished job, and whether the work of that job can be kept.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};
use stormglass_base::rsm::{decode, encode};
use stormglass_harness::internal::os;
use stormglass_mapreduce::coordinator::MadeFor;
use stormglass_mapreduce::message::Input;
use stormglass_mapreduce::protocol::{Job, combined_splits};

use crate::word_apps::plain_name;

/// The format of an unfinished job. Format 1 had no receipts for outputs and no list of inputs, and its words had only
/// ASCII letters. `tests/real/released` has samples.
pub(crate) const FORMAT: u32 = 2;

/// What becomes of an unfinished job.
pub(crate) enum Resumption {
    Continues,
    /// The job is the same, but its earlier results cannot be trusted, so all tasks run again. The string says why.
    RepeatsAll(String),
    /// The input with this path has changed or was removed since the job began.
    InputChanged(String),
    OtherJob,
}

/// An input as it was at the start of the job.
#[derive(Serialize, Deserialize)]
struct Original {
    input: Input,
    stamp: u64,
}

/// Compares `job` with the unfinished job in a directory. If they match, `job` reuses that job's input splits.
pub(crate) fn compare(
    job: &mut Job,
    split: u64,
    unfinished: &Path,
    format: u32,
    made_for: MadeFor,
) -> Resumption {
    let mut earlier = job.clone();
    let mut doubt = None;
    if format == 1 {
        earlier.app = plain_name(&job.app).to_owned();
        earlier.inputs.iter_mut().for_each(|input| input.version = stamp(&input.path));
        doubt = Some("an earlier version began it, and kept no checksums".to_owned());
    } else {
        // Without the list, only the fingerprint tells whether the inputs are the same.
        let list = fs::read(unfinished.join("inputs")).unwrap_or_default();
        let originals: Vec<Original> = decode(&list).unwrap_or_default();
        let paths: BTreeSet<&str> = job.inputs.iter().map(|input| input.path.as_str()).collect();
        let mut dropped = originals
            .iter()
            .map(|original| &original.input.path)
            .filter(|path| !paths.contains(path.as_str()));
        if let Some(removed) = dropped.find(|path| !Path::new(path).exists()) {
            return Resumption::InputChanged(removed.clone());
        }
        for (input, original) in earlier.inputs.iter_mut().zip(originals) {
            if input.path != original.input.path {
                return Resumption::OtherJob;
            }
            if *input != original.input {
                if input.length != original.input.length || stamp(&input.path) != original.stamp {
                    return Resumption::InputChanged(original.input.path);
                }
                // It looks like the original, but a task may have read other content in between.
                doubt = Some(format!("{} may have changed", input.path));
                input.version = original.input.version;
            }
        }
    }
    if !restore_splits(&mut earlier, split, made_for) {
        return Resumption::OtherJob;
    }
    job.splits = earlier.splits;
    doubt.map_or(Resumption::Continues, Resumption::RepeatsAll)
}

/// Returns a number made of a file's inode and the time of its last write, or 0 if they cannot be read. Unlike the
/// file's version, this number does not change if the file is moved away and back. Format 1 used it as the version.
fn stamp(path: &str) -> u64 {
    let read = || -> io::Result<u64> {
        let written =
            fs::metadata(path)?.modified()?.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        // Times of writing differ in their lower bits, so the inode number is mixed into the upper ones.
        Ok(written.as_nanos() as u64 ^ os::FileId::of_path(Path::new(path))?.inode.rotate_right(16))
    };
    read().unwrap_or(0)
}

/// Finds the splits for which the checkpoint was made, and sets them in `job`. Returns false if none match. The splits
/// depend on the number of workers at the job's first start, so this tries every power of two as the number of shares.
/// The largest number combines no files, which gives the splits of earlier versions.
fn restore_splits(job: &mut Job, size: u64, made_for: MadeFor) -> bool {
    let mut choices: Vec<_> =
        (0..u64::BITS).map(|power| combined_splits(&job.inputs, size, 1 << power)).collect();
    choices.dedup();
    choices.into_iter().any(|splits| {
        job.splits = splits;
        MadeFor(job.fingerprint()) == made_for
    })
}

/// Returns the format of an unfinished job, or `None` if its file holds no number. Version 0.1.0, which wrote format 1,
/// had no such file.
pub(crate) fn format_of(unfinished: &Path) -> Option<u32> {
    fs::read_to_string(unfinished.join("format")).map_or(Some(1), |text| text.trim().parse().ok())
}

/// Stores the format and the inputs of a new job. They must be on disk before the checkpoint.
pub(crate) fn describe(job: &Job, unfinished: &Path) -> io::Result<()> {
    let originals: Vec<Original> =
        job.inputs.iter().map(|input| Original { input: input.clone(), stamp: stamp(&input.path) }).collect();
    for (name, bytes) in [("format", format!("{FORMAT}\n").as_bytes()), ("inputs", &encode(&originals)[..])] {
        let mut file = File::create(unfinished.join(name))?;
        file.write_all(bytes)?;
        file.sync_all()?;
    }
    Ok(())
}
