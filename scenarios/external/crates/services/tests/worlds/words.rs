//! openraft on its default runtime, with its log in files: three servers, of which one after the other crashes or loses
//! its power.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use services::{Mistake, words};
use stormglass::sim::net::LinkConfig;
use stormglass::sim::{Ratio, World, time};
use stormglass::{Seeds, check};

/// Checks that all servers end with the same list, in which every acknowledged word is.
pub(crate) async fn acknowledged_words_stay(world: World, mistake: Mistake) {
    const WORDS: u64 = 15;
    world.links(LinkConfig::default().loss(Ratio::percent(2)));
    let servers = [1, 2, 3].map(|id| world.process(&format!("words{id}"), move || words::serve(id, mistake)));
    let added = Arc::new(Mutex::new(Vec::new()));
    let acknowledged = added.clone();
    world.process("writer", move || {
        let acknowledged = acknowledged.clone();
        async move {
            for number in 0..WORDS {
                let word = format!("word {number}");
                words::add(&word).await;
                acknowledged.lock().unwrap().push(word);
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        }
    });
    let faults = world.stream("faults");
    for _ in 0..4 {
        time::sleep(Duration::from_millis(500 + faults.below(2000))).await;
        let server = servers[faults.below(3) as usize];
        let others: Vec<_> = servers.into_iter().filter(|other| *other != server).collect();
        match faults.below(4) {
            0 => world.crash(server),
            1 => world.partition(&[server], &others),
            // The whole cluster, as when a data centre loses its power.
            2 => servers.into_iter().for_each(|server| world.power_off(server)),
            _ => world.power_off(server),
        }
        time::sleep(Duration::from_millis(500 + faults.below(1000))).await;
        world.heal();
        servers.into_iter().for_each(|server| world.restart(server));
    }
    time::sleep(Duration::from_secs(30)).await;
    let lists = Arc::new(Mutex::new(Vec::new()));
    let read = lists.clone();
    world.process("reader", move || {
        let read = read.clone();
        async move {
            for server in 1..=3 {
                let list = words::list(server).await?;
                read.lock().unwrap().push(list);
            }
            reqwest::Result::Ok(())
        }
    });
    time::sleep(Duration::from_secs(5)).await;
    assert_eq!(world.errors(), [""; 0]);
    let (added, lists) = (added.lock().unwrap(), lists.lock().unwrap());
    assert_eq!((added.len() as u64, lists.len()), (WORDS, 3));
    assert!(lists.iter().all(|list| *list == lists[0]), "{lists:?}");
    assert!(added.iter().all(|word| lists[0].contains(word)), "{lists:?}");
}

#[test]
fn openraft_keeps_acknowledged_words() {
    check(Seeds::fresh(20), |world| acknowledged_words_stay(world, Mistake::None));
}

#[test]
#[should_panic(expected = "replay:")]
fn a_log_without_fsync_is_caught() {
    check(Seeds::fresh(100), |world| acknowledged_words_stay(world, Mistake::NoSync));
}
