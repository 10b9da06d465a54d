//! The cluster of a mapreduce story: a coordinator, a store, workers, and the observer.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::{Stage, Violation, Weather};
use stormglass_kit as kit;
use stormglass_mapreduce::bugs::{Bug, Bugs};
use stormglass_mapreduce::spec::{self, Counts, Observation, Probe};
use stormglass_mapreduce::{coordinator, store, worker};
use stormglass_sim::activity::count_operation;
use stormglass_sim::fs::{Calm, OpenOptions};
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World};

use super::checks;
use super::reference::{File, definition};
use super::setup::{ID, Setup, address};

/// The nodes of one run.
pub(super) struct Cluster {
    pub(super) stage: Stage,
    pub(super) probe: Probe,
    pub(super) coordinator: NodeId,
    pub(super) store: NodeId,
    pub(super) workers: Vec<NodeId>,
    pub(super) seen: Seen,
}

/// How the nodes' main functions have ended.
#[derive(Clone, Default)]
pub(super) struct Seen {
    /// For each worker that knew the end of the job, when it ended.
    pub(super) left: Rc<RefCell<BTreeMap<usize, Duration>>>,
    /// The workers that ended because the coordinator did not reply.
    pub(super) alone: Rc<RefCell<BTreeSet<usize>>>,
    /// The reason for which the job failed.
    pub(super) failure: Rc<RefCell<Option<String>>>,
    /// The input that the story has changed. The job may stop with its name.
    pub(super) changed_input: Rc<RefCell<Option<String>>>,
    /// Whether the main job has begun. Nodes that start before it work on [`Setup::before`].
    pub(super) begun: Rc<Cell<bool>>,
    /// Whether the coordinator has ended.
    pub(super) over: Rc<Cell<bool>>,
}

impl Cluster {
    pub(super) fn new(stage: &Stage, setup: Setup) -> Cluster {
        let world = stage.world();
        let (probe, bugs, seen) =
            (Probe::new(move || world.now()), kit::planted_bugs::<Bug>(stage), Seen::default());
        if let Some(expected) = setup.expected() {
            // A sequential run uses the same application.
            let written: Vec<u8> = expected.output.values().flatten().copied().collect();
            let mut written: Vec<String> =
                String::from_utf8_lossy(&written).split_terminator('\n').map(str::to_owned).collect();
            if setup.app != "sort" {
                written.sort_unstable();
            }
            let matches = if setup.app == "grep" { written.len() as u64 } else { 0 };
            let is_right = written == definition(setup.app, &setup.args, &setup.files)
                && expected.counters.get("matches").copied().unwrap_or(0) == matches;
            stage.claim(is_right, "the application does what its name says", || {
                format!("{} wrote {written:?} and counted {:?}", setup.app, expected.counters)
            });
            checks::check_parts(stage, &setup, &expected);
            probe.observe(|| Observation::Expects(expected));
        }
        if !setup.combines_files {
            checks::check_splits(stage, &setup);
        }
        let setup = Rc::new(setup);
        let store = add_store(world, &setup, bugs, &probe, &seen);
        let coordinator = add_coordinator(stage, &setup, bugs, &probe, &seen);
        let workers: Vec<NodeId> =
            (0..setup.workers).map(|number| add_worker(world, &setup, number, bugs, &probe, &seen)).collect();
        // They end with the job.
        workers.iter().chain([&coordinator]).for_each(|node| stage.allow_exits(*node));
        put_files(world, store, &setup.files);
        for (number, file) in setup.files.iter().enumerate() {
            setup
                .copies(number)
                .for_each(|worker| put_files(world, workers[worker], std::slice::from_ref(file)));
        }
        let (watched, reduces, shown) = (probe.clone(), setup.reduces, RefCell::new(Shown::default()));
        let counted = Cell::new(0);
        stage.watch(move || {
            // The results count each completed task as an operation.
            let completions = watched.ghost(spec::Ghost::completions).unwrap_or_default();
            (counted.replace(completions)..completions).for_each(|_| count_operation(0, "return"));
            observe_outputs(world, store, reduces, &watched, &mut shown.borrow_mut());
            kit::check_properties(&watched)
        });
        Cluster { stage: stage.clone(), probe, coordinator, store, workers, seen }
    }

    pub(super) fn counts(&self) -> Counts {
        self.probe.ghost(spec::Ghost::counts).unwrap_or_default()
    }

    /// Runs a storm with crashes of the nodes in `strikes`, and then the calm, in which the job must end.
    pub(super) async fn storm(&self, weather: Weather, strikes: &[NodeId], within: Duration) {
        let everyone = [self.coordinator, self.store].into_iter().chain(self.workers.iter().copied());
        let spared: Vec<NodeId> = everyone.filter(|node| !strikes.contains(node)).collect();
        self.stage.storm(weather, strikes, &spared).await;
        self.finish(within).await;
    }

    /// Checks that no worker is declared dead except those at these addresses.
    pub(super) fn declares_dead_only(&self, allowed: &[&str], claim: &'static str) {
        let (probe, allowed) =
            (self.probe.clone(), allowed.iter().map(|&one| one.to_owned()).collect::<Vec<_>>());
        self.stage.watch(move || {
            let other = |ghost: &spec::Ghost| {
                ghost.buried().iter().find(|address| !allowed.contains(address)).cloned()
            };
            match probe.ghost(other).flatten() {
                None => Ok(()),
                Some(address) => Err(Violation::new(
                    "invariant",
                    claim,
                    format!("the worker at {address} was declared dead"),
                )),
            }
        });
    }

    /// Returns whether the job has stopped with the name of an input that the story has changed.
    fn has_named_changed_input(&self) -> bool {
        let (why, path) = (self.seen.failure.borrow(), self.seen.changed_input.borrow());
        why.as_ref().zip(path.as_ref()).is_some_and(|(why, path)| why.starts_with(path))
    }

    /// Waits until the job is done or has named a changed input, and reports the events that have occurred.
    pub(super) async fn finish(&self, within: Duration) {
        let done = || self.counts().done > 0 || self.has_named_changed_input();
        self.stage.converges(within, "the job ends", done, || self.waits()).await;
        let counts = self.counts();
        let events = [
            (counts.backups, "a task got a backup"),
            (counts.buried, "a worker was declared dead"),
            (counts.voided, "a completed map became void"),
            (counts.lost_outputs, "a lost output was written again"),
            (u64::from(self.has_named_changed_input()), "a changed input stopped the job"),
            (counts.failed, "an attempt failed"),
            (counts.started.saturating_sub(1), "the coordinator restarted"),
        ];
        kit::report_events(&self.stage, events);
    }

    fn waits(&self) -> String {
        let failure = self.seen.failure.borrow().clone();
        let counts = self.counts();
        failure.map_or_else(
            || {
                format!(
                    "{} attempts were assigned and {} workers declared dead, but the job has not ended",
                    counts.assigned, counts.buried
                )
            },
            |why| format!("the job has failed: {why}"),
        )
    }
}

/// The output files that the observer has seen.
#[derive(Default)]
struct Shown {
    /// The revision of the disk.
    revision: u64,
    files: BTreeMap<u32, Vec<u8>>,
}

/// Reports changes of the output files to the observer.
fn observe_outputs(world: World, store: NodeId, reduces: u32, probe: &Probe, shown: &mut Shown) {
    world.disk(store, |disk| {
        // Few steps change a file.
        if std::mem::replace(&mut shown.revision, disk.revision()) == disk.revision() {
            return;
        }
        for reduce in 0..reduces {
            let content = disk.content(format!("out/{}", store::name(reduce))).ok();
            if shown.files.get(&reduce) == content.as_ref() {
                continue;
            }
            match &content {
                Some(content) => _ = shown.files.insert(reduce, content.clone()),
                None => _ = shown.files.remove(&reduce),
            }
            probe.observe(|| Observation::Visible { reduce, content });
        }
    });
}

/// Writes files to a disk and makes them durable.
pub(super) fn put_files(world: World, node: NodeId, files: &[File]) {
    world.disk(node, |disk| {
        let draw = &mut Calm;
        let put = |disk: &mut stormglass_sim::fs::Disk, draw: &mut Calm| {
            if disk.metadata("in").is_err() {
                disk.create_dir("in", draw)?;
            }
            for (path, content) in files {
                let directory = path.rsplit_once('/').map(|(directory, _)| directory);
                if let Some(directory) = directory.filter(|directory| disk.metadata(directory).is_err()) {
                    disk.create_dir_all(directory, draw)?;
                }
                let handle = disk.open(path, OpenOptions::new().write(true).create(true), draw)?;
                disk.write_all_at(handle, content, 0, draw)?;
                disk.sync_file(handle, draw)?;
                disk.close(handle);
            }
            disk.sync_dir("in", draw)?;
            disk.sync_dir("/", draw)
        };
        put(disk, draw).expect("a disk without faults accepts files");
    });
}

fn add_store(world: World, setup: &Rc<Setup>, bugs: Bugs, probe: &Probe, seen: &Seen) -> NodeId {
    let inputs = setup.files.iter().map(|(path, _)| path.clone()).collect();
    let config = store::Config { inputs, output: "out".into(), bugs, probe: probe.clone() };
    let (earlier, begun) = (setup.earlier().map(|job| job.id), seen.begun.clone());
    world.node("store", move || {
        let mut config = config.clone();
        let id = earlier.filter(|_| !begun.get()).unwrap_or(ID);
        if id != ID {
            (config.output, config.probe) = ("before".into(), Probe::disabled());
        }
        // The disk may fail at the start.
        kit::supervise(config, move |config| store::run("0.0.0.0:7001".to_owned(), id, config))
    })
}

fn add_coordinator(stage: &Stage, setup: &Rc<Setup>, bugs: Bugs, probe: &Probe, seen: &Seen) -> NodeId {
    let config = coordinator::Config {
        policy: setup.policy.clone(),
        checkpoint: setup.checkpoint.then(|| "checkpoint".into()),
        store_address: Some("store:7001".to_owned()),
        tick: Duration::from_millis(100),
        bugs,
        probe: probe.clone(),
        ..coordinator::Config::new(setup.job())
    };
    let (earlier, seen, stage) = (setup.earlier(), seen.clone(), stage.clone());
    stage.world().node("coordinator", move || {
        let (mut config, seen, stage) = (config.clone(), seen.clone(), stage.clone());
        if let Some(job) = earlier.clone().filter(|_| !seen.begun.get()) {
            (config.job, config.checkpoint, config.probe) = (job, None, Probe::disabled());
        }
        async move {
            loop {
                match coordinator::run(config.clone()).await {
                    Ok(summary) => {
                        checks::check_summary(&stage, &config.probe, &summary);
                        return seen.over.set(true);
                    }
                    Err(coordinator::Error::Job(why) | coordinator::Error::Stopped(why)) => {
                        seen.failure.replace(Some(why));
                        return;
                    }
                    // Started again, as by a supervisor.
                    Err(_) => sleep(Duration::from_millis(50)).await,
                }
            }
        }
    })
}

fn add_worker(
    world: World,
    setup: &Rc<Setup>,
    number: usize,
    bugs: Bugs,
    probe: &Probe,
    seen: &Seen,
) -> NodeId {
    let costs = setup.costs.clone();
    let config = worker::Config {
        store: "store:7001".to_owned(),
        announce: Some(address(number)),
        memory: setup.memory,
        chunk: setup.chunk,
        fan_in: setup.fan_in,
        find: setup.find,
        toil: Some(Rc::new(move |task| costs(number, task))),
        bugs,
        probe: probe.clone(),
        ..worker::Config::of("coordinator:7000")
    };
    let (seen, has_earlier_job) = (seen.clone(), setup.before.is_some());
    world.node(&format!("w{number}"), move || {
        let (config, seen) = (config.clone(), seen.clone());
        async move {
            loop {
                match worker::run(config.clone()).await {
                    // Unless only the earlier job has ended, after which the worker starts again.
                    Ok(()) if !has_earlier_job || config.probe.ghost(|it| it.counts().done) > Some(0) => {
                        seen.left.borrow_mut().insert(number, world.now());
                        return;
                    }
                    Err(worker::Error::Alone(_)) => {
                        seen.alone.borrow_mut().insert(number);
                        return;
                    }
                    _ => sleep(Duration::from_millis(50)).await,
                }
            }
        }
    })
}
