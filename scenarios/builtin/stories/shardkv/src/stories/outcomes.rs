//! What a controller reports about a change that is impossible, or in which another controller overtakes it.

use std::cell::Cell;
use std::time::Duration;

use futures::future::join;
use stormglass_base::retry::Retry;
use stormglass_harness::{Stage, Story};
use stormglass_kv as kv;
use stormglass_shardkv::bugs::Bugs;
use stormglass_shardkv::client::{ChangeOutcome, Controller, ControllerConfig, LEASE, NEXT};
use stormglass_shardkv::message::{Config, ConfigChange, Shard};
use stormglass_shardkv::protocol::LeaseConfig;
use stormglass_shardkv::spec::Ghost;
use stormglass_sim::net::{Fate, Rule};
use stormglass_sim::time::sleep;

use super::admin::{Operator, millis};
use super::cluster::prompt;
use super::plan::Plan;
use super::scripted::{Message, ROUND_TRIP, Sent, Work, expect, scripted, until};

const SHORT_LEASE: LeaseConfig = LeaseConfig { duration: Duration::from_millis(600), drift_ppm: 1000 };

const MOVE_STEPS: [&str; 3] = ["Freeze", "Install", "Delete"];

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "shardkv/impossible_changes",
            "A controller posts no configuration that is incomplete or out of turn",
            impossible,
        )
        .requires_fair_schedule(),
        Story::new(
            "shardkv/overtaken_controller",
            "A controller that is overtaken at any step reports truly what became of its change",
            |stage| overtaken(stage, None),
        )
        .requires_fair_schedule(),
        Story::new(
            "shardkv/overtaken_holder",
            "A controller that loses its lease at any step takes no further one",
            |stage| overtaken(stage, Some(SHORT_LEASE)),
        )
        .requires_fair_schedule(),
        Story::new(
            "shardkv/silent_store",
            "A controller whose store falls silent at any step reports truly what became of its change",
            silent_store,
        )
        .requires_fair_schedule(),
    ]
}

fn plan(lease: Option<LeaseConfig>) -> Plan {
    Plan { lease, groups: vec![1, 2], shards: 2, ..Plan::store() }.members(1)
}

async fn impossible(stage: Stage) {
    let lease = (stage.world().stream("lease").below(2) == 0).then_some(SHORT_LEASE);
    scripted(&stage, plan(lease), async move |client| {
        let (cluster, operator) = (client.cluster.clone(), Operator::new(client));
        let (stage, first) = (&cluster.stage, cluster.first());
        let next =
            first.after(&ConfigChange::Join(cluster.named(&[2])), Bugs::NONE, 0).expect("group 2 is new");
        let without_servers = [(1, cluster.addresses(1)), (2, Vec::new())].into();
        let wrong = [
            (Config { shards: vec![1, 0], ..next.clone() }, ChangeOutcome::Refused),
            (Config { shards: vec![3, 2], ..next.clone() }, ChangeOutcome::Refused),
            (Config { groups: without_servers, ..next.clone() }, ChangeOutcome::Refused),
            (Config { num: 1, ..next.clone() }, ChangeOutcome::Lost),
            (Config { num: 3, ..next.clone() }, ChangeOutcome::Lost),
        ];
        let controller = &operator.controller;
        // Values that are neither a configuration nor a lease count as none.
        for key in operator.client.steps([NEXT, LEASE]) {
            _ = cluster.store_clerk().put(key, "garbage", 0).await;
        }
        for (config, outcome) in operator.client.steps(wrong) {
            expect(stage, "an impossible change is not made", controller.change_to(&config).await, outcome);
            expect(stage, "an impossible change is not posted", controller.posted().await, None);
            expect(stage, "the lease is released", cluster.probe.ghost(Ghost::lease).flatten(), None);
        }

        let retry = Retry { patience: Some(millis(500)), ..prompt() };
        let store = kv::client::Clerk::new("store:7000", kv::client::Config { retry, ..Default::default() });
        let hasty = Controller::new(store, ControllerConfig { lease, ..ControllerConfig::default() });
        let silence = cluster.world.rule(Rule::new(Fate::Drop).kind("Get"));
        let outcomes = [hasty.change_to(&next).await, hasty.recover().await];
        expect(stage, "without the store the outcome is unknown", outcomes, [ChangeOutcome::Unknown; 2]);
        cluster.world.remove_rule(silence);

        // Two controllers want the same at once. With a lease, the second finds that its turn has passed.
        let twin = cluster.controller();
        let (one, other) = join(controller.change_to(&next), twin.change_to(&next)).await;
        let second = if lease.is_some() { ChangeOutcome::Lost } else { ChangeOutcome::Changed };
        let found = if one == ChangeOutcome::Changed { (one, other) } else { (other, one) };
        expect(stage, "a possible change is made", found, (ChangeOutcome::Changed, second));
        controller.init(&first).await;
        expect(stage, "the first configuration replaces no other", controller.query().await, Some(next));
    })
    .await;
}

/// The store's clerk gives up after one message. Each request or reply in turn is lost, alone or with all later ones.
async fn silent_store(stage: Stage) {
    let draw = stage.world().stream("plan");
    let lease = (draw.below(2) == 0).then_some(SHORT_LEASE);
    scripted(&stage, plan(lease), async move |client| {
        let (cluster, rival) = (client.cluster.clone(), Operator::new(client));
        let (world, store) = (cluster.world, cluster.store.expect("the plan has a store"));
        rival.join(&[2]).await;
        let retry = Retry { patience: Some(millis(50)), ..prompt() };
        let clerk = kv::client::Clerk::new("store:7000", kv::client::Config { retry, ..Default::default() });
        let (bugs, probe) = (cluster.bugs, cluster.probe.clone());
        let hasty = Controller::new(clerk, ControllerConfig { retry, lease, bugs, probe });
        // A change takes five requests to the store, five more for a lease, and one after a step without an answer.
        let rounds = (0..11_u64).flat_map(|step| [(step, 1), (step, u64::MAX)]);
        for (step, losses) in rival.client.steps(rounds) {
            let current = rival.query().await;
            let next = current.after(&swap(&current, 0), Bugs::NONE, 0).expect("both groups have joined");
            let (seen, lose) = (Cell::new(0), Rule::new(Fate::Drop));
            let lose = if draw.below(2) == 0 { lose.to(store) } else { lose.from(store) };
            let silence = lose.matching(move |_| {
                (step..step.saturating_add(losses)).contains(&seen.replace(seen.get() + 1))
            });
            let once = Rule::new(Fate::Drop).kind(MOVE_STEPS[draw.below(3) as usize]).first(draw.below(2));
            let rules = [silence, once].map(|rule| world.rule(rule));
            let outcome = rival.client.perform("change", hasty.change_to(&next)).await;
            rules.into_iter().for_each(|rule| world.remove_rule(rule));
            let holder = cluster.probe.ghost(Ghost::lease).flatten().filter(|_| losses == 1);
            expect(&cluster.stage, "the lease is released despite a lost message", holder, None);
            let (is_current, posted) = (rival.query().await == next, rival.controller.posted().await);
            let is_true =
                outcome == ChangeOutcome::Unknown || outcome == ChangeOutcome::Changed && is_current;
            cluster.stage.claim(is_true, "a controller reports what became of its change", || {
                format!("{outcome:?} after a loss at step {step}; the configuration is current: {is_current}")
            });
            rival.recover().await;
            let latest = rival.query().await;
            expect(&cluster.stage, "what was posted is carried out", posted.as_ref(), Some(&latest));
            cluster.check_garbage(&latest);
        }
    })
    .await;
}

/// What happens to the last request before a controller is paused.
#[derive(Debug, Clone, Copy)]
enum Loss {
    Nothing,
    Request,
    Reply,
}

/// How a controller is overtaken.
#[derive(Debug, Clone, Copy)]
struct Round {
    /// The number of requests after which it is paused.
    step: usize,
    loss: Loss,
    /// The number of changes that the other controller makes after its recovery.
    changes: u64,
}

/// A controller is paused after each of its requests in turn, and continues when another one has finished.
async fn overtaken(stage: Stage, lease: Option<LeaseConfig>) {
    scripted(&stage, plan(lease), async |client| {
        let (cluster, rival) = (client.cluster.clone(), Operator::new(client));
        rival.join(&[2]).await;
        let (_, work, sent) = start_change(&rival, "undisturbed").await;
        work.result().await;
        let draw = cluster.world.stream("rounds");
        let mut rounds = Vec::new();
        for (step, request) in (1..).zip(sent.take()) {
            for loss in [Loss::Nothing, Loss::Request, Loss::Reply] {
                // The outcome is decided by the put that posts the configuration.
                let drawn = draw.below(3);
                let changes = if posts(&request) { 0..=2 } else { drawn..=drawn };
                rounds.extend(changes.map(|changes| Round { step, loss, changes }));
            }
        }
        for (number, round) in rival.client.steps(rounds.into_iter().enumerate()) {
            overtake(&rival, &format!("slow{number}"), round).await;
        }
        cluster.check_garbage(&rival.query().await);
    })
    .await;
}

/// Returns the change that moves a shard to the other group.
fn swap(config: &Config, shard: Shard) -> ConfigChange {
    ConfigChange::Move(shard, 3 - config.shards[shard])
}

/// Starts a controller that moves shard 0. Returns the configuration that it requests.
async fn start_change(rival: &Operator, name: &str) -> (Config, Work<ChangeOutcome>, Sent) {
    let (cluster, current) = (&rival.client.cluster, rival.query().await);
    let next = current.after(&swap(&current, 0), Bugs::NONE, 0).expect("both groups have joined");
    let wanted = next.clone();
    let work = cluster.meanwhile(name, async move |client| {
        client.perform("change", client.cluster.controller().change_to(&wanted)).await
    });
    let sent = Sent::by_node(cluster.world, work.node);
    (next, work, sent)
}

async fn overtake(rival: &Operator, name: &str, round: Round) {
    let cluster = &rival.client.cluster;
    let (stage, world, has_lease) = (&cluster.stage, cluster.world, cluster.plan.lease.is_some());
    let (next, work, sent) = start_change(rival, name).await;
    let lose = Rule::new(Fate::Drop).nth(round.step as u64);
    match round.loss {
        Loss::Nothing => {}
        Loss::Request => _ = world.rule(lose.from(work.node)),
        Loss::Reply => _ = world.rule(lose.to(work.node)),
    }
    until(|| sent.count() >= round.step).await;
    world.pause(work.node);
    sleep(ROUND_TRIP * 2).await;
    rival.recover().await;
    for _ in 0..round.changes {
        rival.change(&swap(&rival.query().await, 1)).await;
    }
    let before = sent.take();
    world.resume(work.node);
    let (outcome, after) = (work.result().await, sent.take());

    let state = cluster.probe.ghost(|ghost| (ghost.config(next.num) == Some(&next), ghost.current()));
    let ((is_posted, current), last) = (state.unwrap_or_default(), &before[before.len() - 1]);
    let is_true = match outcome {
        ChangeOutcome::Changed => is_posted && current >= next.num,
        ChangeOutcome::Lost => !is_posted && current >= next.num,
        // Once a later configuration is posted, the store no longer shows whose came before it.
        ChangeOutcome::Unknown => has_lease || posts(last) && current > next.num,
        ChangeOutcome::Refused => false,
    };
    stage.claim(is_true, "a controller reports what became of its change", || {
        format!("{round:?}: {outcome:?} for {}, with {current} current; it was posted: {is_posted}", next.num)
    });
    for kind in MOVE_STEPS.into_iter().filter(|kind| *kind != last.kind) {
        let count = before.iter().chain(&after).filter(|request| request.kind == kind).count();
        stage.claim(count <= 1, "a controller repeats no step that was answered", || {
            format!("{round:?}: it sent {count} requests of type {kind}")
        });
    }
    // A controller that has turned to a configuration has held the lease.
    if has_lease && before.iter().any(|request| key(request).is_some_and(|key| key != LEASE)) {
        let further = after.iter().find(|request| is_new_step(request)).map(|request| &request.kind);
        stage.claim(further.is_none(), "a controller that has lost its lease stops", || {
            format!("{round:?}: it sent a request of type {further:?}")
        });
    }
}

/// Returns the key of a request to the store.
fn key(request: &Message) -> Option<String> {
    let get = request.read::<kv::message::Get>().map(|get| get.key);
    get.or_else(|| request.read::<kv::message::Put>().map(|put| put.key))
}

fn posts(request: &Message) -> bool {
    request.read::<kv::message::Put>().is_some_and(|put| put.key == NEXT)
}

/// Returns whether a request moves a shard or stores a configuration. The store's clerk may repeat a put without a lease.
fn is_new_step(request: &Message) -> bool {
    let stores = request.read::<kv::message::Put>().is_some_and(|put| put.key != LEASE && !put.by.resend);
    stores || MOVE_STEPS.contains(&request.kind.as_str())
}
