//! Plans faults of which each kind recurs independently, at its own rate.

use std::time::Duration;

use stormglass_sim::chance::{Ratio, Stream};
use stormglass_sim::time::ClockFault;

use crate::faults::planner::{Planner, View};
use crate::faults::step::{Aim, Fault, Origin, Step};
use crate::support::streams::RandomStream;
use crate::weather::{Clocks, FaultPlan, Kind, Rhythm, Setting, Shape, about};

struct Recurring {
    rhythm: Rhythm,
    shapes: Vec<Shape>,
    clocks: Option<Clocks>,
    is_due: bool,
}

pub(super) fn of(plan: &FaultPlan) -> impl Iterator<Item = Box<dyn Planner>> {
    let rhythms = plan.rhythms.iter().copied().chain(plan.clocks.map(|clocks| clocks.rhythm));
    rhythms.map(|rhythm| {
        Box::new(Recurring { rhythm, shapes: plan.shapes.clone(), clocks: plan.clocks, is_due: false }) as _
    })
}

impl Planner for Recurring {
    fn next(&mut self, view: &View<'_>) -> Option<Vec<Step>> {
        if view.left.is_zero() {
            return None;
        }
        let stream = RandomStream::Timing(self.rhythm.kind.name()).open(view.world);
        self.is_due = !self.is_due;
        if self.is_due {
            return Some(vec![Step::Sleep(about(stream, self.rhythm.every))]);
        }
        Some(match self.draw(view, stream) {
            None => Vec::new(),
            Some(fault) if fault.setting.is_some_and(|it| it != Setting::Clock(ClockFault::Freeze)) => {
                vec![Step::Begin(fault)]
            }
            Some(fault) => {
                let lasts = about(stream, self.rhythm.lasts);
                vec![Step::Begin(Fault { lasts, label: Some(0), ..fault }), Step::Sleep(lasts), Step::End(0)]
            }
        })
    }

    fn is_periodic(&self) -> bool {
        true
    }
}

impl Recurring {
    fn draw(&self, view: &View<'_>, stream: Stream) -> Option<Fault> {
        let (world, kind, mut nodes) = (view.world, self.rhythm.kind, view.topology.nodes());
        let fault_of = |node| Fault {
            origin: Origin::Periodic,
            ..Fault::new(kind, Aim::at(world, &[node]), Duration::ZERO, 0)
        };
        match kind {
            Kind::Partitions => {
                let shape = stream.pick(&self.shapes).copied().unwrap_or_default();
                stream.shuffle(&mut nodes);
                // The first node is the bridge, and the target is at one of its ends.
                let target = *nodes.get(usize::from(shape == Shape::Bridge && nodes.len() > 2))?;
                let mut fault = Fault { shape, ..fault_of(target) };
                fault.aim.others = Aim::at(world, &nodes).targets;
                fault.random = if shape == Shape::OneWay { stream.below(2) << 63 } else { 0 };
                Some(fault)
            }
            Kind::Clocks => {
                let fault = fault_of(*stream.pick(&nodes)?);
                Some(Fault { setting: Some(Setting::Clock(draw_clock_fault(self.clocks?, stream))), ..fault })
            }
            _ => {
                nodes.retain(|node| view.topology.servers.contains(node) && world.is_up(*node));
                let server = *stream.pick(&nodes)?;
                view.has_room.then(|| fault_of(server))
            }
        }
    }
}

fn draw_clock_fault(clocks: Clocks, stream: Stream) -> ClockFault {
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
