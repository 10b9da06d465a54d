//! The code of the README and the guides.

use super::{as_written, fixed};

mod a_seed_fails {
    use super::as_written as turnstile;
    use stormglass::sim::net::LinkConfig;
    use stormglass::sim::{Config, Overrides, Ratio, Seed, Sim, World};
    use stormglass::{Seeds, check};

    async fn twenty_visitors(world: World) {
        world.links(LinkConfig::default().loss(Ratio::percent(2)));
        world.node("counter", turnstile::counter);
        let gate = world.node("gate", std::future::pending::<()>);
        let visitors = async {
            for visitor in 1..=20 {
                assert_eq!(turnstile::enter("counter:7000").await, visitor);
            }
        };
        world.spawn_on(gate, visitors).await.unwrap();
    }

    #[test]
    fn two_hundred_seeds_are_enough_to_see_it() {
        let failure = std::panic::catch_unwind(|| check(Seeds::fresh(200), twenty_visitors));
        let message = failure.expect_err("it counts twice").downcast::<String>().expect("a text");
        assert!(
            message.contains("PANIC on gate after ") && message.contains("STORMGLASS_SEED="),
            "{message}"
        );
    }

    #[test]
    fn write_a_trace() {
        let config = Config { trace: true, ..Config::default() };
        let outcome = Sim::with(Seed(3605354768), config).run(twenty_visitors);
        std::fs::write(concat!(env!("CARGO_TARGET_TMPDIR"), "/trace.jsonl"), outcome.trace.unwrap()).unwrap();
    }

    #[test]
    fn is_it_the_way_back() {
        let mut overrides = Overrides::default();
        overrides.calm("counter>gate/link");
        let config = Config { overrides, ..Config::default() };
        assert!(Sim::with(Seed(3605354768), config).run(twenty_visitors).holds());
    }

    #[test]
    fn the_trace_shows_the_lost_reply() {
        let config = Config { trace: true, ..Config::default() };
        let outcome = Sim::with(Seed(3605354768), config).run(twenty_visitors);
        assert!(!outcome.holds());
        let trace = String::from_utf8(outcome.trace.unwrap()).unwrap();
        let dropped: Vec<&str> = trace.lines().filter(|line| line.contains("\"drop\"")).collect();
        assert_eq!(dropped.len(), 1, "{dropped:?}");
        assert!(dropped[0].contains("\"reply\":\"yes\""), "{}", dropped[0]);
    }

    #[test]
    fn without_luck() {
        use stormglass::sim::net::{Fate, Rule};
        for seed in 0..20 {
            let outcome = Sim::new(Seed(seed)).run(|world| async move {
                world.rule(Rule::new(Fate::Drop).kind("Enter reply").nth(2));
                world.node("counter", turnstile::counter);
                (turnstile::enter("counter:7000").await, turnstile::enter("counter:7000").await)
            });
            assert_eq!(outcome.unwrap(), (1, 3), "the second visitor is counted twice");
        }
    }
}

#[cfg(target_os = "linux")]
mod one_process {
    #![expect(clippy::disallowed_methods, reason = "code that does not know the simulator")]

    #[stormglass::story]
    async fn no_job_is_lost() {
        let (sender, mut jobs) = tokio::sync::mpsc::channel(1);
        tokio::spawn(async move { sender.send("job").await });
        let job = loop {
            if let Some(job) = stormglass::maybe_cancel(jobs.recv()).await {
                break job;
            }
        };
        assert_eq!(job, Some("job"));
    }
}

mod schedules {
    use super::fixed as turnstile;
    use stormglass::sim::World;
    use stormglass::sim::schedule::{Dice, Event, Kind, Strategy};
    use stormglass::sim::{Config, Seed, Sim};

    async fn twenty_visitors(world: World) {
        world.node("counter", turnstile::counter);
        let gate = world.node("gate", std::future::pending::<()>);
        let visitors = async {
            for visitor in 1..=20 {
                assert_eq!(turnstile::enter("counter:7000").await, visitor);
            }
        };
        world.spawn_on(gate, visitors).await.unwrap();
    }

    /// Delivers messages last, so that timeouts come first.
    struct ImpatientTimers;

    impl Strategy for ImpatientTimers {
        fn choose(&mut self, enabled: &[Event], _: &mut Dice) -> usize {
            enabled.iter().position(|event| event.kind != Kind::Message).unwrap_or(0)
        }
    }

    #[test]
    fn no_visitor_is_counted_twice() {
        let mut sim = Sim::scheduled(Seed(417), Config::default(), Box::new(ImpatientTimers));
        sim.run(twenty_visitors).unwrap();
    }
}

#[test]
fn readme_of_the_checker() {
    use stormglass_checker::models::register::{Input, Output, Register};
    use stormglass_checker::{Budget, Operation, Verdict, check};

    let history = [
        Operation::completed(0, Input::write("x", "1"), 0, Output::Done, 10),
        Operation::pending(1, Input::write("x", "2"), 20),
        Operation::completed(2, Input::read("x"), 30, Output::Value(Some("2".into())), 40),
        Operation::completed(2, Input::read("x"), 50, Output::Value(Some("1".into())), 60),
    ];
    let Verdict::NotLinearizable(why) = check(&Register, &history, Budget::default()) else { panic!() };
    assert_eq!(why.operations, [0, 2, 3]); // the write of 2 may have had no effect; the first read says that it had one
    println!("{}", why.sentence);
}

#[test]
fn weaker_consistency_levels() {
    use stormglass_checker::consistency::{Guarantee, Sessions, fork_linearizable, sessions};
    use stormglass_checker::models::register::{Input, Output, Register};
    use stormglass_checker::{Budget, Operation};

    let write = |client, key, value, at| {
        Operation::completed(client, Input::write(key, value), at, Output::Done, at + 1)
    };
    let read = |client, key, value: Option<&str>, at| {
        let seen = Output::Value(value.map(Into::into));
        Operation::completed(client, Input::read(key), at, seen, at + 1)
    };
    let mut history = vec![
        write(0, "post", "1", 0),
        read(1, "post", Some("1"), 10),
        write(1, "answer", "2", 20),
        read(2, "answer", Some("2"), 30),
        read(2, "post", None, 40),
    ];
    let Sessions::Violated(found) = sessions(&Register, &history, &Guarantee::ALL) else { panic!() };
    assert_eq!(found.guarantees, [Guarantee::MonotonicReads, Guarantee::WritesFollowReads].into());
    assert_eq!(sessions(&Register, &history, &[Guarantee::ReadYourWrites]), Sessions::Hold);

    // A world without the answer would be a fork: c2 may live in it, as long as it never comes back.
    history[3] = read(2, "answer", None, 30);
    assert!(fork_linearizable(&Register, &history, Budget::default()).hold());
    history.push(read(2, "answer", Some("2"), 50));
    assert!(!fork_linearizable(&Register, &history, Budget::default()).hold());
}

#[test]
fn readme_of_the_simulator() {
    use std::time::Duration;
    use stormglass_sim::{Seed, Sim, always, fs, time};

    let outcome = Sim::new(Seed(417)).run(|world| async move {
        let node = world.node("a", || async {
            let starts = fs::read_to_string("starts").await.map_or(0, |text| text.len());
            always!(starts < 3, "it starts three times");
            fs::write("starts", "x".repeat(starts + 1)).await
        });
        for _ in 0..2 {
            time::sleep(Duration::from_secs(3600)).await; // takes no time
            world.crash(node);
            world.restart(node);
        }
        time::sleep(Duration::from_secs(1)).await;
        world.starts(node)
    });
    assert_eq!(outcome.unwrap(), 3);
}

#[cfg(target_os = "linux")]
mod from_tokio {
    #![expect(clippy::disallowed_methods, reason = "code that does not know the simulator")]

    use std::collections::BTreeMap;
    use std::time::Duration;
    use stormglass::{Published, Seeds, Stage, Weather};

    #[stormglass::story(start_paused = true)]
    async fn a_lease_expires() {
        let lease = tokio::spawn(tokio::time::sleep(Duration::from_secs(60)));
        tokio::time::sleep(Duration::from_secs(61)).await;
        assert!(lease.is_finished());
    }

    fn transfer() -> std::io::Result<()> {
        std::fs::write("debit", "10")?;
        tracing::debug!(target: "stormglass::point", "debited");
        std::fs::write("credit", "10")
    }

    #[stormglass::story]
    async fn a_transfer_is_completed_after_a_crash(stage: Stage) {
        let world = stage.world();
        let bank = world.process("bank", transfer);
        let _held = world.hold_at(bank, "debited").await;
        world.crash(bank);
        world.restart(bank);
        assert!(world.wait(bank).await.is_success());
    }

    #[stormglass::story]
    async fn replicas_agree(stage: Stage) {
        let decision = stage.always("all decisions are equal", |nodes: &BTreeMap<&str, &u64>| {
            if nodes.values().min() == nodes.values().max() { Ok(()) } else { Err("they differ".into()) }
        });
        let nodes = ["n1", "n2", "n3"].map(|name| {
            let decision = decision.clone();
            stage.world().process(name, move || replica(decision.clone()))
        });
        nodes.iter().for_each(|node| stage.runs_indefinitely(*node));
        stage.storm(Weather::default(), &nodes, &[]).await;
    }

    async fn replica(decision: Published<u64>) {
        decision.set(7);
        std::future::pending().await
    }

    async fn stores(world: stormglass::sim::World, text: String) {
        let node = world.process("store", move || {
            std::fs::write("text", &text).unwrap();
            assert_eq!(std::fs::read_to_string("text").unwrap(), text);
        });
        world.wait(node).await;
    }

    proptest::proptest! {
        #![proptest_config(proptest::prelude::ProptestConfig::with_cases(5))]
        #[test]
        fn every_text_is_stored(text in "[a-z]{0,20}") {
            stormglass::check(Seeds::range(0..5), move |world| stores(world, text.clone()));
        }
    }
}

mod from_turmoil {
    use std::time::Duration;
    use stormglass::Stage;
    use stormglass_sim::net::{TcpListener, TcpStream};
    use stormglass_sim::time::timeout;

    async fn serve() -> std::io::Result<()> {
        let listener = TcpListener::bind("0.0.0.0:80").await?;
        loop {
            listener.accept().await?;
        }
    }

    async fn connects() -> bool {
        matches!(timeout(Duration::from_secs(5), TcpStream::connect("server:80")).await, Ok(Ok(_)))
    }

    #[stormglass::story]
    async fn a_partition_prevents_connections(stage: Stage) {
        let world = stage.world();
        let server = world.node("server", serve);
        let client = world.node("client", std::future::pending::<()>);
        stage.runs_indefinitely(client);
        world.partition(&[client], &[server]);
        assert!(!world.spawn_on(client, connects()).await.unwrap());
        world.heal();
        assert!(world.spawn_on(client, connects()).await.unwrap());
    }
}
