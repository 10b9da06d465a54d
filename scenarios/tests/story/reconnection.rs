//! Tests that the default faults interrupt a client while it recovers from a broken connection.
#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "code that does not know the simulator"
)]

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::Value;
use stormglass::weather::Kind;
use stormglass::{Stage, Weather, story};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use super::run;

const MILLISECOND: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

/// The topics that the server knows the client to have subscribed to.
type Topics = Arc<Mutex<BTreeSet<u8>>>;

const TOPICS: [u8; 4] = [1, 2, 3, 4];
const PING: u8 = 0;

/// Echoes each byte. One that is no ping subscribes to a topic, for as long as its connection is the latest.
async fn broker(subscribed: Topics) -> std::io::Result<()> {
    let listener = TcpListener::bind("0.0.0.0:7000").await?;
    let mut session: Option<tokio::task::JoinHandle<()>> = None;
    loop {
        let (mut stream, subscribed) = (listener.accept().await?.0, subscribed.clone());
        session.take().inspect(|earlier| earlier.abort());
        subscribed.lock().unwrap().clear();
        session = Some(tokio::spawn(async move {
            while let Ok(byte) = stream.read_u8().await {
                subscribed.lock().unwrap().extend(Some(byte).filter(|byte| *byte != PING));
                _ = stream.write_u8(byte).await;
            }
        }));
    }
}

async fn exchange(stream: &mut TcpStream, byte: u8) -> std::io::Result<()> {
    stream.write_u8(byte).await?;
    timeout(60 * SECOND, stream.read_u8()).await?.map(drop)
}

/// Subscribes again, and then pings. With the bug, an error drops the topics that were still to be sent.
async fn session(topics: &mut Vec<u8>, has_bug: bool) -> std::io::Result<()> {
    let mut stream = timeout(SECOND, TcpStream::connect("broker:7000")).await??;
    for topic in if has_bug { std::mem::take(topics) } else { topics.clone() } {
        topics.extend(has_bug.then_some(topic));
        exchange(&mut stream, topic).await?;
    }
    loop {
        sleep(100 * MILLISECOND).await;
        exchange(&mut stream, PING).await?;
    }
}

#[story(seeds = 20, from = 0, catches = ["forgets-topics"])]
async fn subscriber(stage: Stage) {
    let (subscribed, has_bug) = (Topics::default(), stage.bug().is_some());
    let known = subscribed.clone();
    let server = stage.world().process("broker", move || broker(known.clone()));
    let client = stage.world().process("client", move || async move {
        let mut topics = TOPICS.to_vec();
        while session(&mut topics, has_bug).await.is_err() {
            sleep(200 * MILLISECOND).await;
        }
    });
    stage.runs_indefinitely(client);
    let is_subscribed = || subscribed.lock().unwrap().len() == TOPICS.len();
    stage.converges(10 * SECOND, "the client subscribes", is_subscribed, String::new).await;
    stage.storm(Weather::lasting(10 * SECOND, 10 * SECOND).with(Kind::Resets), &[server], &[client]).await;
    stormglass::sim::time::sleep(2 * SECOND).await;
    stage.converges(120 * SECOND, "the client subscribes again", is_subscribed, String::new).await;
}

/// Resets at random times rarely hit the few milliseconds after a reconnection.
#[test]
fn many_seeds_reset_a_connection_that_replaces_a_broken_one() {
    let folder = tempfile::tempdir().unwrap();
    let line =
        "stormglass fuzz story/reconnection/subscriber --bug forgets-topics --from 0 --seeds 100 --json -";
    let ran = run(folder.path(), &Vec::from_iter(line.split(' '))).has(2, &[]);
    let report: Value = serde_json::from_str(&ran.stdout).unwrap();
    let failed = report["stories"][0]["liveness_violated"].as_u64().unwrap();
    assert!(failed >= 30, "only {failed} of 100 seeds fail");
}
