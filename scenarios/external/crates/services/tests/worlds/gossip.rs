//! Gossip over multicast: nodes that know no addresses announce the names that they have heard of.

use std::collections::BTreeSet;
use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use stormglass::{Stage, Weather};
use tokio::net::UdpSocket;

const GROUP: (Ipv4Addr, u16) = (Ipv4Addr::new(239, 0, 0, 1), 7946);
const NAMES: [&str; 3] = ["a", "b", "c"];

/// With `only_news` a node is silent unless it has learnt something, so one that missed a message may never catch up.
async fn gossip(name: &str, only_news: bool, report: impl Fn(usize)) -> io::Result<()> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, GROUP.1)).await?;
    socket.join_multicast_v4(GROUP.0, Ipv4Addr::UNSPECIFIED)?;
    let (mut known, mut announced) = (BTreeSet::from([name.to_owned()]), 0);
    let (mut rounds, mut buffer) = (tokio::time::interval(Duration::from_millis(500)), [0; 100]);
    loop {
        report(known.len());
        tokio::select! {
            _ = rounds.tick(), if !only_news || announced < known.len() => {
                announced = known.len();
                socket.send_to(&serde_json::to_vec(&known)?, GROUP).await?;
            }
            length = socket.recv(&mut buffer) => {
                known.extend(serde_json::from_slice::<Vec<String>>(&buffer[..length?]).unwrap_or_default());
            }
        }
    }
}

async fn spread(stage: Stage, only_news: bool) {
    let counts = Arc::new(NAMES.map(|_| AtomicUsize::new(0)));
    let nodes = [0, 1, 2].map(|index| {
        let counts = counts.clone();
        stage.world().process(NAMES[index], move || {
            let counts = counts.clone();
            gossip(NAMES[index], only_news, move |count| counts[index].store(count, Ordering::SeqCst))
        })
    });
    nodes.iter().for_each(|node| stage.runs_indefinitely(*node));
    stage.storm(Weather::default(), &nodes, &[]).await;
    stormglass::sim::time::sleep(Duration::from_secs(10)).await;
    let counts = counts.each_ref().map(|count| count.load(Ordering::SeqCst));
    stage.claim(counts == [NAMES.len(); 3], "each node knows all", || format!("they know {counts:?} names"));
}

#[stormglass::story(seeds = 20)]
async fn all_nodes_find_each_other(stage: Stage) {
    spread(stage, false).await;
}

#[stormglass::story]
#[should_panic = "they know"]
async fn a_node_that_tells_only_news_is_caught(stage: Stage) {
    spread(stage, true).await;
}
