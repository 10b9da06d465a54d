//! A map task (§3.1, steps 3 and 4): reads a split, and writes one file with a sorted run for every reduce
//! task.
//!
//! Output that does not fit into memory is written to several files, called spills, which are merged at
//! the end.

use std::cell::Cell;
use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::rc::Rc;
use std::sync::Arc;

use stormglass_sim::fs;
use stormglass_sim::sometimes;
use stormglass_sim::task::yield_now;

use super::checked_file::{CheckedReader, CheckedWriter};
use super::input_reader::InputReader;
use super::map_output::MapOutput;
use super::merge::{ExternalMerge, Run};
use super::{TaskError, Worker, call_app, catch_panic, counters};
use crate::app::{Application, Record};
use crate::bugs::Bug;
use crate::message::{Attempt, Bytes, Counters, Culprit, Input, Split, Task};
use crate::protocol::{Lines, PairBuffer, Sorted, encode};
use crate::spec::Observation;

/// The number of bytes to read at a time beyond the end of a split, for its last line.
const BEYOND: u64 = 4096;

/// The number of bytes or records after which other tasks may run.
const BYTES_PER_YIELD: usize = 64 << 10;
const RECORDS_PER_YIELD: u64 = 1024;

/// An attempt of a map task.
pub(super) struct MapTask {
    pub(super) map: u32,
    pub(super) attempt: Attempt,
    /// One piece of a file, or several whole files.
    pub(super) files: Vec<(Split, Input)>,
    pub(super) skip: Vec<u64>,
}

/// The input that an attempt has processed.
#[derive(Default)]
struct Tally {
    records: u64,
    skipped: u64,
    /// The length of the files before the current one. With it, an offset names one record of the task.
    earlier_bytes: u64,
}

impl MapTask {
    pub(super) async fn execute(self, worker: &Worker) -> Result<Counters, TaskError> {
        let (app, parts) = worker.app();
        let mut buffer = PairBuffer::new(app.combines(), worker.config.memory);
        let mut spills: Vec<MapOutput> = Vec::new();
        let mut tally = Tally::default();
        for (split, input) in &self.files {
            let source = InputReader::open(worker, input, *split).await;
            let end = split.offset.saturating_add(split.length);
            let mut lines = Lines::new(split.offset, split.length);
            while let Some(at) = lines.wants() {
                let chunk = worker.config.chunk.max(1) as u64;
                let length = end.saturating_sub(at).clamp(BEYOND.min(chunk), chunk);
                // If the file has grown since the start of the job, the coordinator stops the job.
                let length = length.min(input.length.saturating_sub(at));
                let read =
                    if length == 0 { vec![] } else { source.read(worker, at, length as usize).await? };
                if read.is_empty() && length > 0 && !worker.config.bugs.has(Bug::EmptyReadIsTheEnd) {
                    let why = format!("{}: the file is shorter than at the start of the job", input.path);
                    return Err(TaskError::Failed(None, why));
                }
                let mut left = &read[..];
                loop {
                    let taken = self.feed(&*app, &input.path, &mut lines, left, &mut buffer, &mut tally)?;
                    left = &left[taken..];
                    if buffer.is_full() {
                        sometimes!(!spills.is_empty(), "mapreduce: a map spilled more than once");
                        let name = self.spill_name(spills.len());
                        spills.push(self.spill(worker, &*app, parts, &mut buffer, name).await?);
                    }
                    // Lets pings and fetches run.
                    yield_now().await;
                    if left.is_empty() || lines.wants().is_none() {
                        break;
                    }
                }
            }
            tally.earlier_bytes += input.length;
        }
        let output = if spills.is_empty() {
            self.spill(worker, &*app, parts, &mut buffer, self.name()).await?
        } else {
            if !buffer.is_empty() {
                let name = self.spill_name(spills.len());
                spills.push(self.spill(worker, &*app, parts, &mut buffer, name).await?);
            }
            self.merge_all(worker, parts, spills).await?
        };
        sometimes!(output.ends.last().is_some_and(|end| *end > 0), "mapreduce: a map has output");
        let key = (worker.job(), self.map, self.attempt);
        worker.outputs.send_modify(|outputs| _ = outputs.insert(key, Arc::new(output)));
        let (task, attempt) = (Task::Map(self.map), self.attempt);
        worker.config.probe.observe(|| Observation::CarriedOut {
            job: worker.job(),
            task,
            attempt,
            consumed: vec![],
            output: vec![],
        });
        let mut all = counters(&[("records read", tally.records), ("records skipped", tally.skipped)]);
        all.extend(buffer.counters());
        Ok(all)
    }

    /// Maps records until the buffer is full or other tasks should run. Returns the number of processed
    /// bytes.
    fn feed(
        &self,
        app: &dyn Application,
        file: &str,
        lines: &mut Lines,
        read: &[u8],
        buffer: &mut PairBuffer,
        tally: &mut Tally,
    ) -> Result<usize, TaskError> {
        let Tally { records, skipped, earlier_bytes } = tally;
        let (at, mut bytes, first) = (Cell::new(0), 0, *records);
        let mut out = buffer.emitter(app);
        let each = |offset, line: &[u8]| {
            if self.skip.contains(&(*earlier_bytes + offset)) {
                *skipped += 1;
                return ControlFlow::Continue(());
            }
            at.set(offset);
            *records += 1;
            bytes += line.len();
            app.map(&Record { file, offset, line }, &mut out);
            let enough = bytes >= BYTES_PER_YIELD || *records - first >= RECORDS_PER_YIELD;
            if enough || out.is_full() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        let fed = catch_panic(|| lines.feed(read, each));
        let record = || format!("{} of {file}", Culprit::Record(at.get()));
        let failed = |why| TaskError::Failed(Some(Culprit::Record(*earlier_bytes + at.get())), why);
        let fed = fed.map_err(|text| failed(format!("the application panicked on {}: {text}", record())))?;
        if buffer.has_overflowed() {
            return Err(failed(format!("{} makes the application emit more than 4 GiB", record())));
        }
        fed.map_err(|long| TaskError::Failed(None, format!("{file}: {long}")))
    }

    fn name(&self) -> String {
        format!("map-{}-{}", self.map, self.attempt)
    }

    fn spill_name(&self, number: usize) -> String {
        format!("{}-spill-{number}", self.name())
    }

    /// Writes the buffer to a file of this name, in chunks, and clears it.
    async fn spill(
        &self,
        worker: &Worker,
        app: &dyn Application,
        parts: u32,
        buffer: &mut PairBuffer,
        name: String,
    ) -> Result<MapOutput, TaskError> {
        let mut sorted = sort(worker, app, parts, buffer)?;
        let mut file = CheckedWriter::create(worker, &name).await?;
        let (mut piece, mut more) = (Vec::new(), true);
        while more {
            more = buffer.encode(&mut sorted, &mut piece, worker.config.chunk);
            file.append(&piece).await?;
            piece.clear();
        }
        buffer.clear();
        Ok(MapOutput { file: file.finish(), ends: sorted.ends })
    }

    /// Merges the spills into the output. If there are too many for one merge, some of them are merged first.
    async fn merge_all(
        &self,
        worker: &Worker,
        parts: u32,
        spills: Vec<MapOutput>,
    ) -> Result<MapOutput, TaskError> {
        let (at_once, mut number) = (worker.config.fan_in.max(2), spills.len());
        let mut left = VecDeque::from(spills);
        while left.len() > at_once {
            sometimes!(true, "mapreduce: a map merged spills in rounds");
            let some: Vec<MapOutput> = left.drain(..at_once).collect();
            left.push_back(self.merge(worker, parts, some, self.spill_name(number)).await?);
            number += 1;
        }
        self.merge(worker, parts, left.into(), self.name()).await
    }

    /// Merges some spills into one file, part by part, and removes them.
    async fn merge(
        &self,
        worker: &Worker,
        parts: u32,
        spills: Vec<MapOutput>,
        name: String,
    ) -> Result<MapOutput, TaskError> {
        let mut opened = Vec::new();
        for spill in &spills {
            opened.push(Rc::new(CheckedReader::open(&spill.file).await.map_err(TaskError::disk)?));
        }
        let mut file = CheckedWriter::create(worker, &name).await?;
        let chunk = (worker.config.chunk / 16).max(512);
        let (mut ends, mut out) = (Vec::new(), Vec::new());
        for part in 0..parts as usize {
            let mut merge = ExternalMerge::new(chunk);
            for (file, MapOutput { ends, .. }) in opened.iter().zip(&spills) {
                let start = if part == 0 { 0 } else { ends[part - 1] };
                merge.add_file(Run { file: file.clone(), start, end: ends[part] }).await?;
            }
            while let Some((key, value)) = merge.pair() {
                encode(&mut out, key, value);
                if out.len() >= worker.config.chunk {
                    file.append(&out).await?;
                    out.clear();
                    yield_now().await;
                }
                merge.advance().await?;
            }
            ends.push(file.written.length + out.len() as u64);
        }
        file.append(&out).await?;
        for spill in &spills {
            fs::remove_file(&spill.file.path).await.map_err(TaskError::disk)?;
        }
        Ok(MapOutput { file: file.finish(), ends })
    }
}

/// Sorts the pairs of a buffer by part and key. The application determines the part.
fn sort(
    worker: &Worker,
    app: &dyn Application,
    parts: u32,
    buffer: &PairBuffer,
) -> Result<Sorted, TaskError> {
    let at = Cell::new(0);
    let part = |index, key: &[u8]| {
        at.set(index);
        partition(worker, app, key, parts)
    };
    call_app(|| Culprit::Key(Bytes(buffer.key(at.get()).to_vec())), || buffer.sort(parts, part))
}

fn partition(worker: &Worker, app: &dyn Application, key: &[u8], parts: u32) -> u32 {
    if worker.config.bugs.has(Bug::HashPerProcess) {
        let salt = worker.id() as u32;
        return (crate::protocol::hash(key) ^ salt) % parts;
    }
    app.partition(key, parts)
}
