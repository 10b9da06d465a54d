//! Processes that watch each other by heartbeats, with a fixed time limit or φ accrual.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kit::{planted_bugs, start_server};
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;
use stormglass_swim::bugs::{Bug, Bugs};
use stormglass_swim::heartbeat;
use stormglass_swim::protocol::{Detector, Rule};

use super::about;

pub(super) fn story() -> Story {
    Story::new(
        "swim/heartbeats",
        "A process that stops sending heartbeats is soon suspected, also after an outage, and trusted when it returns",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let world = stage.world();
    let stream = world.stream("heartbeats");
    let period = Duration::from_millis(100 + stream.below(900));
    // Heartbeats are up to a tenth of a period late.
    let latency = Latency::Uniform(Duration::ZERO, period / 10);
    world.links(LinkConfig::with_latency(latency));
    let rule = if stream.below(4) == 0 { Rule::Timeout(period * 2) } else { Rule::Phi(8) };
    let count = stage.server_count(2, stream.below(4)) as usize;
    let processes: Vec<String> = (0..count).map(|index| format!("process{index}:7000")).collect();
    let bugs = planted_bugs::<Bug>(&stage);
    check_limit(&stage, bugs);
    let suspected = Rc::new(RefCell::new(vec![vec![false; count]; count]));
    let nodes = (0..count).map(|by| {
        let suspected = suspected.clone();
        let config = heartbeat::Config {
            address: "0.0.0.0:7000".into(),
            index: by as u32,
            processes: processes.clone(),
            period,
            rule,
            bugs,
            report: move |process: u32, is_suspected| {
                suspected.borrow_mut()[by][process as usize] = is_suspected;
            },
        };
        start_server(world, &format!("process{by}"), config, heartbeat::run)
    });
    let nodes: Vec<_> = nodes.collect();
    let all = |process: usize, is_suspected: bool| {
        let suspected = suspected.borrow();
        (0..count).filter(|by| *by != process).all(|by| suspected[by][process] == is_suspected)
    };
    let state = || format!("who suspects whom: {:?}", suspected.borrow());
    sleep(period * 20).await;
    for _ in 0..3 {
        let trusted = (0..count).all(|process| all(process, false));
        stage.claim(trusted, "no process is suspected while heartbeats arrive", state);
        let process = stream.below(count as u64) as usize;
        world.crash(nodes[process]);
        let is_suspected = || all(process, true);
        stage.converges(period * 4, "a silent process is suspected", is_suspected, state).await;
        // Longer than any delay that φ accrual learns from.
        sleep(period * 10 + about(stream, period * 50)).await;
        suspected.borrow_mut()[process].fill(false);
        world.restart(nodes[process]);
        stage.converges(period * 2, "a process that returns is trusted", || all(process, false), state).await;
        sleep(period * 10).await;
    }
}

/// Checks until when φ accrual waits, after random intervals between heartbeats.
fn check_limit(stage: &Stage, bugs: Bugs) {
    let stream = stage.world().stream("intervals");
    // By how many deviations a normally distributed value exceeds the mean with a probability of 10^−φ.
    let (phi, deviations) = [(1, 1.2816), (2, 2.3263), (3, 3.0902)][stream.below(3) as usize];
    let mut detector = Detector::new(Rule::Phi(phi), Duration::from_secs(1), Duration::ZERO, bugs);
    let (mut now, mut usual) = (Duration::ZERO, Vec::new());
    for _ in 0..200 {
        let is_outage = stream.below(10) == 0;
        let interval = Duration::from_millis(if is_outage { 5001 } else { 800 } + stream.below(400));
        now += interval;
        detector.heartbeat(now);
        usual.extend((!is_outage).then_some(interval.as_secs_f64()));
    }
    // It remembers the last 100.
    let last = &usual[usual.len().saturating_sub(100)..];
    let average = |values: &mut dyn Iterator<Item = f64>| values.sum::<f64>() / last.len() as f64;
    let mean = average(&mut last.iter().copied());
    let variance = average(&mut last.iter().map(|interval| interval * interval)) - mean * mean;
    let (expected, found) =
        (mean + deviations * variance.sqrt(), detector.deadline().saturating_sub(now).as_secs_f64());
    stage.claim((found - expected).abs() < 0.01, "φ accrual learns how late heartbeats are", || {
        format!("with φ = {phi} it waits for {found:.3} s, and {expected:.3} s are expected")
    });
}
