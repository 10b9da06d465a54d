//! A reduce task (§3.1, steps 5 and 6): fetches its part of every map output, merges and reduces them, and
//! writes the output.

use stormglass_sim::task::yield_now;

use super::merge::ExternalMerge;
use super::output_writer::OutputWriter;
use super::shuffle::{Shuffle, remove};
use super::{TaskError, Worker, call_app, counters};
use crate::app::Application;
use crate::message::{Attempt, Bytes, Counters, Culprit, Task};
use crate::spec::Observation;

/// The number of pairs after which other tasks may run.
const PAIRS_PER_YIELD: u64 = 256;

/// An attempt of a reduce task.
pub(super) struct ReduceTask {
    pub(super) reduce: u32,
    pub(super) attempt: Attempt,
    pub(super) skip: Vec<Bytes>,
}

#[derive(Default)]
struct Counts {
    keys: u64,
    values: u64,
    skipped: u64,
}

impl ReduceTask {
    pub(super) async fn execute(self, worker: &Worker) -> Result<Counters, TaskError> {
        let (app, _) = worker.app();
        let mut shuffle = Shuffle::new(worker, self.reduce, self.attempt);
        shuffle.fetch_all().await?;
        let (mut merge, runs) = shuffle.merged().await?;
        let mut writer = OutputWriter::new(worker, self.reduce, self.attempt);
        let counts = self.reduce_all(worker, &*app, &mut merge, &mut writer).await?;
        drop(merge);
        remove(&runs).await?;
        let output = writer.finish().await?;
        let (task, attempt, consumed) = (Task::Reduce(self.reduce), self.attempt, shuffle.consumed);
        worker.config.probe.observe(|| Observation::CarriedOut {
            job: worker.job(),
            task,
            attempt,
            consumed,
            output: output.unwrap_or_default(),
        });
        writer.commit().await?;
        Ok(counters(&[
            ("keys reduced", counts.keys),
            ("keys skipped", counts.skipped),
            ("values reduced", counts.values),
        ]))
    }

    async fn reduce_all(
        &self,
        worker: &Worker,
        app: &dyn Application,
        merge: &mut ExternalMerge,
        writer: &mut OutputWriter<'_>,
    ) -> Result<Counts, TaskError> {
        let (mut counts, mut pairs) = (Counts::default(), 0);
        let (mut key, mut state, mut out) = (Vec::new(), Vec::new(), Vec::new());
        let (mut begun, mut skipping) = (false, false);
        loop {
            let pair = merge.pair();
            let same_key = begun && pair.is_some_and(|(next, _)| next == key);
            if begun && !same_key && !skipping {
                call_app(|| culprit(&key), || app.finish(&key, &state, &mut out))?;
            }
            let Some((next, value)) = pair else { break };
            if !same_key {
                begun = true;
                key.clear();
                key.extend_from_slice(next);
                state.clear();
                skipping = self.skip.iter().any(|Bytes(skip)| *skip == key);
                counts.keys += u64::from(!skipping);
                counts.skipped += u64::from(skipping);
            }
            if !skipping {
                counts.values += 1;
                call_app(|| culprit(&key), || app.reduce(&key, value, &mut state, &mut out))?;
            }
            merge.advance().await?;
            pairs += 1;
            if out.len() >= worker.config.chunk {
                writer.write(&mut out).await?;
            }
            if pairs % PAIRS_PER_YIELD == 0 {
                yield_now().await;
            }
        }
        writer.write(&mut out).await?;
        Ok(counts)
    }
}

fn culprit(key: &[u8]) -> Culprit {
    Culprit::Key(Bytes(key.to_vec()))
}
