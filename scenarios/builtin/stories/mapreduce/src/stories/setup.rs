//! The setup of a mapreduce story: the job, its input, and the configuration of the cluster.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_harness::Stage;
use stormglass_mapreduce::app::{self, Find};
use stormglass_mapreduce::message::{Bytes, Input, JobId, Split, Task};
use stormglass_mapreduce::protocol::{Job, Policy, combined_splits, splits};
use stormglass_mapreduce::spec::Expected;
use stormglass_mapreduce::store::simulated_version;
use stormglass_sim::time::sleep;

use super::reference::{File, sequential};

/// The id of the main job of a story.
pub(super) const ID: JobId = 2;

/// Returns a future that delays a task, for a worker's number and the task.
pub(super) type Costs = Rc<dyn Fn(usize, Task) -> LocalBoxFuture<'static, ()>>;

const WORDS: [&str; 24] = [
    "a", "and", "bell", "calm", "deep", "ebb", "fog", "gale", "gulf", "hull", "ice", "keel", "lee", "mast",
    "mist", "oar", "port", "reef", "sail", "sea", "surf", "swell", "tide", "wind",
];

/// The parameters of a run.
pub(super) struct Setup {
    pub(super) app: &'static str,
    /// The application of an earlier job with the same input, which runs until
    /// [`Seen::begun`](super::cluster::Seen::begun) is set.
    pub(super) before: Option<&'static str>,
    pub(super) args: Vec<Bytes>,
    pub(super) find: Find,
    pub(super) files: Vec<File>,
    /// Whether the inputs have versions, and not only lengths.
    pub(super) has_versions: bool,
    pub(super) split: u64,
    /// Whether small files share a map task. Most stories need a task for each of their few tiny files.
    pub(super) combines_files: bool,
    pub(super) reduces: u32,
    pub(super) workers: usize,
    pub(super) policy: Policy,
    /// Whether the coordinator has a checkpoint.
    pub(super) checkpoint: bool,
    pub(super) memory: usize,
    pub(super) chunk: usize,
    pub(super) fan_in: usize,
    pub(super) costs: Costs,
    /// Whether the output must be that of a sequential run: the application is deterministic and no input is
    /// skipped.
    pub(super) expects: bool,
}

impl Setup {
    /// Returns the setup for a word count of this many files.
    pub(super) fn new(stage: &Stage, files: usize) -> Setup {
        let stream = stage.world().stream("workload");
        let line = || {
            let words: Vec<&str> =
                (0..1 + stream.below(8)).filter_map(|_| stream.pick(&WORDS).copied()).collect();
            words.join(" ") + "\n"
        };
        // The first line of each file and the first file are always there.
        let content = |_| {
            let lines = (0..2 + stream.below(10)).map(|n| (n, line()));
            let kept = lines.filter(|(n, _)| *n == 0 || stage.step_enabled("lines"));
            kept.map(|(_, line)| line).collect::<String>().into_bytes()
        };
        let files = (0..files).map(|n| (format!("in/{n}.txt"), content(n)));
        Setup {
            app: "wc",
            before: None,
            args: Vec::new(),
            find: app::built_in,
            files: files
                .enumerate()
                .filter(|(n, _)| *n == 0 || stage.step_enabled("files"))
                .map(|(_, file)| file)
                .collect(),
            has_versions: false,
            split: 1 << 20,
            combines_files: false,
            reduces: 3,
            workers: 3,
            policy: Policy { ping_every: Duration::from_millis(500), ..Policy::default() },
            checkpoint: false,
            memory: 1 << 16,
            chunk: 4096,
            fan_in: 64,
            costs: between(10, 100),
            expects: true,
        }
    }

    pub(super) fn job(&self) -> Job {
        let inputs = self.files.iter().enumerate().map(|(n, (path, content))| Input {
            path: path.clone(),
            length: content.len() as u64,
            version: if self.has_versions { simulated_version(content) } else { 0 },
            copies: self.copies(n).map(address).collect(),
        });
        let inputs: Vec<Input> = inputs.collect();
        let splits = (0..).zip(&self.files).flat_map(|(input, (_, content))| {
            splits(content.len() as u64, self.split).map(move |(offset, length)| Split {
                input,
                offset,
                length,
            })
        });
        Job {
            id: ID,
            app: self.app.to_owned(),
            args: self.args.clone(),
            splits: if self.combines_files {
                combined_splits(&inputs, self.split, 8)
            } else {
                splits.collect()
            },
            inputs,
            reduces: self.reduces,
        }
    }

    /// Returns the earlier job, if there is one.
    pub(super) fn earlier(&self) -> Option<Job> {
        Some(Job { id: ID - 1, app: self.before?.to_owned(), ..self.job() })
    }

    /// Returns the workers that have a copy of an input file on their own disk: two, if there are as many.
    pub(super) fn copies(&self, input: usize) -> impl Iterator<Item = usize> {
        let workers = self.workers;
        (input..input + workers.min(2)).map(move |worker| worker % workers)
    }

    /// Returns the number of keys of each reduce task, which is the number of lines in its output.
    pub(super) fn reduce_calls(&self) -> BTreeMap<u32, usize> {
        let expected = self.expected().unwrap_or_default();
        let lines = |output: &Vec<u8>| output.iter().filter(|byte| **byte == b'\n').count();
        expected.output.iter().map(|(reduce, output)| (*reduce, lines(output))).collect()
    }

    pub(super) fn expected(&self) -> Option<Expected> {
        let app = (self.find)(self.app, &self.args).ok().filter(|_| self.expects)?;
        Some(sequential(&*app, &self.files, self.reduces, |_| false))
    }
}

/// Delays each task by a random number of milliseconds.
pub(super) fn between(least: u64, most: u64) -> Costs {
    Rc::new(move |_, _| {
        Box::pin(async move {
            let random = stormglass_sim::rand::below(most.saturating_sub(least).max(1));
            sleep(Duration::from_millis(least + random)).await;
        })
    })
}

/// Delays the tasks of the first worker by `delay` instead. The first task of each phase is exempt, because no task gets
/// a backup before one of its phase has completed.
pub(super) fn with_straggler(usual: Costs, delay: Duration) -> Costs {
    Rc::new(move |worker, task| match task {
        Task::Map(1..) | Task::Reduce(1..) if worker == 0 => Box::pin(sleep(delay)),
        _ => usual(worker, task),
    })
}

pub(super) fn address(worker: usize) -> String {
    format!("w{worker}:7100")
}
