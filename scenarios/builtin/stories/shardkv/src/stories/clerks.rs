//! What a shard remembers of its clerks, and what becomes of copies of their writes.

use std::time::Duration;

use futures::future::join;
use stormglass_base::retry::Retry;
use stormglass_harness::{Stage, Story};
use stormglass_shardkv::client::{Clerk, WriteError};
use stormglass_shardkv::message::{ConfigChange, Write};
use stormglass_shardkv::protocol::{Limits, PutError};
use stormglass_sim::net::{Fate, Rule};
use stormglass_sim::time::sleep;

use super::admin::{Operator, millis};
use super::client::{Client, key_of};
use super::cluster::prompt;
use super::plan::Plan;
use super::scripted::{Message, Sent, expect, scripted, until};

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "shardkv/remembered_clerks",
            "A shard remembers its latest clerks, as many as configured, and serves an idle one again",
            remembered,
        )
        .requires_fair_schedule(),
        Story::new(
            "shardkv/copies_of_writes",
            "A write is executed once and reported correctly, whether its duplicate arrives early or late",
            copies,
        )
        .requires_fair_schedule(),
        Story::new(
            "shardkv/busy_and_quiet",
            "What a clerk knows of a busy shard does not make a quiet one execute a write again",
            busy_and_quiet,
        )
        .requires_fair_schedule(),
    ]
}

/// Returns a plan with one shard that remembers this number of clerks.
fn plan(clerks: usize) -> Plan {
    Plan { limits: Limits { clerks, ..Limits::default() }, shards: 1, ..Plan::store() }.members(1)
}

/// As many clerks write as the shard remembers. Then another one takes the place of the one that wrote least recently.
async fn remembered(stage: Stage) {
    let draw = stage.world().stream("plan");
    let size = 1 + draw.below(5) as usize;
    // Minutes pass in few steps.
    let plan = Plan { heartbeat: Duration::from_secs(2), ..plan(size) };
    scripted(&stage, plan, async move |client| {
        let (cluster, sent) = (client.cluster.clone(), Sent::by(&client));
        let append = async |clerk: &mut Clerk, most: usize| {
            let value = format!("{} ", client.next_number());
            let result = clerk.append("k", &value).await;
            expect(&cluster.stage, "a clerk that is new, idle or remembered is served", result, Ok(()));
            let writes = sent.take().iter().filter_map(Message::read::<Write>).count();
            cluster.stage.claim(writes <= most, "only a new or idle clerk sends a write twice", || {
                format!("the append of {value:?} took {writes} messages")
            });
        };
        let mut clerks: Vec<Clerk> = (0..size).map(|_| cluster.clerk()).collect();
        for most in [2, 1, 1] {
            draw.shuffle(&mut clerks);
            for clerk in &mut clerks {
                append(clerk, most).await;
            }
        }
        let mut dropped = std::mem::replace(&mut clerks[0], cluster.clerk());
        append(&mut clerks[0], 2).await;
        for _ in 0..4 {
            for clerk in &mut clerks {
                append(clerk, 1).await;
            }
            // A read does not keep a clerk in the table.
            _ = dropped.get("k").await;
            sent.take();
            sleep(Duration::from_secs(25)).await;
        }
        append(&mut dropped, 2).await;
        append(&mut dropped, 1).await;
        let new = async || cluster.clerk().append("k", "").await;
        expect(
            &cluster.stage,
            "new clerks do not disturb each other",
            join(new(), new()).await,
            (Ok(()), Ok(())),
        );
        _ = cluster.clerk().cas("k", None, "refused").await;
        let known = cluster.freeze_and_read(1, 0, 2).await.heard.len();
        expect(&cluster.stage, "a shard remembers as many clerks as configured", known, size);
    })
    .await;
}

/// The number of clerks that the shard remembers in [`copies`].
const CLERKS: usize = 2;

/// Copies of writes overtake them, or arrive after later writes, after a move, and after their clerk was dropped.
async fn copies(stage: Stage) {
    scripted(&stage, Plan { groups: vec![1, 2], ..plan(CLERKS) }.snapshots(2), async |mut client| {
        let (cluster, operator) = (client.cluster.clone(), Operator::new(client.second()));
        let sent = Sent::by(&client);
        client.set("k").await;
        client.append("k").await;
        client.cas("k").await;
        // A copy of a refused write must not succeed once its condition holds.
        _ = client.put("p", "early", 1).await;
        _ = client.put("p", "first", 0).await;
        client.append("k").await;
        let mut writes: Vec<Write> = sent.take().iter().filter_map(Message::read).collect();
        let mut repeat = async |gid, client: &mut Client| {
            cluster.world.stream("copies").shuffle(&mut writes);
            for write in client.steps(&writes) {
                _ = cluster.ask(gid, write).await;
            }
            client.read_all(&["k".into(), "p".into()]).await;
        };
        repeat(1, &mut client).await;
        operator.join(&[2]).await;
        operator.change(&ConfigChange::Move(0, 2)).await;
        repeat(2, &mut client).await;
        // The second time, a snapshot is taken that has to tell of the dropped clerks.
        crowd_out(&client).await;
        crowd_out(&client).await;
        if cluster.stage.fault_enabled("restart") {
            cluster.shut(2);
            cluster.restart(2);
        }
        repeat(2, &mut client).await;

        let claim = "a write whose copy was executed is not reported as refused";
        let put = overtaken(&client, async |clerk| clerk.put("p", "second", 1).await).await;
        cluster.stage.claim(matches!(put, Ok(()) | Err(PutError::Maybe)), claim, || format!("{put:?}"));
        let append = overtaken(&client, async |clerk| clerk.append("k", "last").await).await;
        let is_true = matches!(append, Ok(()) | Err(WriteError::Forgotten));
        cluster.stage.claim(is_true, claim, || format!("{append:?}"));
        client.read_all(&["k".into(), "p".into()]).await;
    })
    .await;
}

/// Makes a write that arrives only after group 2 has executed a copy of it and dropped its clerk.
async fn overtaken<T>(client: &Client, write: impl AsyncFnOnce(&mut Clerk) -> T) -> T {
    let cluster = &client.cluster;
    let mut clerk = cluster.clerk_with_retry(Retry { reply: millis(2000), ..prompt() });
    _ = clerk.set("other", "").await;
    let sent = Sent::by(client);
    cluster.world.rule(Rule::new(Fate::Delay(millis(1000))).kind("Write").first(1));
    let copy = async {
        until(|| sent.count() > 0).await;
        for write in sent.take().iter().filter_map(Message::read::<Write>) {
            _ = cluster.ask(2, &write).await;
        }
        crowd_out(client).await;
    };
    join(write(&mut clerk), copy).await.0
}

/// Lets new clerks write until the shard has dropped all others.
async fn crowd_out(client: &Client) {
    for _ in 0..CLERKS {
        _ = client.cluster.clerk().set("other", "").await;
    }
}

/// The reply of the quiet shard is lost, and the shard drops the clerk before it sends its write again.
async fn busy_and_quiet(stage: Stage) {
    scripted(&stage, Plan { shards: 2, ..plan(CLERKS) }, async |mut client| {
        let cluster = client.cluster.clone();
        let [busy, quiet, other] = [(0, 0), (1, 0), (1, 1)].map(|(shard, nth)| key_of(shard, 2, nth));
        let mut clerk = cluster.clerk_with_retry(Retry { reply: millis(2000), ..prompt() });
        for _ in client.steps(0..20) {
            client.set(&busy).await;
        }
        // With its first write, a clerk learns how many writes the shard has had.
        _ = clerk.set(&busy, "first").await;
        _ = clerk.set(&quiet, "first").await;
        cluster.world.rule(Rule::new(Fate::Drop).matching(|it| it.reply && it.kind == "Write").first(1));
        let crowd = async {
            sleep(millis(200)).await;
            for _ in 0..CLERKS {
                _ = cluster.clerk().set(&other, "").await;
            }
        };
        let (result, ()) = join(clerk.append(&quiet, "once"), crowd).await;
        expect(&cluster.stage, "a clerk that was dropped says so", result, Err(WriteError::Forgotten));
        expect(&cluster.stage, "its next write is served", clerk.append(&quiet, "next").await, Ok(()));
        client.read_all(&[quiet]).await;
    })
    .await;
}
