//! Two nodes do not answer, and all others know it: the next nodes of the preference lists take their places.

use std::collections::BTreeSet;
use std::time::Duration;

use stormglass_dynamo::message::{Change, Version};
use stormglass_dynamo::protocol::ring::{Ring, partition, position};
use stormglass_harness::{Stage, Story};
use stormglass_sim::fs::{Disk, Fault, FaultRule};
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, PERIOD, REPLICAS, address};

const NODES: usize = 6;

const KEYS: usize = 20;

/// The time after which a node takes the place of one that does not answer.
const TIMEOUT: Duration = Duration::from_millis(200);

pub(super) fn story() -> Story {
    Story::new(
        "dynamo/substitutes",
        "While two nodes are down, the next in the preference list hold their keys, and no client waits for the failed ones",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, cluster) = (stage.world(), Cluster::new(&stage, NODES));
    let stream = world.stream("substitutes");
    cluster.join_all().await;
    sleep(PERIOD * 8).await;
    let mut nodes: Vec<usize> = (0..NODES).collect();
    stream.shuffle(&mut nodes);
    let failed = if stage.fault_enabled("failure") { nodes.split_off(NODES - 2) } else { Vec::new() };
    let ids = |nodes: &[usize]| nodes.iter().map(|index| cluster.nodes[*index]).collect::<Vec<_>>();
    match stream.below(3) {
        0 => ids(&failed).into_iter().for_each(|node| world.crash(node)),
        1 => world.partition(&ids(&failed), &ids(&nodes)),
        _ => hang(&cluster, &failed).await,
    }
    notice(&cluster, &nodes, &failed).await;

    let mut holders = Vec::new();
    for number in 0..KEYS {
        let (key, writer) = (number.to_string(), nodes[number % nodes.len()]);
        put_and_get(&cluster, &key, [writer, nodes[stream.below(nodes.len() as u64) as usize]]).await;
        holders.push((places(&cluster, &key, &failed).1, key));
    }
    // The last put reaches its third node.
    sleep(TIMEOUT).await;
    for (expected, key) in holders {
        let found = cluster.probe.ghost(|ghost| ghost.keepers(&key, &Version::default()).cloned().collect());
        let found: BTreeSet<String> = found.unwrap_or_default();
        stage.claim(found == expected, "the first nodes that answer have a key", || {
            format!("{found:?} have {key:?} while {failed:?} do not answer; expected: {expected:?}")
        });
    }
    write_slowly(&cluster, &failed).await;

    world.heal();
    // An operation on a disk that hangs ends with its process.
    ids(&failed).into_iter().for_each(|node| world.crash(node));
    cluster.nodes.iter().for_each(|node| world.disk(*node, Disk::clear_faults));
    ids(&failed).into_iter().for_each(|node| world.restart(node));
    // So that the substitutes of a key offer it while the owner writes it.
    stall(&cluster, &failed, Duration::from_millis(20));
    cluster.settles(Duration::from_secs(20), "the owners of each key have the same", REPLICAS).await;
    cluster.nodes.iter().for_each(|node| world.disk(*node, Disk::clear_faults));
    // Nodes have deleted what others had written, and coordinate again.
    for index in 0..NODES {
        _ = cluster.client(&[index], None).put("last", &Version::default(), index.to_string()).await;
    }
    cluster.finish().await;
}

/// Lets each operation of some disks take this long.
fn stall(cluster: &Cluster, nodes: &[usize], time: Duration) {
    for index in nodes {
        cluster.world().disk(cluster.nodes[*index], |disk| disk.fault(FaultRule::new(Fault::Stall(time))));
    }
}

/// Lets disks hang from now on: each with the write of a key that its node owns.
async fn hang(cluster: &Cluster, nodes: &[usize]) {
    stall(cluster, nodes, Duration::from_secs(3600));
    for index in nodes {
        let is_owner = |key: &String| places(cluster, key, &[]).0.contains(&address(*index));
        let key = (0..).map(|number| format!("hanging {number}")).find(is_owner).unwrap_or_default();
        let mut client = cluster.client(&[*index], Some(Duration::from_millis(100)));
        _ = client.put(&key, &Version::default(), String::new()).await;
    }
}

/// Waits until these nodes know that those do not answer. Two times in a row, since an answer may still have been on its way.
async fn notice(cluster: &Cluster, nodes: &[usize], failed: &[usize]) {
    let (mut periods, mut in_a_row) = (0, 0);
    while in_a_row < 2 {
        sleep(PERIOD).await;
        in_a_row += 1;
        for index in nodes {
            let known = cluster.describe(*index).await.unreachable;
            if !failed.iter().all(|failed| known.contains(&address(*failed))) {
                in_a_row = 0;
            }
        }
        periods += 1;
        cluster.stage.claim(periods < 300, "nodes notice that others do not answer", || {
            format!("in {periods} periods, not all have noticed that {failed:?} do not answer")
        });
    }
}

/// Claims that a put through one node and a read through another do not wait for nodes that do not answer.
async fn put_and_get(cluster: &Cluster, key: &str, [writer, reader]: [usize; 2]) {
    let world = cluster.world();
    let start = world.now();
    _ = cluster.client(&[writer], None).put(key, &Version::default(), key.to_owned()).await;
    let written = world.now();
    let found = cluster.client(&[reader], None).get(key).await.unwrap_or_default();
    let (put, get) = (written - start, world.now() - written);
    cluster.stage.claim(put < TIMEOUT && get < TIMEOUT, "no client waits for nodes that are known to have failed", || {
        format!("a put of {key:?} through node {writer} took {put:?}, and a read through node {reader} {get:?}")
    });
    cluster.stage.claim(found.values() == [key], "a read finds the put before it", || {
        format!("node {reader} found {found:?} for {key:?}")
    });
}

/// Returns the owners of a key, and the first nodes that answer.
fn places(cluster: &Cluster, key: &str, failed: &[usize]) -> (BTreeSet<String>, BTreeSet<String>) {
    let member = Change { number: 1, is_member: true };
    let members = cluster.members().into_iter().map(|index| (address(index), member)).collect();
    let ring = Ring::new(&members);
    let nodes = ring.preference_list(partition(position(key)));
    let failed: Vec<String> = failed.iter().map(|index| address(*index)).collect();
    let reachable = nodes.iter().filter(|node| !failed.contains(node));
    (nodes[..REPLICAS].iter().cloned().collect(), reachable.take(REPLICAS).cloned().collect())
}

/// A node whose disk is slow writes keys that it does not own, and offers them to the owners meanwhile. These must not have them
/// earlier than its disk.
async fn write_slowly(cluster: &Cluster, failed: &[usize]) {
    let substitute = |key: String| {
        let (owners, reachable) = places(cluster, &key, failed);
        let index = (0..NODES).find(|index| {
            let node = address(*index);
            reachable.contains(&node) && !owners.contains(&node)
        });
        Some((index?, key))
    };
    // Two nodes own a part of all keys.
    let Some((index, key)) = (0..100).map(|number| format!("slow {number}")).find_map(substitute) else {
        return;
    };
    stall(cluster, &[index], Duration::from_millis(30));
    let mut client = cluster.client(&[index], None);
    for number in 0..20 {
        _ = client.put(&key, &Version::default(), number.to_string()).await;
    }
}
