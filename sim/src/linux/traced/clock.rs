//! The clocks that the vDSO reads.
//!
//! Virtual time stands still while a program runs, but a program expects its clock to advance. So each reading takes a few
//! nanoseconds, by which the node's programs are ahead of the world. A thread lets the world catch up before a call that
//! depends on time.

use std::cell::Cell;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::image::SharedPage;
use crate::NodeId;
use crate::engine::with_world;
pub(super) use crate::linux::kernel::pass;
use crate::linux::timing::{CLOCK_READS_PER_STOP, MAX_CLOCK_READ_TIME, nanos};

/// The uptime of a machine when its program starts, in nanoseconds. Programs take a time near 0 for "never".
const BOOT: u64 = 1_000_000_000_000;

pub(super) struct Clock {
    node: NodeId,
    /// The uptime minus the node's monotonic clock, wrapping.
    offset: u64,
    /// The last reading of the uptime.
    latest: Cell<u64>,
}

impl Clock {
    /// Creates the clock of a node that starts. The uptime begins again unless its machine has stayed on.
    pub(super) fn new(node: NodeId, is_booted: bool) -> Clock {
        with_world(|world| {
            let local = world.local_time(node);
            let offset = &mut world.nodes[node.index()].uptime_offset;
            if !is_booted {
                *offset = BOOT.wrapping_sub(local);
            }
            Clock { node, offset: *offset, latest: Cell::new(local.wrapping_add(*offset)) }
        })
    }

    /// Calls `run`, during which a program can read the clocks.
    pub(super) fn during<R>(&self, page: &SharedPage, tick: u64, run: impl FnOnce() -> R) -> R {
        let (now, tick) = with_world(|world| {
            let (clock, local) = (world.clock(self.node), world.local_time(self.node));
            let wall = clock.wall(world.now, world.epoch).as_nanos() as u64;
            let uptime = local.wrapping_add(self.offset);
            page.wall_offset.store(wall.wrapping_sub(uptime), Relaxed);
            let is_frozen = clock.when(local + 1).is_none();
            (uptime.max(self.latest.get()), if is_frozen { 0 } else { tick })
        });
        page.now.store(now, Relaxed);
        page.tick.store(tick, Relaxed);
        page.readings.store(CLOCK_READS_PER_STOP.cast_signed(), Relaxed);
        let result = run();
        // The program could have written anything to the page.
        self.latest
            .set(page.now.load(Relaxed).clamp(now, now + nanos(MAX_CLOCK_READ_TIME) * CLOCK_READS_PER_STOP));
        result
    }

    /// Reads the monotonic clock, in nanoseconds.
    pub(super) fn read(&self, page: &SharedPage, tick: u64) -> u64 {
        self.during(page, tick, || page.now.fetch_add(page.tick.load(Relaxed), Relaxed));
        self.latest.get()
    }

    /// Returns the virtual time until the node's clock shows what programs have read. Zero if it is frozen.
    pub(super) fn lead(&self) -> Duration {
        with_world(|world| {
            let at = world.clock(self.node).when(self.latest.get().wrapping_sub(self.offset)).unwrap_or(0);
            Duration::from_nanos(at.saturating_sub(world.now))
        })
    }
}
