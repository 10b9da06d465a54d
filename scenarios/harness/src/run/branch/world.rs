//! The part of branching that runs in a simulation's process: it pauses the world as a snapshot, and forks a copy for
//! each requested run.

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
/// A snapshot is taken this many decisions before a redraw, if that saves [`LEAST_SAVING`]. One turn makes several.
const NEAR_REDRAW: u64 = 100;
const LEAST_SAVING: Duration = Duration::from_millis(20);
const MAX_DEPTH: u64 = 32;

thread_local! {
    static STATE: RefCell<Option<BranchState>> = const { RefCell::new(None) };
}

struct BranchState {
    above: BranchChannel,
    request: BranchRequest,
    /// The number of snapshots before this world; 0 in a boot snapshot.
    depth: u64,
    is_starting: bool,
    is_abandoned: bool,
    /// The CPU time of the run at its latest snapshot.
    snapshot_at: Duration,
    /// What the programs had cost at a snapshot that an earlier answer has accounted for.
    reported: Vec<Usage>,
    timeout: Option<Duration>,
    memory: u64,
}

struct ForkedWorld {
    pid: i32,
    channel: BranchChannel,
}

/// Runs a request on a new thread, which answers `request` and all that follow it on `above`.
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

/// Takes a snapshot at the end of a shared start, if this world may. Returns the seed and schedule of the branch that continues.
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

/// Returns whether the outcome of this thread's world is of no interest.
pub(crate) fn is_abandoned() -> bool {
    STATE.with_borrow(|state| state.as_ref().is_some_and(|state| state.is_abandoned))
}

fn before_turn() {
    STATE.with_borrow_mut(|state| {
        state.iter_mut().filter(|state| state.is_due()).for_each(BranchState::serve)
    });
}

fn processor_time() -> Duration {
    branch::with_usage(|all| all.iter().map(|usage| usage.processor_time).sum())
}

impl BranchState {
    /// Returns the number of decisions until the first redraw. No other run has those after it.
    fn before_redraw(&self) -> Option<u64> {
        self.request.overrides.redraws.first().map(|redraw| redraw.after.saturating_sub(branch::decisions()))
    }

    /// Returns whether a snapshot at this moment is likely to pay, and fits into the memory of a worker.
    fn is_due(&self) -> bool {
        let saving = processor_time().saturating_sub(self.snapshot_at);
        let pays = match self.before_redraw() {
            Some(left) => (1..NEAR_REDRAW).contains(&left) && saving > LEAST_SAVING,
            None => !self.is_starting && saving > INTERVAL.max(self.snapshot_at / 4),
        };
        let size = || branch::with_usage(|all| all.iter().map(|usage| usage.memory).sum::<u64>());
        pays && self.depth < MAX_DEPTH && self.depth * size() <= self.memory
    }

    /// Stops this world, and answers requests with branches. Returns in each new branch, and here when no more are needed.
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
            // These may be due to the memory that snapshots take.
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
