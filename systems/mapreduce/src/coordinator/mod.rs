//! The coordinator: executes the requests of workers on [`protocol::Coordinator`](Coordinator), in groups
//! that share one sync of the checkpoint.
//!
//! See `group_commit.rs` for the queue. No reply leaves before the records of its group are durable.

mod checkpoint;
mod config;
mod file_check;

use std::future::{pending, ready};
use std::io;
use std::pin::pin;
use std::time::Duration;

use checkpoint::Checkpoint;
use file_check::{Checked, FileCheck, StorePlace};
use futures::future::{Either, LocalBoxFuture, select};
use stormglass_base::storage::group_commit::{Groups, Pending, Queued, queue};
use stormglass_sim::net::rpc::{self, Request};
use stormglass_sim::sometimes;
use stormglass_sim::time::{Instant, sleep, system_now, timeout};

use crate::bugs::Bug;
use crate::message::{
    Ask, Assignment, Command, Done, Failed, Fetch, Fetched, Gone, Input, Join, Joined, Kept, ListFiles,
    Locate, Located, Noted, Ping, Pong, Reply, Split,
};
use crate::protocol::{Coordinator, Effects, Job, LogRecord, Now};
use crate::spec::{Observation, Probe};
use crate::store;

pub use checkpoint::{CheckpointError, MadeFor};
pub use config::{Config, Error, Report, Summary};

/// Declares a request and its reply. `as` names the variant of [`Reply`] for requests that the coordinator
/// queues.
macro_rules! requests {
    ($($request:ident -> $reply:ty $(, as $variant:ident)?;)+) => { $(
        impl Request for $request {
            type Reply = $reply;
            const NAME: &'static str = stringify!($request);
        }
        $(impl Queued<Command, Reply> for $request {
            fn into_command(self) -> Command { Command::$request(self) }
            fn from_reply(reply: Reply) -> Option<Self::Reply> {
                if let Reply::$variant(reply) = reply { Some(reply) } else { None }
            }
        })?
    )+ };
}

requests! {
    Join -> Joined, as Joined;
    Ask -> Box<Assignment>, as Assignment;
    Ping -> Pong, as Pong;
    Done -> Kept, as Kept;
    Gone -> Noted, as Noted;
    Failed -> Noted, as Noted;
    Locate -> Located, as Located;
    Fetch -> Fetched;
    ListFiles -> Option<Vec<(Split, Input)>>;
}

/// Maximum number of waiting requests. Further ones are dropped, and their workers send them again.
const QUEUE: usize = 4096;

/// Maximum number of requests that share a sync.
const GROUP: usize = 256;

/// Time for the last replies to leave before the process ends.
const LAST_REPLIES: Duration = Duration::from_millis(50);

/// Runs a coordinator until its job is done and its workers have been informed.
///
/// # Errors
/// See [`Error`]. After a [`CheckpointError::Io`] it can be started again, and resumes the job.
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<Summary, Error>> {
    Box::pin(async move {
        let port = |source| Error::Port { address: config.address.clone(), source };
        let mut server = rpc::Server::bind(&config.address).await.map_err(port)?;
        let start = Instant::now();
        let (checkpoint, records) = match &config.checkpoint {
            None => (None, Vec::new()),
            Some(directory) => {
                let (opened, records) = Checkpoint::open(directory.clone(), config.job.fingerprint()).await?;
                (Some(opened), records)
            }
        };
        let (policy, probe) = (config.policy.clone(), config.probe.clone());
        let mut coordinator = Coordinator::new(config.job.clone(), policy, config.bugs, &records, now(start));
        sometimes!(records.len() > 1, "mapreduce: a coordinator resumed from its checkpoint");

        let (queue, groups) = queue(QUEUE, GROUP);
        queue.serve::<Join>(&mut server, || None);
        queue.serve::<Ask>(&mut server, || None);
        queue.serve::<Ping>(&mut server, || None);
        queue.serve::<Done>(&mut server, || None);
        queue.serve::<Failed>(&mut server, || None);
        queue.serve::<Locate>(&mut server, || None);
        queue.serve::<Gone>(&mut server, || None);
        let job = Job { id: coordinator.id(), ..config.job.clone() };
        server.on(move |_, request: ListFiles| {
            ready(if request.job == job.id { job.several_files(request.map) } else { None })
        });
        let mut place = config.store_address.clone().map(StorePlace::At);
        if let Some(store) = config.store.clone() {
            let output = store.output.clone();
            let failed = |source| Error::Store { path: output, source };
            let store = store::serve(&mut server, coordinator.id(), store).await.map_err(failed)?;
            place = Some(StorePlace::Here(store));
        }
        let files = place.map(|store| FileCheck { config: &config, job: coordinator.id(), store });
        if files.is_some() {
            coordinator.require_check();
        }
        let mut committer =
            Committer { config: &config, coordinator, checkpoint, groups, start, probe, ended_at: None };
        committer.begin().await?;
        let ended = async {
            let ended = committer.run(files.as_ref()).await;
            sleep(LAST_REPLIES).await;
            ended
        };
        stormglass_sim::select! {
            ended = ended => ended,
            closed = server.serve() => {
                Err(port(closed.err().unwrap_or_else(|| io::Error::other("the port was closed"))))
            }
        }
    })
}

fn now(start: Instant) -> Now {
    let wall = system_now().duration_since(std::time::SystemTime::UNIX_EPOCH).unwrap_or_default();
    Now { monotonic: start.elapsed(), wall }
}

/// The only task that changes the coordinator's state.
struct Committer<'a> {
    config: &'a Config,
    coordinator: Coordinator,
    checkpoint: Option<Checkpoint>,
    groups: Groups<Command, Reply>,
    start: Instant,
    probe: Probe,
    /// When the job was done or had failed.
    ended_at: Option<Duration>,
}

impl Committer<'_> {
    async fn begin(&mut self) -> Result<(), Error> {
        let started = self.coordinator.started();
        if let Some(checkpoint) = &mut self.checkpoint {
            checkpoint.persist(&[&started]).await?;
        }
        let (job, policy) = (&self.config.job, &self.config.policy);
        self.probe.observe(|| Observation::Started {
            job: self.coordinator.id(),
            maps: job.splits.len() as u32,
            reduces: job.reduces,
            backups: policy.backups.is_some(),
            dead_after: policy.dead_after,
            memory: self.coordinator.memory(),
        });
        Ok(())
    }

    async fn run(&mut self, files: Option<&FileCheck<'_>>) -> Result<Summary, Error> {
        let mut ticked = Duration::ZERO;
        let longest = if self.config.bugs.has(Bug::EveryGapIsOwnSleep) {
            Duration::MAX
        } else {
            self.config.policy.look_every()
        };
        let tick = self.config.tick.min(longest).max(Duration::from_millis(1));
        let begin_check = |is_final| -> LocalBoxFuture<'_, Checked> {
            match files {
                Some(files) if is_final => Box::pin(files.check_all()),
                Some(files) => Box::pin(files.watch_inputs()),
                None => Box::pin(pending()),
            }
        };
        // Workers are answered during a check, which may take long.
        let (mut check, mut is_final) = (begin_check(false), false);
        loop {
            if self.coordinator.awaits_check() != is_final {
                is_final = !is_final;
                check = begin_check(is_final);
            }
            let next = match select(&mut check, pin!(timeout(tick, self.groups.next()))).await {
                Either::Left((checked, _)) => Either::Left(checked),
                Either::Right((group, _)) => Either::Right(group),
            };
            let is_idle = matches!(next, Either::Right(Err(_)));
            match next {
                Either::Left(checked) => {
                    (check, is_final) = (begin_check(false), false);
                    self.conclude(checked).await?;
                }
                Either::Right(group) => self.commit(group.unwrap_or_default()).await?,
            }
            let time = now(self.start);
            if time.monotonic.saturating_sub(ticked) >= tick || is_idle {
                ticked = time.monotonic;
                self.tick(time).await?;
            }
            if let Some(ended) = self.end(time) {
                return ended;
            }
        }
    }

    /// Executes a group, syncs its records, then sends its replies.
    async fn commit(&mut self, group: Vec<Pending<Command, Reply>>) -> Result<(), Error> {
        let mut steps = Vec::new();
        for Pending { command, reply: to } in group {
            let time = now(self.start);
            let effects = self.coordinator.step(time, &command);
            if let Some(worker) = command.worker() {
                self.probe.observe(|| Observation::Heard { worker, at: time.monotonic });
            }
            steps.push((effects, to));
        }
        self.persist(steps.iter().flat_map(|(effects, _)| &effects.persist)).await?;
        // In the order of execution: a later request of the group may have changed what an earlier reply
        // says.
        for (Effects { persist, reply }, to) in steps {
            self.announce(persist);
            if let Some(reply) = reply {
                self.observe_places(&reply);
                // Fails if the worker no longer waits.
                _ = to.send(reply);
            }
        }
        Ok(())
    }

    /// Acts on the result of a check of the job's files.
    async fn conclude(&mut self, checked: Checked) -> Result<(), Error> {
        match checked {
            Ok(lost) => {
                lost.iter().for_each(|&reduce| self.probe.observe(|| Observation::FoundLost { reduce }));
                let Effects { persist, .. } = self.coordinator.checked(now(self.start), &lost);
                self.persist(&persist).await?;
                self.announce(persist);
            }
            Err(why) => self.coordinator.stop(why),
        }
        Ok(())
    }

    async fn tick(&mut self, time: Now) -> Result<(), Error> {
        let Effects { persist, .. } = self.coordinator.tick(time);
        for record in &persist {
            if let LogRecord::Buried { worker, .. } = record {
                self.probe.observe(|| Observation::GivenUp { worker: *worker, at: time.monotonic });
            }
        }
        self.persist(&persist).await?;
        self.announce(persist);
        if let Some(report) = &self.config.report {
            report(&self.coordinator.progress(time));
        }
        Ok(())
    }

    /// Makes records durable, if there is a checkpoint.
    async fn persist<'r>(&mut self, records: impl IntoIterator<Item = &'r LogRecord>) -> Result<(), Error> {
        let records: Vec<&LogRecord> = records.into_iter().collect();
        match &mut self.checkpoint {
            Some(checkpoint) if !records.is_empty() => Ok(checkpoint.persist(&records).await?),
            _ => Ok(()),
        }
    }

    /// Reports changes to the observer and to [`Config::report`].
    fn announce(&self, records: Vec<LogRecord>) {
        let changed = !records.is_empty();
        for record in records {
            match &record {
                LogRecord::Assigned { task, attempt, .. } => {
                    stormglass_sim::state!("progress", "assigns {task}, attempt {attempt}")
                }
                LogRecord::Completed { task, attempt, .. } => {
                    stormglass_sim::state!("progress", "accepts the result of {task}, attempt {attempt}")
                }
                LogRecord::Failed { task, attempt, .. } => {
                    stormglass_sim::state!("progress", "gives up {task}, attempt {attempt}")
                }
                LogRecord::OutputLost { reduce } => {
                    stormglass_sim::state!("progress", "repeats reduce {reduce}, whose output is lost")
                }
                _ => {}
            }
            self.probe.observe(|| Observation::Recorded(record));
        }
        if let Some(report) = self.config.report.as_ref().filter(|_| changed) {
            report(&self.coordinator.progress(now(self.start)));
        }
    }

    fn observe_places(&self, reply: &Reply) {
        let Reply::Located(Located::Here { places, .. }) = reply else { return };
        for (map, attempt) in places.iter().flat_map(|place| &place.maps) {
            self.probe.observe(|| Observation::Located { map: *map, attempt: *attempt });
        }
    }

    /// Returns the result when the job has ended, and all workers know it or [`Config::linger`] has passed
    /// since.
    fn end(&mut self, time: Now) -> Option<Result<Summary, Error>> {
        let failure = self.coordinator.failure();
        if failure.is_none() && !self.coordinator.is_done() {
            return None;
        }
        if self.ended_at.is_none() {
            self.ended_at = Some(time.monotonic);
            if failure.is_none() {
                self.probe.observe(|| Observation::JobDone { counters: self.coordinator.counters() });
            }
        }
        let waited = time.monotonic.saturating_sub(self.ended_at.unwrap_or_default());
        if !self.coordinator.all_left() && waited < self.config.linger {
            return None;
        }
        Some(match failure {
            Some(why) if self.coordinator.would_fail_again() => Err(Error::Job(why.to_owned())),
            Some(why) => Err(Error::Stopped(why.to_owned())),
            None => {
                let (counters, progress) = (self.coordinator.counters(), self.coordinator.progress(time));
                Ok(Summary { counters, progress })
            }
        })
    }
}
