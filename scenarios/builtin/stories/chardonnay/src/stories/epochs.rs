//! The epoch service: while its servers fail, and after all of them have lost their disks.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_chardonnay::epoch_service::Epochs;
use stormglass_chardonnay::message::Op;
use stormglass_chardonnay::spec::{self, Budget, Ghost, Probe};
use stormglass_harness::{Stage, Story, Weather};
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, Plan, millis};

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "chardonnay/epochs",
            "Successive reads of the epoch never decrease, and the epoch advances while a majority is up",
            epochs,
        )
        .sometimes("chardonnay: another server advances the epoch"),
        Story::new(
            "chardonnay/lost_epochs",
            "An epoch service that has lost its disks begins again, and a read misses what was committed before",
            lost_epochs,
        )
        .requires_fair_schedule()
        .sometimes(MISSED),
    ]
}

/// Many readers, and servers that fail: at first all at once.
async fn epochs(stage: Stage) {
    let (world, draw) = (stage.world(), stage.world().stream("plan"));
    let cluster = Cluster::new(&stage, Plan { period: millis(10), ..Plan::new(1) });
    for _ in 0..3 {
        let config = cluster.config();
        let epochs = Epochs::new(config.epochs, config.bugs, config.probe);
        cluster.clients.start(move |handle| async move {
            for _ in handle.steps(0..60) {
                handle.perform("epoch", epochs.read(0)).await;
                sleep(millis(draw.below(60))).await;
            }
        });
    }
    let config = cluster.config();
    let (epochs, is_over) =
        (Epochs::new(config.epochs, config.bugs, config.probe), Rc::new(Cell::new(false)));
    let (over, late) = (is_over.clone(), epochs.clone());
    cluster.client_named("eager", move |_| async move {
        while !over.get() {
            epochs.read(0).await;
        }
    });
    for number in 0..8 {
        sleep(millis(100) + Duration::from_micros(draw.below(20_000))).await;
        if stage.fault_enabled("power cut") {
            cluster.epochs.iter().for_each(|server| world.power_off(*server));
            cluster.epochs.iter().for_each(|server| world.restart(*server));
            // The others wait for lost messages.
            let epochs = late.clone();
            cluster.client_named(&format!("late{number}"), |_| async move { _ = epochs.read(0).await });
        }
    }
    is_over.set(true);
    let weather = Weather::lasting(millis(500), Duration::from_secs(3))
        .links()
        .partitions()
        .crashes()
        .power_losses()
        .pauses()
        .disks()
        .crash_points()
        .max_down(2);
    cluster.storm_on(weather, &cluster.epochs).await;
    stage.clients_finish(Duration::from_secs(20)).await;

    // One server fails, perhaps the one that advances the epoch. Another may need a second to take its place.
    world.power_off(cluster.epochs[draw.below(3) as usize]);
    sleep(millis(1000)).await;
    let epoch = || cluster.ghost(Ghost::epoch);
    let before = epoch();
    sleep(millis(1500)).await;
    // A range extends its lease of 40 epochs after a quarter of it. After 10 ms, an epoch is on its way and on disks for up to 25 ms.
    let passed = epoch() - before;
    stage.claim((40..=160).contains(&passed), "an epoch takes its time", || {
        format!("{passed} epochs of 10 ms in 1.5 s")
    });
    cluster.epochs.iter().for_each(|server| world.restart(*server));
    cluster.finish(Duration::from_secs(20)).await;
}

const MISSED: &str = "the epoch was lost, and a read missed a commit";

/// Outside of the assumptions. All servers of the epoch service lose their disks between a commit and a read.
async fn lost_epochs(stage: Stage) {
    let (world, draw) = (stage.world(), stage.world().stream("plan"));
    let probe = Probe::new(move || world.now());
    let cluster = Cluster::with_probe(&stage, Plan::new(1), probe.clone());
    cluster.client_named("writer", |client| client.commit(&["a"]));
    stage.clients_finish(Duration::from_secs(20)).await;
    sleep(millis(1000 + draw.below(500))).await;
    for server in &cluster.epochs {
        world.power_off(*server);
        world.wipe(*server);
    }
    // A message on its way has the epoch, too.
    sleep(millis(500)).await;
    cluster.epochs.iter().for_each(|server| world.restart(*server));
    cluster.client_named("reader", move |mut client| async move {
        client.transact(&[Op::Read { key: "a".to_owned() }]).await;
    });
    stage.clients_finish(Duration::from_secs(20)).await;
    let violated = probe.violation().map(|(_, violation)| violation.clause);
    let verdict = spec::strictly_serializable(&probe, Budget::default());
    // The epoch may have passed that of the commit again.
    if violated == Some("C1 epochs_survive_restarts") && !verdict.anomalies().is_empty() {
        stage.sometimes(MISSED);
    }
}
