//! The storm: injects the faults of a plan into a world, then ends them all.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use futures::future::{LocalBoxFuture, join, join_all, pending, select};
use stormglass_sim::chance::{Ratio, Stream};
use stormglass_sim::fs::{Disk, FaultRule};
use stormglass_sim::net::LinkConfig;
use stormglass_sim::time::{ClockFault, sleep};
use stormglass_sim::{NodeId, World};

use super::crash_points::crash_at_points;
use super::fault_plan::{Clocks, Rhythm};
use super::partition::Shape;
use super::{FaultPlan, Shared, inject};
use crate::support::fault_table::{FaultName, Kind};
use crate::support::streams::RandomStream;

/// The nodes of a storm, and the number of servers that are down.
#[derive(Clone)]
pub(super) struct Targets {
    pub(super) world: World,
    pub(super) servers: Rc<[NodeId]>,
    /// Servers and clients.
    pub(super) all: Rc<[NodeId]>,
    pub(super) down: Rc<Cell<usize>>,
    pub(super) max_down: usize,
    began: Duration,
    /// The groups of replicas of a test with generated operations.
    groups: Vec<Vec<NodeId>>,
    /// The latest time at which a write began that has been acknowledged.
    written_at: Rc<Cell<Duration>>,
}

impl Targets {
    pub(super) fn new(world: World, servers: &[NodeId], clients: &[NodeId], max_down: usize) -> Targets {
        Targets {
            world,
            servers: servers.into(),
            all: servers.iter().chain(clients).copied().collect(),
            down: Rc::new(Cell::new(0)),
            max_down: max_down.min(servers.len()),
            began: world.now(),
            groups: Vec::new(),
            written_at: Rc::default(),
        }
    }

    /// Returns whether all other replicas have restarted since the latest acknowledged write began. They may still
    /// be loading their data from this server, so a restart would amount to an outage of all, beyond `max_down`.
    pub(super) fn has_last_copy(&self, server: NodeId) -> bool {
        let (world, written_at) = (self.world, self.written_at.get().max(self.began));
        let is_reloading = |node: NodeId| !world.is_up(node) || world.started_at(node) > written_at;
        let mut groups = self.groups.iter().filter(|it| it.contains(&server) && it.len() > self.max_down);
        let is_last = |group: &Vec<NodeId>| group.iter().all(|node| *node == server || is_reloading(*node));
        groups.any(is_last)
    }

    pub(super) fn clients(&self) -> &[NodeId] {
        &self.all[self.servers.len()..]
    }
}

impl FaultPlan {
    /// Injects the faults for as long as the plan says. Then heals links and disks, restarts and resumes
    /// servers, and corrects clocks.
    pub(crate) async fn run(
        &self,
        world: World,
        shared: &RefCell<Shared>,
        servers: &[NodeId],
        clients: &[NodeId],
    ) {
        let targets = Targets {
            groups: if shared.borrow().has_workload { shared.borrow().groups.clone() } else { Vec::new() },
            written_at: shared.borrow().progress.written_at.clone(),
            ..Targets::new(world, servers, clients, self.max_down)
        };
        if let Some(link) = &self.link {
            world.links(link.clone());
        }
        for &server in servers {
            for &(fault, rate) in &self.disks {
                world.disk(server, |disk| disk.fault(FaultRule::new(fault).rate(rate)));
            }
        }
        let mut faults: Vec<LocalBoxFuture<'_, ()>> = Vec::new();
        if let Some((rhythm, shapes)) = &self.partitions {
            faults.push(Box::pin(partitions(&targets, *rhythm, shapes)));
        }
        for (kind, rhythm) in [
            (Kind::Crashes, self.crashes),
            (Kind::PowerLosses, self.power_losses),
            (Kind::Pauses, self.pauses),
        ] {
            if let Some(rhythm) = rhythm {
                faults.push(Box::pin(outages(&targets, kind, rhythm)));
            }
        }
        if let Some(clocks) = self.clocks {
            faults.push(Box::pin(skew_clocks(&targets, clocks)));
        }
        if !self.crash_points.is_empty() {
            faults.push(Box::pin(crash_at_points(&targets, &self.crash_points)));
        }
        // A storm without faults still lasts as long.
        faults.push(Box::pin(pending()));
        // A server that shuts down slowly prolongs it.
        let storm = join(inject::sleep_in_storm(shared, self.lasts), inject::run(&targets, shared, self));
        select(Box::pin(storm), join_all(faults)).await;
        end_faults(&targets);
        shared.borrow_mut().wants_reads = false;
        if let Some(outage) = &self.final_outage {
            inject::run(&targets, shared, outage).await;
        }
    }
}

/// Ends all faults at once. How long it takes to recover depends on the protocol alone.
fn end_faults(targets: &Targets) {
    let world = targets.world;
    world.clear_crash_points();
    world.heal();
    world.links(LinkConfig::default());
    for &node in targets.all.iter() {
        world.skew(node, ClockFault::Thaw);
        world.skew(node, ClockFault::Drift(0));
        world.skew(node, ClockFault::Offset(0));
    }
    for &server in targets.servers.iter() {
        world.disk(server, Disk::clear_faults);
        world.resume(server);
        if !world.is_up(server) {
            world.restart(server);
        }
    }
}

/// Opens a stream of the weather.
pub(super) fn stream(world: World, stream: RandomStream<'_>) -> Stream {
    world.stream(&stream.to_string())
}

/// Decides whether one fault takes place. It always does, except when `shrink` tests whether the failure
/// occurs without it. The decision has its own stream, so that it does not change the times of the other
/// faults.
pub(crate) fn happens(world: World, fault: FaultName) -> bool {
    stream(world, RandomStream::Happens(fault)).happens()
}

/// Draws a duration around a mean. Fixed intervals would never hit what happens between them.
pub(super) fn about(stream: Stream, mean: Duration) -> Duration {
    mean.mul_f64(0.1) + Duration::from_nanos(stream.below(2 * mean.as_nanos().clamp(1, 1 << 62) as u64))
}

async fn partitions(targets: &Targets, rhythm: Rhythm, shapes: &[Shape]) {
    let stream = stream(targets.world, RandomStream::Timing(Kind::Partitions.name()));
    loop {
        sleep(about(stream, rhythm.every)).await;
        let shape = stream.pick(shapes).copied().unwrap_or(Shape::DEFAULT);
        let cuts = shape.draw(&targets.all, stream);
        if happens(targets.world, Kind::Partitions.name()) {
            cuts.iter().for_each(|cut| cut.apply(targets.world));
        }
        sleep(about(stream, rhythm.lasts)).await;
        targets.world.heal();
    }
}

async fn outages(targets: &Targets, kind: Kind, rhythm: Rhythm) {
    let fault = kind.name();
    let world = targets.world;
    let stream = stream(world, RandomStream::Timing(fault));
    loop {
        sleep(about(stream, rhythm.every)).await;
        let up: Vec<NodeId> = targets.servers.iter().copied().filter(|server| world.is_up(*server)).collect();
        let Some(&server) = stream.pick(&up) else { continue };
        if targets.down.get() >= targets.max_down || kind.restarts() && targets.has_last_copy(server) {
            continue;
        }
        if !happens(world, fault) {
            sleep(about(stream, rhythm.lasts)).await;
            continue;
        }
        targets.down.set(targets.down.get() + 1);
        match kind {
            Kind::Pauses => world.pause(server),
            Kind::PowerLosses => world.power_off(server),
            _ => world.crash(server),
        }
        sleep(about(stream, rhythm.lasts)).await;
        if kind.restarts() {
            world.restart(server)
        } else {
            world.resume(server)
        }
        targets.down.set(targets.down.get() - 1);
    }
}

async fn skew_clocks(targets: &Targets, clocks: Clocks) {
    let world = targets.world;
    let stream = stream(world, RandomStream::Timing(Kind::Clocks.name()));
    let signed = |max: i64| {
        let size = stream.below(max.unsigned_abs().max(1)) as i64;
        if stream.below(2) == 0 { size } else { -size }
    };
    loop {
        sleep(about(stream, clocks.rhythm.every)).await;
        let Some(&node) = stream.pick(&targets.all) else { return };
        let fault = match stream.below(3) {
            0 => ClockFault::Step(signed(clocks.jump)),
            1 => ClockFault::Drift(signed(clocks.drift)),
            _ if clocks.freezes && stream.chance(Ratio::percent(50)) => ClockFault::Freeze,
            _ => ClockFault::Offset(signed(clocks.jump)),
        };
        let freezes = matches!(fault, ClockFault::Freeze);
        if happens(world, Kind::Clocks.name()) {
            world.skew(node, fault);
        }
        if freezes {
            sleep(about(stream, clocks.rhythm.lasts)).await;
            world.skew(node, ClockFault::Thaw);
        }
    }
}
