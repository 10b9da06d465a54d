//! Tests of whole storms, on servers of which one sends heartbeats to the others.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::activity::Activity;
use stormglass_sim::net::UdpSocket;
use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim, fs, task};

use crate::outcome::RunOptions;
use crate::story::context::{RunContext, RunSetup};
use crate::story::stage::Stage;
use crate::weather::{Kind, Strike, Target, Weather};

const SECOND: Duration = Duration::from_secs(1);

struct ObservedStorm {
    activity: Activity,
    struck: Vec<String>,
    most_down: usize,
    /// The number of servers whose file has changed.
    damaged: usize,
}

async fn serve(is_leader: bool) -> std::io::Result<()> {
    let socket = UdpSocket::bind("0.0.0.0:1").await?;
    loop {
        for peer in ["a:1", "c:1"].into_iter().filter(|_| is_leader) {
            socket.send_to(b"beat", peer).await?;
        }
        sleep(SECOND / 10).await;
    }
}

/// Runs a storm with episodes of these kinds, or else these strikes. The leader is `b`.
fn storm(seed: u64, kinds: &[Kind], max_down: usize, strikes: &[Strike]) -> ObservedStorm {
    let weather = kinds
        .iter()
        .copied()
        .fold(Weather::lasting(10 * SECOND, 10 * SECOND), Weather::with)
        .max_down(max_down);
    let outcome = Sim::new(Seed(seed)).run(|world| async move {
        let options = RunOptions { strategy: "episodes".parse().unwrap(), ..RunOptions::default() };
        let stage = Stage::new(world, None, RunContext::new(RunSetup { options, ..RunSetup::default() }));
        let servers = ["a", "b", "c"].map(|name| world.node(name, move || serve(name == "b")));
        let client = stage.client("client", async {});
        for server in servers {
            world.spawn_on(server, fs::write("data", "content")).await.unwrap().unwrap();
            world.sync_disk(server).unwrap();
        }
        stage.on_upgrade(move |server| assert!(!world.is_up(server)));
        stage.add_command("compact", move |server| assert!(world.is_up(server)));
        let most_down = Rc::new(Cell::new(0));
        let most = most_down.clone();
        world.watch("down", move || {
            most.update(|most| {
                most.max(servers.iter().filter(|it| !world.is_up(**it) || world.is_paused(**it)).count())
            });
            Ok(())
        });
        task::yield_now().await;
        match strikes {
            [] => stage.storm(weather, &servers, &[client]).await,
            _ => stage.inject(strikes.to_vec(), &servers, &[client]).await,
        }
        assert!(
            servers.iter().all(|it| world.is_up(*it) && !world.is_cut(*it, servers[1]))
                && !world.is_paused(client)
        );
        let is_damaged =
            |it: &_| world.disk(*it, |disk| disk.content("data")).ok() != Some(b"content".into());
        let struck = stage.context().faults.log().entries.iter().map(ToString::to_string).collect();
        ObservedStorm {
            activity: world.activity(|it| it.clone()),
            struck,
            most_down: most_down.get(),
            damaged: servers.into_iter().filter(is_damaged).count(),
        }
    });
    outcome.unwrap()
}

#[test]
fn every_seed_has_a_fault() {
    for (kind, counted) in [
        (Kind::Partitions, "partition"),
        (Kind::Crashes, "crash"),
        (Kind::PowerLosses, "power loss"),
        (Kind::Pauses, "pause"),
        (Kind::BitRot, "flipped bit"),
        (Kind::Truncations, "truncated file"),
        (Kind::Wipes, "wiped disk"),
        (Kind::FullDisks, "full disk"),
        (Kind::Restarts, "graceful stop"),
        (Kind::SlowNodes, "slow node"),
        (Kind::ClientPauses, "pause"),
        (Kind::Commands, "command"),
    ] {
        for seed in 0..25 {
            let activity = storm(seed, &[kind], 1, &[]).activity;
            // Only the leader sends, so a partition of the others blocks nothing.
            assert!(
                activity.faults.contains_key(counted)
                    || kind == Kind::Partitions && activity.has_unnoticed_partition(),
                "{kind:?}, seed {seed}"
            );
        }
    }
}

#[test]
fn outages_overlap_up_to_max_down() {
    for max_down in 1..=3 {
        for kinds in
            [&[Kind::PowerLosses][..], &[Kind::Crashes, Kind::Pauses, Kind::Restarts, Kind::Upgrades]]
        {
            assert_eq!((0..30).map(|seed| storm(seed, kinds, max_down, &[]).most_down).max(), Some(max_down));
        }
    }
}

#[test]
fn only_a_minority_loses_synced_data() {
    let damaged =
        (0..30).map(|seed| storm(seed, &[Kind::BitRot, Kind::Truncations, Kind::Wipes], 3, &[]).damaged);
    assert_eq!(damaged.max(), Some(1));
}

#[test]
fn each_server_is_upgraded_once() {
    for seed in 0..20 {
        let struck = storm(seed, &[Kind::Upgrades, Kind::Crashes], 1, &[]).struck;
        let mut upgraded =
            Vec::from_iter(struck.iter().filter_map(|line| Some(line.split_once("upgrade: ")?.1)));
        upgraded.sort_unstable();
        assert_eq!(upgraded, ["a", "b", "c"]);
    }
}

#[test]
fn faults_prefer_the_server_that_sends_most() {
    let targeted =
        (0..100).filter(|seed| storm(*seed, &[Kind::FullDisks], 1, &[]).struck[0].ends_with(": b")).count();
    assert!((55..90).contains(&targeted), "{targeted}");
}

#[test]
fn a_sequence_strikes_as_it_is_written() {
    let strikes = [
        Strike::new(Kind::Crashes, 2 * SECOND, SECOND, [Target::Follower(0), Target::Follower(1)]),
        Strike::new(Kind::Partitions, SECOND, 3 * SECOND, [Target::Leader]),
    ];
    let ObservedStorm { struck, most_down, activity, .. } = storm(1, &[], 1, &strikes);
    assert!(struck[0].contains("for 3 s: partition: b from ") && struck.len() == 3, "{struck:?}");
    assert_eq!((most_down, activity.restarts), (2, 2));
}

#[test]
fn all_others_restart_while_one_server_is_cut_off() {
    let is_absence = |struck: &&Vec<String>| {
        let has = |nth: usize, text| struck.get(nth).is_some_and(|line| line.contains(text));
        has(0, "partition: b from") && ["crash: a", "crash: c"].into_iter().all(|it| has(1, it) || has(2, it))
    };
    let storms = (0..400).map(|seed| storm(seed, &[Kind::Partitions, Kind::Crashes], 1, &[]).struck);
    // The other seeds have periodic faults, which list no strikes.
    let episodic = Vec::from_iter(storms.filter(|struck| !struck.is_empty()).take(100));
    let count = episodic.iter().filter(is_absence).count();
    assert!(count >= 15, "{count} of {}", episodic.len());
}

#[test]
fn a_slow_server_is_also_cut_off() {
    let is_decline = |seed: &u64| match &storm(*seed, &[Kind::SlowNodes, Kind::Partitions], 1, &[]).struck[..]
    {
        [first, second, ..] => first.ends_with("slow node: b") && second.contains("partition: b from"),
        _ => false,
    };
    let count = (0..200).filter(is_decline).count();
    assert!(count >= 50, "{count}");
}
