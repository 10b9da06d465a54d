//! Cancels futures, as a timeout or a `select!` does, and records each cancellation as a fault.

use std::future::poll_fn;
use std::panic::Location;
use std::pin::pin;
use std::task::Poll;

use stormglass_sim::{Ratio, World, guard, node};

use crate::support::{CANCELLATION, cancellation_stream};

/// The percentage of the calls that get a cancellation. Many of them end before it.
pub(crate) const PERCENT: u64 = 40;

/// The latest `Pending` of a future that a cancellation may follow.
const MAX_PENDINGS: u64 = 4096;

/// When a future is dropped, once it has returned `Pending`. Each moment finds other bugs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DropMoment {
    /// It has done a part of its work, and nothing has happened since.
    AtOnce,
    /// Other tasks have had a turn, and may have queued up behind it.
    AfterYield,
    /// It may have been given a message or a permit, which it must pass on.
    AfterWakeUp,
}

const MOMENTS: [DropMoment; 3] = [DropMoment::AtOnce, DropMoment::AfterYield, DropMoment::AfterWakeUp];

#[derive(Clone, Copy)]
struct PlannedDrop {
    /// The number of times that the future returns `Pending` first.
    pendings: u64,
    moment: DropMoment,
}

impl PlannedDrop {
    /// Draws whether and when to drop a future of this type. It is one decision, whose calm value drops nothing.
    fn draw(future_type: &str) -> Option<Self> {
        let stream = World::of_this_thread().stream(&cancellation_stream(&node::name(), future_type));
        let moments = MOMENTS.len() as u64;
        let drawn = stream.rarely_below(Ratio::percent(PERCENT), moments * MAX_PENDINGS)?;
        // Most futures are pending only once, but some take hundreds of polls. This reaches `n` with probability 1/n.
        let pendings = MAX_PENDINGS / (1 + drawn / moments);
        Some(Self { pendings, moment: MOMENTS[(drawn % moments) as usize] })
    }

    fn record(self, caller: &Location<'_>) {
        let when = match self.moment {
            DropMoment::AtOnce => "right after",
            DropMoment::AfterYield => "while it waits after",
            DropMoment::AfterWakeUp => "when it is woken after",
        };
        let place = format!("{}:{}", caller.file().replace('\\', "/"), caller.line());
        let what = format!("cancels the future at {place} {when} poll {}", self.pendings);
        record_cancellation(World::of_this_thread(), CANCELLATION, &node::name(), &what);
    }
}

/// Counts a cancellation as the fault `fault`, and tells the reports `what` the client or node `name` has done.
pub(crate) fn record_cancellation(world: World, fault: &'static str, name: &str, what: &str) {
    world.activity(|activity| activity.add_fault(fault));
    match world.id(name) {
        Some(node) => world.note_on(node, &format!("fault: it {what}")),
        None => world.note(&format!("fault: {name} {what}")),
    }
}

/// Awaits a future, or drops it at a poll that the seed chooses and returns `None`, as a timeout or a `select!` may.
///
/// The future is polled at least once. It is dropped right after it has returned `Pending`, while it waits, or after it
/// has been woken and before it is polled again. A cancellation is a fault: `shrink` removes those that a failure does
/// not need, and the report names the lines of the others. Outside of a simulation, nothing is cancelled.
///
/// ```
/// # use stormglass_runner as stormglass;
/// async fn next_job(jobs: &mut tokio::sync::mpsc::Receiver<u64>) -> Option<u64> {
///     loop {
///         if let Some(job) = stormglass::maybe_cancel(jobs.recv()).await {
///             return job;
///         }
///     }
/// }
/// ```
#[track_caller]
pub fn maybe_cancel<F: IntoFuture>(future: F) -> impl Future<Output = Option<F::Output>> {
    let (caller, future) = (Location::caller(), future.into_future());
    async move {
        // The bookkeeping allocates more in a run with a trace, which must not become a part of the run.
        let draw = || guard::unguarded(|| PlannedDrop::draw(std::any::type_name::<F>()));
        let Some(plan) = node::is_simulated().then(draw).flatten() else { return Some(future.await) };
        let (mut future, mut pendings) = (pin!(future), 0);
        let output = poll_fn(|context| {
            if pendings == plan.pendings {
                return Poll::Ready(None);
            }
            if let Poll::Ready(output) = future.as_mut().poll(context) {
                return Poll::Ready(Some(output));
            }
            pendings += 1;
            match plan.moment {
                DropMoment::AtOnce if pendings == plan.pendings => return Poll::Ready(None),
                DropMoment::AfterYield if pendings == plan.pendings => context.waker().wake_by_ref(),
                _ => {}
            }
            Poll::Pending
        })
        .await;
        if output.is_none() {
            guard::unguarded(|| plan.record(caller));
        }
        output
    }
}
