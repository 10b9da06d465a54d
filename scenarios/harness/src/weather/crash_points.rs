//! Crashes right after an fsync or right before a reply. A crash at a random time rarely falls between two
//! steps that follow each other at once.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use futures::future::{Either, pending, select};
use futures::stream::{FuturesUnordered, StreamExt};
use stormglass_sim::chance::{Ratio, Stream};
use stormglass_sim::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use stormglass_sim::time::sleep;
use stormglass_sim::{CrashPoint, NodeId};

use super::rare_syncs::SyncCounts;
use super::storm::{Targets, about, happens, stream};
use crate::support::streams::RandomStream;

/// The crashes of one seed at one kind of crash point.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct PointCrashes {
    pub(crate) point: CrashPoint,
    /// The probability of the first crash, each time that a server reaches the point. Each crash halves it,
    /// so that servers make progress.
    pub(crate) probability: f64,
    /// The mean duration until the server restarts.
    pub(crate) lasts: Duration,
    /// Whether the crash is a power loss of the host.
    pub(crate) power: bool,
    /// If set, crashes begin at this time of the storm, and the probability is divided by the number of similar syncs so far.
    pub(crate) prefers_rare_from: Option<Duration>,
}

/// A server that has just crashed.
struct Crashed {
    server: NodeId,
    crashes: PointCrashes,
    stream: Stream,
}

/// Crashes servers at crash points, and restarts them.
pub(super) async fn crash_at_points(targets: &Targets, plan: &[PointCrashes]) {
    let world = targets.world;
    let (sender, crashed) = unbounded_channel();
    let plan: Vec<(PointCrashes, Stream, Cell<f64>)> = plan
        .iter()
        .map(|crashes| {
            let timing = stream(world, RandomStream::Timing(crashes.point.into()));
            (*crashes, timing, Cell::new(crashes.probability))
        })
        .collect();
    let Targets { servers, down, max_down, .. } = targets.clone();
    let limits = targets.clone();
    let (began, syncs) = (world.now(), RefCell::new(SyncCounts::default()));
    world.set_crash_points(move |server, point| {
        let Some((crashes, stream, probability)) = plan.iter().find(|(crashes, ..)| crashes.point == point)
        else {
            return false;
        };
        let similar = match crashes.prefers_rare_from {
            Some(_) => syncs.borrow_mut().add(server, &world.synced_path(server).unwrap_or_default()),
            None => 1,
        };
        let has_begun = crashes.prefers_rare_from.is_none_or(|from| world.now() >= began + from);
        let may_crash =
            has_begun && down.get() < max_down && servers.contains(&server) && !limits.has_last_copy(server);
        if !may_crash || !stream.chance(Ratio::from_f64(probability.get() / f64::from(similar))) {
            return false;
        }
        probability.set(probability.get() / 2.0);
        if !happens(world, point.into()) {
            return false;
        }
        down.set(down.get() + 1);
        sender.send(Crashed { server, crashes: *crashes, stream: *stream }).is_ok()
    });
    restart(targets, crashed).await;
}

async fn restart(targets: &Targets, mut crashed: UnboundedReceiver<Crashed>) {
    let world = targets.world;
    let mut restarts = FuturesUnordered::new();
    loop {
        let next_restart = async {
            if restarts.next().await.is_none() {
                pending().await
            }
        };
        let Either::Left((Some(Crashed { server, crashes, stream }), _)) =
            select(std::pin::pin!(crashed.recv()), std::pin::pin!(next_restart)).await
        else {
            continue;
        };
        if crashes.power {
            // The crash at the point and this power loss are one fault.
            world.activity(|activity| activity.remove_fault(super::Kind::Crashes.name().noun));
            world.power_off(server);
        }
        let down: Rc<Cell<usize>> = targets.down.clone();
        restarts.push(async move {
            sleep(about(stream, crashes.lasts)).await;
            world.restart(server);
            down.set(down.get() - 1);
        });
    }
}
