//! Tests faults that wait for a line of a node.

use std::future::pending;
use std::time::Duration;

use stormglass::sim::{NodeId, time};
use stormglass::weather::{Kind, Strike, Target};
use stormglass::{Stage, story};

const SECOND: Duration = Duration::from_secs(1);

async fn candidate(announce: fn()) {
    time::sleep(2 * SECOND).await;
    announce();
    pending().await
}

async fn strike_leader(stage: &Stage, kind: Kind, server: NodeId) {
    let strike = Strike::new(kind, SECOND, SECOND, [Target::Printer]);
    stage.inject(vec![strike.after_line("leads term 1", Duration::ZERO)], &[server], &[]).await;
}

#[story(seeds = 2, from = 1, shrink = "1ms")]
async fn a_line_of_a_native_node_triggers_a_fault(stage: Stage) {
    let server = stage.world().node("server", || candidate(|| eprintln!("leads term 1")));
    strike_leader(&stage, Kind::Crashes, server).await;
    assert_eq!(stage.world().starts(server), 2);
}

#[story(seeds = 2, from = 1, shrink = "1ms")]
async fn a_log_message_triggers_a_fault(stage: Stage) {
    let server = stage.world().node("server", || candidate(|| tracing::info!("leads term 1")));
    strike_leader(&stage, Kind::Crashes, server).await;
    assert_eq!(stage.world().starts(server), 2);
}

#[story(seeds = 2, from = 1, shrink = "1ms", native = true)]
async fn lines_trigger_faults_without_threads(stage: Stage) {
    let announce: fn() =
        if stage.seed().0 == 1 { || println!("leads term 1") } else { || tracing::info!("leads term 1") };
    let server = stage.world().node("server", move || candidate(announce));
    strike_leader(&stage, Kind::Crashes, server).await;
    assert_eq!(stage.world().starts(server), 2);
}

#[story(seeds = 2, from = 1, shrink = "1ms")]
#[expect(clippy::disallowed_methods, reason = "code that does not know the simulator")]
async fn a_process_is_held_at_the_end_of_its_line(stage: Stage) {
    let server = stage.world().process("server", || {
        print!("leads ");
        std::thread::sleep(2 * SECOND);
        let before = std::time::SystemTime::now();
        println!("term 1");
        assert!(before.elapsed().unwrap() > SECOND / 2);
    });
    strike_leader(&stage, Kind::Holds, server).await;
    assert!(stage.world().wait(server).await.is_success());
}
