//! SWIM outside of its assumptions.

use std::time::Duration;

use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim};
use stormglass_systems::swim::member;
use stormglass_systems::swim::spec::{Ghost, Probe};

/// A member that reaches no other one is declared faulty although it runs: no detector can tell that from a crash.
#[test]
fn a_member_that_is_cut_off_is_taken_for_faulty() {
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        let probe = Probe::new(move || world.now());
        let names: Vec<String> = (0..4).map(|index| format!("member{index}:7000")).collect();
        let nodes: Vec<_> = names
            .iter()
            .map(|name| {
                let (seeds, probe) = (names.clone(), probe.clone());
                let config = member::Config { name: name.clone(), seeds, probe, ..Default::default() };
                world.node(name.trim_end_matches(":7000"), move || member::run(config.clone()))
            })
            .collect();
        let agree = |group: &[String]| {
            let knows = |ghost: &Ghost| group.iter().all(|member| ghost.knows(member, group, &[]));
            probe.ghost(knows).unwrap()
        };
        sleep(Duration::from_secs(20)).await;
        assert!(agree(&names));
        world.partition(&nodes[..1], &nodes[1..]);
        sleep(Duration::from_secs(40)).await;
        assert!(agree(&names[..1]) && agree(&names[1..]));
        assert_eq!(probe.verdict(), Ok(()));
    });
    outcome.unwrap();
}
