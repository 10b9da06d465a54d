//! Two overlapping faults each last for their own time, and leave nothing behind.

use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use futures::future::join;
use stormglass_sim::net::Latency;
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, Seed, Sim, World};

use super::{Kind, Strike, Target};
use crate::story::stage::Stage;

const STEP: Duration = Duration::from_secs(4);

/// The kinds whose effect a story can look up.
const KINDS: [Kind; 9] = {
    use Kind::*;
    [Partitions, Delays, SlowNodes, FullDisks, Pauses, Crashes, PowerLosses, Restarts, BitRot]
};

fn shows(world: World, kind: Kind, node: NodeId, peer: NodeId) -> bool {
    let is_slow = |latency| matches!(latency, Latency::Constant(it) if it >= Duration::from_millis(25));
    match kind {
        Kind::Partitions => world.is_cut(node, peer),
        Kind::Delays => world.is_held(peer, node),
        Kind::SlowNodes => {
            is_slow(world.link_config(peer, node).latency) && is_slow(world.disk(node, |it| it.config().sync))
        }
        Kind::FullDisks => world.disk(node, |disk| disk.config().capacity.is_some_and(|it| it < 1 << 20)),
        Kind::Pauses => world.is_paused(node) || !world.is_up(node),
        _ => !world.is_up(node),
    }
}

/// The first fault lasts from step 1 to 4 on node 0. The second begins at step 2.
async fn overlap(world: World, kinds: [Kind; 2], second_node: usize, second_end: u32) {
    let stage = Stage::new(world, None, Rc::default());
    let nodes = ["a", "b"].map(|name| world.node(name, pending::<()>));
    let settings = || {
        let disks = nodes.map(|node| world.disk(node, |disk| format!("{:?}", disk.config())));
        let effects = KINDS.map(|kind| [0, 1].map(|at| shows(world, kind, nodes[at], nodes[1 - at])));
        format!("{disks:?} {effects:?} {:?}", world.link_config(nodes[0], nodes[1]))
    };
    let strike = |kind, at: usize, from: u32, to: u32| {
        Strike::new(kind, from * STEP, (to - from) * STEP, [Target::Node(nodes[at])])
    };
    // The last one keeps the storm going, whose end would repair everything.
    let strikes = vec![
        strike(kinds[0], 0, 1, 4),
        strike(kinds[1], second_node, 2, second_end),
        strike(Kind::Resets, 0, 7, 7),
    ];
    let observe = async {
        sleep(STEP / 2).await;
        let before = settings();
        for step in 1..=5 {
            sleep(STEP).await;
            assert!(step >= 4 || shows(world, kinds[0], nodes[0], nodes[1]), "{kinds:?}, step {step}");
            let is_shown = shows(world, kinds[1], nodes[second_node], nodes[1 - second_node]);
            assert!(is_shown || !(2..second_end).contains(&step), "{kinds:?}, step {step}");
        }
        assert_eq!(settings(), before, "{kinds:?}");
    };
    join(stage.inject(strikes, &nodes, &[]), observe).await;
}

#[test]
fn faults_of_any_two_kinds_may_overlap() {
    let pairs = KINDS.into_iter().flat_map(|first| KINDS.map(|second| [first, second]));
    for (seed, kinds) in (0..).zip(pairs) {
        for second_node in [0, 1] {
            for second_end in [3, 5] {
                Sim::new(Seed(seed)).run(|world| overlap(world, kinds, second_node, second_end)).unwrap();
            }
        }
    }
}
