//! The only code with which faults change the world. The state of a node or link follows from all active effects, so
//! that ending one fault neither ends nor prolongs another.

use std::cell::{Cell, RefCell};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::chance::Ratio;
use stormglass_sim::fs::{Disk, FaultRule, PowerLoss};
use stormglass_sim::net::{Fate, Latency, LinkConfig, Rule, RuleId};
use stormglass_sim::time::ClockFault;
use stormglass_sim::{CrashPoint, Damage, NodeId, World};

use super::stragglers::Stragglers;
use super::topology::Topology;
use crate::support::RandomStream;
use crate::weather::{FaultRates, Kind, NetworkCut, Setting, disk_fault};

#[cfg(test)]
thread_local! {
    /// How often two effects were compared.
    pub(super) static COMPARISONS: Cell<u64> = const { Cell::new(0) };
}

/// A lasting effect of a fault. A link leads from the first node to the second.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    /// The node counts towards `max_down`, the limit on the servers that are unavailable at once.
    Outage(NodeId, Kind),
    /// The node has restarted, but counts towards `max_down` until it is ready.
    Unready(NodeId),
    /// The node stays down, and restarts when this effect ends. The fault must stop the node itself.
    Down(NodeId),
    Paused(NodeId),
    /// One of its threads is suspended.
    Holding(NodeId),
    Clock(NodeId, ClockFault),
    /// The disk does not answer until this time.
    Stalled(NodeId, Duration),
    /// The disk has only this number of free blocks left.
    Full(NodeId, u64),
    SlowDisk(NodeId, Duration),
    /// The link stays cut, and heals when this effect ends. `ActiveEffects::cut` makes the cut itself.
    Cut([NodeId; 2]),
    /// The link holds its messages back until this effect ends.
    Held([NodeId; 2]),
    SlowLink([NodeId; 2], Duration),
    Lossy([NodeId; 2], Setting),
}

/// The node or the link that an effect changes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum EffectPlace {
    Node(NodeId),
    Link([NodeId; 2]),
}

impl Effect {
    fn place(self) -> EffectPlace {
        use Effect::*;
        match self {
            Outage(node, _) | Unready(node) | Down(node) | Paused(node) | Holding(node) => {
                EffectPlace::Node(node)
            }
            Clock(node, _) | Stalled(node, _) | Full(node, _) | SlowDisk(node, _) => EffectPlace::Node(node),
            Cut(link) | Held(link) | SlowLink(link, _) | Lossy(link, _) => EffectPlace::Link(link),
        }
    }

    /// Returns whether two effects on one place change the same setting.
    fn competes_with(self, other: Effect) -> bool {
        use Effect::*;
        #[cfg(test)]
        COMPARISONS.set(COMPARISONS.get() + 1);
        match [self, other] {
            [Clock(_, x), Clock(_, y)] => discriminant(&x) == discriminant(&y),
            [Lossy(_, x), Lossy(_, y)] => discriminant(&x) == discriminant(&y),
            _ => discriminant(&self) == discriminant(&other),
        }
    }

    /// Returns the priority among effects on the same setting. The strongest applies, and on a tie the latest.
    fn strength(self) -> Duration {
        match self {
            Effect::SlowDisk(_, time) | Effect::SlowLink(_, time) | Effect::Stalled(_, time) => time,
            _ => Duration::ZERO,
        }
    }
}

/// The effects of all faults that have not ended. Whenever one begins or ends, its setting, such as the latency of one
/// link, gets the value of the strongest effect that remains, or else its original value.
#[derive(Default)]
pub(crate) struct ActiveEffects {
    /// The effects on each place with the numbers of their faults, oldest first. One partition of a large cluster has
    /// tens of thousands, so a change must look only at those of its own place.
    effects: RefCell<BTreeMap<EffectPlace, Vec<(u64, Effect)>>>,
    next_fault: Cell<u64>,
    /// The settings that effects have replaced.
    sync_latencies: RefCell<BTreeMap<NodeId, Latency>>,
    link_latencies: RefCell<BTreeMap<[NodeId; 2], Latency>>,
}

/// The effects of one fault. If its storm is cancelled, they are forgotten but not undone.
pub(super) struct AppliedEffects {
    world: World,
    active: Rc<ActiveEffects>,
    fault: u64,
    effects: Vec<Effect>,
}

impl AppliedEffects {
    /// Undoes the effects when `work` completes.
    pub(super) async fn during(mut self, work: impl Future) {
        work.await;
        for effect in self.withdraw() {
            self.active.update(self.world, effect);
        }
    }

    /// Takes the effects out of the active ones, without changing the world.
    fn withdraw(&mut self) -> Vec<Effect> {
        let mut all = self.active.effects.borrow_mut();
        for effect in &self.effects {
            if let Entry::Occupied(mut of_place) = all.entry(effect.place()) {
                of_place.get_mut().retain(|(fault, _)| *fault != self.fault);
                if of_place.get().is_empty() {
                    of_place.remove();
                }
            }
        }
        std::mem::take(&mut self.effects)
    }
}

impl Drop for AppliedEffects {
    fn drop(&mut self) {
        self.withdraw();
    }
}

impl ActiveEffects {
    /// Applies the effects of a new fault. `AppliedEffects::during` undoes them.
    pub(super) fn impose(self: &Rc<Self>, world: World, effects: Vec<Effect>) -> AppliedEffects {
        let fault = self.next_fault.replace(self.next_fault.get() + 1);
        for &effect in &effects {
            self.effects.borrow_mut().entry(effect.place()).or_default().push((fault, effect));
            self.update(world, effect);
        }
        AppliedEffects { world, active: self.clone(), fault, effects }
    }

    pub(super) fn cut(self: &Rc<Self>, world: World, cuts: &[NetworkCut]) -> AppliedEffects {
        for NetworkCut { from, to, one_way } in cuts {
            if *one_way { world.partition_one_way(from, to) } else { world.partition(from, to) }
        }
        self.impose(world, cuts.iter().flat_map(NetworkCut::links).map(Effect::Cut).collect())
    }

    /// Stops a server that is no member, which counts as no fault.
    pub(super) fn decommission(self: &Rc<Self>, world: World, server: NodeId) -> AppliedEffects {
        world.stop(server);
        self.impose(world, vec![Effect::Down(server)])
    }

    /// Returns the servers that count towards `max_down`.
    pub(super) fn down(&self) -> BTreeSet<NodeId> {
        let effects = self.effects.borrow();
        // The nodes come before the links.
        let of_nodes = effects.iter().take_while(|(place, _)| matches!(place, EffectPlace::Node(_)));
        let node = |(_, effect): &(u64, Effect)| match *effect {
            Effect::Outage(node, _) | Effect::Unready(node) => Some(node),
            _ => None,
        };
        of_nodes.flat_map(|(_, effects)| effects).filter_map(node).collect()
    }

    /// Returns the kind of the latest outage of a node.
    pub(crate) fn outage_of(&self, node: NodeId) -> Option<Kind> {
        match self.strongest(Effect::Outage(node, Kind::Crashes))? {
            Effect::Outage(_, kind) => Some(kind),
            _ => None,
        }
    }

    /// Returns the fault that keeps a node from working normally.
    pub(crate) fn fault_of(&self, node: NodeId) -> Option<Kind> {
        let is_stalled = self.has(Effect::Stalled(node, Duration::ZERO)) || self.has(Effect::Holding(node));
        let is_slow = self.has(Effect::SlowDisk(node, Duration::ZERO));
        self.outage_of(node).or(is_stalled.then_some(Kind::Stalls)).or(is_slow.then_some(Kind::SlowNodes))
    }

    /// Returns whether any fault is active. A spare server that stays down is none.
    pub(crate) fn has_any(&self) -> bool {
        self.any(|effect| !matches!(effect, Effect::Down(_)))
    }

    pub(crate) fn has_lossy_link(&self) -> bool {
        self.any(|effect| matches!(effect, Effect::Lossy(_, Setting::Loss(_))))
    }

    pub(crate) fn has_wrong_clock(&self) -> bool {
        self.any(|effect| matches!(effect, Effect::Clock(..)))
    }

    fn any(&self, is_wanted: impl Fn(Effect) -> bool) -> bool {
        self.effects.borrow().values().flatten().any(|(_, effect)| is_wanted(*effect))
    }

    /// Returns whether any active effect changes the same setting as `like`, whose amount is ignored.
    pub(super) fn has(&self, like: Effect) -> bool {
        self.strongest(like).is_some()
    }

    /// Returns the effect that decides the setting that `like` changes.
    fn strongest(&self, like: Effect) -> Option<Effect> {
        let effects = self.effects.borrow();
        let of_place = effects.get(&like.place())?.iter().map(|(_, effect)| *effect);
        of_place.filter(|effect| effect.competes_with(like)).max_by_key(|effect| effect.strength())
    }

    /// Brings the world up to date after this effect has begun or ended.
    fn update(&self, world: World, changed: Effect) {
        match self.strongest(changed) {
            Some(effect) => self.apply(world, effect),
            None => self.restore(world, changed),
        }
    }

    fn apply(&self, world: World, effect: Effect) {
        match effect {
            // These only mark a node or link; their faults have already changed it.
            Effect::Outage(..) | Effect::Unready(_) | Effect::Holding(_) => {}
            Effect::Down(_) | Effect::Cut(_) => {}
            Effect::Paused(node) => world.pause(node),
            Effect::Clock(node, fault) => world.skew(node, fault),
            Effect::Stalled(node, until) => {
                let now = world.now();
                world.disk(node, |disk| disk.stall(now.as_nanos() as u64, until.saturating_sub(now)));
            }
            Effect::Lossy([from, to], setting) => {
                let mut config = world.link_config(from, to);
                match setting {
                    Setting::Loss(share) => config.loss = share,
                    Setting::Copies(share) => config.duplicate = share,
                    Setting::Clock(_) => {}
                }
                world.link(from, to, config);
            }
            Effect::Full(node, free) => world.disk(node, |disk| disk.leave_blocks(Some(free))),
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
        use Setting::{Copies, Loss};
        match ended {
            Effect::Outage(..) | Effect::Unready(_) | Effect::Holding(_) | Effect::Stalled(..) => {}
            Effect::Down(node) => {
                world.restart(node);
                if let Some(pause) = self.strongest(Effect::Paused(node)) {
                    self.apply(world, pause);
                }
            }
            Effect::Paused(node) => world.resume(node),
            Effect::Clock(node, ClockFault::Freeze) => world.skew(node, ClockFault::Thaw),
            Effect::Clock(node, ClockFault::Drift(_)) => world.skew(node, ClockFault::Drift(0)),
            Effect::Clock(node, _) => world.skew(node, ClockFault::Offset(0)),
            Effect::Lossy(link, Loss(_)) => self.apply(world, Effect::Lossy(link, Loss(Ratio::ZERO))),
            Effect::Lossy(link, _) => self.apply(world, Effect::Lossy(link, Copies(Ratio::ZERO))),
            Effect::Full(node, _) => world.disk(node, |disk| disk.leave_blocks(None)),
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

/// Turns on the faults that strike single messages and disk operations with a probability.
pub(super) fn begin_rates(world: World, topology: &Topology, rates: &FaultRates) {
    if let Some(link) = &rates.link {
        world.links(link.clone());
    }
    for &server in &topology.servers {
        for fault in &rates.disks {
            world.disk(server, |disk| disk.fault(FaultRule::new(disk_fault(fault.kind)).rate(fault.rate)));
        }
    }
}

/// Makes each broadcast to one group of replicas late for a minority of them, until `end_stragglers`.
pub(super) fn delay_stragglers(world: World, topology: &Topology, delay: Duration) -> RuleId {
    let salt = RandomStream::Weather("stragglers").open(world).next_u64();
    let stragglers = RefCell::new(Stragglers::new(topology.pick_group(salt), salt));
    let rule = Rule::new(Fate::Delay(delay));
    world.rule(
        rule.matching(move |message| {
            !message.reply && stragglers.borrow_mut().is_late(message.from, message.to)
        }),
    )
}

pub(super) fn end_stragglers(world: World, rule: RuleId) {
    world.remove_rule(rule);
}

/// Ends all faults, including those that the story has injected itself, so that recovery depends on the protocol alone.
pub(super) fn end_all(world: World, topology: &Topology, active: &ActiveEffects) {
    world.clear_crash_points();
    world.heal();
    world.links(LinkConfig::default());
    for node in topology.nodes() {
        world.skew(node, ClockFault::Thaw);
        world.skew(node, ClockFault::Drift(0));
        world.skew(node, ClockFault::Offset(0));
    }
    for &server in &topology.servers {
        world.disk(server, Disk::clear_faults);
        world.resume(server);
        if !active.has(Effect::Down(server)) {
            world.restart(server);
        }
    }
}

/// Fails the operations of a disk that `rule` selects, until `end`.
pub(super) async fn fail_disk(world: World, node: NodeId, rule: FaultRule, end: impl Future) {
    let rule = world.disk(node, |disk| disk.fault(rule));
    end.await;
    world.disk(node, |disk| disk.remove_fault(rule));
}

/// Fails the next operation of this kind on a file, or below a directory.
pub(super) fn fail_once_at(world: World, node: NodeId, kind: Kind, path: &str) {
    world.disk(node, |disk| disk.fault(FaultRule::new(disk_fault(kind)).under(path).once()));
}

pub(super) fn fill_disk(world: World, node: NodeId) {
    world.mark_fault(Kind::FullDisks.name().noun, node);
    world.disk(node, |disk| disk.leave_blocks(Some(0)));
}

/// Ends what `fail_once_at` and `fill_disk` have begun.
pub(crate) fn repair_disk(world: World, node: NodeId) {
    world.disk(node, |disk| {
        disk.clear_faults();
        disk.leave_blocks(None);
    });
}

pub(super) fn cut_power(world: World, node: NodeId, how: PowerLoss, salt: u64) {
    world.power_off_losing(node, how, salt);
}

/// Changes a clock until the end of the storm.
pub(super) fn set_clock(world: World, node: NodeId, fault: ClockFault) {
    world.skew(node, fault);
}

pub(super) fn crash_if(world: World, decide: impl Fn(NodeId, CrashPoint) -> bool + 'static) {
    world.set_crash_points(decide);
}

pub(super) fn reset_connections(world: World, node: NodeId) {
    world.note_on(node, "fault: its connections are reset");
    world.reset_connections(node);
}

/// Resets the connections between two nodes, so that the client notices it first.
pub(super) fn reset_connections_of_client(world: World, client: NodeId, server: NodeId) {
    world.note_on(client, &format!("fault: its connections to {} are reset", world.name(server)));
    world.reset_connections_to(client, Some(server));
}

pub(super) fn terminate(world: World, node: NodeId) {
    world.terminate(node);
}

/// Stops a node in a way that counts as no fault.
pub(super) fn kill(world: World, node: NodeId) {
    world.stop(node);
}

/// Restarts a node in a way that counts as no fault. It may still be up, as a native node is when its function returns.
pub(super) fn relaunch(world: World, node: NodeId) {
    let starts = world.starts(node);
    world.stop(node);
    world.restart(node);
    // A retired node stays down.
    let restarts = world.starts(node) - starts;
    world.activity(|activity| activity.restarts += restarts);
}

pub(super) fn stop(world: World, node: NodeId, kind: Kind) {
    if let Kind::PowerLosses | Kind::Wipes = kind { world.power_off(node) } else { world.crash(node) }
}

/// Returns whether the disk had data.
pub(super) fn wipe(world: World, node: NodeId) -> bool {
    let had_data = !world.is_executable(node) || world.has_data(node, &is_data(world, node));
    world.wipe(node);
    if world.is_executable(node) {
        world.disk(node, Disk::clear_faults);
        world.reinstall(node).expect("an empty disk without faults takes the files again");
    }
    had_data
}

/// Returns the damaged file, if the node has written any.
pub(super) fn damage(world: World, node: NodeId, damage: Damage, variant: u64) -> Option<PathBuf> {
    world.damage_file(node, damage, variant, &is_data(world, node))
}

/// Returns a predicate that selects the files that the node wrote itself.
fn is_data(world: World, node: NodeId) -> impl Fn(&Path) -> bool {
    let installed = if world.is_executable(node) { world.installed_files(node) } else { Vec::new() };
    // Programs and their caches are no data of the system under test.
    let is_cache = |path: &Path| path.starts_with("/dev") || path.iter().any(|part| part == "__pycache__");
    move |path| !is_cache(path) && installed.iter().all(|file| file != path)
}
