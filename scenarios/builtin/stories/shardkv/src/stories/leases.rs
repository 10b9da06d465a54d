//! Controllers that share a lease: they are delayed for longer than it lasts, cut off, or die while they hold
//! it, and their clocks drift.

use std::time::Duration;

use futures::future::join;
use stormglass_harness::{Stage, Story};
use stormglass_kit::about;
use stormglass_shardkv::client::ChangeOutcome;
use stormglass_shardkv::protocol::LeaseConfig;
use stormglass_shardkv::spec::Ghost;
use stormglass_sim::NodeId;
use stormglass_sim::chance::Stream;
use stormglass_sim::net::{Fate, Latency, LinkConfig, Rule};
use stormglass_sim::time::{ClockFault, sleep};

use super::admin::{Operator, brisk, millis, rough};
use super::cluster::Cluster;
use super::controllers::{self, GROUPS, hold_up};
use super::plan::Plan;
use super::scripted::{ROUND_TRIP, Sent, expect, scripted};

const CALM: Duration = Duration::from_secs(60);

/// The lease of these stories. With the configured drift, a holder can use it for 240 ms.
const LEASE: LeaseConfig = LeaseConfig { duration: Duration::from_millis(400), drift_ppm: 400_000 };

/// The drift of clocks in parts per million. Two clocks differ by less than the configured drift.
const DRIFT: i64 = 160_000;

/// The time for reads and puts in addition to the lease.
const SLACK: Duration = Duration::from_millis(200);

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "shardkv/turns",
            "A controller that has made its change leaves the lease to the next at once",
            turns,
        )
        .requires_fair_schedule(),
        Story::new(
            "shardkv/long_change",
            "A controller keeps its lease as long as it works, and a rival waits with few messages",
            long_change,
        )
        .requires_fair_schedule(),
        Story::new(
            "shardkv/leases",
            "Controllers with a lease work one at a time, and late messages do no harm",
            leases,
        )
        .sometimes("a lease ended and another controller took it")
        .sometimes("shardkv: a controller has lost its lease")
        .sometimes("shardkv: a controller recovers"),
        Story::new(
            "shardkv/leases_of_the_dead",
            "A controller that dies delays the next one by no more than its lease",
            leases_of_the_dead,
        )
        .sometimes("a lease ended and another controller took it")
        .sometimes("shardkv: a controller recovers"),
    ]
}

/// Two controllers change the configuration in turn, with a lease that lasts much longer than a change.
async fn turns(stage: Stage) {
    let lease = LeaseConfig { duration: Duration::from_secs(4), drift_ppm: 1000 };
    let cluster = Cluster::new(&stage, Plan { lease: Some(lease), ..controllers::plan(&stage) });
    stage.world().links(LinkConfig::with_latency(Latency::Constant(millis(5))));
    cluster.script("boss", |client| async move {
        let mut operators = [Operator::new(client.second()), Operator::new(client)];
        operators[0].init().await;
        // The groups elect their first leaders, which after a split vote takes longer than a change may.
        sleep(Duration::from_secs(3)).await;
        for (turn, gid) in [2, 3, 2, 3].into_iter().enumerate() {
            let (operator, world) = (&operators[turn % 2], stage.world());
            let start = world.now();
            let outcome = if turn < 2 { operator.join(&[gid]).await } else { operator.leave(&[gid]).await };
            let took = world.now() - start;
            let is_right = outcome == ChangeOutcome::Changed && took <= Duration::from_secs(1);
            stage.claim(is_right, "a change is made at once if no other controller works", || {
                format!("change {turn} took {took:?}, and ended with {outcome:?}")
            });
        }
    });
    cluster.finish(CALM).await;
}

/// A change lasts for several leases, because the new group is down. Another controller waits meanwhile.
async fn long_change(stage: Stage) {
    let draw = stage.world().stream("plan");
    let duration = millis(1500 + draw.below(1000));
    let lease = Some(LeaseConfig { duration, drift_ppm: 1000 });
    let plan = Plan { lease, groups: vec![1, 2], shards: 2, ..Plan::store() }.members(1);
    scripted(&stage, plan, async move |client| {
        let (cluster, sent) = (client.cluster.clone(), Sent::by(&client));
        let (stage, world, start) = (cluster.stage.clone(), cluster.world, cluster.world.now());
        // The holder's lease counts, even for a rival whose own is shorter than the time between two renewals.
        let shorter = [1, 3][draw.below(2) as usize];
        let own = LeaseConfig { duration: duration / shorter, drift_ppm: 1000 };
        let rival = cluster.controller_with_lease(Some(own));
        cluster.shut(2);
        let holder = cluster.meanwhile("holder", async |client| {
            let sent = Sent::by(&client);
            let outcome = Operator::new(client).join(&[2]).await;
            (outcome, sent.take().iter().filter(|request| request.kind == "Put").count())
        });
        let waits = async {
            sleep(millis(200)).await;
            client.perform("recovery", rival.recover()).await;
            world.now()
        };
        let ends = async {
            // The answer to one renewal is lost, and another renewal takes three messages.
            sleep(duration).await;
            world.rule(Rule::new(Fate::Drop).kind("Put reply").first(1));
            sleep(duration).await;
            world.rule(Rule::new(Fate::Drop).kind("Put").first(2));
            sleep(duration * 3 + about(draw, duration)).await;
            // After a few shorter ones, a pause lasts at least 100 ms.
            let most = 5 + (world.now() - start).as_millis() as u64 / 100;
            cluster.check_requests("a controller pauses between its attempts", "Install", 0, most);
            cluster.restart(2);
            (holder.result().await, world.now())
        };
        let (recovered, ((outcome, puts), changed)) = join(waits, ends).await;
        let taken = cluster.probe.ghost(|ghost| ghost.counts().successions).unwrap_or_default();
        let kept = "a controller that reaches the store keeps its lease";
        expect(&stage, kept, (outcome, taken), (ChangeOutcome::Changed, 0));
        // Twice as many as two renewals and eight looks in each lease.
        let (leases, looks) = (1 + (changed - start).div_duration_f64(duration) as usize, sent.take().len());
        stage.claim(
            puts <= 4 * leases && looks <= 16 * leases * shorter as usize,
            "a lease costs few messages",
            || format!("in {leases} leases the holder sent {puts} puts, and the rival {looks} requests"),
        );
        stage.claim(recovered + ROUND_TRIP * 2 >= changed, "a rival waits for the lease", || {
            format!("it finished at {recovered:?}, and the holder at {changed:?}")
        });
        let late = recovered.saturating_sub(changed);
        stage.claim(late <= duration / 4, "a released lease is soon taken", || {
            format!("the rival finished {late:?} after the holder; the lease lasts {duration:?}")
        });
    })
    .await;
}

fn cluster(stage: &Stage) -> Cluster {
    Cluster::new(stage, Plan { lease: Some(LEASE), ..controllers::plan(stage) })
}

fn drifts(cluster: &Cluster, node: NodeId, ppm: i64) {
    if cluster.stage.fault_enabled("drift") {
        cluster.world.skew(node, ClockFault::Drift(ppm));
    }
}

async fn leases(stage: Stage) {
    let cluster = cluster(&stage);
    stage.world().links(rough());
    let operators: Vec<NodeId> = (0..3)
        .map(|number| {
            cluster.script(&format!("boss{number}"), |client| async move {
                let mut operator = Operator::new(client);
                operator.init().await;
                operator.shuffle(&GROUPS, 8, millis(20)).await;
            })
        })
        .collect();
    // The slow network makes a change of many steps last about as long as a lease.
    let slow = LinkConfig::with_latency(Latency::Uniform(millis(10), millis(60)));
    for operator in &operators {
        cluster.servers().into_iter().for_each(|server| stage.world().link(*operator, server, slow.clone()));
    }
    controllers::competitors(&cluster, 2, 25);
    let draw = stage.world().stream("trouble");
    for _ in stage.each("trouble", 0..16) {
        sleep(about(draw, millis(100))).await;
        trouble(&cluster, &operators, draw).await;
    }
    cluster.script("heir", |client| async move {
        let operator = Operator::new(client);
        operator.recover().await;
    });
    cluster.finish(CALM).await;
}

/// Disturbs a controller for about the duration of a lease. Its clock runs slow meanwhile, and the others'
/// run fast.
async fn trouble(cluster: &Cluster, operators: &[NodeId], draw: Stream) {
    let Some(store) = cluster.store else { return };
    let struck = operators[draw.below(operators.len() as u64) as usize];
    for operator in operators {
        drifts(cluster, *operator, if *operator == struck { -DRIFT } else { DRIFT });
    }
    let lasts = LEASE.duration * 3 / 4 + about(draw, LEASE.duration / 4);
    match draw.below(4) {
        0 | 1 => hold_up(cluster.world, struck, lasts).await,
        2 => {
            let others = if draw.below(2) == 0 { cluster.servers() } else { vec![store] };
            cluster.world.partition(&[struck], &others);
            sleep(lasts).await;
            cluster.world.heal();
        }
        _ => {
            // The store executes its requests at once, but the answers arrive late.
            let late = LinkConfig::with_latency(Latency::Uniform(lasts / 2, lasts));
            cluster.world.link(store, struck, late);
            sleep(LEASE.duration * 2).await;
            cluster.world.link(store, struck, rough());
        }
    }
}

async fn leases_of_the_dead(stage: Stage) {
    let cluster = cluster(&stage);
    stage.world().links(brisk());
    controllers::competitors(&cluster, 2, 25);
    let draw = stage.world().stream("deaths");
    let successor = cluster.script("heir", move |client| async move {
        let mut successor = Operator::new(client);
        successor.init().await;
        let cluster = successor.client.cluster.clone();
        for death in successor.client.steps(0..4) {
            let node = cluster.script(&format!("boss{death}"), |client| async move {
                Operator::new(client).shuffle(&GROUPS, 5, millis(20)).await;
            });
            drifts(&cluster, node, -DRIFT);
            sleep(about(draw, millis(150))).await;
            cluster.world.crash(node);
            // Messages of the dead controller may still arrive.
            sleep(millis(20)).await;
            successor.complete_posted(succeeds(&cluster)).await;
        }
        let keys = successor.client.keys();
        successor.client.read_all(&keys).await;
    });
    drifts(&cluster, successor, -DRIFT);
    cluster.finish(CALM).await;
}

/// Checks that another controller takes the lease of the current holder, which is dead.
async fn succeeds(cluster: &Cluster) {
    let holder = || cluster.probe.ghost(Ghost::lease).flatten();
    let Some(dead) = holder() else { return };
    let waits = || format!("the lease still belongs to controller {dead:016x}, which is dead");
    // Rivals wait by their own clocks, of which the slowest counts.
    let within = LEASE.duration * 1_000_000 / (1_000_000 - DRIFT as u32) + SLACK;
    let claim = "another controller takes the lease of a dead one when it ends";
    cluster.stage.converges(within, claim, || holder() != Some(dead), waits).await;
}
