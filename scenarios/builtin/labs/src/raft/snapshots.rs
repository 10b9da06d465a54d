//! Part 3D of the course's tests: snapshots after every ten entries.

use stormglass_harness::weather::Profile::{self, LabReliable, LabUnreliable};
use stormglass_harness::{Stage, Story};

use super::cluster::Cluster;
use super::{Implementation, Suite};

/// The maximal size of a log in bytes.
const MAX_LOG: u64 = 2000;

/// What happens to one server while the others continue.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Absence {
    None,
    Cut,
    Crash,
}

pub(super) fn stories(suite: Suite<'_>) -> Vec<Story> {
    let story = |name, claim, absence, profile| {
        suite
            .story(name, claim, move |stage, raft| snapshots(stage, raft, absence, profile))
            .sometimes("a log was compacted")
    };
    let small = "Logs stay below 2000 bytes while all servers are up to date";
    let behind = "Logs stay below 2000 bytes while one server is away, which then receives a snapshot";
    let installs =
        |name, absence, profile| story(name, behind, absence, profile).sometimes("a snapshot was installed");
    vec![
        story("snapshot_basic", small, Absence::None, LabReliable),
        installs("snapshot_install", Absence::Cut, LabReliable),
        installs("snapshot_install_unreliable", Absence::Cut, LabUnreliable),
        installs("snapshot_install_crash", Absence::Crash, LabReliable),
        installs("snapshot_install_unreliable_crash", Absence::Crash, LabUnreliable),
        suite
            .story("snapshot_all_crash", "After a crash of all servers the log continues", all_crash)
            .sometimes("a log was compacted"),
        suite
            .story("snapshot_init", "A snapshot survives a second crash of all servers", init)
            .sometimes("a log was compacted"),
    ]
}

/// `TestSnapshotBasic3D` to `TestSnapshotInstallUnCrash3D`, with eight rounds.
async fn snapshots(stage: Stage, raft: Implementation, absence: Absence, profile: Profile) {
    let cluster = raft.cluster(&stage, 3, profile, Some(10));
    cluster.one(3, true).await;
    let mut leader = cluster.one_leader().await;
    for round in 0..8 {
        let next = (leader + 1) % 3;
        let (sender, victim) = if round % 3 == 1 { (next, leader) } else { (leader, next) };
        match absence {
            Absence::None => {}
            Absence::Cut => cluster.isolate(victim),
            Absence::Crash => cluster.stop(victim),
        }
        let up = if absence == Absence::None { 3 } else { 2 };
        if up == 2 {
            cluster.one(2, true).await;
        }
        for _ in 0..5 + cluster.stream().below(10) {
            cluster.propose(sender, cluster.fresh()).await;
        }
        cluster.one(up, true).await;
        check_log_sizes(&cluster);
        match absence {
            Absence::None => {}
            Absence::Cut => cluster.reconnect(victim),
            Absence::Crash => cluster.restart(victim),
        }
        if up == 2 {
            cluster.one(3, true).await;
            leader = cluster.one_leader().await;
        }
    }
    cluster.all_agree().await;
}

fn check_log_sizes(cluster: &Cluster) {
    for at in cluster.all() {
        let bytes = cluster.status(at).map_or(0, |status| status.log_bytes);
        cluster.stage.claim(bytes < MAX_LOG, "entries that a snapshot replaces are deleted", || {
            format!("the log of s{} has {bytes} bytes; it must stay below {MAX_LOG}", at + 1)
        });
    }
}

fn restart_all(cluster: &Cluster) {
    cluster.all().into_iter().for_each(|at| cluster.stop(at));
    cluster.all().into_iter().for_each(|at| cluster.restart(at));
}

/// `TestSnapshotAllCrash3D`.
async fn all_crash(stage: Stage, raft: Implementation) {
    let cluster = raft.cluster(&stage, 3, LabUnreliable, Some(10));
    cluster.one(3, true).await;
    for _ in 0..5 {
        for _ in 0..5 + cluster.stream().below(10) {
            cluster.one(3, true).await;
        }
        let before = cluster.one(3, true).await;
        restart_all(&cluster);
        let after = cluster.one(3, true).await;
        stage
            .claim(after > before, "the log continues after a restart", || format!("{before}, then {after}"));
    }
    cluster.all_agree().await;
}

/// `TestSnapshotInit3D`.
async fn init(stage: Stage, raft: Implementation) {
    let cluster = raft.cluster(&stage, 3, LabUnreliable, Some(10));
    for _ in 0..12 {
        cluster.one(3, true).await;
    }
    for _ in 0..2 {
        restart_all(&cluster);
        cluster.one(3, true).await;
    }
    cluster.all_agree().await;
}
