//! A cluster whose settings are legal but unusual.

use std::time::Duration;

use futures::future::join_all;
use stormglass_harness::{Stage, Story};
use stormglass_raft::server::Status;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::{ClockFault, sleep};

use super::super::background::millis;
use super::host::{DISK_WORK, Host, answer};

const RECOVERY: Duration = Duration::from_secs(20);

/// The commands of a round. Each is one byte, which no other command of the run has.
const ROUND: u8 = 16;

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "raft/unusual_settings",
            "With the smallest limits, unusual IDs and a long uptime, no server stops and no command is lost",
            settings,
        )
        .requires_fair_schedule(),
    ]
}

/// In every other round a follower that has missed entries returns while the leader makes one snapshot after the other.
async fn settings(stage: Stage) {
    let (world, draw) = (stage.world(), stage.world().stream("plan"));
    let one_of = |values: &[u64]| values[draw.below(values.len() as u64) as usize];
    let ids = [one_of(&[1, 0]), one_of(&[2, 256]), one_of(&[3, 1 << 32, u64::MAX])];
    let (queue, group, chunk) = (one_of(&[1024, 3, 1, 0]), one_of(&[128, 2, 0]), one_of(&[4096, 16, 0]));
    let (cluster, port, entries) = (one_of(&[0, u64::MAX]), one_of(&[7000, 7100]), one_of(&[1, 1, 3]));
    // A round trip may take longer than the heartbeat interval.
    world.links(LinkConfig::with_latency(Latency::Constant(millis(one_of(&[1, 1, 1, 25])))));
    let hosts = ids.map(|id| {
        Host::start(&stage, id, &ids, |config| {
            (config.cluster, config.address) = (cluster, format!("0.0.0.0:{port}"));
            config.peers = ids.iter().map(|&id| (id, format!("s{id}:{port}"))).collect();
            (config.queue, config.group) = (queue as usize, group as usize);
            (config.protocol.chunk, config.snapshots.entries) = (chunk as usize, Some(entries));
        })
    });
    let mut results = Vec::new();
    for round in stage.each("rounds", 0..6) {
        let at = rest(&hosts, entries).await;
        let (leader, absent) = (&hosts[at], &hosts[(at + 1) % 3]);
        if round % 2 == 1 && stage.fault_enabled("crash") {
            world.crash(absent.node);
        }
        let (stage, pace) = (&stage, Duration::from_micros(500 + draw.below(3000)));
        let submit = |number: u8| async move {
            sleep(pace * u32::from(number)).await;
            if number == ROUND / 2 {
                world.restart(absent.node);
            }
            let command = round * ROUND + number;
            (command, answer(stage, leader.queue.submit(vec![command])).await)
        };
        results.extend(join_all((0..ROUND).map(submit)).await);
        if round == 2 && stage.fault_enabled("uptime") {
            // Longer than 32 bits of microseconds, or of milliseconds.
            age(&hosts, one_of(&[5_000, 5_000_000])).await;
        }
    }
    let leader = &hosts[rest(&hosts, entries).await];
    // The status counts a snapshot as applied while it is still being written.
    sleep(DISK_WORK).await;
    let state = leader.tape.content.borrow().clone();
    hosts.iter().for_each(|host| host.check_state(&state));
    for (command, result) in &results {
        let times = state.iter().filter(|&applied| applied == command).count();
        let is_right = match result {
            Ok(_) => times == 1,
            Err(error) => times <= usize::from(!error.is_certain()),
        };
        stage.claim(is_right, "a command takes effect once, or not at all if its error says so", || {
            format!("command {command} ended with {result:?}, and was applied {times} times")
        });
    }
    let is_served = results.is_empty() || results.iter().any(|(_, result)| result.is_ok());
    stage.claim(is_served, "even the shortest queue takes calls", || format!("{results:?}"));
}

/// Lets this many seconds pass on the clocks of all servers, while they are paused.
async fn age(hosts: &[Host], seconds: u64) {
    for host in hosts {
        host.world.pause(host.node);
        host.world.skew(host.node, ClockFault::Drift(seconds as i64 * 1_000_000));
    }
    sleep(Duration::from_secs(1)).await;
    for host in hosts {
        host.world.skew(host.node, ClockFault::Drift(0));
        host.world.resume(host.node);
    }
    // The leader has not heard from its followers for so long that it steps down.
    sleep(millis(100)).await;
}

/// Waits until all servers have applied the log of one leader, and made the snapshots that are due after this many
/// entries. Returns the leader.
async fn rest(hosts: &[Host], entries: u64) -> usize {
    let stage = &hosts[0].stage;
    let describe = || hosts.iter().map(Host::describe).collect::<Vec<_>>().join("; ");
    let leader = || {
        let statuses: Vec<Status> = hosts.iter().map(|host| host.queue.status()).collect::<Option<_>>()?;
        let leader = statuses.iter().position(|status| status.leads)?;
        let Status { id, last_index: last, .. } = statuses[leader];
        let rests = |status: &Status| {
            (status.leader, status.applied) == (Some(id), last) && last < status.snapshot + entries
        };
        statuses.iter().all(rests).then_some(leader)
    };
    let claim = "all servers keep running, apply the log and compact it";
    stage.converges(RECOVERY, claim, || leader().is_some(), describe).await;
    leader().unwrap_or(0)
}
