//! The limits in a server's configuration, and the errors with which it ends. The stories send the messages
//! themselves, because a clerk would hide a missing reply by its resend.

use std::collections::VecDeque;
use std::time::Duration;

use futures::future::{join, join_all};
use stormglass_harness::{Stage, Story};
use stormglass_kv::log::{self, LogError};
use stormglass_kv::message::{Put, PutReply, Transmission, Version};
use stormglass_kv::server::{self, Error, Storage};
use stormglass_sim::fs::{self, Disk, Fault, FaultRule};
use stormglass_sim::net::{Latency, LinkConfig, rpc};
use stormglass_sim::rand::below;
use stormglass_sim::time::{sleep, timeout};

use super::cluster::Cluster;
use super::power_loss::small_log;

/// A wait after which a server has recovered its data and listens.
const START: Duration = Duration::from_secs(1);

pub(super) fn stories() -> Vec<Story> {
    let stories = [
        Story::new("kv/remembered_clerks", "No old message of a remembered clerk is answered", remembered),
        Story::new(
            "kv/queue_limits",
            "The request queue and the batch that shares a sync fill up to their configured limits",
            limits,
        ),
        Story::new(
            "kv/server_errors",
            "A server exits and reports the cause if its port or its log fails",
            errors,
        ),
    ];
    stories.map(Story::requires_fair_schedule).into()
}

fn put(key: &str, version: Version, clerk: u64, number: u64) -> Put {
    let by = Transmission { clerk, number, resend: below(2) == 0 };
    Put { key: key.into(), value: format!("{clerk}.{number}"), version, by }
}

async fn send(put: &Put) -> Option<PutReply> {
    rpc::call("server:7000", put, Duration::from_secs(10)).await.ok()
}

/// Clerks come and go, and their ids and numbers need all 64 bits. Each put arrives together with an old message of
/// every clerk that the server must remember: a copy of the last one, or the one before it.
async fn remembered(stage: Stage) {
    let (world, draw, usual) = (stage.world(), stage.world().stream("plan"), server::Config::default());
    // The default has room for many more than 30 clerks.
    let (clerks, room) = [(1, 1), (3, 3), (5, 5), (usual.clerks, 30)][draw.below(4) as usize];
    let (group, is_durable) = ([1, usual.group][draw.below(2) as usize], draw.below(3) > 0);
    let storage = if is_durable { small_log() } else { Storage::Volatile };
    let cluster = Cluster::with_server(&stage, server::Config { storage, clerks, group, ..usual });
    let server = cluster.server;
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(1))));
    sleep(START).await;
    cluster.client(move |_| async move {
        let (mut last, mut version) = (VecDeque::<Put>::new(), 0);
        for step in stage.each("puts", 1..40) {
            // A refusal is not in the log, so only a server that never restarts must remember it.
            let is_refused = !is_durable && below(3) == 0;
            let index = below(30.min(room as u64 + 2));
            let (clerk, number) = (index << 40, 1 << (step + index % 20));
            let new = put("k", version + u64::from(is_refused), clerk, number);
            let known = last.iter().position(|old| old.by.clerk == clerk);
            if known.is_none() && last.len() == room {
                last.pop_front();
            }
            let mut old = last.clone();
            old.iter_mut().for_each(|old| old.by.number -= below(2));
            let (replies, reply) = join(join_all(old.iter().map(send)), send(&new)).await;
            let answered = old.iter().zip(replies).find(|(_, reply)| reply.is_some());
            stage.claim(answered.is_none(), "an old message is not answered", || format!("{answered:?}"));
            let is_right = reply.is_some_and(|reply| reply.is_err() == is_refused);
            stage.claim(is_right, "a new message is answered", || format!("{new:?} got {reply:?}"));
            version += u64::from(!is_refused);
            match known {
                Some(at) => last[at] = new,
                None => last.push_back(new),
            }
            while is_durable && below(4) == 0 && stage.fault_enabled("crash") {
                world.crash(server);
                world.restart(server);
                sleep(START).await;
            }
        }
    });
    cluster.finish(Duration::from_secs(600)).await;
}

/// Many puts arrive while a slow disk syncs the first one. The replies of a group leave together.
async fn limits(stage: Stage) {
    let (world, draw, stall) = (stage.world(), stage.world().stream("plan"), Duration::from_millis(100));
    let (queue, group) = (1 + draw.below(12) as usize, 1 + draw.below(6) as usize);
    let storage = Storage::Durable(log::Config::default());
    let config = server::Config { storage, queue, group, ..server::Config::default() };
    let cluster = Cluster::with_server(&stage, config);
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(1))));
    sleep(START).await;
    world.disk(cluster.server, |disk| disk.fault(FaultRule::new(Fault::Stall(stall))));
    cluster.client(move |_| async move {
        let answered = async |clerk: u64, key: u64| {
            sleep(Duration::from_millis(clerk)).await;
            send(&put(&key.to_string(), 0, clerk, key + 1)).await.map(|_| world.now())
        };
        let times = join_all((0..20).map(|clerk| answered(clerk, clerk))).await;
        let times: Vec<Duration> = times.into_iter().flatten().collect();
        let groups = times.chunk_by(|one, next| one.abs_diff(*next) < stall / 2).skip(1);
        let groups: Vec<usize> = groups.map(<[Duration]>::len).collect();
        let is_right = groups.iter().sum::<usize>() == queue
            && groups.len() == queue.div_ceil(group)
            && groups.iter().all(|size| *size <= group);
        stage.claim(is_right, "queue and groups are as long as the configuration says", || {
            format!("with a queue of {queue} and groups of {group}, the replies came in groups of {groups:?}")
        });
        let times = join_all([answered(0, 20), answered(1, 21), answered(2, 21)]).await;
        let waits = times[2].is_none_or(|refused| Some(refused + stall / 2) > times[1]);
        stage.claim(waits, "a refusal waits until its reason is durable", || format!("replies at {times:?}"));
        let times = join_all([answered(0, 22), answered(1, 0), answered(2, 23)]).await;
        let is_served = times[2].is_some() || queue == 1;
        stage.claim(is_served, "an old message costs no other its reply", || format!("replies at {times:?}"));
    });
    cluster.finish(Duration::from_secs(60)).await;
}

/// A second server is started by mistake. Then the disk fails: under a put, at a start, and by damage to the log.
async fn errors(stage: Stage) {
    let (world, checks) = (stage.world(), stage.clone());
    let config = server::Config { storage: small_log(), ..server::Config::default() };
    stage.client("server", async move {
        let node = world.id("server").expect("this is its node");
        let ends = async |when: &str, is_right: fn(&Error) -> bool| {
            let end = timeout(10 * START, server::run(config.clone())).await;
            let is_right = matches!(&end, Ok(Err(error)) if is_right(error));
            checks.claim(is_right, "a server ends with the reason", || format!("{when}: {end:?}"));
        };
        let is_io = |error: &Error| matches!(error, Error::Log(LogError::Io { .. }));
        let meanwhile = async {
            sleep(START).await;
            for version in 0..3 {
                send(&put("k", version, 1, version + 1)).await;
            }
            let before = world.disk(node, |disk| disk.revision());
            ends("the port is in use", |error| matches!(error, Error::Port { .. })).await;
            let changes = world.disk(node, |disk| disk.revision()) - before;
            checks
                .claim(changes == 0, "a second server leaves the log alone", || format!("{changes} changes"));
            world.disk(node, |disk| disk.fault(FaultRule::new(Fault::WriteError)));
            send(&put("k", 3, 1, 4)).await;
        };
        join(ends("a put cannot be written", is_io), meanwhile).await;
        ends("the log cannot be rewritten", is_io).await;
        world.disk(node, Disk::clear_faults);
        // The first record, which later ones show to have been synced.
        let mut log = fs::read("kv/log").await.expect("the server has written its log");
        log[below(16) as usize] ^= 1;
        fs::write("kv/log", log).await.expect("the disk works again");
        ends("the log is damaged", |error| matches!(error, Error::Log(LogError::Content { .. }))).await;
    });
    stage.clients_finish(Duration::from_secs(60)).await;
}
