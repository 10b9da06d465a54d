//! A look into a world at one moment. Until then the run is exactly the one without it.

use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures::future::{FutureExt, LocalBoxFuture};

use super::main_loop::drive;
use super::{Limits, Sim};
use crate::engine::{ThreadContext, candidates};
use crate::outcome::FindingKind::{Always, Claim, Invariant};
use crate::{NodeId, World, guard};

impl Sim {
    /// Stops the next run at a time, or at its end if that is earlier, and runs `visitor` in place of the test and its tasks.
    /// The nodes continue, without limits, and their findings no longer end the run.
    #[doc(hidden)]
    pub fn visit_at(&mut self, time: Duration, visitor: impl AsyncFnOnce(World) + 'static) {
        self.limits.visit = Some(crate::model::link::nanos(time).min(self.limits.end));
        self.visitor = Some(AssertUnwindSafe(async { visitor(World::here()).await }.boxed_local()));
    }
}

#[cold]
pub(super) fn visit(context: &ThreadContext, visitor: LocalBoxFuture<'static, ()>, limits: Limits) {
    // Such a run starts again.
    if context.world.borrow().executables.report.endless_loop.is_some() {
        return;
    }
    candidates::end_strategy(context);
    context.has_crash_points.set(false);
    // Their destructors could change the world, so they run last.
    let tasks = context.executor.borrow_mut().remove_node(NodeId::WORLD);
    let findings = {
        let world = &mut *context.world.borrow_mut();
        world.limit_time(u64::MAX, u64::MAX);
        world.executables.time_limit = None;
        std::mem::take(&mut world.findings)
    };
    let limits = Limits { end: u64::MAX, events: u64::MAX, visit: None, ..limits };
    let mut visitor = std::pin::pin!(futures::future::maybe_done(visitor));
    while visitor.as_mut().output_mut().is_none() {
        context.stop.set(false);
        context.executor.borrow_mut().start_main();
        drive(context, visitor.as_mut(), limits);
        let world = &mut *context.world.borrow_mut();
        world.findings.retain(|finding| !matches!(finding.kind, Claim | Always | Invariant));
        if !world.findings.is_empty() {
            break;
        }
    }
    context.world.borrow_mut().findings.extend(findings);
    guard::as_owner(guard::Owner::Test, || drop(tasks));
}
