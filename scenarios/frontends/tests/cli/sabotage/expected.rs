//! The verdict that each cell of the sabotage matrix must have, as the exit code of its command.

use super::Sabotage;
use super::Symptom::*;
use super::setups::{Clients, Nodes, Setup};

const SAFETY: i32 = 1;
const LIVENESS: i32 = 2;
const UNDECIDED: i32 = 3;

/// The exit codes of `maelstrom test`.
const INVALID: i32 = 1;
const UNKNOWN: i32 = 2;
const CRASHED: i32 = 255;

pub(super) fn expected_code(setup: &Setup, sabotage: &Sabotage) -> i32 {
    match (setup, sabotage.symptom) {
        (Setup::Maelstrom(_), Outage | Exit) => CRASHED,
        // As in Jepsen, operations that never succeed are no anomaly unless a final read is missing.
        (Setup::Maelstrom(workload), symptom) => match (sabotage.name, workload.name == "kafka") {
            ("refuses-writes", _) | ("read-only-after-restart", false) | ("never-answers", true) => UNKNOWN,
            _ if symptom == Silence && !workload.has_state => UNKNOWN,
            _ => INVALID,
        },
        (Setup::Exec, _) | (_, Shutdown | Loss | MixedKeys | Staleness) => SAFETY,
        _ if sabotage.name == "segfaults-once" => SAFETY,
        // A service that has never been healthy may be a job.
        (Setup::ComposeAlone, _) if sabotage.name == "exits-at-once" => UNDECIDED,
        (Setup::ComposeAlone, _) => LIVENESS,
        (Setup::Story { nodes, clients }, _) => of_unavailable_store(*nodes, clients, sabotage),
    }
}

/// Returns the verdict of a story file whose store is down, silent, or refuses requests.
fn of_unavailable_store(nodes: Nodes, clients: &Clients, sabotage: &Sabotage) -> i32 {
    let has_ready = nodes == Nodes::Tables && !matches!(clients, Clients::None);
    match (clients, sabotage.name) {
        (_, "never-starts" | "exits-at-once") if has_ready => LIVENESS,
        // Compose restarts a service before the client gives up.
        (_, "crash-loops-slowly") if nodes == Nodes::Compose => LIVENESS,
        (Clients::Asserting, _) => SAFETY,
        // The reads succeed, and no story promises that writes do.
        (Clients::Adapters { .. }, "refuses-writes") | (_, "read-only-after-restart") => UNDECIDED,
        // These clients retry until the deadline.
        (Clients::Adapters { .. } | Clients::Printing, _) => LIVENESS,
        (Clients::None, "crash-loops" | "crash-loops-slowly") => LIVENESS,
        // Nothing says that the node is a server.
        (Clients::None, _) => UNDECIDED,
    }
}
