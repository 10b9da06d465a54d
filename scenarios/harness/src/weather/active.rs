//! The effects that faults currently have. The state of a node or link follows from all of them, so that ending one
//! fault neither ends nor prolongs another.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::ClockFault;
use stormglass_sim::{NodeId, World};

use super::Kind;

/// A lasting effect of a fault. A link leads from the first node to the second.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    /// The node counts towards `max_down`.
    Outage(NodeId, Kind),
    /// The node is not restarted. Each kind of fault stops it in its own way.
    Down(NodeId),
    Paused(NodeId),
    /// The clock is off by these nanoseconds.
    Offset(NodeId, i64),
    /// The disk has room for these bytes.
    Full(NodeId, u64),
    SlowDisk(NodeId, Duration),
    /// The link is not healed. The partition cuts it together with its other links.
    Cut([NodeId; 2]),
    Held([NodeId; 2]),
    SlowLink([NodeId; 2], Duration),
}

impl Effect {
    /// Returns whether both change the same setting.
    fn competes_with(self, other: Effect) -> bool {
        use Effect::*;
        match [self, other] {
            [Offset(one, _), Offset(other, _)]
            | [Full(one, _), Full(other, _)]
            | [SlowDisk(one, _), SlowDisk(other, _)] => one == other,
            [SlowLink(one, _), SlowLink(other, _)] => one == other,
            _ => self == other,
        }
    }

    /// Returns its rank among competing effects. Of those with the highest, the latest applies.
    fn strength(self) -> Duration {
        match self {
            Effect::SlowDisk(_, delay) | Effect::SlowLink(_, delay) => delay,
            _ => Duration::ZERO,
        }
    }
}

#[derive(Default)]
pub(crate) struct ActiveEffects {
    /// The effects of each fault, in the order in which the faults began.
    faults: RefCell<BTreeMap<u64, Vec<Effect>>>,
    next_fault: Cell<u64>,
    /// The settings that effects have replaced.
    capacities: RefCell<BTreeMap<NodeId, Option<u64>>>,
    sync_latencies: RefCell<BTreeMap<NodeId, Latency>>,
    link_latencies: RefCell<BTreeMap<[NodeId; 2], Latency>>,
}

/// Forgets a fault's effects, even if its storm is cancelled.
struct Registration {
    active: Rc<ActiveEffects>,
    fault: u64,
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.active.faults.borrow_mut().remove(&self.fault);
    }
}

impl ActiveEffects {
    /// Keeps these effects until `end` completes.
    pub(super) async fn impose(
        self: Rc<Self>,
        world: World,
        effects: Vec<Effect>,
        end: impl Future<Output = ()>,
    ) {
        let fault = self.next_fault.replace(self.next_fault.get() + 1);
        self.faults.borrow_mut().insert(fault, effects.clone());
        let registration = Registration { active: self.clone(), fault };
        effects.iter().for_each(|effect| self.update(world, *effect));
        end.await;
        drop(registration);
        effects.iter().for_each(|effect| self.update(world, *effect));
    }

    /// Returns the kind of the latest outage of a node.
    pub(crate) fn outage_of(&self, node: NodeId) -> Option<Kind> {
        self.faults.borrow().values().flatten().rev().find_map(|effect| match *effect {
            Effect::Outage(struck, kind) if struck == node => Some(kind),
            _ => None,
        })
    }

    pub(crate) fn is_slow(&self, node: NodeId) -> bool {
        self.strongest(Effect::SlowDisk(node, Duration::ZERO)).is_some()
    }

    /// Returns the effect that decides the setting that `like` changes.
    pub(super) fn strongest(&self, like: Effect) -> Option<Effect> {
        let faults = self.faults.borrow();
        faults.values().flatten().copied().filter(|it| it.competes_with(like)).max_by_key(|it| it.strength())
    }

    fn update(&self, world: World, changed: Effect) {
        match self.strongest(changed) {
            Some(effect) => self.apply(world, effect),
            None => self.restore(world, changed),
        }
    }

    fn apply(&self, world: World, effect: Effect) {
        match effect {
            Effect::Outage(..) | Effect::Down(_) | Effect::Cut(_) => {}
            Effect::Paused(node) => world.pause(node),
            Effect::Offset(node, offset) => world.skew(node, ClockFault::Offset(offset)),
            Effect::Full(node, room) => world.disk(node, |disk| {
                self.capacities.borrow_mut().entry(node).or_insert(disk.config().capacity);
                disk.leave_room(room);
            }),
            Effect::SlowDisk(node, delay) => world.disk(node, |disk| {
                self.sync_latencies.borrow_mut().entry(node).or_insert(disk.config().sync);
                disk.configure(|config| config.sync = Latency::Constant(delay));
            }),
            Effect::Held([from, to]) => world.hold(from, to),
            Effect::SlowLink([from, to], delay) => {
                let config = world.link_config(from, to);
                self.link_latencies.borrow_mut().entry([from, to]).or_insert(config.latency);
                world.link(from, to, LinkConfig { latency: Latency::Constant(delay), ..config });
            }
        }
    }

    fn restore(&self, world: World, ended: Effect) {
        match ended {
            Effect::Outage(..) => {}
            Effect::Down(node) => {
                world.restart(node);
                if let Some(pause) = self.strongest(Effect::Paused(node)) {
                    self.apply(world, pause);
                }
            }
            Effect::Paused(node) => world.resume(node),
            Effect::Offset(node, _) => world.skew(node, ClockFault::Offset(0)),
            Effect::Full(node, _) => {
                if let Some(capacity) = self.capacities.borrow_mut().remove(&node) {
                    world.disk(node, |disk| disk.configure(|config| config.capacity = capacity));
                }
            }
            Effect::SlowDisk(node, _) => {
                if let Some(sync) = self.sync_latencies.borrow_mut().remove(&node) {
                    world.disk(node, |disk| disk.configure(|config| config.sync = sync));
                }
            }
            Effect::Cut([from, to]) => world.heal_one_way(from, to),
            Effect::Held([from, to]) => world.release(from, to),
            Effect::SlowLink([from, to], _) => {
                if let Some(latency) = self.link_latencies.borrow_mut().remove(&[from, to]) {
                    world.link(from, to, LinkConfig { latency, ..world.link_config(from, to) });
                }
            }
        }
    }
}
