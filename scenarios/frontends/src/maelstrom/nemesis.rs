//! The faults of `--nemesis`. Each kind begins and ends in turns, independently of the others.

use std::time::Duration;

use clap::ValueEnum;
use futures::future::join_all;
use serde::{Deserialize, Serialize};
use stormglass_harness::internal::span;
use stormglass_sim::NodeId;
use stormglass_sim::chance::{Ratio, Stream};
use stormglass_sim::net::LinkConfig;
use stormglass_sim::time::{ClockFault, sleep};

use super::node::Node;
use super::story::Test;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Nemesis {
    /// Some nodes cannot reach some others
    Partition,
    /// Up to half of the messages between nodes are lost
    Loss,
    /// Up to half of the messages between nodes arrive twice
    #[value(alias = "duplication")]
    Duplicate,
    /// A node does not run for a while
    Pause,
    /// A node's wall clock jumps by up to a minute, and its clocks drift by up to a tenth
    Clock,
    /// A node loses its power, and with it what it has not synced; it restarts and gets `init` again
    #[value(alias = "kill")]
    Crash,
}

impl Nemesis {
    fn name(self) -> &'static str {
        match self {
            Nemesis::Partition => "partition",
            Nemesis::Loss => "loss",
            Nemesis::Duplicate => "duplicate",
            Nemesis::Pause => "pause",
            Nemesis::Clock => "clock",
            Nemesis::Crash => "crash",
        }
    }
}

/// Injects faults until the world's time is `end`, and ends them.
pub(super) async fn run(test: &Test, end: Duration) {
    // Pauses and crashes take turns, so that no node is paused while it must answer `init`.
    let groups: [&[Nemesis]; 5] = [
        &[Nemesis::Partition],
        &[Nemesis::Loss],
        &[Nemesis::Duplicate],
        &[Nemesis::Clock],
        &[Nemesis::Pause, Nemesis::Crash],
    ];
    let chosen = |group: &[Nemesis]| {
        group.iter().copied().filter(|kind| test.settings.nemesis.contains(kind)).collect()
    };
    join_all(groups.into_iter().map(|group| alternate(test, chosen(group), end))).await;
}

async fn alternate(test: &Test, kinds: Vec<Nemesis>, end: Duration) {
    let Some(first) = kinds.first() else { return };
    let world = test.stage.world();
    let stream = world.stream(&format!("nemesis {}", first.name()));
    let left = || end.saturating_sub(world.now());
    // Uniform up to `most`. The calm value of a draw gives the mean, not an endless series of instants.
    let wait = |most: Duration| {
        sleep(most.mul_f64(((stream.below(1000) + 500) % 1000 + 1) as f64 / 1000.0).min(left()))
    };
    let longest = 2 * test.settings.nemesis_interval;
    // Even a short test has a fault.
    wait(longest.min(left() / 2)).await;
    while !left().is_zero() {
        let kind = kinds[stream.below(kinds.len() as u64) as usize];
        let fault = Fault::draw(test, kind, stream);
        let is_enabled = test.stage.fault_enabled(kind.name());
        if is_enabled {
            record(test, "start", kind, fault.begin());
        }
        wait(longest).await;
        if is_enabled {
            record(test, "stop", kind, String::new());
            fault.end().await;
        }
        wait(longest).await;
    }
}

fn record(test: &Test, verb: &str, kind: Nemesis, what: String) {
    let (world, f) = (test.stage.world(), format!("{verb}-{}", kind.name()));
    world.note(format!("{f} {what}").trim_end());
    if verb == "start" {
        test.stage.add_weather(format!("at {}: {}: {what}", span(world.now()), kind.name()));
    }
    let history = &mut test.network.journal.borrow_mut().history;
    let at = history.time(world.now());
    history.nemesis(at, f, what);
}

struct Fault<'a> {
    test: &'a Test,
    kind: Nemesis,
    /// All nodes in random order. A fault of one node strikes the first.
    nodes: Vec<&'a Node>,
    /// Decides on the shape or the strength; below 1000.
    variant: u64,
}

impl<'a> Fault<'a> {
    fn draw(test: &'a Test, kind: Nemesis, stream: Stream) -> Fault<'a> {
        let mut nodes: Vec<&Node> = test.nodes.iter().collect();
        stream.shuffle(&mut nodes);
        Fault { test, kind, nodes, variant: stream.below(1000) }
    }

    /// Begins the fault, and describes it.
    fn begin(&self) -> String {
        let (world, Node { id, name, .. }) = (self.test.stage.world(), self.nodes[0]);
        let percent = 5 + self.variant % 46;
        match self.kind {
            Nemesis::Partition => return self.partition(),
            Nemesis::Loss | Nemesis::Duplicate => {
                self.set_links(Ratio::percent(percent));
                return format!("{percent} % of the messages between nodes");
            }
            Nemesis::Clock => {
                let sign = if self.variant.is_multiple_of(2) { 1 } else { -1 };
                let (millis, drift) =
                    (sign * (1 << (self.variant / 2 % 17)), (self.variant as i64 - 500) * 200);
                world.skew(*id, ClockFault::Offset(millis * 1_000_000));
                world.skew(*id, ClockFault::Drift(drift));
                return format!("{name} by {millis} ms, with a drift of {drift} ppm");
            }
            Nemesis::Pause => world.pause(*id),
            Nemesis::Crash => world.power_off(*id),
        }
        name.clone()
    }

    async fn end(&self) {
        let (world, node) = (self.test.stage.world(), self.nodes[0]);
        match self.kind {
            Nemesis::Partition => world.heal(),
            Nemesis::Loss | Nemesis::Duplicate => self.set_links(Ratio::ZERO),
            Nemesis::Clock => {
                world.skew(node.id, ClockFault::Offset(0));
                world.skew(node.id, ClockFault::Drift(0));
            }
            Nemesis::Pause => world.resume(node.id),
            Nemesis::Crash => {
                node.restart();
                self.test.initialize(node).await;
                self.test.offer_topology(node).await;
            }
        }
    }

    fn set_links(&self, share: Ratio) {
        let world = self.test.stage.world();
        for from in &self.nodes {
            for to in self.nodes.iter().filter(|to| to.id != from.id) {
                let link = world.link_config(from.id, to.id);
                let link = match self.kind {
                    Nemesis::Loss => LinkConfig { loss: share, ..link },
                    _ => LinkConfig { duplicate: share, ..link },
                };
                world.link(from.id, to.id, link);
            }
        }
    }

    /// Cuts off one node, a third or a half; or leaves each node a different majority, its neighbours in a ring.
    fn partition(&self) -> String {
        let (world, count) = (self.test.stage.world(), self.nodes.len());
        let ids: Vec<NodeId> = self.nodes.iter().map(|node| node.id).collect();
        let names = |nodes: &[&Node]| nodes.iter().map(|node| &*node.name).collect::<Vec<_>>().join(" ");
        let minority = match self.variant % 4 {
            0 => 1,
            1 => (count / 3).max(1),
            3 if count > 3 => {
                let reach = (count / 2).div_ceil(2);
                for low in 0..count {
                    let is_far = |high: &usize| (high - low).min(count - (high - low)) > reach;
                    let far: Vec<NodeId> = (low + 1..count).filter(is_far).map(|high| ids[high]).collect();
                    world.partition(&[ids[low]], &far);
                }
                return format!("a ring of majorities, {}", names(&self.nodes));
            }
            _ => count / 2,
        };
        world.partition(&ids[..minority], &ids[minority..]);
        format!("{} | {}", names(&self.nodes[..minority]), names(&self.nodes[minority..]))
    }
}
