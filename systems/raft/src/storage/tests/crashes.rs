//! Crashes and power losses at every microsecond of a script of changes.

use std::cell::{Cell, RefCell};
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::fs::{Disk, Fault, FaultRule};
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, Seed, Sim, World};

use super::{chunk, entries, hard, meta, quick};
use crate::bugs::{Bug, Bugs};
use crate::message::{Entry, Index, Payload, SnapshotMeta, Term};
use crate::protocol::{HardState, Persist};
use crate::storage::{Config, Found, Snapshot, Storage, write_snapshot};

/// A use of the disk by a server.
enum Act {
    Persist(Vec<Persist>),
    Snapshot(Snapshot),
}

fn noop(index: Index, term: Term) -> Entry {
    Entry { index, term, payload: Payload::Noop }
}

/// Returns elections, entries, truncations, an own snapshot, a leader's snapshot that replaces the log, and
/// one that keeps its end.
fn script() -> Vec<Act> {
    let (theirs, kept) = (meta(30, 4), meta(31, 4));
    let act = Act::Persist;
    vec![
        act(vec![hard(1, None)]),
        act(vec![hard(1, Some(2))]),
        act(vec![Persist::Append(entries(1, 3, 1))]),
        act(vec![hard(2, None), Persist::Append(entries(4, 9, 2))]),
        act(vec![hard(3, Some(1)), Persist::Truncate(7), Persist::Append(entries(7, 8, 3))]),
        act(vec![Persist::Truncate(8), Persist::Append(entries(8, 10, 3))]),
        Act::Snapshot(Snapshot { meta: meta(7, 3), bytes: vec![7; 70] }),
        act(vec![Persist::Compact(7)]),
        act(vec![Persist::Append(entries(11, 14, 3))]),
        act(vec![hard(4, None), chunk(&theirs, 6, 0, 1)]),
        act(vec![chunk(&theirs, 6, 3, 2), Persist::Install { meta: theirs, keep_suffix: false }]),
        act(vec![hard(4, Some(3)), Persist::Append(entries(31, 33, 4))]),
        act(vec![chunk(&kept, 3, 0, 3), Persist::Install { meta: kept, keep_suffix: true }]),
        act(vec![Persist::Append(entries(34, 36, 4))]),
        act(vec![hard(5, None), Persist::Append(vec![noop(37, 5)])]),
        act(vec![hard(6, None), Persist::Append(vec![noop(38, 6)])]),
    ]
}

/// The state that a disk should hold, by the descriptions of [`Persist`].
#[derive(Clone, Default)]
struct Model {
    hard: HardState,
    snapshot: SnapshotMeta,
    /// The last index before `log`.
    base: Index,
    log: Vec<Entry>,
}

impl Model {
    fn change(&mut self, change: &Persist) {
        match change {
            Persist::HardState(state) => self.hard = *state,
            Persist::Truncate(from) => self.log.retain(|entry| entry.index < *from),
            Persist::Append(entries) => self.log.extend(entries.iter().cloned()),
            Persist::Install { meta, keep_suffix } => {
                self.snapshot = meta.clone();
                if !keep_suffix {
                    (self.base, self.log) = (meta.last_index, Vec::new());
                }
            }
            Persist::Chunk { .. } | Persist::Compact(_) | Persist::Overtaken(_) => {}
        }
    }

    /// Returns the entries that a server with this log and `snapshot` recovers.
    fn entries_after(&self, snapshot: &SnapshotMeta) -> Vec<Entry> {
        let last = self.log.iter().find(|entry| entry.index == snapshot.last_index);
        let follows =
            snapshot.last_index == self.base || last.is_some_and(|entry| entry.term == snapshot.last_term);
        let after = self.log.iter().filter(|entry| follows && entry.index > snapshot.last_index);
        after.cloned().collect()
    }
}

/// Returns whether recovery may find this state after `done` acts, and perhaps a part of the next.
fn allowed(script: &[Act], done: usize, found: &Found) -> bool {
    let mut model = Model::default();
    for act in &script[..done] {
        match act {
            Act::Persist(changes) => changes.iter().for_each(|change| model.change(change)),
            Act::Snapshot(snapshot) => model.snapshot = snapshot.meta.clone(),
        }
    }
    let mut logs = vec![model.clone()];
    let mut after = model.clone();
    match script.get(done) {
        Some(Act::Persist(changes)) => {
            for change in changes {
                after.change(change);
                logs.push(after.clone());
            }
        }
        Some(Act::Snapshot(snapshot)) => after.snapshot = snapshot.meta.clone(),
        None => {}
    }
    let recovered = &found.recovered;
    let states = [&model, &after];
    // With an entry of a higher term than the stored one, the server could vote in that term again.
    recovered.entries.iter().all(|entry| entry.term <= recovered.hard.term)
        && states.iter().any(|state| state.hard == recovered.hard)
        && states.iter().any(|state| state.snapshot == recovered.snapshot)
        && logs.iter().any(|state| state.entries_after(&recovered.snapshot) == recovered.entries)
}

/// The faults of one run.
#[derive(Clone, Copy)]
struct Run {
    bugs: Bugs,
    /// When the node stops for the first time.
    at: Duration,
    /// How it stops, the first and the second time.
    stops: [fn(World, NodeId); 2],
    disk: fn(&mut Disk),
    seed: u64,
}

/// What each start of the server found, and the term and vote that it then stored.
type Finds = Rc<RefCell<Vec<Option<Result<(Found, HardState), String>>>>>;

/// Runs the script on a node that stops once, and again after it has recovered. Returns the number of acts
/// done, or what was wrong with the recovered state.
fn run_script(run: Run) -> Result<usize, String> {
    let script = Rc::new(script());
    let outcome = Sim::new(Seed(run.seed)).run(|world| async move {
        let done = Rc::new(Cell::new(0));
        let finds: Finds = Rc::default();
        let (acts, count, seen) = (script.clone(), done.clone(), finds.clone());
        let node = world.node("server", move || {
            seen.borrow_mut().push(None);
            server(run.bugs, acts.clone(), count.clone(), seen.clone())
        });
        world.disk(node, |disk| {
            quick(disk);
            (run.disk)(disk);
        });
        sleep(run.at).await;
        for stop in run.stops {
            stop(world, node);
            world.disk(node, Disk::clear_faults);
            world.restart(node);
            sleep(Duration::from_millis(2)).await;
        }
        let finds = finds.borrow();
        let mut left: Option<Found> = None;
        for found in finds.iter().skip(1) {
            let found = found.as_ref().expect("recovery is finished before the next stop");
            let (found, hard) =
                found.as_ref().map_err(|error| format!("after {} acts: {error}", done.get()))?;
            if left.as_ref().is_some_and(|left| left != found) {
                return Err("the second recovery found another state than the first had left".into());
            }
            if left.is_none() && !allowed(&script, done.get(), found) {
                let log = found.recovered.entries.iter().map(|entry| (entry.index, entry.term));
                let (hard, log) = (found.recovered.hard, log.collect::<Vec<_>>());
                return Err(format!("after {} acts recovery found {hard:?} and {log:?}", done.get()));
            }
            let mut found = found.clone();
            found.recovered.hard = *hard;
            left = Some(found);
        }
        Ok(done.get())
    });
    outcome.unwrap()
}

/// Opens the disk. The first time it executes the script, later it stores another vote.
async fn server(bugs: Bugs, script: Rc<Vec<Act>>, done: Rc<Cell<usize>>, finds: Finds) {
    let config = Config { segment: 700, ..Config::default() };
    let first = finds.borrow().len() == 1;
    let report = |result| *finds.borrow_mut().last_mut().unwrap() = Some(result);
    let (mut storage, found) = match Storage::open(config.clone(), bugs, true).await {
        Ok(opened) => opened,
        Err(error) => return report(Err(error.to_string())),
    };
    let HardState { term, .. } = found.recovered.hard;
    if !first {
        let vote = HardState { term: term + 1, voted_for: Some(9) };
        let voted = storage.persist(&mut vec![Persist::HardState(vote)]).await;
        return report(voted.map(|()| (found, vote)).map_err(|error| error.to_string()));
    }
    for act in script.iter() {
        let result = match act {
            Act::Persist(changes) => storage.persist(&mut changes.clone()).await,
            Act::Snapshot(snapshot) => write_snapshot(&config, snapshot, bugs).await,
        };
        if result.is_err() {
            return;
        }
        done.set(done.get() + 1);
    }
}

const CRASH: fn(World, NodeId) = |world, node| world.crash(node);
const POWER: fn(World, NodeId) = |world, node| world.power_off(node);

/// Stops the server at every microsecond of the script, in all ways. Returns the highest number of acts done,
/// or what was wrong.
fn stop_everywhere(bugs: Bugs, disk: fn(&mut Disk), seeds: u64) -> Result<usize, String> {
    let mut most = 0;
    for at in 0..2000 {
        for stops in [[CRASH, POWER], [POWER, POWER], [POWER, CRASH]] {
            for seed in 0..seeds {
                let at = Duration::from_micros(at);
                most =
                    most.max(run_script(Run { bugs, at, stops, disk, seed: seed + at.as_micros() as u64 })?);
            }
        }
        if most == script().len() {
            break;
        }
    }
    Ok(most)
}

#[test]
fn persisted_changes_survive_and_no_others_appear() {
    assert_eq!(
        stop_everywhere(Bugs::NONE, |_| {}, 1),
        Ok(script().len()),
        "the script takes longer than the runs"
    );
}

fn failing_syncs(disk: &mut Disk) {
    let of_the_log = |path: &Path| path.to_string_lossy().contains("log-");
    disk.fault(FaultRule::new(Fault::SyncError).when(of_the_log).nth(5));
}

#[test]
fn failed_sync_stops_the_server_without_loss() {
    let most = stop_everywhere(Bugs::NONE, failing_syncs, 1).unwrap();
    assert!((1..script().len()).contains(&most), "{most} acts");
}

#[test]
fn planted_storage_bugs_are_caught() {
    for bug in [
        Bug::VoteNotSynced,
        Bug::TermNotPersisted,
        Bug::CompactsBeforeDurable,
        Bug::TrustsTornTail,
        Bug::TrustsPageCache,
        Bug::ForgetsDirectory,
    ] {
        assert!(stop_everywhere(Bugs::only(bug), |_| {}, 4).is_err(), "{bug:?}");
    }
    assert!(stop_everywhere(Bugs::only(Bug::IgnoresFsyncError), failing_syncs, 1).is_err());
}
