//! chitchat on its own UDP transport: members that crash, lose their power and are cut off find each other again.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use services::{Mistake, members};
use stormglass::sim::net::LinkConfig;
use stormglass::sim::{Ratio, World, time};
use stormglass::{Seeds, check};

const NAMES: [&str; 3] = ["member1", "member2", "member3"];

/// Checks that soon after the last fault every member knows the status of every other. It says how often a member was
/// started.
pub(crate) async fn all_know_all(world: World, mistake: Mistake) {
    world.links(LinkConfig::default().loss(Ratio::percent(10)));
    let starts = Arc::new(Mutex::new(BTreeMap::<String, u64>::new()));
    let seen = Arc::new(Mutex::new(BTreeMap::new()));
    let nodes = NAMES.map(|name| {
        let (starts, seen) = (starts.clone(), seen.clone());
        world.process(name, move || {
            let status = {
                let mut starts = starts.lock().unwrap();
                let count = starts.entry(name.to_owned()).or_default();
                *count += 1;
                format!("start {count}")
            };
            let seen = seen.clone();
            async move {
                members::run(name, status, mistake, |members| _ = seen.lock().unwrap().insert(name, members))
                    .await
            }
        })
    });
    let faults = world.stream("faults");
    for _ in 0..4 {
        time::sleep(Duration::from_millis(1000 + faults.below(5000))).await;
        let (one, others) = match faults.below(3) {
            0 => (nodes[0], [nodes[1], nodes[2]]),
            1 => (nodes[1], [nodes[0], nodes[2]]),
            _ => (nodes[2], [nodes[0], nodes[1]]),
        };
        match faults.below(3) {
            0 => world.crash(one),
            1 => world.power_off(one),
            _ => world.partition(&[one], &others),
        }
        time::sleep(Duration::from_millis(faults.below(10_000))).await;
        world.heal();
        world.restart(one);
    }
    time::sleep(Duration::from_secs(120)).await;
    assert_eq!(world.errors(), [""; 0]);
    let latest: BTreeMap<_, _> =
        starts.lock().unwrap().iter().map(|(name, count)| (name.clone(), format!("start {count}"))).collect();
    for (name, members) in &*seen.lock().unwrap() {
        assert_eq!(*members, latest, "what {name} knows");
    }
}

#[test]
fn members_find_each_other_again() {
    check(Seeds::fresh(50), |world| all_know_all(world, Mistake::None));
}

#[test]
#[should_panic(expected = "replay:")]
fn a_member_with_an_old_identity_is_caught() {
    check(Seeds::fresh(50), |world| all_know_all(world, Mistake::SameGeneration));
}
