//! A clerk has worked for very long. The story sends its requests, whose numbers pass the limits of narrower integers.
//! Then many other clerks write, and copies of its requests arrive.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_kvonce::client::{Clerk, Config};
use stormglass_kvonce::message::{Append, RequestId};
use stormglass_sim::net::rpc;

use super::cluster::Cluster;

pub(super) fn story() -> Story {
    Story::new("kvonce/large_numbers", "A write is executed once, however large its number is", run)
        .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage);
    cluster.client(|_| async move {
        let (mut before, mut sent) = (String::new(), Vec::new());
        let clerk = [0, u64::MAX][stage.world().stream("plan").below(2) as usize];
        let numbers =
            [7, 8, 15, 16, 31, 32, 63].into_iter().flat_map(|bits| (1 << bits) - 1..=(1 << bits) + 1);
        for sequence in stage.each("writes", numbers) {
            let value = format!("{sequence},");
            for resend in [false, true] {
                let by = RequestId { clerk, sequence, resend };
                let append = Append { key: "k".into(), value: value.clone(), by };
                let reply = rpc::call("server:7000", &append, Duration::from_secs(5)).await.ok();
                stage.claim(reply.as_ref() == Some(&before), "an append returns the value before it", || {
                    format!("number {sequence} got {reply:?}, and the value was {before:?}")
                });
                sent.push(append);
            }
            before += &value;
        }
        for (count, _) in stage.each("clerks", 0..1100).enumerate() {
            let found = Clerk::new("server:7000", Config::default()).append("other", "x").await.len();
            stage.claim(found == count, "no clerk is taken for another", || {
                format!("after {count} clerks had appended a byte each, the value had {found}")
            });
        }
        let last = sent.last().map(|last| last.by.sequence);
        for copy in &sent {
            let reply = rpc::call("server:7000", copy, Duration::from_secs(1)).await;
            let is_right = reply.is_ok() == (Some(copy.by.sequence) == last);
            stage.claim(is_right, "only the last write of a clerk is answered again", || {
                format!("{copy:?} got {reply:?}")
            });
        }
    });
    cluster.finish(Duration::from_secs(600)).await;
}
