//! Runs seeds of executables as *branches*, forks of a cluster that has already booted. That only saves time: the
//! outcome is the same as from time 0.
//!
//! ```text
//! worker ──► boot snapshot: a world that has stopped ──► branch: a fork, which runs to the end
//!                                                     └► or stops again, and has branches itself
//! ```
//! A request is passed on to the latest snapshot whose past decisions it does not change. If anything unusual happens
//! to a branch, the worker runs the request from time 0. This file is the worker's side, and `world.rs` is the side of
//! the snapshots and branches.

mod channel;
mod world;

use std::collections::BTreeMap;
use std::thread::JoinHandle;
use std::time::Duration;

use self::channel::{BranchChannel, BranchReply, BranchRequest};
pub(crate) use self::world::snapshot_before;
pub(super) use self::world::{end_start, is_abandoned};
use super::{Recipe, RunAttempt, RunRequest};
use crate::story::StoryDefinition;
use crate::story::context::SeedAndSchedule;

/// The maximum number of boot snapshots that a worker keeps. It keeps at most one per story.
const MAX_SNAPSHOTS: usize = 4;

/// The boot snapshots of a worker, by story.
#[derive(Default)]
pub struct BootSnapshots(BTreeMap<String, SnapshotSlot>);

struct SnapshotSlot {
    /// The `sharing_key` of all requests that can use this snapshot.
    key: String,
    /// `None` after a branch has failed. Further requests with this key then run from time 0.
    snapshot: Option<BootSnapshot>,
}

struct BootSnapshot {
    channel: BranchChannel,
    thread: Option<JoinHandle<()>>,
    /// The CPU time that the snapshot's suspended processes have used.
    held_time: Duration,
}

/// Returns a key that is equal for requests that can share a boot snapshot, or `None` if this one can use none.
fn sharing_key(story: &StoryDefinition, request: &RunRequest) -> Option<String> {
    let has_output = request.files().next().is_some() || request.outputs.cores.is_some();
    if story.starts.is_none() || !request.may_branch || has_output || request.outputs.shows_logs {
        return None;
    }
    let shared = SeedAndSchedule::shared(story, &request.recipe);
    // Runs without overrides share a snapshot across seeds. Those with overrides share one only within a seed.
    let is_plain = request.recipe.overrides.is_empty();
    let SeedAndSchedule { seed, schedule } =
        if is_plain { shared? } else { SeedAndSchedule::of(story, &request.recipe) };
    let mut rest = request.clone();
    rest.recipe = Recipe { seed, schedule, overrides: Default::default(), ..rest.recipe };
    rest.attempt.loops.clear();
    serde_json::to_string(&(rest, shared, is_plain)).ok()
}

impl BootSnapshots {
    /// Runs a request as a branch. Returns `None` if it must run from time 0.
    pub(crate) fn run(&mut self, story: &StoryDefinition, request: &RunRequest) -> Option<RunAttempt> {
        let key = sharing_key(story, request)?;
        let slot = self.0.remove(&request.recipe.story).filter(|slot| slot.key == key);
        if self.0.len() == MAX_SNAPSHOTS {
            return None;
        }
        let Some((mut snapshot, BranchReply::Done { attempt, held_time })) =
            ask_or_boot(slot, story, request)
        else {
            self.0.insert(request.recipe.story.clone(), SnapshotSlot { key, snapshot: None });
            return None;
        };
        // A reply has this time only if the world has taken a snapshot, and so accepts further requests.
        if let Some(held_time) = held_time {
            snapshot.held_time = held_time;
            self.0.insert(request.recipe.story.clone(), SnapshotSlot { key, snapshot: Some(snapshot) });
        }
        Some(*attempt)
    }

    /// Returns the total CPU time used by the suspended processes in all retained snapshots.
    pub fn held_time(&self) -> Duration {
        self.0.values().flat_map(|slot| &slot.snapshot).map(|snapshot| snapshot.held_time).sum()
    }
}

/// Sends a request to the slot's snapshot. Boots a new one on a thread if there is no slot, or if the request changes a
/// decision from before the old snapshot. Returns the snapshot that has replied.
fn ask_or_boot(
    slot: Option<SnapshotSlot>,
    story: &StoryDefinition,
    request: &RunRequest,
) -> Option<(BootSnapshot, BranchReply)> {
    let branch = BranchRequest {
        own_seed: SeedAndSchedule::of(story, &request.recipe),
        overrides: request.recipe.overrides.clone(),
        loops: request.attempt.loops.clone(),
    };
    if let Some(slot) = slot {
        let mut snapshot = slot.snapshot?;
        let reply = snapshot.channel.ask(&branch, &|| ());
        if !matches!(reply, BranchReply::Unfit) {
            return Some((snapshot, reply));
        }
    }
    let [mut channel, other_end] = BranchChannel::pair().ok()?;
    let (story, request) = (story.clone(), request.clone());
    let run = move || world::run(&story, &request, branch, other_end);
    let thread = std::thread::Builder::new().name("runner".into()).spawn(run).ok()?;
    let reply = channel.await_reply(&|| ());
    Some((BootSnapshot { channel, thread: Some(thread), held_time: Duration::ZERO }, reply))
}

impl Drop for BootSnapshot {
    fn drop(&mut self) {
        self.channel.close();
        // A panic of the thread has already resulted in `BranchReply::Failed`.
        _ = self.thread.take().map(JoinHandle::join);
    }
}
