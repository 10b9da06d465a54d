//! The key/value server and its clerk: time limits, group commit, and the frequency of uncertain results.

use std::time::Duration;

use stormglass_sim::net::LinkConfig;
use stormglass_sim::task::spawn;
use stormglass_sim::{NodeId, Ratio, Seed, Sim};
use stormglass_systems::kv::client::{self, Clerk};
use stormglass_systems::kv::log;
use stormglass_systems::kv::protocol::PutError;
use stormglass_systems::kv::server::{self, Storage};
use stormglass_systems::kv::spec::{self, Budget, Probe};
use stormglass_systems::retry::{Retry, Unanswered};

#[test]
fn a_put_without_a_reply_has_an_unknown_result_and_stays_open() {
    let outcome = Sim::new(Seed(3)).run(|world| async move {
        let probe = Probe::new(move || world.now());
        let server = world.node("server", || server::run(server::Config::default()));
        let retry = Retry { patience: Some(Duration::from_secs(2)), ..Retry::default() };
        let clerk =
            Clerk::new("server:7000", client::Config { retry, probe: probe.clone(), ..Default::default() });
        assert_eq!(clerk.put("k", "a", 0).await, Ok(()));

        // Requests arrive, but replies do not: the Put is installed, and the clerk cannot know it.
        world.partition_one_way(&[server], &[NodeId::WORLD]);
        let before = world.now();
        assert_eq!(clerk.put("k", "b", 1).await, Err(PutError::Unknown));
        assert_eq!(clerk.get("k").await, Err(Unanswered));
        let waited = world.now() - before;
        assert!(waited <= 2 * Duration::from_secs(2), "{waited:?}");
        world.heal();
        assert_eq!(clerk.get("k").await.unwrap().unwrap().value, "b");

        let history = probe.history();
        let open: Vec<bool> = history.iter().map(|operation| operation.ret.is_none()).collect();
        assert_eq!(open, [false, true, true, false]);
        assert!(spec::linearizable(&probe, Budget::default()).is_linearizable());
    });
    outcome.unwrap();
}

/// Runs ten clerks at once. Returns how often a request found the queue full, and how often several shared a
/// sync.
fn dropped_and_shared(queue: usize) -> (u64, u64) {
    let outcome = Sim::new(Seed(5)).run(|world| async move {
        let probe = Probe::new(move || world.now());
        let storage = Storage::Durable(log::Config { compact_after: 400, ..log::Config::default() });
        let config = server::Config { queue, storage, probe: probe.clone(), ..Default::default() };
        world.node("server", move || server::run(config.clone()));
        let clerks = (0..10).map(|number| {
            let config = client::Config { probe: probe.clone(), ..Default::default() };
            spawn(async move {
                let clerk = Clerk::new("server:7000", config);
                for version in 0..20 {
                    clerk.put(&format!("k{number}"), &format!("v{version}"), version).await.ok();
                }
            })
        });
        for clerk in clerks.collect::<Vec<_>>() {
            clerk.await.unwrap();
        }
        probe.verdict().unwrap();
        assert_eq!(probe.ghost(|ghost| ghost.latest("k7")), Some(20));
    });
    let times = |name: &str| outcome.properties.get(name).map_or(0, |tally| tally.held);
    let times = (times("kv: a request found the queue full"), times("kv: several requests share one sync"));
    outcome.unwrap();
    times
}

#[test]
fn a_full_queue_drops_requests_and_a_long_one_leads_to_groups() {
    let (dropped, shared) = dropped_and_shared(1);
    assert!(dropped > 0 && shared == 0, "{dropped} dropped, {shared} shared");
    let (dropped, shared) = dropped_and_shared(100);
    assert!(dropped == 0 && shared > 0, "{dropped} dropped, {shared} shared");
}

/// Without other writers, the result of a Put is uncertain exactly if the reply to the message that installed
/// it is lost. So with the probabilities q and r that a request or a reply is lost, P(`ErrMaybe`) = r, and
/// the mean number of messages is 1/((1 - q)(1 - r)).
#[test]
fn uncertain_results_are_as_frequent_as_lost_replies() {
    const PUTS: u64 = 3000;
    let outcome = Sim::new(Seed(11)).run(|world| async move {
        let probe = Probe::new(move || world.now());
        let server = world.node("server", || server::run(server::Config::default()));
        let link = |loss| LinkConfig::default().loss(Ratio::percent(loss));
        world.link(NodeId::WORLD, server, link(30));
        world.link(server, NodeId::WORLD, link(20));
        let config = client::Config { probe: probe.clone(), ..Default::default() };
        let clerk = Clerk::new("server:7000", config);
        for version in 0..PUTS {
            clerk.put("k", &version.to_string(), version).await.ok();
        }
        let sent = world.counters().kinds["Put"].messages;
        (probe.ghost(|ghost| ghost.counts()).unwrap(), sent)
    });
    let (counts, sent) = outcome.unwrap();
    assert_eq!(counts.ok + counts.maybe, PUTS);
    let uncertain = counts.maybe as f64 / PUTS as f64;
    assert!((uncertain - 0.2).abs() < 0.03, "{uncertain} is more than four standard deviations from 0.2");
    let messages = sent as f64 / PUTS as f64;
    assert!((messages - 1.0 / (0.7 * 0.8)).abs() < 0.1, "{messages} messages per Put");
}
