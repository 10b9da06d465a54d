//! Four of the ten tests of 6.5840 lab 2 (2024): clients that append to separate keys and check every result,
//! on the reliable and the unreliable network, and clients that append to one key.

use std::time::Duration;

use stormglass_harness::weather::Profile;
use stormglass_harness::{Stage, Story};
use stormglass_sim::chance::Ratio;
use stormglass_sim::rand::chance;
use stormglass_sim::time::{Instant, sleep};

use super::cluster::{Client, Cluster};

const CLAIM: &str = "The only client that writes a key can predict every result";

pub(super) fn stories() -> Vec<Story> {
    let own =
        |name, clients, profile| Story::new(name, CLAIM, move |stage| own_keys(stage, clients, profile));
    vec![
        own("kvonce/lab_basic", 1, Profile::LabReliable),
        own("kvonce/lab_concurrent", 5, Profile::LabReliable),
        own("kvonce/lab_unreliable", 5, Profile::LabUnreliable)
            .catches(["appends-again", "reply-dropped-at-once"]),
        Story::new(
            "kvonce/lab_one_key",
            "Fifty appends to one key are each in its value once, in the order of each client",
            one_key,
        )
        .catches(["appends-again"]),
    ]
}

/// Runs three rounds of one second, as in the lab. A pause replaces the time that an operation takes on a
/// real machine.
async fn own_keys(stage: Stage, clients: usize, profile: Profile) {
    let cluster = Cluster::new(&stage);
    for n in 0..clients {
        let shared = stage.clone();
        cluster.client(move |mut clerk| async move {
            let key = format!("{n}");
            for _ in 0..3 {
                round(&shared, &mut clerk, &key).await;
            }
        });
    }
    cluster.network(profile);
    cluster.finish(Duration::from_secs(120)).await;
}

async fn round(stage: &Stage, clerk: &mut Client, key: &str) {
    clerk.put(key, "").await;
    let (start, mut expected, mut n) = (Instant::now(), String::new(), 0);
    while Instant::now() - start < Duration::from_secs(1) {
        let append = chance(Ratio::percent(50));
        let value = format!("x {key} {n} y");
        let seen = if append { clerk.append(key, &value).await } else { clerk.get(key).await };
        let what = if append { "an append returned" } else { "a get returned" };
        stage.claim(seen == expected, "the only writer of a key can predict every result", || {
            format!("{what} {seen:?} for key {key}, but its value was {expected:?}")
        });
        if append {
            expected.push_str(&value);
            n += 1;
        }
        sleep(Duration::from_millis(5)).await;
    }
}

/// `TestUnreliableOneKey2`.
async fn one_key(stage: Stage) {
    const CLIENTS: usize = 5;
    const APPENDS: usize = 10;
    let cluster = Cluster::new(&stage);
    for n in 0..CLIENTS {
        let shared = stage.clone();
        cluster.client(move |mut clerk| async move {
            for i in 0..APPENDS {
                let element = format!("x {n} {i} y");
                let before = clerk.append("k", &element).await;
                shared.claim(
                    !before.contains(&element),
                    "an append returns the value from before it",
                    || format!("the append of {element:?} returned {before:?}"),
                );
            }
        });
    }
    cluster.network(Profile::LabUnreliable);
    cluster.finish(Duration::from_secs(120)).await;
    let shared = stage.clone();
    cluster.client(move |mut clerk| async move {
        let value = clerk.get("k").await;
        for n in 0..CLIENTS {
            let elements: Vec<String> = (0..APPENDS).map(|i| format!("x {n} {i} y")).collect();
            let offsets: Vec<Option<usize>> = elements.iter().map(|element| value.find(element)).collect();
            let once = elements.iter().all(|element| value.matches(element.as_str()).count() == 1);
            shared.claim(
                once && offsets.is_sorted(),
                "every append is in the value once, in the order of its client",
                || format!("the values of client {n} are at the offsets {offsets:?} of {value:?}"),
            );
        }
    });
    cluster.finish(Duration::from_secs(60)).await;
}
