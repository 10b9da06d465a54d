//! Clerks and controllers while answers are lost, or while a group or the directory is down.

use futures::future::join;
use stormglass_base::retry::Retry;
use stormglass_harness::{Stage, Story};
use stormglass_shardkv::client::{ChangeOutcome, Config, Unanswered, WriteError};
use stormglass_shardkv::protocol::{Limits, PutError};
use stormglass_sim::net::{Fate, Latency, LinkConfig, Rule};
use stormglass_sim::time::sleep;

use super::admin::{Admin, Operator, millis};
use super::client::Client;
use super::cluster::{REPLY, prompt};
use super::plan::{Design, Plan};
use super::scripted::{ROUND_TRIP, Sent, expect, scripted, until, within};

const IN_TIME: &str = "a request ends within its time limit";

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "shardkv/lost_answers",
            "A clerk whose answers are lost reports all that is certain, and no more",
            lost_answers,
        )
        .requires_fair_schedule(),
        Story::new(
            "shardkv/directory_outage",
            "A clerk needs the directory only to learn of changes, and respects its timeout while the directory is down",
            directory_outage,
        )
        .requires_fair_schedule(),
        Story::new(
            "shardkv/interrupted_controller",
            "A controller moves the shards that can move, and the next one continues where it stopped",
            interrupted,
        )
        .requires_fair_schedule(),
    ]
}

/// Answers are lost once, and then for longer than the clerk waits.
async fn lost_answers(stage: Stage) {
    // A minute passes in few steps.
    let plan = Plan { shards: 1, heartbeat: millis(2000), ..Plan::store() }.members(1);
    scripted(&stage, plan, async |mut client| {
        let cluster = client.cluster.clone();
        let (stage, world, claim) = (&cluster.stage, cluster.world, "a lost answer leaves no needless doubt");
        let lose = |count| world.rule(Rule::new(Fate::Drop).kind("Write reply").first(count));
        _ = cluster.clerk().put("p", "first", 0).await;
        // The first message of a clerk only asks for the shard's number of writes.
        lose(1);
        expect(stage, claim, client.put("p", "wrong", 7).await, Err(PutError::Version));
        lose(1);
        expect(stage, claim, client.put("none", "wrong", 1).await, Err(PutError::NoKey));
        lose(1);
        world.rule(Rule::new(Fate::Duplicate(1)).kind("Write").first(1));
        expect(stage, claim, client.put("none", "wrong", 1).await, Err(PutError::NoKey));
        lose(1);
        expect(stage, claim, client.clerk.cas("k", Some("none"), "wrong").await, Ok(false));
        lose(2);
        _ = client.put("p", "second", 1).await;
        client.check_and_append(&["k".into()]).await;
        give_up(&client).await;
    })
    .await;
}

/// A clerk gives up writes that cannot have been executed, and one that was.
async fn give_up(client: &Client) {
    let (cluster, patience) = (&client.cluster, millis(500));
    let (stage, world, claim) = (&cluster.stage, cluster.world, "a lost answer leaves no needless doubt");
    let lose = |count| world.rule(Rule::new(Fate::Drop).kind("Write reply").first(count));
    let (mut clerk, most) = (cluster.clerk_with_timeout(REPLY, patience), patience + millis(5));
    // After a minute the clerk asks again for the number of writes, although the shard still knows it.
    _ = clerk.set("k", "idle").await;
    sleep(millis(61_000)).await;
    let silence =
        [lose(u64::MAX), world.rule(Rule::new(Fate::Drop).kind("Get reply").from(cluster.group(1)[0].node))];
    let result = within(client, most, IN_TIME, clerk.set("k", "wrong")).await;
    expect(stage, claim, result, Err(WriteError::NotDone));
    let result = within(client, most, IN_TIME, clerk.put("p", "wrong", 2)).await;
    expect(stage, claim, result, Err(PutError::NotDone));
    expect(stage, claim, within(client, most, IN_TIME, clerk.get("k")).await, Err(Unanswered));
    silence.into_iter().for_each(|rule| world.remove_rule(rule));

    // The first message is executed. The later ones find the group down, or the shard frozen.
    _ = clerk.set("k", "third").await;
    lose(1);
    let refuse = async {
        sleep(REPLY / 2).await;
        if world.stream("plan").below(2) == 0 { cluster.shut(1) } else { _ = cluster.freeze(1, 0, 2).await }
    };
    let (result, ()) = join(clerk.append("k", "last"), refuse).await;
    expect(stage, "a refusal says nothing about earlier messages", result, Err(WriteError::Unanswered));
    let result = clerk.append("k", "wrong").await;
    expect(stage, "a write that is only refused is not executed", result, Err(WriteError::NotDone));
}

/// The directory and the group are down together, and only the group comes back. Later it leaves and is shut down.
async fn directory_outage(stage: Stage) {
    let draw = stage.world().stream("plan");
    let design = [Design::Store, Design::Followers(1)][draw.below(2) as usize];
    let plan = Plan { design, groups: vec![1, 2], shards: 1, ..Plan::store() }.members(1);
    scripted(&stage, plan, async move |client| {
        let (cluster, world, sent) = (client.cluster.clone(), client.world(), Sent::by(&client));
        let directory = cluster.store.unwrap_or_else(|| cluster.controllers[0].node);
        // The host of a crashed server refuses requests; one without power is silent.
        let stop = |node| if draw.below(2) == 0 { world.crash(node) } else { world.power_off(node) };
        if design != Design::Store {
            Admin::new(client.second()).join(&[1]).await;
        }
        let retry = Config::default().retry;
        let mut clerk = cluster.clerk_with_retry(retry);
        _ = client.perform("first write", clerk.set("k", "first")).await;
        stop(cluster.group(1)[0].node);
        // The store keeps nothing on its disk, so it is only cut off.
        match cluster.store {
            Some(store) => world.partition(&[store], &cluster.clients.nodes()),
            None => stop(directory),
        }
        let mut hasty = cluster.clerk_with_timeout(REPLY * 4, REPLY);
        _ = within(&client, REPLY + ROUND_TRIP, IN_TIME, hasty.get("k")).await;

        sent.take();
        let outage = async {
            sleep(millis(4000)).await;
            // A request and two reads between pauses, which after a few shorter ones last at least 200 ms.
            let count = sent.count();
            cluster.stage.claim(count <= 3 * (5 + 20), "a clerk pauses while no server answers", || {
                format!("{count} requests in 4 s")
            });
            cluster.restart(1);
        };
        // An election, and a round of the clerk: a request, a look at the directory, and a pause.
        let claim = "a clerk reaches a group that it knows without the directory";
        let (result, ()) =
            within(&client, millis(4000 + 3000), claim, join(clerk.append("k", "second"), outage)).await;
        expect(&cluster.stage, claim, result, Ok(()));

        world.heal();
        world.restart(directory);
        replace_group(&client).await;
        stop(cluster.group(1)[0].node);
        _ = within(
            &client,
            retry.reply * 3,
            "a clerk asks the directory when a group is gone",
            clerk.get("k"),
        )
        .await;

        // The store's clerk has a timeout of its own.
        if design == Design::Store {
            return;
        }
        let node = world.id(client.name()).expect("a client has the name of its node");
        world.rule(Rule::new(Fate::Drop).kind("Query").from(node).first(1));
        let claim = "a lost question to the controller costs one timeout";
        _ = within(&client, REPLY * 3 / 2, claim, cluster.clerk().get("k")).await;

        world.links(LinkConfig::with_latency(Latency::Constant(millis(600))));
        let mut distant = cluster.clerk_with_retry(Retry { reply: millis(1500), ..prompt() });
        _ = within(&client, millis(3000), "a distant clerk waits as long as it is told", distant.get("k"))
            .await;
    })
    .await;
}

/// Lets group 2 join and group 1 leave, and waits until the shard has moved.
async fn replace_group(client: &Client) {
    if client.cluster.store.is_some() {
        let operator = Operator::new(client.second());
        operator.join(&[2]).await;
        operator.leave(&[1]).await;
    } else {
        let mut admin = Admin::new(client.second());
        admin.join(&[2]).await;
        admin.leave(&[1]).await;
        admin.completes().await;
    }
}

/// Two large shards are to move, one of them to a group that is down. The controller dies half-way through the other.
async fn interrupted(stage: Stage) {
    let draw = stage.world().stream("plan");
    let (part, parts) = (100, 20);
    let plan = Plan {
        limits: Limits { part, ..Limits::default() },
        groups: vec![1, 2, 3],
        shards: 3,
        ..Plan::store()
    };
    scripted(&stage, plan, async move |mut client| {
        let (cluster, keys) = (client.cluster.clone(), client.keys());
        for key in &keys {
            // The key and the clerk's request take less than a part.
            client.set_to(key, &"v".repeat(part * (parts as usize - 1))).await;
        }
        let down = 2 + draw.below(2);
        cluster.shut(down);
        let change = async |client: Client| Operator::new(client).join(&[2, 3]).await;
        let first = cluster.meanwhile("first", change);
        let taken = || cluster.probe.ghost(|ghost| ghost.counts().parts).unwrap_or_default();
        let claim = "a group that is down delays no other";
        within(&client, millis(1000), claim, until(|| taken() >= parts / 2)).await;
        cluster.world.crash(first.node);
        cluster.restart(down);
        cluster.elected(&cluster.group(down)).await;

        let (missing, before) = (2 * parts - taken(), cluster.requests("Install"));
        let outcome = client.perform("recovery", cluster.controller().recover()).await;
        expect(&cluster.stage, "what was posted is carried out", outcome, ChangeOutcome::Changed);
        // In each group a follower may be asked first, and one part finds out how much the group has.
        cluster.check_requests("each part is sent once, to the leader", "Install", before, missing + 5);
        client.read_all(&keys).await;
    })
    .await;
}
