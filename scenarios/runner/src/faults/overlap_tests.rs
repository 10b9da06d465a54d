//! Tests that two overlapping faults each last for their own time, and leave nothing behind.

use std::future::pending;
use std::time::Duration;

use futures::future::join;
use stormglass_sim::activity::include_native_nodes;
use stormglass_sim::net::Latency;
use stormglass_sim::time::{sleep, system_now, timeout};
use stormglass_sim::{NodeId, Seed, Sim, World, fs};

use crate::story::context::RunContext;
use crate::story::stage::Stage;
use crate::weather::{Kind, Strike, Target};

const PROBE_TIMEOUT: Duration = Duration::from_millis(20);

fn lasting_kinds() -> impl Iterator<Item = Kind> {
    Kind::all().filter(|kind| kind.can_strike() && !kind.is_instant())
}

/// Returns whether a task on the node succeeds at once.
async fn works(world: World, node: NodeId, task: impl Future<Output = bool> + 'static) -> bool {
    world.is_up(node) && matches!(timeout(PROBE_TIMEOUT, world.spawn_on(node, task)).await, Ok(Ok(true)))
}

async fn use_disk() -> std::io::Result<Vec<u8>> {
    fs::write("probe", "content").await?;
    fs::File::open("probe").await?.sync_all().await?;
    fs::read("probe").await
}

/// Returns whether `node` now shows the effect of a fault of this kind.
async fn shows(stage: &Stage, kind: Kind, node: NodeId, peer: NodeId) -> bool {
    let (world, now) = (stage.world(), system_now());
    let is_slow = |latency| matches!(latency, Latency::Constant(it) if it >= Duration::from_millis(25));
    match kind {
        Kind::Partitions => world.is_cut(node, peer),
        Kind::Delays => world.is_held(peer, node),
        Kind::SlowNodes => {
            is_slow(world.link_config(peer, node).latency) && is_slow(world.disk(node, |it| it.config().sync))
        }
        Kind::FullDisks => world.disk(node, |disk| {
            let created = disk.create_dir("folder", &mut fs::Calm);
            _ = disk.remove_dir("folder", &mut fs::Calm);
            // An overlapping write error comes before ENOSPC.
            created.is_err()
        }),
        Kind::Pauses | Kind::ClientPauses => !works(world, node, async { true }).await,
        Kind::Clocks => !works(world, node, async move { system_now() == now }).await,
        Kind::SyncErrors | Kind::ReadErrors | Kind::WriteErrors | Kind::Stalls | Kind::Holds => {
            // A hold stops only the first task.
            !works(world, node, async { use_disk().await.is_ok() }).await
                || kind == Kind::Holds && stage.context().faults.fault_of(node).is_some()
        }
        _ => !world.is_up(node),
    }
}

/// The first fault lasts from step 1 to 4 on node 0. The second begins at step 2.
async fn overlap(world: World, kinds: [Kind; 2], second_node: usize, second_end: u32) {
    let stage = Stage::new(world, None, RunContext::new(Default::default()));
    stage.on_upgrade(|_| ());
    stage.add_command("nothing", |_| ());
    include_native_nodes();
    let nodes = ["a", "b"].map(|name| world.node(name, pending::<()>));
    let length = Duration::from_millis(world.stream("length").range(3000..5000));
    let settings = || {
        let disks = nodes.map(|node| world.disk(node, |disk| format!("{:?}", disk.config())));
        format!("{disks:?} {:?}", world.link_config(nodes[0], nodes[1]))
    };
    let strike = |kind, at: usize, from: u32, to: u32| {
        Strike::new(kind, from * length, (to - from) * length, [Target::Node(nodes[at])])
    };
    // The last fault only prolongs the storm, because the end of a storm would repair everything.
    let strikes = vec![
        strike(kinds[0], 0, 1, 4),
        strike(kinds[1], second_node, 2, second_end),
        strike(Kind::Resets, 0, 9, 9),
    ];
    let is_shown = async |kind, at: usize| shows(&stage, kind, nodes[at], nodes[1 - at]).await;
    let observe = async {
        sleep(length / 2).await;
        let before = settings();
        for step in 1..=7 {
            sleep(length).await;
            assert!(step >= 4 || is_shown(kinds[0], 0).await, "{kinds:?}, step {step}");
            let lasts = (2..second_end).contains(&step) && !kinds[1].is_instant();
            assert!(!lasts || is_shown(kinds[1], second_node).await, "{kinds:?}, step {step}");
        }
        assert_eq!(settings(), before, "{kinds:?}");
        for kind in lasting_kinds() {
            assert!(!is_shown(kind, 0).await && !is_shown(kind, 1).await, "{kind:?} after {kinds:?}");
        }
    };
    join(stage.inject(strikes, &nodes, &[]), observe).await;
}

#[test]
fn faults_of_any_two_kinds_may_overlap() {
    let pairs =
        lasting_kinds().flat_map(|first| Kind::all().filter(|it| it.can_strike()).map(move |it| [first, it]));
    let mut findings = Vec::new();
    for (seed, kinds) in (0..).zip(pairs) {
        for second_node in [0, 1] {
            for second_end in [3, 5] {
                let outcome =
                    Sim::new(Seed(seed)).run(|world| overlap(world, kinds, second_node, second_end));
                findings.extend(outcome.findings.into_iter().map(|it| it.message));
            }
        }
    }
    assert!(findings.is_empty(), "{findings:#?}");
}
