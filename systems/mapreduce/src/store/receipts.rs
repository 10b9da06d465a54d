//! Receipts, by which the store knows what it has committed, and the check of the outputs against them.
//!
//! A receipt is an empty file, whose name has the job, the task, and the length and checksum of an attempt's output. It
//! is created before the output is renamed, so that one sync of the directory makes both durable. If a receipt is lost,
//! its task is repeated.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use crc32c::crc32c_append;
use stormglass_sim::fs::{self, File};

use super::{Store, name};
use crate::bugs::Bug;
use crate::message::{Answer, CheckOutputs, JobId};
use crate::slashes::with_slashes;

/// The most bytes that are read at a time.
const CHUNK: u64 = 1 << 20;

/// The length and the CRC-32C of some bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Digest {
    pub(super) length: u64,
    checksum: u32,
}

impl Digest {
    pub(super) fn append(&mut self, bytes: &[u8]) {
        self.length += bytes.len() as u64;
        self.checksum = crc32c_append(self.checksum, bytes);
    }
}

/// The record that an attempt with this output has begun to commit it.
pub(super) struct Receipt {
    pub(super) job: JobId,
    pub(super) reduce: u32,
    pub(super) digest: Digest,
}

impl Receipt {
    fn name(&self) -> String {
        let Receipt { job, reduce, digest: Digest { length, checksum } } = self;
        format!(".mr-out-{reduce}.{job:x}.{length}.{checksum:x}.receipt")
    }

    pub(super) fn parse(name: &str) -> Option<Receipt> {
        let mut parts = name.strip_prefix(".mr-out-")?.strip_suffix(".receipt")?.split('.');
        let mut number = |radix| u64::from_str_radix(parts.next()?, radix).ok();
        let reduce = number(10)?.try_into().ok()?;
        let job = number(16)?;
        Some(Receipt {
            job,
            reduce,
            digest: Digest { length: number(10)?, checksum: number(16)?.try_into().ok()? },
        })
    }
}

/// Returns an output file in a real directory that is missing or has not the length with which it was committed. It reads
/// no output, so a program can call it as the last thing before it reports that its job is done.
///
/// # Errors
/// When the directory cannot be read.
pub fn incomplete_output(directory: &Path, reduces: u32) -> io::Result<Option<PathBuf>> {
    let mut is_complete = vec![false; reduces as usize];
    for entry in std::fs::read_dir(directory)? {
        if let Some(Receipt { reduce, digest, .. }) = entry?.file_name().to_str().and_then(Receipt::parse)
            && let Some(is_complete) = is_complete.get_mut(reduce as usize)
        {
            *is_complete |=
                directory.join(name(reduce)).metadata().is_ok_and(|found| found.len() == digest.length);
        }
    }
    Ok((0..reduces).find(|reduce| !is_complete[*reduce as usize]).map(|reduce| directory.join(name(reduce))))
}

impl Store {
    fn receipt_path(&self, reduce: u32, digest: Digest) -> PathBuf {
        self.config.output.join(Receipt { job: self.job, reduce, digest }.name())
    }

    pub(super) async fn add_receipt(&self, reduce: u32, digest: Digest) -> io::Result<()> {
        File::create(self.receipt_path(reduce, digest)).await?;
        self.receipts.borrow_mut().entry(reduce).or_default().push(digest);
        Ok(())
    }

    /// Returns the reduce tasks whose outputs are missing or match no receipt. Their next commit replaces them.
    pub(crate) async fn check_outputs(&self, request: CheckOutputs) -> Answer<Vec<u32>> {
        self.check_job(request.job)?;
        let mut lost = Vec::new();
        for reduce in 0..request.reduces {
            let _guard = self.commits.lock().await;
            let path = self.final_path(reduce);
            let committed = self.receipts.borrow().get(&reduce).cloned().unwrap_or_default();
            match self.is_one_of(&path, &committed).await {
                Ok(true) => continue,
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    return Err(format!("{}: {error}", with_slashes(&path)));
                }
                _ => lost.push(reduce),
            }
            self.receipts.borrow_mut().remove(&reduce);
            for digest in committed {
                // An error is harmless: after a restart of the store, a leftover receipt at worst repeats the task.
                _ = fs::remove_file(self.receipt_path(reduce, digest)).await;
            }
        }
        Ok(lost)
    }

    async fn is_one_of(&self, path: &Path, committed: &[Digest]) -> io::Result<bool> {
        let Some(longest) = committed.iter().map(|digest| digest.length).max() else { return Ok(false) };
        let file = File::open(path).await?;
        let mut buffer = vec![0; longest.clamp(1, CHUNK) as usize];
        let mut found = Digest::default();
        while found.length <= longest {
            let count = file.read_at(&mut buffer, found.length).await?;
            if count == 0 {
                break;
            }
            found.append(&buffer[..count]);
        }
        let is_length_enough = self.config.bugs.has(Bug::OutputCheckedByLength);
        Ok(committed
            .iter()
            .any(|digest| *digest == found || (is_length_enough && digest.length == found.length)))
    }
}
