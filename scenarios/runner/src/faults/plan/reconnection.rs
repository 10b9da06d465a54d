//! Plans a second reset during the first messages of a connection that replaces a broken one. A client then logs in,
//! subscribes or resends, and that code rarely expects to be interrupted too.

use std::time::Duration;

use stormglass_sim::NodeId;
use stormglass_sim::activity::Action;

use super::{PlanInputs, StormTimes};
use crate::faults::planner::{Planner, StormView};
use crate::faults::step::{EventOdds, EventPattern, EventSource, Fault, FaultTargets, PlanStep, Wait};
use crate::support::SmallRng;
use crate::weather::{Kind, Weather};

/// The percentage of the seeds that have this planner, if the story allows resets.
const SEEDS: u64 = 25;

/// How often it breaks the connections in one `StormTimes::scale`.
const CYCLES_PER_SCALE: u32 = 4;

/// The percentage of the first resets that end a partition, so that unacknowledged messages have piled up.
const AFTER_PARTITION: u64 = 70;

/// The message of the new connection at which the second reset strikes. Repeating a number makes it more likely.
const MESSAGES: [u32; 7] = [1, 1, 2, 2, 3, 4, 6];

/// How long the planner waits for the client's next message before it gives up the second reset.
const MESSAGE_TIMEOUT: Duration = Duration::from_millis(200);

struct ReconnectionPlanner {
    weather: Weather,
    times: StormTimes,
    rng: SmallRng,
    cycles: u32,
    next: ReconnectionPhase,
}

#[derive(Clone, Copy)]
enum ReconnectionPhase {
    Pause,
    Break,
    /// The connections of this server are broken, and the planner has waited for a new one.
    Connect(NodeId),
    /// The client has connected again, and may still send this many messages.
    Send {
        server: NodeId,
        left: u32,
    },
}

pub(super) fn draw(
    inputs: &PlanInputs<'_>,
    times: StormTimes,
    rng: &mut SmallRng,
) -> Option<Box<dyn Planner>> {
    if !inputs.weather.has(Kind::Resets) || !rng.percent(SEEDS) {
        return None;
    }
    let rng = SmallRng(rng.below(u64::MAX));
    Some(Box::new(ReconnectionPlanner {
        weather: inputs.weather,
        times,
        rng,
        cycles: 0,
        next: ReconnectionPhase::Pause,
    }))
}

impl Planner for ReconnectionPlanner {
    fn next(&mut self, view: &StormView<'_>) -> Option<Vec<PlanStep>> {
        use ReconnectionPhase::*;
        if view.left.is_zero() {
            return None;
        }
        let cycle = self.times.scale / CYCLES_PER_SCALE;
        Some(match (std::mem::replace(&mut self.next, Pause), view.event) {
            (Break, _) => self.break_connections(view).unwrap_or_default(),
            (Connect(server), Some(event)) if event.action == Action::Connects(server) => {
                self.next = Send { server, left: self.rng.pick(&MESSAGES)? - 1 };
                vec![wait(EventSource::Network, FaultTargets::at(view.world, &[event.node]), MESSAGE_TIMEOUT)]
            }
            (Send { server, left: 0 }, Some(event)) => {
                let others = FaultTargets::at(view.world, &[event.node]).nodes;
                vec![reset(FaultTargets { others, ..FaultTargets::at(view.world, &[server]) })]
            }
            (Send { server, left }, Some(event)) => {
                self.next = Send { server, left: left - 1 };
                vec![wait(EventSource::Network, FaultTargets::at(view.world, &[event.node]), MESSAGE_TIMEOUT)]
            }
            // A cycle also ends if its event has not come.
            _ => {
                let start = cycle * self.cycles + self.rng.divide_by_up_to(cycle / 2, 4);
                (self.cycles, self.next) = (self.cycles + 1, Break);
                vec![PlanStep::Until(start)]
            }
        })
    }
}

impl ReconnectionPlanner {
    /// Returns `None` if no server has TCP connections.
    fn break_connections(&mut self, view: &StormView<'_>) -> Option<Vec<PlanStep>> {
        let mut servers = view.topology.servers.clone();
        servers.retain(|server| view.world.has_ever_listened(*server));
        let (server, cycle) = (self.rng.pick(&servers)?, self.times.scale / CYCLES_PER_SCALE);
        let (targets, mut steps) = (FaultTargets::at(view.world, &[server]), Vec::new());
        if self.weather.has(Kind::Partitions) && self.rng.percent(AFTER_PARTITION) {
            let lasts = self.rng.divide_by_up_to(cycle / 3, 4);
            // With this number of details, all clients are on the other side.
            let cut = Fault {
                divides_clients: true,
                ..Fault::new(Kind::Partitions, targets.clone(), lasts, u64::MAX)
            };
            steps.extend([PlanStep::Begin(cut), PlanStep::Sleep(lasts)]);
        }
        self.next = ReconnectionPhase::Connect(server);
        steps.extend([reset(targets), wait(EventSource::Connections, FaultTargets::default(), cycle)]);
        Some(steps)
    }
}

fn reset(targets: FaultTargets) -> PlanStep {
    PlanStep::Begin(Fault::new(Kind::Resets, targets, Duration::ZERO, Fault::NO_DETAILS))
}

/// Returns the wait for the next event of a source.
fn wait(source: EventSource, nodes: FaultTargets, timeout: Duration) -> PlanStep {
    let odds = EventOdds { source, salt: 0, if_new: 100, if_common: 100 };
    PlanStep::Wait(Wait::for_event(EventPattern::Any(odds), nodes, timeout))
}
