//! A clerk has worked for very long. The story sends its requests, whose numbers pass the limits of narrower integers.

use std::time::Duration;

use stormglass_sim::net::rpc;
use stormglass_systems::kvonce::message::{Append, RequestId};

use super::cluster::Cluster;
use crate::{Stage, Story};

pub(super) fn story() -> Story {
    Story::new("kvonce/large_numbers", "A write is executed once, however large its number is", run)
        .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let cluster = Cluster::new(&stage);
    cluster.client(|_| async move {
        let mut before = String::new();
        let numbers =
            [7, 8, 15, 16, 31, 32, 63].into_iter().flat_map(|bits| (1 << bits) - 1..=(1 << bits) + 1);
        for sequence in stage.each("writes", numbers) {
            let value = format!("{sequence},");
            for resend in [false, true] {
                let by = RequestId { clerk: u64::MAX, sequence, resend };
                let append = Append { key: "k".into(), value: value.clone(), by };
                let reply = rpc::call("server:7000", &append, Duration::from_secs(5)).await.ok();
                stage.claim(reply.as_ref() == Some(&before), "an append returns the value before it", || {
                    format!("number {sequence} got {reply:?}, and the value was {before:?}")
                });
            }
            before += &value;
        }
    });
    cluster.finish(Duration::from_secs(60)).await;
}
