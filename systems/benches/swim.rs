//! Measures SWIM against its paper's formulas, and heartbeats against φ. Run by `cargo xtask figure swim`.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::figure;
use stormglass_sim::chance::Ratio;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, Seed, Sim, World};
use stormglass_systems::swim::bugs::Bugs;
use stormglass_systems::swim::message::{State, Status, Update};
use stormglass_systems::swim::protocol::{Config, Rule};
use stormglass_systems::swim::spec::{Ghost, Probe};
use stormglass_systems::swim::{heartbeat, member};

const SECOND: Duration = Duration::from_secs(1);

/// Prints the number of periods until a failure is noticed, by the number of members; the share of probes that suspect a
/// live member, by loss and helpers; and the mistakes and the detection time of detectors by heartbeats.
fn main() {
    figure::table("members | periods | formula");
    for count in [2, 4, 8, 16, 32] {
        let samples = 300;
        let total: u64 = (0..samples)
            .map(|seed| Sim::new(Seed(seed)).run(move |world| detection(world, count)).unwrap())
            .sum();
        let others = count as f64 - 1.0;
        let formula = 1.0 / (1.0 - (1.0 - 1.0 / others).powf(others));
        println!("| {count} | {:.2} | {formula:.2} |", total as f64 / samples as f64);
    }
    figure::table("loss | k = 0 | k = 1 | k = 3");
    for loss in [1, 5, 10, 20] {
        let cells = [0, 1, 3].map(|helpers| {
            let (probes, unanswered) =
                Sim::new(Seed(1)).run(move |world| mistakes(world, loss, helpers)).unwrap();
            let arrives = 1.0 - loss as f64 / 100.0;
            let formula = (1.0 - arrives.powi(2)) * (1.0 - arrives.powi(4)).powi(helpers as i32);
            format!("{:.3} % ({:.3} %)", unanswered as f64 / probes as f64 * 100.0, formula * 100.0)
        });
        println!("| {loss} % | {} |", cells.join(" | "));
    }
    figure::table("<rule | suspected before a heartbeat | promised | failure noticed after");
    let limits = [1100, 1500].map(|limit| Rule::Timeout(Duration::from_millis(limit)));
    for rule in [1, 2, 3, 5].map(Rule::Phi).into_iter().chain(limits) {
        let (mistakes, delay) = Sim::new(Seed(1)).run(move |world| heartbeats(world, rule)).unwrap();
        let [name, promised] = match rule {
            Rule::Phi(phi) => [format!("φ = {phi}"), format!("{} %", 100.0 / 10_f64.powf(f64::from(phi)))],
            Rule::Timeout(limit) => [format!("{} ms", limit.as_millis()), String::new()],
        };
        println!("| {name} | {:.2} % | {promised} | {delay:.0} ms |", mistakes * 100.0);
    }
}

fn start(world: World, count: usize, protocol: &Config) -> (Probe, Vec<NodeId>) {
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(1))));
    let probe = Probe::new(move || world.now());
    let nodes = (0..count).map(|index| {
        let config = member::Config {
            name: address(index),
            seeds: vec![address(0)],
            protocol: protocol.clone(),
            probe: probe.clone(),
            ..Default::default()
        };
        world.node(&format!("member{index}"), move || member::run(config.clone()))
    });
    let nodes = nodes.collect();
    (probe, nodes)
}

fn address(index: usize) -> String {
    format!("member{index}:7000")
}

/// Returns the number of periods that begin after a failure, until one ends with a suspicion.
async fn detection(world: World, count: usize) -> u64 {
    let (probe, nodes) = start(world, count, &Config::default());
    // All periods begin soon after a full second, and the pings of each are answered in its first half.
    sleep(SECOND * 20 + SECOND / 2).await;
    let failed = world.stream("failed").below(count as u64) as usize;
    let known = |ghost: &Ghost| ghost.incarnation(&address(failed));
    let incarnation = probe.ghost(known).flatten().unwrap();
    let suspicion = Update { member: address(failed), status: Status { incarnation, state: State::Suspect } };
    world.crash(nodes[failed]);
    for periods in 0.. {
        sleep(SECOND).await;
        if probe.ghost(|ghost| ghost.is_known(&suspicion)).unwrap() {
            return periods;
        }
    }
    unreachable!("a failure is noticed")
}

/// Returns the numbers of all probes and of those without an answer, while no member fails and messages are lost.
async fn mistakes(world: World, loss: u64, helpers: usize) -> (u64, u64) {
    let (probe, _) = start(world, 16, &Config { helpers, ..Config::default() });
    sleep(SECOND * 20).await;
    let totals = || probe.ghost(Ghost::probes).unwrap();
    let before = totals();
    let latency = Latency::Constant(Duration::from_millis(1));
    world.links(LinkConfig { loss: Ratio::percent(loss), ..LinkConfig::with_latency(latency) });
    sleep(SECOND * 2000).await;
    let after = totals();
    (after.0 - before.0, after.1 - before.1)
}

/// Returns the share of heartbeats before which the sender was suspected, and the mean time in milliseconds in which a
/// failure is noticed.
async fn heartbeats(world: World, rule: Rule) -> (f64, f64) {
    let mean = Duration::from_millis(50);
    world.links(LinkConfig::with_latency(Latency::Exponential { min: Duration::from_millis(1), mean }));
    let (suspicions, suspects) = (Rc::new(Cell::new(0_u32)), Rc::new(Cell::new(false)));
    let nodes = [0, 1].map(|index| {
        let (count, state) = (suspicions.clone(), suspects.clone());
        let config = heartbeat::Config {
            address: "0.0.0.0:7000".into(),
            index,
            processes: vec!["process0:7000".into(), "process1:7000".into()],
            period: SECOND,
            rule,
            bugs: Bugs::NONE,
            report: move |_, is_suspected| {
                if index == 0 {
                    count.set(count.get() + u32::from(is_suspected));
                    state.set(is_suspected);
                }
            },
        };
        world.node(&format!("process{index}"), move || heartbeat::run(config.clone()))
    });
    sleep(SECOND * 200).await;
    let (before, beats) = (suspicions.get(), 20_000);
    sleep(SECOND * beats).await;
    let mistakes = f64::from(suspicions.get() - before) / f64::from(beats);
    let (mut delay, failures) = (Duration::ZERO, 200);
    for _ in 0..failures {
        sleep(SECOND * 20 + Duration::from_millis(world.stream("moment").below(1000))).await;
        let failed = world.now();
        world.crash(nodes[1]);
        while !suspects.get() {
            sleep(Duration::from_millis(1)).await;
        }
        delay += world.now() - failed;
        world.restart(nodes[1]);
    }
    (mistakes, delay.as_secs_f64() * 1000.0 / f64::from(failures))
}
