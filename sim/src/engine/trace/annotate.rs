//! What code adds to the trace: the state of a protocol, and the operations of clients. Neither is an event.

use std::collections::BTreeMap;

use serde::Serialize;

use super::{Trace, payload};
use crate::NodeId;
use crate::engine::{CONTEXT, WorldState, is_simulated};

/// The state of a trace writer: it writes only changes, and names the fault that dropped a message.
#[derive(Default)]
pub(super) struct Memory {
    /// The latest states of each node, by name.
    states: BTreeMap<(NodeId, &'static str), String>,
    /// The events that cut the links, and those that stopped nodes which are still down.
    cuts: BTreeMap<(NodeId, NodeId), u64>,
    stops: BTreeMap<NodeId, u64>,
    /// The payload of the message that is being sent.
    pub(super) payload: Option<String>,
    /// The text extracted from the payload, unless the preview already shows the whole text.
    pub(super) readable: Option<String>,
    /// The whole text of the value for which that message stands, in which a search looks instead of its bytes.
    pub(super) stands_for: Option<String>,
}

/// Returns whether the running world writes a trace. If not, callers can skip formatting.
pub fn is_written() -> bool {
    is_simulated()
        && CONTEXT.with(|context| context.world.try_borrow().is_ok_and(|world| world.trace.is_some()))
}

/// Writes the state of a protocol on the running node, if it has changed. [`state!`](crate::state) calls this.
#[doc(hidden)]
pub fn state(name: &'static str, value: String) {
    CONTEXT.with(|context| {
        let (node, world) = (context.node.get(), &mut *context.world.borrow_mut());
        let Some(trace) = &mut world.trace else { return };
        let before = trace.memory.states.get(&(node, name)).map_or("", |before| before);
        if context.fenced.get() || before == value {
            return;
        }
        world.annotate("state", node, |line| {
            line.text("name", name).text("value", &value);
        });
        if let Some(trace) = &mut world.trace {
            trace.memory.states.insert((node, name), value);
        }
    });
}

/// Describes the next message, whose bytes only refer to a value that stays in memory. It must be sent in this step.
#[doc(hidden)]
pub fn next_message(value: &dyn std::fmt::Debug) {
    if is_written() {
        let text = format!("{value:?}");
        CONTEXT.with(|context| {
            if let Some(trace) = &mut context.world.borrow_mut().trace {
                trace.memory.payload = Some(payload::shortened(&text));
                trace.memory.stands_for = Some(text);
            }
        });
    }
}

/// Writes the call or the return of a client's operation. `stage` is `"call"` or `"return"`; `client` and
/// `number` are the same for both.
pub fn operation(client: u64, number: u64, stage: &str, text: &str) {
    CONTEXT.with(|context| {
        let (node, world) = (context.node.get(), &mut *context.world.borrow_mut());
        world.annotate("client", node, |line| {
            line.field("client", client).field("number", number).text("what", stage).text("message", text);
        });
    });
}

impl Trace {
    /// Keeps the text of a payload for the send event, which must come next, unless [`next_message`] has given one.
    #[cold]
    pub(crate) fn describe_next(&mut self, payload: &impl Serialize) {
        self.memory.payload.get_or_insert_with(|| payload::describe(payload));
    }

    /// Keeps the text of bytes for the send event, unless the value that they encode is described.
    pub(crate) fn describe_bytes(&mut self, preview: String, readable: Option<String>) {
        if self.memory.payload.is_none() {
            self.memory.payload = Some(preview);
            self.memory.readable = readable;
        }
    }

    /// Remembers the event that cut a link.
    pub(crate) fn remember_cut(&mut self, from: NodeId, to: NodeId, event: u64) {
        self.memory.cuts.insert((from, to), event);
    }

    /// Remembers the event that stopped a node, until it restarts. Stopping and starting both clear its
    /// states.
    pub(crate) fn remember_stop(&mut self, node: NodeId, what: &str, event: u64) {
        if matches!(what, "crash" | "exit" | "power off") {
            self.memory.stops.insert(node, event);
        } else {
            self.memory.stops.remove(&node);
        }
        self.memory.states.retain(|(of, _), _| *of != node);
    }
}

impl WorldState {
    /// Returns the event that last cut a link, if there is a trace.
    pub(crate) fn cut_event(&self, from: NodeId, to: NodeId) -> Option<u64> {
        self.trace.as_ref()?.memory.cuts.get(&(from, to)).copied()
    }

    /// Returns the event that stopped a node which is down, if there is a trace.
    pub(crate) fn stop_event(&self, node: NodeId) -> Option<u64> {
        self.trace.as_ref()?.memory.stops.get(&node).copied()
    }
}

/// Records a state of the protocol that runs on this node, for the trace and the pages made of it:
/// `state!("role", "leader of term {term}")`. Call it wherever the state may have changed: only changes are
/// written. An empty text ends the state. It is not an event, and without a trace nothing is formatted.
#[macro_export]
macro_rules! state {
    ($name:literal, $($text:tt)+) => {
        if $crate::trace::is_written() {
            $crate::trace::state($name, ::std::format!($($text)+));
        }
    };
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::{Config, NodeId, Seed, Sim, time};

    /// Returns the digest of a run, and the lines of its trace with this event.
    fn run(trace: bool, event: &str) -> (u64, Vec<serde_json::Value>) {
        let config = Config { trace, ..Config::default() };
        let outcome = Sim::with(Seed(1), config).run(|world| async move {
            let node = world.node("n", || async {
                for term in [1, 1, 2] {
                    state!("role", "leader of term {term}");
                }
                crate::net::UdpSocket::bind("0.0.0.0:1").await.unwrap().recv_from(&mut []).await.unwrap();
            });
            time::sleep(Duration::from_secs(1)).await;
            let socket = crate::net::UdpSocket::bind("0.0.0.0:2").await.unwrap();
            world.partition(&[NodeId::WORLD], &[node]);
            socket.send_to(b"x", "n:1").await.unwrap();
            world.heal();
            world.crash(node);
            socket.send_to(b"x", "n:1").await.unwrap();
            time::sleep(Duration::from_secs(1)).await;
            world.restart(node);
            time::sleep(Duration::from_secs(1)).await;
        });
        let text = String::from_utf8(outcome.trace.clone().unwrap_or_default()).unwrap();
        let lines = text.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
        (outcome.digest, lines.filter(|line| line["event"] == event).collect())
    }

    #[test]
    fn states_are_written_when_they_change_and_are_no_events() {
        let (digest, states) = run(true, "state");
        assert_eq!(digest, run(false, "state").0);
        let values: Vec<_> = states.iter().map(|line| line["value"].as_str().unwrap()).collect();
        let both = ["leader of term 1", "leader of term 2"];
        assert_eq!(values, [both, both].concat(), "a node that starts again has no state");
    }

    #[test]
    fn a_lost_message_names_the_fault_that_lost_it() {
        let faults: Vec<u64> =
            run(true, "drop").1.iter().map(|line| line["fault"].as_u64().unwrap()).collect();
        let of = |event, what| {
            let lines = run(true, event).1;
            lines.iter().find(|line| line["what"] == what).and_then(|line| line["id"].as_u64()).unwrap()
        };
        assert_eq!(faults, [of("link", "cut"), of("node", "crash")]);
    }
}
