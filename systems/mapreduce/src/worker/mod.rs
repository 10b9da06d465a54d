//! The worker: gets tasks from the coordinator, executes them, and serves the output of its map tasks to
//! other workers.
//!
//! A worker executes one task at a time; a machine with several cores runs several workers. Files on a
//! worker's disk belong to its current id. When it starts, was declared dead, or finds a map output damaged,
//! it deletes them and draws a new id. So no worker can mistake a missing file for an empty one.

mod background;
mod checked_file;
mod config;
mod input_reader;
mod map;
mod map_output;
mod merge;
mod output_writer;
mod reduce;
mod shuffle;
#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use background::{Heartbeat, in_background};
use futures::future::{Either, LocalBoxFuture, select};
use stormglass_sim::net::rpc::{self, Request, Server};
use stormglass_sim::rand::{below, random_u64};
use stormglass_sim::sync::{Notify, oneshot};
use stormglass_sim::time::sleep;
use stormglass_sim::{fs, reachable, state};

use crate::app::Application;
use crate::bugs::Bug;
use crate::message::{
    Ask, Assignment, Attempt, Counters, Culprit, Done, Failed, JobId, JobInfo, Join, Joined, Kept, ListFiles,
    SEVERAL_FILES, Task, WorkerId,
};

pub use config::{BeforeTask, Config, Error, OnJoin};
use map_output::MapOutputs;

/// Why an attempt did not complete.
#[derive(Debug)]
enum TaskError {
    /// It failed, with the reason, and the input if the application was the cause.
    Failed(Option<Culprit>, String),
    /// The coordinator cancelled it.
    Cancelled,
}

impl TaskError {
    fn disk(error: io::Error) -> TaskError {
        TaskError::Failed(None, format!("the worker's disk: {error}"))
    }
}

/// Runs a worker until its job ends.
///
/// # Errors
/// See [`Error`].
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), Error>> {
    Box::pin(async move {
        let port = |source| Error::Port { address: config.listen.clone(), source };
        let outputs = MapOutputs::default();
        let (bound, address) = oneshot::channel();
        let (listen, chunk, shared) = (config.listen.clone(), config.chunk, outputs.clone());
        let damaged = Arc::new(Notify::new());
        let found_damaged = damaged.clone();
        let served = in_background(move || async move {
            let mut server = Server::bind(&listen).await?;
            map_output::serve(&mut server, chunk, shared, found_damaged);
            // The receiver lives as long as this future.
            _ = bound.send(server.local_addr());
            server.serve().await
        });
        let worked = async {
            // Without a port, the other branch returns the error.
            let Ok(bound) = address.await else { return std::future::pending().await };
            let worker = Worker {
                address: config.announce.clone().unwrap_or_else(|| bound.to_string()),
                outputs,
                damaged,
                job: RefCell::new(None),
                heartbeat: Heartbeat::new(&config),
                config: config.clone(),
            };
            worker.work().await
        };
        stormglass_sim::select! {
            ended = worked => ended,
            closed = served => {
                let closed = closed.and_then(|served: io::Result<()>| served).err();
                Err(port(closed.unwrap_or_else(|| io::Error::other("the port was closed"))))
            }
        }
    })
}

struct Worker {
    config: Config,
    address: String,
    outputs: MapOutputs,
    /// Notified when one of the outputs was removed or changed.
    damaged: Arc<Notify>,
    /// The current job and its application.
    job: RefCell<Option<(JobInfo, Rc<dyn Application>)>>,
    heartbeat: Arc<Heartbeat>,
}

/// What has ended, so that the worker gets no more tasks.
enum Ended {
    Job,
    /// The coordinator does not know the worker, or the worker has lost a map output.
    Registration,
}

impl Worker {
    async fn work(&self) -> Result<(), Error> {
        self.reset().await?;
        loop {
            let request = Join { worker: self.id(), address: self.address.clone() };
            match self.ask_until_answered(&request).await? {
                Joined::Buried => self.reset().await?,
                Joined::Welcome(job) => {
                    let app = (self.config.find)(&job.app, &job.args).map_err(Error::Application)?;
                    let every = job.ping_every;
                    if let Some(joined) = &self.config.joined {
                        joined(&job);
                    }
                    *self.job.borrow_mut() = Some((job, app));
                    let ended = stormglass_sim::select! {
                        ended = self.execute_tasks() => ended?,
                        ended = self.ping(every) => ended?,
                    };
                    self.heartbeat.set_running(None);
                    match ended {
                        Ended::Job => return Ok(()),
                        // When it joins under a new id, the coordinator repeats all its map tasks.
                        Ended::Registration => self.reset().await?,
                    }
                }
            }
        }
    }

    /// Draws a new id and deletes all files.
    async fn reset(&self) -> Result<(), Error> {
        self.heartbeat.set_id(random_u64());
        self.outputs.send_modify(BTreeMap::clear);
        let path = &self.config.directory;
        let failed = |source| Error::Directory { path: path.clone(), source };
        match fs::remove_dir_all(path).await {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed(error)),
            _ => fs::create_dir_all(path).await.map_err(failed),
        }
    }

    async fn execute_tasks(&self) -> Result<Ended, Error> {
        loop {
            match *self.ask_until_answered(&Ask { worker: self.id() }).await? {
                Assignment::Exit => return Ok(Ended::Job),
                Assignment::UnknownWorker => return Ok(Ended::Registration),
                // A random pause, so that workers do not ask in step.
                Assignment::Wait => {
                    sleep(self.config.poll / 2 + self.config.poll.mul_f64(below(1000) as f64 / 1000.0)).await
                }
                Assignment::Map { map, attempt, split, input, skip } => {
                    let files = if split.input == SEVERAL_FILES {
                        self.ask_until_answered(&ListFiles { job: self.job(), map }).await?
                    } else {
                        Some(vec![(split, input)])
                    };
                    let Some(files) = files else { return Ok(Ended::Registration) };
                    let task = map::MapTask { map, attempt, files, skip };
                    self.execute(Task::Map(map), attempt, task.execute(self)).await?;
                }
                Assignment::Reduce { reduce, attempt, skip } => {
                    let task = reduce::ReduceTask { reduce, attempt, skip };
                    self.execute(Task::Reduce(reduce), attempt, task.execute(self)).await?;
                }
            }
        }
    }

    /// Executes one attempt, unless it is cancelled, and reports the result to the coordinator.
    async fn execute(
        &self,
        task: Task,
        attempt: Attempt,
        work: impl Future<Output = Result<Counters, TaskError>>,
    ) -> Result<(), Error> {
        self.heartbeat.set_running(Some((task, attempt)));
        state!("task", "runs {task}, attempt {attempt}");
        let worked = async {
            if let Some(before) = &self.config.toil {
                before(task).await;
            }
            work.await
        };
        let worked = stormglass_sim::select! {
            worked = worked => worked,
            () = self.heartbeat.cancelled.notified() => Err(TaskError::Cancelled),
        };
        let worker = self.id();
        match worked {
            Ok(counters) => {
                let done = Done { worker, task, attempt, counters };
                let Kept(kept) = self.ask_until_answered(&done).await?;
                self.heartbeat.set_running(None);
                if let (Task::Map(map), false) = (task, kept || self.config.bugs.has(Bug::LosersOutputStays))
                {
                    let key = (self.job(), map, attempt);
                    self.outputs.send_modify(|outputs| _ = outputs.remove(&key));
                    self.remove_unused_files().await;
                }
            }
            Err(TaskError::Cancelled) => {
                self.heartbeat.set_running(None);
                self.remove_unused_files().await;
            }
            Err(TaskError::Failed(culprit, why)) => {
                self.remove_unused_files().await;
                self.ask_until_answered(&Failed { worker, task, attempt, culprit, why }).await?;
                // A pause, in case the cause is on this machine and temporary.
                sleep(self.config.poll).await;
                self.heartbeat.set_running(None);
            }
        }
        state!("task", "");
        Ok(())
    }

    /// Removes all files except map outputs. Must not be called during an attempt. Files that cannot be
    /// removed are removed by a later call or by [`reset`](Worker::reset).
    async fn remove_unused_files(&self) {
        if self.config.bugs.has(Bug::LosersOutputStays) {
            return;
        }
        let Ok(entries) = fs::read_dir(&self.config.directory).await else { return };
        let used: BTreeSet<PathBuf> =
            self.outputs.borrow().values().map(|output| output.file.path.clone()).collect();
        for entry in entries {
            let path = self.file(&entry.name);
            if !used.contains(&path) && fs::remove_file(&path).await.is_ok() {
                reachable!("mapreduce: a worker removed what an attempt had left");
            }
        }
    }

    /// Sends pings while the worker has all its map outputs. Reducers report a lost one, too, but the coordinator cannot
    /// tell from one reducer's report which of the two workers is at fault.
    async fn ping(&self, every: Duration) -> Result<Ended, Error> {
        let heartbeat = self.heartbeat.clone();
        let pings = in_background(move || heartbeat.ping(every));
        match select(pin!(pings), pin!(self.damaged.notified())).await {
            Either::Left((ended, _)) => ended.map_err(Error::Thread)?,
            Either::Right(_) => Ok(Ended::Registration),
        }
    }

    /// Sends a request to the coordinator until it replies.
    async fn ask_until_answered<R: Request>(&self, request: &R) -> Result<R::Reply, Error> {
        loop {
            if let Ok(reply) = rpc::call(&self.config.coordinator, request, self.config.reply).await {
                self.heartbeat.record_reply();
                return Ok(reply);
            }
            self.heartbeat.check_timeout()?;
            sleep(self.config.poll).await;
        }
    }

    /// Returns the application, and the number of reduce tasks.
    fn app(&self) -> (Rc<dyn Application>, u32) {
        let job = self.job.borrow();
        let (job, app) = job.as_ref().expect("a worker gets tasks only after it has joined a job");
        (app.clone(), job.reduces.max(1))
    }

    /// Returns the id of the current job.
    fn job(&self) -> JobId {
        self.job.borrow().as_ref().map_or(0, |(job, _)| job.job)
    }

    fn id(&self) -> WorkerId {
        self.heartbeat.id()
    }

    /// Returns the path of a file in the worker's directory.
    fn file(&self, name: &str) -> PathBuf {
        self.config.directory.join(name)
    }
}

/// Calls the application's code. If it panics, the error has the panic's message and the input that `at`
/// returns.
fn call_app<T>(at: impl FnOnce() -> Culprit, code: impl FnOnce() -> T) -> Result<T, TaskError> {
    catch_panic(code).map_err(|text| {
        let culprit = at();
        let why = format!("the application panicked on {culprit}: {text}");
        TaskError::Failed(Some(culprit), why)
    })
}

/// Returns the result of `code`, or the message of its panic.
fn catch_panic<T>(code: impl FnOnce() -> T) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(code)).map_err(|panic| {
        let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
        text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_default()
    })
}

/// Returns the worker's own counters, sorted by name.
fn counters(named: &[(&str, u64)]) -> Counters {
    let all: BTreeMap<&str, u64> = named.iter().copied().collect();
    all.into_iter().map(|(name, count)| (name.to_owned(), count)).collect()
}
