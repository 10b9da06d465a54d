//! Plans faults of which each kind recurs independently, at its own rate.

use std::time::Duration;

use stormglass_sim::chance::{Ratio, Stream};
use stormglass_sim::time::ClockFault;

use crate::faults::planner::{Planner, StormView};
use crate::faults::step::{Fault, FaultOrigin, FaultTargets, PlanStep};
use crate::support::RandomStream;
use crate::weather::{ClockFaults, FaultPlan, Kind, PartitionShape, PeriodicFault, Setting, about};

/// The label by which a step ends the planner's fault, of which only one is active at a time.
const LABEL: usize = 0;

/// The planner of one kind, which alternates between a pause and a fault.
struct PeriodicPlanner {
    periodic: PeriodicFault,
    shapes: Vec<PartitionShape>,
    clocks: Option<ClockFaults>,
    /// Whether the latest step was the pause, so that a fault is due.
    is_due: bool,
}

pub(super) fn planners(plan: &FaultPlan) -> impl Iterator<Item = Box<dyn Planner>> {
    plan.all_periodic().map(|periodic| {
        let shapes = plan.shapes.clone();
        Box::new(PeriodicPlanner { periodic, shapes, clocks: plan.clocks, is_due: false }) as _
    })
}

impl Planner for PeriodicPlanner {
    fn next(&mut self, view: &StormView<'_>) -> Option<Vec<PlanStep>> {
        if view.left.is_zero() {
            return None;
        }
        let stream = RandomStream::Timing(self.periodic.kind.name()).open(view.world);
        self.is_due = !self.is_due;
        if self.is_due {
            return Some(vec![PlanStep::Sleep(about(stream, self.periodic.every))]);
        }
        let Some(fault) = self.draw(view, stream) else { return Some(Vec::new()) };
        // A change of a clock needs no end, unless it is a freeze.
        if fault.setting.is_some_and(|setting| setting != Setting::Clock(ClockFault::Freeze)) {
            return Some(vec![PlanStep::Begin(fault)]);
        }
        let lasts = about(stream, self.periodic.lasts);
        let fault = Fault { lasts, label: Some(LABEL), ..fault };
        Some(vec![PlanStep::Begin(fault), PlanStep::Sleep(lasts), PlanStep::End(LABEL)])
    }

    fn is_periodic(&self) -> bool {
        true
    }
}

impl PeriodicPlanner {
    /// Draws the target and the details of the next fault, but not its duration. Returns `None` to skip it.
    fn draw(&self, view: &StormView<'_>, stream: Stream) -> Option<Fault> {
        let (world, kind, mut nodes) = (view.world, self.periodic.kind, view.topology.nodes());
        let fault_of = |node| Fault {
            origin: FaultOrigin::Periodic,
            ..Fault::new(kind, FaultTargets::at(world, &[node]), Duration::ZERO, Fault::NO_DETAILS)
        };
        match kind {
            Kind::Partitions => {
                let shape = stream.pick(&self.shapes).copied().unwrap_or_default();
                stream.shuffle(&mut nodes);
                // In a bridge partition the first node stays connected to both sides, so the second is the target.
                let target = *nodes.get(usize::from(shape == PartitionShape::Bridge && nodes.len() > 2))?;
                let mut fault = Fault { shape, ..fault_of(target) };
                fault.targets.others = FaultTargets::at(world, &nodes).nodes;
                // The top bit decides the direction of a one-way partition.
                fault.random = if shape == PartitionShape::OneWay { stream.below(2) << 63 } else { 0 };
                Some(fault)
            }
            Kind::Clocks => {
                let fault = fault_of(*stream.pick(&nodes)?);
                Some(Fault { setting: Some(Setting::Clock(draw_clock_fault(self.clocks?, stream))), ..fault })
            }
            _ => {
                nodes.retain(|node| view.topology.servers.contains(node) && world.is_up(*node));
                let server = *stream.pick(&nodes)?;
                // Skip the outage if as many servers are down as the story tolerates.
                view.has_room.then(|| fault_of(server))
            }
        }
    }
}

fn draw_clock_fault(clocks: ClockFaults, stream: Stream) -> ClockFault {
    let signed = |max: i64| {
        let size = stream.below(max.unsigned_abs().max(1)) as i64;
        if stream.below(2) == 0 { size } else { -size }
    };
    match stream.below(3) {
        0 => ClockFault::Step(signed(clocks.jump)),
        1 => ClockFault::Drift(signed(clocks.drift)),
        _ if clocks.freezes && stream.chance(Ratio::percent(50)) => ClockFault::Freeze,
        _ => ClockFault::Offset(signed(clocks.jump)),
    }
}
