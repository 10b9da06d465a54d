//! Consensus libraries without I/O of their own, on a simulated network. Their storage is kept outside of the nodes: it survives
//! crashes, and each write is durable at once.

pub mod omnipaxos;
pub mod raft;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use stormglass::sim::NodeId;
use stormglass::{Stage, Weather};

use crate::millis;

const TICK: Duration = Duration::from_millis(20);

fn name(id: u64) -> String {
    format!("n{id}")
}

fn address(id: u64) -> String {
    format!("n{id}:7000")
}

/// Proposals, and how far each node has applied them.
#[derive(Default)]
struct Progress {
    is_calm: Cell<bool>,
    proposed: Cell<u64>,
    applied: RefCell<BTreeMap<u64, u64>>,
}

impl Progress {
    /// Returns a value that is greater than all before.
    fn next_value(&self) -> u64 {
        self.proposed.set(self.proposed.get() + 1);
        self.proposed.get()
    }

    fn note(&self, node: u64, value: u64) {
        let mut applied = self.applied.borrow_mut();
        let greatest = applied.entry(node).or_default();
        *greatest = value.max(*greatest);
    }

    /// Runs a storm, and claims that each node then applies a value that was proposed after it.
    async fn survives_storm(&self, stage: &Stage, nodes: &[NodeId]) {
        let weather = Weather::lasting(millis(2000), millis(6000)).links().partitions().crashes().pauses();
        stage.storm(weather.max_down(2), nodes, &[]).await;
        self.is_calm.set(true);
        let before = self.proposed.get();
        let holds = || self.applied.borrow().values().filter(|&&value| value > before).count() == nodes.len();
        let witness =
            || format!("{before} values were proposed before; applied: {:?}", self.applied.borrow());
        stage.converges(Duration::from_secs(20), "all nodes apply new values", holds, witness).await;
    }
}
