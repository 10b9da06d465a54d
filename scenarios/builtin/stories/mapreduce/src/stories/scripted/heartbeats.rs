//! What a worker tells its coordinator and how often, what it does when it is cancelled or forgotten, and how long
//! it waits for a coordinator or a store that does not answer.

use std::collections::BTreeSet;
use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_mapreduce::message::{Assignment, Attempt, Located, Place, Task};
use stormglass_mapreduce::worker::{Config, Error};
use stormglass_sim::fs::{Fault, FaultRule};
use stormglass_sim::net::{Fate, Rule};
use stormglass_sim::time::sleep;

use super::apps::{BAD_MAP, lines};
use super::fake_coordinator::{FakeCoordinator, PING};
use super::{expect, expect_in, lost_messages, ms, restart, sent};

/// A time in which a worker asks for a task, pings, and acts on the reply.
pub(super) const ROUND: Duration = Duration::from_millis(700);

/// The delay of a task that does not end by itself.
const ENDLESS: Duration = Duration::from_secs(3600);

/// An input with one key, so that one of two parts is empty.
const INPUT: &[u8] = b"sea\n";

#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    Completed,
    Lost,
    Failed,
    Cancelled,
    Forgotten,
}

/// The reply by which a worker learns that it must begin again.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Told {
    Ask,
    Ping,
    Join,
}

pub(super) fn story() -> Story {
    let claim =
        "A worker says what it executes, obeys its coordinator, and keeps only the files that are in use";
    Story::new("mapreduce/heartbeats", claim, async |stage: Stage| {
        let coordinator = FakeCoordinator::new(&stage);
        for end in stage.each("end", [End::Completed, End::Lost, End::Failed, End::Cancelled, End::Forgotten])
        {
            end_attempt(&coordinator, end).await;
        }
        for by_ping in stage.each("waiting reducer", [false, true]) {
            cancel_waiting_reducer(&coordinator, by_ping).await;
        }
        if stage.step_enabled("late cancellation") {
            cancel_late(&coordinator).await;
        }
        for told in stage.each("forgotten", [Told::Ask, Told::Ping, Told::Join]) {
            forget(&coordinator, told).await;
        }
        for told in stage.each("directory", [None, Some(Told::Ask), Some(Told::Join)]) {
            break_directory(&coordinator, told).await;
        }
    })
}

pub(super) fn patience() -> Story {
    let claim = "A worker retries its requests with pauses, and gives up only after its timeout";
    Story::new("mapreduce/patience", claim, async |stage: Stage| {
        let (coordinator, draw) = (FakeCoordinator::new(&stage), stage.world().stream("patience"));
        let (poll, patience) = (ms(80 + draw.below(70)), ms(2000 + draw.below(2000)));
        let config = Config { poll, patience, reply: ms(400), ..coordinator.config() };
        for is_busy in stage.each("outage", [false, true]) {
            lose_coordinator(&coordinator, &config, is_busy).await;
        }
        for kind in stage.each("one kind is lost", ["Ping", "Ask", "Done"]) {
            lose_one_kind(&coordinator, &config, kind).await;
        }
        if stage.step_enabled("lost messages") {
            lost_messages::lose_messages(&coordinator, &config).await;
        }
        if stage.step_enabled("no store") {
            lose_store(&coordinator, &config).await;
        }
    })
}

fn expect_running(coordinator: &FakeCoordinator, running: Option<(Task, Attempt)>) {
    expect(
        &coordinator.stage,
        "a ping names the running attempt",
        coordinator.heard(|heard| heard.running),
        running,
    );
}

/// Checks that requests of a type are sent about once in an interval, for two seconds.
pub(super) async fn expect_rate(coordinator: &FakeCoordinator, kind: &str, every: Duration) {
    let (time, before) = (ms(2000), sent(coordinator.world, kind));
    sleep(time).await;
    let (found, usual) = (sent(coordinator.world, kind) - before, time.div_duration_f64(every) as u64);
    let claim = format!("a worker repeats its {kind} at the configured interval");
    expect_in(&coordinator.stage, &claim, found, usual / 2..=usual * 2);
}

async fn end_attempt(coordinator: &FakeCoordinator, end: End) {
    let config = coordinator.config();
    coordinator.begin(&config, "copy", 2).await;
    let is_stopped = matches!(end, End::Cancelled | End::Forgotten);
    coordinator.orders().delay = if is_stopped { ENDLESS } else { ROUND + PING };
    let output = coordinator.assign_map(0, if end == End::Failed { BAD_MAP.as_bytes() } else { INPUT });
    sleep(ROUND).await;
    expect_running(coordinator, Some((Task::Map(0), output.1)));
    coordinator.orders().has_lost = end == End::Lost;
    coordinator.orders().cancelled = (end == End::Cancelled).then_some(output.1);
    coordinator.orders().is_unknown = end == End::Forgotten;
    sleep(ROUND * 2).await;
    expect_running(coordinator, None);
    let (report, pause) = coordinator.heard(|heard| (heard.report.take(), heard.pause));
    let expected = (!is_stopped).then_some(end != End::Failed);
    expect(
        &coordinator.stage,
        "a worker reports how an attempt ended",
        report.map(|it| it.is_ok()),
        expected,
    );
    if end == End::Failed {
        expect_in(
            &coordinator.stage,
            "a worker pauses after a failure",
            pause,
            config.poll / 2..=config.poll * 2,
        );
    }
    coordinator.expect_files(usize::from(end == End::Completed));
    coordinator.expect_served(output, end == End::Completed).await;
    coordinator.orders().delay = Duration::ZERO;
    coordinator.map(1, INPUT).await;
}

/// A reducer has written one part to its disk, and two others are not at the two places where they are said to be.
async fn cancel_waiting_reducer(coordinator: &FakeCoordinator, by_ping: bool) {
    let config = Config { memory: 400, ..coordinator.config() };
    coordinator.begin(&config, "copy", 1).await;
    let output = coordinator.map(0, &lines(coordinator.world, 3, 50)).await;
    let missing = vec![(1, output.1), (2, output.1)];
    let attempt = coordinator.assign_reduce(0, &[output, missing[0]], 3);
    if let Some(Located::Here { places, .. }) = &mut coordinator.orders().located {
        places.push(Place { maps: vec![missing[1]], ..places[0].clone() });
    }
    sleep(ROUND).await;
    expect_rate(coordinator, "Locate", config.poll).await;
    let lost = coordinator.heard(|heard| heard.lost.clone());
    expect(&coordinator.stage, "a reducer reports the outputs that it cannot fetch", lost, missing);
    let waits = coordinator.heard(|heard| (heard.waits.first().copied(), heard.waits.last().copied()));
    expect(
        &coordinator.stage,
        "a reducer waits once it has tried to fetch",
        waits,
        (Some(false), Some(true)),
    );
    // Fetches take time, which could hide a missing pause. So the reducer also waits with nothing to fetch.
    let located = coordinator.orders().located.replace(Located::Here { places: Vec::new(), of: 3 });
    expect_rate(coordinator, "Locate", config.poll).await;
    coordinator.orders().located = located;
    sleep(ROUND).await;
    if by_ping {
        coordinator.orders().cancelled = Some(attempt);
    } else {
        coordinator.orders().located = None;
    }
    sleep(ROUND).await;
    coordinator.expect_files(1);
}

/// The cancellation of an attempt arrives during the next one.
async fn cancel_late(coordinator: &FakeCoordinator) {
    coordinator.begin(&coordinator.config(), "copy", 1).await;
    let rule = coordinator.world.rule(Rule::new(Fate::Delay(ROUND * 2)).kind("Ping reply"));
    coordinator.orders().delay = ROUND;
    let (_, attempt) = coordinator.assign_map(0, INPUT);
    coordinator.orders().cancelled = Some(attempt);
    coordinator.completion().await;
    coordinator.orders().delay = ROUND * 3;
    coordinator.map(1, INPUT).await;
    coordinator.world.remove_rule(rule);
}

fn tell(coordinator: &FakeCoordinator, told: Told) {
    let mut orders = coordinator.orders();
    orders.next = (told != Told::Ping).then_some(Assignment::UnknownWorker);
    (orders.is_unknown, orders.is_buried) = (told == Told::Ping, told == Told::Join);
}

async fn forget(coordinator: &FakeCoordinator, told: Told) {
    coordinator.begin(&coordinator.config(), "copy", 2).await;
    let output = coordinator.map(0, INPUT).await;
    tell(coordinator, told);
    sleep(ROUND).await;
    let (joins, jobs) = coordinator.heard(|heard| (heard.joins.clone(), heard.jobs.len()));
    let ids = joins.iter().collect::<BTreeSet<_>>().len();
    let expected = if told == Told::Join { 3 } else { 2 };
    expect(
        &coordinator.stage,
        "a worker joins again under a new id",
        (joins.len(), ids),
        (expected, expected),
    );
    expect(&coordinator.stage, "a worker's user learns of each job that it joins", jobs, 2);
    coordinator.expect_files(0);
    coordinator.expect_served(output, false).await;

    coordinator.map(0, INPUT).await;
    restart(coordinator.world, coordinator.worker).await;
    let ids = coordinator.heard(|heard| heard.joins.iter().collect::<BTreeSet<_>>().len());
    expect(&coordinator.stage, "a restarted worker has a new id", ids, expected + 1);
    coordinator.expect_files(0);
}

/// The worker cannot delete its files, at its start or when it is told to begin again.
async fn break_directory(coordinator: &FakeCoordinator, told: Option<Told>) {
    let (world, worker) = (coordinator.world, coordinator.worker);
    coordinator.begin(&coordinator.config(), "copy", 1).await;
    let rule = world.rule(Rule::new(Fate::Delay(PING)).kind("Join reply"));
    if told == Some(Told::Join) {
        coordinator.orders().is_buried = true;
        restart(world, worker).await;
    }
    world.disk(worker, |disk| disk.fault(FaultRule::new(Fault::WriteError).once()));
    match told {
        None => restart(world, worker).await,
        Some(Told::Join) => {}
        Some(told) => tell(coordinator, told),
    }
    sleep(ROUND).await;
    world.remove_rule(rule);
    let ended = coordinator.heard(|heard| heard.ended.take());
    let is_named = matches!(ended, Some(Err(Error::Directory { .. })));
    coordinator.stage.claim(is_named, "a worker that cannot delete its files ends", || format!("{ended:?}"));
}

async fn lose_coordinator(coordinator: &FakeCoordinator, config: &Config, is_busy: bool) {
    let (stage, world) = (&coordinator.stage, coordinator.world);
    coordinator.begin(config, "copy", 1).await;
    if is_busy {
        coordinator.orders().delay = ENDLESS;
        coordinator.assign_map(0, INPUT);
    }
    let (kind, every) = if is_busy { ("Ping", PING) } else { ("Ask", config.poll) };
    expect_rate(coordinator, kind, every).await;
    world.crash(coordinator.node);
    let (start, before) = (world.now(), sent(world, kind));
    let has_ended = || coordinator.heard(|heard| heard.ended.is_some());
    let most = config.patience + config.reply + ROUND;
    stage
        .converges(most, "a worker without a coordinator ends", has_ended, || "it still runs".to_owned())
        .await;
    let took = world.now() - start;
    expect_in(
        stage,
        "a worker waits as long as it is configured to",
        took,
        config.patience - ROUND..=most + ROUND,
    );
    let most = 2 * took.div_duration_f64(every) as u64;
    expect_in(
        stage,
        "a worker pauses between its attempts to reach a node",
        sent(world, kind) - before,
        2..=most,
    );
    let ended = coordinator.heard(|heard| heard.ended.take());
    stage.claim(matches!(ended, Some(Err(Error::Alone(_)))), "a failure names its cause", || {
        format!("{ended:?}")
    });
}

/// Any reply shows that the coordinator is there, also one that cancels.
async fn lose_one_kind(coordinator: &FakeCoordinator, config: &Config, kind: &str) {
    coordinator.begin(config, "copy", 1).await;
    let rule = coordinator.world.rule(Rule::new(Fate::Drop).kind(kind));
    if kind == "Done" {
        let (_, attempt) = coordinator.assign_map(0, INPUT);
        sleep(ROUND).await;
        coordinator.orders().cancelled = Some(attempt);
    }
    sleep(config.patience + ROUND * 2).await;
    coordinator.world.remove_rule(rule);
    let ended = coordinator.heard(|heard| heard.ended.take());
    coordinator.stage.claim(ended.is_none(), "a worker that gets some replies continues", || {
        format!("{ended:?} while each {kind} was lost")
    });
    if kind == "Done" {
        // The cancellations, which came too late for their attempt, do not end the next one.
        coordinator.completion().await;
        coordinator.map(1, INPUT).await;
    } else {
        // After an outage, the pauses are as short as before it.
        sleep(config.reply).await;
        expect_rate(coordinator, kind, if kind == "Ping" { PING } else { config.poll }).await;
    }
}

async fn lose_store(coordinator: &FakeCoordinator, config: &Config) {
    let (stage, world) = (&coordinator.stage, coordinator.world);
    // No server has this port.
    let config = Config { store: "coordinator:7001".to_owned(), ..config.clone() };
    coordinator.begin(&config, "copy", 1).await;
    let (start, before) = (world.now(), sent(world, "ReadInput"));
    coordinator.assign_map(0, INPUT);
    let report = coordinator.report().await;
    let (took, reads) = (world.now() - start, sent(world, "ReadInput") - before);
    let expected = config.patience..=config.patience + config.reply + ROUND;
    expect_in(stage, "a worker waits as long as it is configured to", took, expected);
    let most = 2 * took.div_duration_f64(config.poll) as u64;
    expect_in(stage, "a worker pauses between its attempts to reach a node", reads, 2..=most);
    let is_named = report.as_ref().is_err_and(|failed| failed.why.contains(&config.store));
    stage.claim(is_named, "a failure names its cause", || format!("{report:?}"));
}
