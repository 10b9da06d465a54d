//! Pauses a world as a snapshot, and forks a copy of it, a *branch*, for each requested run. A branch may later become
//! a snapshot itself, so the snapshots form a chain.
//!
//! A *redraw* is an override that keeps a run's first decisions and draws all later ones again. Runs that redraw at the
//! same point can share a snapshot taken just before it.

use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use stormglass_sim::process::Usage;
use stormglass_sim::process::branch::{self, Snapshot};
use stormglass_sim::{Seed, Sim, guard};

use super::channel::{BranchChannel, BranchReply, BranchRequest};
use crate::outcome::ViolationKind;
use crate::run::{CompletedRun, RunRequest, STACK, perform};
use crate::story::StoryDefinition;
use crate::story::context::SeedAndSchedule;
use crate::support::os;

/// The least CPU time between snapshots of a run that is being shrunk. The interval grows with the length of the run.
const INTERVAL: Duration = Duration::from_millis(200);
/// A snapshot is taken within this many decisions before a redraw, if that saves [`LEAST_SAVING`] of CPU time. The
/// margin is needed because the world makes several decisions between two chances for a snapshot.
const NEAR_REDRAW: u64 = 100;
const LEAST_SAVING: Duration = Duration::from_millis(20);
const MAX_CHAIN_LENGTH: u64 = 32;

thread_local! {
    static STATE: RefCell<Option<BranchState>> = const { RefCell::new(None) };
}

/// The state of this thread's world, which runs a request, or is paused as a snapshot. Each fork gets a copy.
struct BranchState {
    /// The channel to the worker or snapshot that has created this world.
    parent: BranchChannel,
    request: BranchRequest,
    /// The number of snapshots before this world; 0 in a boot snapshot.
    depth: u64,
    /// Whether the world is still in the startup phase that several seeds share.
    is_starting: bool,
    /// Whether the story chooses the moments of the snapshots.
    has_chosen_moments: bool,
    /// Whether it has served its last request as a snapshot, and only runs on to end.
    is_abandoned: bool,
    /// The CPU time of the run at its latest snapshot.
    snapshot_at: Duration,
    /// The programs' usage up to the snapshot, if an earlier reply has reported it. Later replies subtract it.
    reported: Vec<Usage>,
    timeout: Option<Duration>,
    memory: u64,
}

struct ForkedWorld {
    pid: i32,
    channel: BranchChannel,
}

/// Creates the world of `request` on a new thread, which answers `first` and all later requests from `parent`.
pub(super) fn run(
    story: &StoryDefinition,
    request: &RunRequest,
    first: BranchRequest,
    parent: BranchChannel,
) {
    let shared = SeedAndSchedule::shared(story, &request.recipe);
    let seed = shared.map_or(request.recipe.seed, |start| start.seed);
    let new_sim = |config| {
        let sim = Sim::with(Seed(seed), config);
        if !request.recipe.overrides.is_empty() {
            branch::allow_other_overrides(before_turn);
        }
        sim
    };
    guard::on_fresh_thread(seed, STACK, || {
        STATE.set(Some(BranchState {
            parent,
            request: first,
            depth: 0,
            is_starting: shared.is_some(),
            has_chosen_moments: false,
            is_abandoned: false,
            snapshot_at: Duration::ZERO,
            reported: Vec::new(),
            timeout: request.limits.timeout,
            memory: request.limits.memory.unwrap_or(u64::MAX),
        }));
        let ran = catch_unwind(AssertUnwindSafe(|| perform(story, request, Default::default(), new_sim)));
        STATE.take().expect("it is set above").finish(ran.ok());
    });
}

/// Takes the boot snapshot when the shared startup phase ends. Returns the seed and schedule with which the branch
/// continues, or `None` if this world does not use snapshots.
pub(crate) fn end_start() -> Option<SeedAndSchedule> {
    STATE.with_borrow_mut(|state| {
        let state = state.as_mut()?;
        state.is_starting = false;
        if state.decisions_until_redraw() != Some(0) {
            state.serve();
        }
        Some(state.request.own_seed)
    })
}

/// Takes a snapshot before a decision that the request overrides, or that is the first of those which the next requests
/// may override. From now on, no other snapshots are taken.
pub(crate) fn snapshot_before(stream: &str, index: u64, is_first: bool) {
    STATE.with_borrow_mut(|state| {
        let Some(state) = state.as_mut().filter(|state| !state.is_abandoned) else { return };
        let overrides = &state.request.overrides;
        let value = overrides.points.get(stream).and_then(|values| values.get(&index));
        let is_wanted = !overrides.is_empty() && is_first || value.is_some_and(|value| *value != 0);
        state.has_chosen_moments = true;
        if is_wanted && state.saving() > LEAST_SAVING && state.has_room() {
            state.serve();
        }
    });
}

/// Returns whether this thread's world has only served as a snapshot, so that its own outcome is discarded.
pub(crate) fn is_abandoned() -> bool {
    STATE.with_borrow(|state| state.as_ref().is_some_and(|state| state.is_abandoned))
}

/// Takes a snapshot if one is due. The simulator calls this whenever it could take one.
fn before_turn() {
    STATE.with_borrow_mut(|state| {
        if let Some(state) = state
            && state.is_snapshot_due()
        {
            state.serve();
        }
    });
}

fn cpu_time() -> Duration {
    branch::with_usage(|all| all.iter().map(|usage| usage.processor_time).sum())
}

impl BranchState {
    /// Returns the number of decisions until the first redraw. No other run could use a snapshot taken after it.
    fn decisions_until_redraw(&self) -> Option<u64> {
        self.request.overrides.redraws.first().map(|redraw| redraw.after.saturating_sub(branch::decisions()))
    }

    /// Returns whether a snapshot at this moment is likely to save time, and fits into the memory of a worker.
    fn is_snapshot_due(&self) -> bool {
        let saving = self.saving();
        let saves_time = match self.decisions_until_redraw() {
            Some(left) => (1..NEAR_REDRAW).contains(&left) && saving > LEAST_SAVING,
            None => !self.is_starting && saving > INTERVAL.max(self.snapshot_at / 4),
        };
        saves_time && !self.has_chosen_moments && self.has_room()
    }

    /// Returns the CPU time since the latest snapshot.
    fn saving(&self) -> Duration {
        cpu_time().saturating_sub(self.snapshot_at)
    }

    fn has_room(&self) -> bool {
        let size = || branch::with_usage(|all| all.iter().map(|usage| usage.memory).sum::<u64>());
        self.depth < MAX_CHAIN_LENGTH && self.depth * size() <= self.memory
    }

    /// Pauses this world, and forks branches to answer requests. Like `fork`, it returns in each new branch. In the
    /// snapshot itself, it returns when no more requests come.
    fn serve(&mut self) {
        self.snapshot_at = cpu_time();
        let Ok(snapshot) = Snapshot::take() else { return };
        let (of_programs, is_branch) = (snapshot.processor_time(), self.depth > 0);
        // Collects the branches that have exited.
        let reap = || snapshot.reap(None);
        let end = |child: Option<ForkedWorld>| {
            let Some(ForkedWorld { pid, channel }) = child else { return reap() };
            channel.close();
            drop(channel);
            snapshot.reap(Some(pid));
        };
        // The latest branch, which is the next snapshot of the chain.
        let mut child: Option<ForkedWorld> = None;
        loop {
            // Ask the next snapshot of the chain first. If there is none that fits, fork here, provided that the new
            // overrides change no decision made so far.
            let mut reply =
                child.as_mut().map_or(BranchReply::Unfit, |it| it.channel.ask(&self.request, &reap));
            if matches!(reply, BranchReply::Unfit) && branch::replace_overrides(&self.request.overrides) {
                end(child.take());
                reply = match self.fork(&snapshot) {
                    Ok(None) => return,
                    Ok(Some(branch)) => child.insert(branch).channel.await_reply(&reap),
                    Err(_) => BranchReply::Failed,
                };
            }
            // Keep the branch only if it has become a snapshot itself.
            if !matches!(reply, BranchReply::Done { held_time: Some(_), .. }) {
                end(child.take());
            }
            if let BranchReply::Done { held_time: time, .. } = &mut reply {
                // Until a branch has ended, its parent's clock lacks its time, and that of the branches below it.
                let own = if is_branch {
                    os::cpu_time() + guard::processor_time_of_children()
                } else {
                    Duration::ZERO
                };
                *time = Some(of_programs + own + time.unwrap_or_default());
            }
            self.parent.send(&reply);
            self.reported = branch::with_usage(<[Usage]>::to_vec);
            let Some(request) = self.parent.receive(&|| ()) else { break };
            self.request = request;
        }
        end(child);
        self.is_abandoned = true;
        branch::abandon();
    }

    /// Creates a branch. Returns `None` in the branch itself.
    fn fork(&mut self, snapshot: &Snapshot) -> std::io::Result<Option<ForkedWorld>> {
        let [channel, parent] = BranchChannel::pair()?;
        if let Some(pid) = snapshot.fork()? {
            return Ok(Some(ForkedWorld { pid, channel }));
        }
        self.parent = parent;
        self.depth += 1;
        self.request.loops = branch::replace_later_loops(&self.request.loops);
        // The worker only watches its own time. If this fails, the campaign's limit on real time ends a branch that hangs.
        let seconds = self.timeout.map(|timeout| timeout.as_secs().saturating_mul(2).saturating_add(2));
        _ = os::kill_after_cpu_time(seconds);
        Ok(None)
    }

    /// Sends the result of this world's own run, which is `None` after a panic. Ends the process of a branch.
    fn finish(mut self, ran: Option<CompletedRun>) {
        // In a branch, a lack of memory or a refusal may be due to the memory that the snapshots take.
        let is_doubtful = |ran: &CompletedRun| {
            let kind = ran.attempt.result.violation_kind();
            self.depth > 0 && matches!(kind, Some(ViolationKind::OutOfMemory | ViolationKind::Refused))
        };
        let reply = match ran {
            Some(mut ran) if !is_doubtful(&ran) => {
                ran.attempt.costs.subtract(&self.reported);
                BranchReply::Done { attempt: ran.attempt.into(), held_time: None }
            }
            _ => BranchReply::Failed,
        };
        if !self.is_abandoned {
            self.parent.send(&reply);
        }
        if self.depth > 0 {
            Snapshot::exit_branch();
        }
    }
}
