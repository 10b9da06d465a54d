//! Injects the faults selected by `--nemesis`. Each kind is switched on and off independently,
//! except that pauses and crashes never overlap.

use std::time::Duration;

use clap::ValueEnum;
use futures::future::join_all;
use serde::{Deserialize, Serialize};
use stormglass_harness::weather::{Kind, Setting, Strike, Target};
use stormglass_sim::chance::{Ratio, Stream};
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
    let draw =
        |most: Duration| most.mul_f64(((stream.below(1000) + 500) % 1000 + 1) as f64 / 1000.0).min(left());
    let longest = 2 * test.settings.nemesis_interval;
    // Even a short test has a fault.
    sleep(draw(longest.min(left() / 2))).await;
    while !left().is_zero() {
        let kind = kinds[stream.below(kinds.len() as u64) as usize];
        let fault = Fault::draw(test, kind, stream);
        let is_enabled = test.stage.fault_enabled(kind.name());
        let lasts = draw(longest);
        if is_enabled {
            fault.inject(lasts).await
        } else {
            sleep(lasts).await
        }
        sleep(draw(longest)).await;
    }
}

fn record(test: &Test, verb: &str, kind: Nemesis, what: String) {
    let (world, f) = (test.stage.world(), format!("{verb}-{}", kind.name()));
    world.note(format!("{f} {what}").trim_end());
    let history = &mut test.network.journal.borrow_mut().history;
    history.nemesis(world.now(), f, what);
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

    /// Injects the fault, and returns when it has ended.
    async fn inject(&self, lasts: Duration) {
        let node = self.nodes[0];
        let outage = |kind| vec![Strike::new(kind, Duration::ZERO, lasts, [Target::Node(node.id)])];
        match self.kind {
            Nemesis::Partition => self.partition(lasts).await,
            Nemesis::Pause => self.strike(outage(Kind::Pauses), node.name.clone()).await,
            Nemesis::Crash => {
                self.strike(outage(Kind::PowerLosses), node.name.clone()).await;
                node.connect();
                self.test.initialize(node).await;
                self.test.offer_topology(node).await;
            }
            Nemesis::Loss | Nemesis::Duplicate => {
                let percent = 5 + self.variant % 46;
                let setting = if self.kind == Nemesis::Loss { Setting::Loss } else { Setting::Copies };
                let nodes = self.nodes.iter().map(|node| Target::Node(node.id)).collect();
                let strike = Strike::of_setting(setting(Ratio::percent(percent)), lasts, nodes);
                self.strike(vec![strike], format!("{percent} % of the messages between nodes")).await;
            }
            Nemesis::Clock => {
                let sign = if self.variant.is_multiple_of(2) { 1 } else { -1 };
                let (millis, drift) =
                    (sign * (1 << (self.variant / 2 % 17)), (self.variant as i64 - 500) * 200);
                let strikes =
                    [ClockFault::Offset(millis * 1_000_000), ClockFault::Drift(drift)].map(|fault| {
                        Strike::of_setting(Setting::Clock(fault), lasts, vec![Target::Node(node.id)])
                    });
                let what = format!("{} by {millis} ms, with a drift of {drift} ppm", node.name);
                self.strike(strikes.into(), what).await;
            }
        }
    }

    /// Has the harness inject the faults in `strikes`, and waits until they end. Records the start
    /// and end in the history, with `what` as the description.
    async fn strike(&self, strikes: Vec<Strike>, what: String) {
        record(self.test, "start", self.kind, what);
        self.test
            .stage
            .context()
            .faults
            .strike_now(strikes, &Vec::from_iter(self.nodes.iter().map(|node| node.id)))
            .await;
        record(self.test, "stop", self.kind, String::new());
    }

    /// Cuts off one node, a third or a half; or leaves each node a different majority, its neighbours in a ring.
    async fn partition(&self, lasts: Duration) {
        let count = self.nodes.len();
        let targets = Vec::from_iter(self.nodes.iter().map(|node| Target::Node(node.id)));
        let cut_off = |side: &[Target]| Strike::new(Kind::Partitions, Duration::ZERO, lasts, side.to_vec());
        let names = |nodes: &[&Node]| nodes.iter().map(|node| &*node.name).collect::<Vec<_>>().join(" ");
        let minority = match self.variant % 4 {
            0 => 1,
            1 => (count / 3).max(1),
            3 if count > 3 => {
                let reach = (count / 2).div_ceil(2);
                let cuts = (0..count).filter_map(|low| {
                    let is_far = |high: &usize| (high - low).min(count - (high - low)) > reach;
                    let far = Vec::from_iter((low + 1..count).filter(is_far).map(|high| targets[high]));
                    (!far.is_empty()).then(|| cut_off(&[targets[low]]).from(far))
                });
                return self
                    .strike(cuts.collect(), format!("a ring of majorities, {}", names(&self.nodes)))
                    .await;
            }
            _ => count / 2,
        };
        let what = format!("{} | {}", names(&self.nodes[..minority]), names(&self.nodes[minority..]));
        self.strike(vec![cut_off(&targets[..minority])], what).await;
    }
}
