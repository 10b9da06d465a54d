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
use crate::run::mode::ExecutionMode;
use crate::run::{CompletedRun, RunRequest, STACK, perform};
use crate::story::Story;
use crate::story::context::SeedAndSchedule;
use crate::support::os;

/// The minimum CPU time between snapshots of a run that is being shrunk. The actual interval grows
/// with the length of the run.
const INTERVAL: Duration = Duration::from_millis(200);
/// A snapshot is taken within this many decisions before a redraw, if that saves [`LEAST_SAVING`] of CPU time. The
/// margin is needed because the world makes several decisions between two chances for a snapshot.
const NEAR_REDRAW: u64 = 100;
const LEAST_SAVING: Duration = Duration::from_millis(20);
/// The maximum number of snapshots in a chain.
const MAX_DEPTH: u64 = 32;

thread_local! {
    static STATE: RefCell<Option<BranchState>> = const { RefCell::new(None) };
}

struct BranchState {
    /// The channel to the worker or snapshot that has created this world.
    above: BranchChannel,
    request: BranchRequest,
    /// The number of snapshots before this world; 0 in a boot snapshot.
    depth: u64,
    /// Whether the world is still in the startup phase that several seeds share.
    is_starting: bool,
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

/// Creates the world of `request` on a new thread, which answers `first` and all later requests from `above`.
pub(super) fn run(story: &Story, request: &RunRequest, first: BranchRequest, above: BranchChannel) {
    let shared = SeedAndSchedule::shared(story, request);
    let seed = shared.map_or(request.seed, |start| start.seed);
    let new_sim = |config| {
        let sim = Sim::with(Seed(seed), config);
        if !request.overrides.is_empty() {
            branch::allow_other_overrides(before_turn);
        }
        sim
    };
    guard::on_fresh_thread(seed, STACK, || {
        STATE.set(Some(BranchState {
            above,
            request: first,
            depth: 0,
            is_starting: shared.is_some(),
            is_abandoned: false,
            snapshot_at: Duration::ZERO,
            reported: Vec::new(),
            timeout: request.timeout,
            memory: request.memory.unwrap_or(u64::MAX),
        }));
        let ran = catch_unwind(AssertUnwindSafe(|| perform(story, request, &ExecutionMode::Tasks, new_sim)));
        STATE.take().expect("it is set above").finish(ran.ok());
    });
}

/// Takes the boot snapshot when the shared startup phase ends. Returns the seed and schedule with which the branch
/// continues, or `None` if this world does not use snapshots.
pub(crate) fn end_start() -> Option<SeedAndSchedule> {
    STATE.with_borrow_mut(|state| {
        let state = state.as_mut()?;
        state.is_starting = false;
        if state.before_redraw() != Some(0) {
            state.serve();
        }
        Some(state.request.random)
    })
}

/// Returns whether this thread's world has only served as a snapshot, so that its own outcome is discarded.
pub(crate) fn is_abandoned() -> bool {
    STATE.with_borrow(|state| state.as_ref().is_some_and(|state| state.is_abandoned))
}

/// Takes a snapshot if one is due. The simulator calls this whenever it could take one.
fn before_turn() {
    STATE.with_borrow_mut(|state| {
        state.iter_mut().filter(|state| state.is_due()).for_each(BranchState::serve)
    });
}

fn processor_time() -> Duration {
    branch::with_usage(|all| all.iter().map(|usage| usage.processor_time).sum())
}

impl BranchState {
    /// Returns the number of decisions until the first redraw. No other run could use a snapshot taken after it.
    fn before_redraw(&self) -> Option<u64> {
        self.request.overrides.redraws.first().map(|redraw| redraw.after.saturating_sub(branch::decisions()))
    }

    /// Returns whether a snapshot at this moment is likely to save time, and fits into the memory of a worker.
    fn is_due(&self) -> bool {
        let saving = processor_time().saturating_sub(self.snapshot_at);
        let pays = match self.before_redraw() {
            Some(left) => (1..NEAR_REDRAW).contains(&left) && saving > LEAST_SAVING,
            None => !self.is_starting && saving > INTERVAL.max(self.snapshot_at / 4),
        };
        let size = || branch::with_usage(|all| all.iter().map(|usage| usage.memory).sum::<u64>());
        pays && self.depth < MAX_DEPTH && self.depth * size() <= self.memory
    }

    /// Pauses this world, and forks branches to answer requests. Like `fork`, it returns in each new branch. In the
    /// snapshot itself, it returns when no more requests come.
    fn serve(&mut self) {
        self.snapshot_at = processor_time();
        let Ok(snapshot) = Snapshot::take() else { return };
        let held_time = Some(snapshot.processor_time());
        let reap = || snapshot.reap(None);
        let end = |branch: Option<ForkedWorld>| {
            snapshot.reap(branch.inspect(|branch| branch.channel.close()).map(|branch| branch.pid));
        };
        let mut below: Option<ForkedWorld> = None;
        loop {
            // Ask the next snapshot of the chain first. If there is none that fits, fork here, provided that the new
            // overrides change no decision made so far.
            let mut answer =
                below.as_mut().map_or(BranchReply::Unfit, |it| it.channel.ask(&self.request, &reap));
            if matches!(answer, BranchReply::Unfit) && branch::replace_overrides(&self.request.overrides) {
                end(below.take());
                answer = match self.fork(&snapshot) {
                    Ok(None) => return,
                    Ok(Some(branch)) => below.insert(branch).channel.answer(&reap),
                    Err(_) => BranchReply::Failed,
                };
            }
            // Keep the branch only if it has become a snapshot itself.
            if !matches!(answer, BranchReply::Done { held_time: Some(_), .. }) {
                end(below.take());
            }
            if let BranchReply::Done { held_time: time, .. } = &mut answer {
                *time = held_time;
            }
            self.above.send(&answer);
            self.reported = branch::with_usage(<[Usage]>::to_vec);
            let Some(request) = self.above.receive(&|| ()) else { break };
            self.request = request;
        }
        end(below);
        self.is_abandoned = true;
        branch::abandon();
    }

    /// Creates a branch. Returns `None` in the branch itself.
    fn fork(&mut self, snapshot: &Snapshot) -> std::io::Result<Option<ForkedWorld>> {
        let [channel, above] = BranchChannel::pair()?;
        if let Some(pid) = snapshot.fork()? {
            return Ok(Some(ForkedWorld { pid, channel }));
        }
        self.above = above;
        self.depth += 1;
        self.request.loops = branch::replace_later_loops(&self.request.loops);
        // The worker only watches its own time. If this fails, the campaign's limit on real time ends a branch that hangs.
        let seconds = self.timeout.map(|timeout| timeout.as_secs().saturating_mul(2).saturating_add(2));
        _ = os::kill_after_cpu_time(seconds);
        Ok(None)
    }

    /// Sends the result of this world's own run, which is `None` after a panic. Ends the process of a branch.
    fn finish(mut self, ran: Option<CompletedRun>) {
        let is_final = |ran: &CompletedRun| {
            // In a branch, a lack of memory or a refusal may be due to the memory that the snapshots take.
            let kind = ran.attempt.outcome.violation_kind();
            let is_doubtful =
                matches!(kind, Some(ViolationKind::OutOfMemory | ViolationKind::Refused)) && self.depth > 0;
            !is_doubtful
        };
        let answer = ran.filter(is_final).map_or(BranchReply::Failed, |ran| {
            let retry_with = ran.retry_with(&self.request.loops);
            let mut attempt = ran.attempt;
            attempt.costs.subtract(&self.reported);
            BranchReply::Done { attempt: attempt.into(), retry_with, held_time: None }
        });
        if !self.is_abandoned {
            self.above.send(&answer);
        }
        if self.depth > 0 {
            Snapshot::exit_branch();
        }
    }
}
