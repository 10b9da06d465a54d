//! What an operator learns when servers are down or set up wrongly: identities, errors and warnings.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures::future::join;
use stormglass_base::retry::Retry;
use stormglass_base::rsm;
use stormglass_harness::{Stage, Story};
use stormglass_shardkv::client::{ControllerClient, ControllerError, Unanswered, WriteError, identify};
use stormglass_shardkv::message::{ChangeConfig, ConfigChange, Identity, InvalidChange, RequestId};
use stormglass_shardkv::protocol::PutError;
use stormglass_shardkv::server::{Error, GroupConfig, run};
use stormglass_sim::net::{Fate, Rule};
use stormglass_sim::time::sleep;
use tracing::instrument::WithSubscriber;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::Interest;
use tracing::{Dispatch, Event, Level, Metadata, Subscriber};

use super::admin::{Admin, millis};
use super::client::key_of;
use super::cluster::{Cluster, Member, prompt};
use super::plan::Plan;
use super::scripted::{Message, Sent, expect, scripted};

const GROUP: u64 = 100;

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "shardkv/identities",
            "Every server tells who it is, and whether it reaches the controller",
            identities,
        )
        .requires_fair_schedule(),
        Story::new(
            "shardkv/admins_give_up",
            "An administrator that gives up reports \"not executed\" only if that is certain",
            admins_give_up,
        )
        .requires_fair_schedule(),
        Story::new(
            "shardkv/group_without_servers",
            "A group without servers cannot join, and one that a stored log has added stops only its own shards",
            without_servers,
        )
        .requires_fair_schedule(),
        Story::new(
            "shardkv/warnings",
            "A group warns once of a silent controller, and stops if it has another number of shards",
            warnings,
        )
        .requires_fair_schedule(),
    ]
}

/// Returns timeouts that leave time for a server's own question to the controller, and end after two seconds.
fn limited() -> Retry {
    Retry { reply: millis(400), patience: Some(millis(2000)), ..prompt() }
}

/// The servers of the controller crash one after the other, and then a server of the group.
async fn identities(stage: Stage) {
    scripted(&stage, Plan { groups: vec![GROUP], ..Plan::followers() }, async |client| {
        let (cluster, addresses) = (&client.cluster, client.cluster.addresses(GROUP));
        let (stage, world) = (&cluster.stage, cluster.world);
        let identity = |server, reached| Identity {
            gid: GROUP,
            shards: cluster.plan.shards,
            server,
            members: (1..).zip(addresses.clone()).collect(),
            controller: cluster.controller_addresses(),
            reached,
        };
        let claim = "a server tells who it is";
        let mut running = cluster.controllers.to_vec();
        world.stream("crashes").shuffle(&mut running);
        while let Some(next) = running.pop() {
            for (server, address) in (1..).zip(&addresses) {
                expect(stage, claim, identify(address, limited()).await, Some(identity(server, true)));
            }
            world.crash(next.node);
        }
        world.crash(cluster.group(GROUP)[0].node);
        let ask = || client.perform("question for the identity", identify(&addresses[0], limited()));
        expect(stage, "a server that is down has no identity", ask().await, None);
        let restart = async {
            sleep(millis(500)).await;
            cluster.restart(GROUP);
        };
        expect(stage, claim, join(ask(), restart).await.0, Some(identity(1, false)));
    })
    .await;
}

/// An administrator has a wrong address, and then gets no answers. Copies of its requests arrive after later ones.
async fn admins_give_up(stage: Stage) {
    let plan = Plan { groups: Vec::new(), ..super::moves::plan(&stage) };
    scripted(&stage, plan.snapshots(2), async |client| {
        let (cluster, stage) = (&client.cluster, client.stage());
        let join = async |admin: &mut ControllerClient, gid| {
            let start = cluster.world.now();
            let result = client.perform("join", admin.join(cluster.named(&[gid]))).await;
            let took = cluster.world.now() - start;
            let is_in_time = Some(took) <= limited().patience.map(|patience| patience + millis(10));
            stage.claim(is_in_time, "a request ends within its time limit", || format!("it took {took:?}"));
            result
        };
        let claim = "an error tells whether the change may have been made";
        let mut misled = ControllerClient::new(vec!["m1:7001".into()], limited());
        expect(stage, claim, join(&mut misled, 1).await, Err(ControllerError::NotDone));
        let mut admin = ControllerClient::new(cluster.controller_addresses(), limited());
        let sent = Sent::by(&client);
        expect(stage, claim, join(&mut admin, 1).await, Ok(1));
        let silence = cluster.world.rule(Rule::new(Fate::Drop).kind("Decree reply"));
        expect(stage, claim, join(&mut admin, 2).await, Err(ControllerError::Unknown));
        cluster.world.remove_rule(silence);
        expect(stage, "a change that was given up is made once", join(&mut admin, 3).await, Ok(3));

        let silence = cluster.world.rule(Rule::new(Fate::Drop).kind("Decree"));
        expect(stage, claim, join(&mut admin, 3).await, Err(ControllerError::Unknown));
        cluster.world.remove_rule(silence);
        expect(stage, "a request that was lost holds up no other", admin.leave(vec![1, 2]).await, Ok(4));

        // The servers that refuse the last messages say nothing about the first one.
        let silence = cluster.world.rule(Rule::new(Fate::Drop).kind("Decree reply"));
        let crash = async {
            sleep(millis(100)).await;
            cluster.servers().into_iter().for_each(|server| cluster.world.crash(server));
            cluster.world.remove_rule(silence);
        };
        let (result, ()) = futures::future::join(join(&mut admin, 3), crash).await;
        expect(stage, claim, result, Err(ControllerError::Unknown));
        cluster.servers().into_iter().for_each(|server| cluster.world.restart(server));
        cluster.elected(&cluster.controllers).await;
        // A copy of the join that was refused could now succeed.
        _ = cluster.controller_client().leave(vec![3]).await;
        let mut network = rsm::Client::new(cluster.controller_addresses());
        for copy in sent.take().iter().filter_map(Message::read::<ChangeConfig>) {
            network.read(&copy, prompt()).await;
        }
        let latest = admin.query(None).await.map(|config| config.num);
        expect(stage, "late copies of earlier requests change nothing", latest, Ok(5));
    })
    .await;
}

/// An administrator forgets the addresses of a group. Then the same request is applied, as from a stored log.
async fn without_servers(stage: Stage) {
    let plan = Plan { groups: vec![GROUP], shards: 2, ..Plan::followers() }.members(1);
    scripted(&stage, plan, async |client| {
        let (cluster, keys, mut admin) = (client.cluster.clone(), client.keys(), Admin::new(client));
        let stage = &cluster.stage;
        admin.join(&[GROUP]).await;
        admin.client.set_all(&keys).await;
        let groups = BTreeMap::from([(1, cluster.addresses(1)), (GROUP + 1, Vec::new())]);
        let refusal = Err(ControllerError::Refused(InvalidChange::NoGroup(GROUP + 1)));
        expect(
            stage,
            "a group without servers cannot join",
            cluster.controller_client().join(groups).await,
            refusal,
        );

        let rule = ConfigChange::Join([(GROUP + 1, Vec::new())].into());
        let stored = rsm::encode(&ChangeConfig { rule, by: RequestId { clerk: 0, number: 1 } });
        let Member { node, queue } = cluster.controllers[0].clone();
        _ = cluster.world.spawn_on(node, async move { queue.submit(stored).await }).await;
        expect(stage, "a stored log keeps its meaning", admin.query().await.num, 2);
        let kept = admin.query().await.shards.iter().position(|gid| *gid == GROUP).unwrap_or_default();
        let (key, patience) = (&keys[1 - kept], millis(500));
        let (start, mut clerk) = (cluster.world.now(), cluster.clerk_with_timeout(millis(100), patience));
        let claim = "a request that reaches no group is not executed";
        expect(stage, claim, clerk.get(key).await, Err(Unanswered));
        expect(stage, claim, clerk.append(key, "lost").await, Err(WriteError::NotDone));
        expect(stage, claim, clerk.put(&key_of(1 - kept, 2, 1), "lost", 0).await, Err(PutError::NotDone));
        let took = cluster.world.now() - start;
        stage.claim(took <= patience * 3, "a request ends within its time limit", || {
            format!("three requests took {took:?}")
        });
        admin.client.check_and_append(&keys[kept..=kept]).await;
    })
    .await;
}

/// Runs a group of one server on the node with this name.
async fn serve(cluster: Cluster, name: &str, shards: usize) -> Result<(), Error> {
    let (plan, controller) = (&cluster.plan, cluster.controller_addresses());
    let group = GroupConfig { controller, ..GroupConfig::new(GROUP, shards) };
    let peers = [(1, format!("{name}:7000"))].into();
    let server = plan.dress(group.server(plan.protocol(1), peers));
    run(group, server).await
}

/// A group is cut off from the controller, for a moment and for long. Another one has a shard too many or too few.
async fn warnings(stage: Stage) {
    scripted(&stage, Plan { groups: Vec::new(), ..Plan::followers() }.members(1), async |client| {
        let (cluster, stage, shards) = (&client.cluster, client.stage(), client.cluster.plan.shards);
        let other = [shards + 1, shards - 1][cluster.world.stream("plan").below(2) as usize];
        let wrong =
            cluster.meanwhile("wrong", async move |client| serve(client.cluster, "wrong", other).await);
        let ended = client.perform("end of a group with another number of shards", wrong.result()).await;
        let is_named =
            matches!(ended, Err(Error::Shards { ours, theirs }) if (ours, theirs) == (other, shards));
        stage.claim(is_named, "the error names both numbers of shards", || format!("{ended:?}"));

        let count = Arc::new(AtomicUsize::new(0));
        let counter =
            Warnings { count: count.clone(), trace: tracing::dispatcher::get_default(Dispatch::clone) };
        let node = cluster.world.node("right", std::future::pending::<()>);
        let _server =
            cluster.world.spawn_on(node, serve(cluster.clone(), "right", shards).with_subscriber(counter));
        sleep(millis(3000)).await;
        let claim = "one warning reports a long silence of the controller, and one its end";
        for (silence, expected) in client.steps([(800, 0), (6000, 1), (800, 0), (800, 0), (4000, 1)]) {
            // The second long silence is that of a controller which is down, so that its host refuses requests.
            if silence == 4000 {
                cluster.world.crash(cluster.controllers[0].node);
            } else {
                cluster.world.partition(&[node], &cluster.servers());
            }
            sleep(millis(silence)).await;
            expect(stage, claim, count.swap(0, Ordering::Relaxed), expected);
            cluster.world.heal();
            cluster.world.restart(cluster.controllers[0].node);
            sleep(millis(1500)).await;
            expect(stage, claim, count.swap(0, Ordering::Relaxed), expected);
        }
    })
    .await;
}

/// A subscriber that counts the warnings of shardkv, and passes all events on to the trace.
struct Warnings {
    count: Arc<AtomicUsize>,
    trace: Dispatch,
}

impl Subscriber for Warnings {
    fn register_callsite(&self, _: &'static Metadata<'static>) -> Interest {
        // The answer is cached for the whole process, including later worlds.
        Interest::sometimes()
    }

    fn enabled(&self, _: &Metadata<'_>) -> bool {
        true
    }

    fn event(&self, event: &Event<'_>) {
        let metadata = event.metadata();
        if *metadata.level() == Level::WARN && metadata.target().contains("shardkv") {
            self.count.fetch_add(1, Ordering::Relaxed);
        }
        self.trace.event(event);
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        // Spans are ignored, so all can share one id.
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
