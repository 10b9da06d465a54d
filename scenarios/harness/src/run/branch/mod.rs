//! Runs of executables that continue a snapshot instead of starting at time 0. It only saves time: the outcome is the same.
//!
//! ```text
//! worker ──► trunk: a thread whose world has stopped ──► branch: a fork, which runs to the end
//!                                                     └► or stops again, and has branches itself
//! ```
//! Requests travel to the latest snapshot that fits them, and the answer back. If anything unusual happens to a branch, the
//! worker runs the unit from time 0. This file is the worker's side, and `world` the other.

mod channel;
mod world;

use std::collections::BTreeMap;
use std::io;
use std::thread::JoinHandle;
use std::time::Duration;

use self::channel::{Answer, Channel, Request};
pub(super) use self::world::{end_start, is_abandoned};
use super::Unit;
use super::mode::Attempt;
use super::start::Course;
use crate::story::Story;

/// The most stories of which a worker keeps a cluster in memory.
const MAX_TRUNKS: usize = 4;

/// The trunks of a worker, by story.
#[derive(Default)]
pub(crate) struct Trunks(BTreeMap<String, Slot>);

struct Slot {
    /// What the units of the trunk have in common.
    key: String,
    /// `None` after a branch has failed.
    trunk: Option<Trunk>,
}

struct Trunk {
    channel: Channel,
    thread: Option<JoinHandle<()>>,
    held_time: Duration,
}

/// Returns what must be equal for units to have one trunk; `None` if this one runs from time 0.
fn key(story: &Story, unit: &Unit) -> Option<String> {
    let has_output = [&unit.trace, &unit.decisions, &unit.cores].iter().any(|path| path.is_some());
    story.starts.filter(|_| unit.may_branch && !has_output && !unit.shows_logs)?;
    let shared = Course::shared(story, unit);
    let is_plain = unit.overrides.is_empty();
    let Course { seed, schedule } = if is_plain { shared? } else { Course::of(story, unit) };
    let rest = Unit { seed, schedule, overrides: Default::default(), ..unit.clone() };
    serde_json::to_string(&(rest, shared, is_plain)).ok()
}

impl Trunks {
    /// Runs a unit as a branch. Returns `None` if it must run from time 0.
    pub(crate) fn run(&mut self, story: &Story, unit: &Unit) -> Option<Attempt> {
        let key = key(story, unit)?;
        let known = self.0.remove(&unit.story).filter(|slot| slot.key == key);
        if self.0.len() == MAX_TRUNKS {
            return None;
        }
        let request = Request {
            course: Course::of(story, unit),
            overrides: unit.overrides.clone(),
            loops: unit.loops.clone(),
        };
        let is_known = known.is_some();
        let mut trunk = known.and_then(|slot| slot.trunk);
        let mut answer = trunk.as_mut().map_or(Answer::Failed, |trunk| trunk.channel.ask(&request, &|| ()));
        if !is_known || matches!(answer, Answer::Unfit) {
            drop(trunk);
            trunk = Trunk::start(story, unit, request).ok();
            answer = trunk.as_mut().map_or(Answer::Failed, |trunk| trunk.channel.answer(&|| ()));
        }
        let (Answer::Done { attempt, retry_with, held_time }, Some(mut trunk)) = (answer, trunk) else {
            self.0.insert(unit.story.clone(), Slot { key, trunk: None });
            return None;
        };
        if let Some(held_time) = held_time {
            trunk.held_time = held_time;
            self.0.insert(unit.story.clone(), Slot { key, trunk: Some(trunk) });
        }
        retry_with.map_or(Some(*attempt), |loops| self.run(story, &Unit { loops, ..unit.clone() }))
    }

    /// Returns the total CPU time used by the suspended processes in all retained snapshots.
    pub(crate) fn held_time(&self) -> Duration {
        self.0.values().flat_map(|slot| &slot.trunk).map(|trunk| trunk.held_time).sum()
    }
}

impl Trunk {
    fn start(story: &Story, unit: &Unit, request: Request) -> io::Result<Trunk> {
        let [channel, other_end] = Channel::pair()?;
        let (story, unit) = (story.clone(), unit.clone());
        let run = move || world::run(&story, &unit, request, other_end);
        let thread = std::thread::Builder::new().name("runner".into()).spawn(run)?;
        Ok(Trunk { channel, thread: Some(thread), held_time: Duration::ZERO })
    }
}

impl Drop for Trunk {
    fn drop(&mut self) {
        self.channel.close();
        // A panic has been answered as a failure.
        _ = self.thread.take().map(JoinHandle::join);
    }
}
