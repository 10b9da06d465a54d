//! `always!`, `sometimes!`, `reachable!`, `unreachable!` and `buggify!`, in a world and outside.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::panic::catch_unwind;
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;
use stormglass_sim::{
    Config, Decision, FindingKind, Outcome, Overrides, Seed, Sim, Tally, always, buggify, reachable,
    sometimes, unreachable,
};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn outside_a_world_assertions_panic_and_other_macros_do_nothing() {
    let message =
        |claim: fn()| *catch_unwind(claim).expect_err("panics").downcast::<String>().expect("a text");
    always!(true, "one is one");
    let text = message(|| {
        let balance = -3;
        always!(balance >= 0, "no overdraft", "the balance is {balance}");
    });
    assert!(text.starts_with("no overdraft: the balance is -3 (") && text.contains("macros.rs"), "{text}");
    let text = message(|| unreachable!("two leaders"));
    assert!(text.starts_with("two leaders ("), "{text}");
    sometimes!(true, "a retry");
    sometimes!(false, "a retry");
    reachable!("the slow path");
    assert!((0..1000).all(|_| !buggify!()));
    // Evaluations outside of a world do not count in the next world.
    assert_eq!(Sim::new(Seed(1)).run(|_| async {}).properties, BTreeMap::new());
}

/// The compiler may store a name once for each place that uses it.
#[test]
fn places_with_equal_names_count_as_one_property() {
    let count = |names: [String; 2]| {
        Sim::new(Seed(1)).run(|_| async move {
            for name in names.map(|name| &*name.leak()) {
                stormglass_sim::property::observe(name, false);
                stormglass_sim::property::observe(name, true);
            }
        })
    };
    let (one, two) = (count(["a", "a"].map(str::to_owned)), count(["a", "b"].map(str::to_owned)));
    assert_eq!(one.properties, BTreeMap::from([("a".to_owned(), Tally { looked: 4, held: 2 })]));
    assert_eq!(one.events + 1, two.events, "only the first time is an event");
}

/// Runs a node that calls `act` at second 3 and then records whether the run continues.
fn at_three(act: fn()) -> Outcome<()> {
    let later = Rc::new(Cell::new(false));
    let recorded = later.clone();
    let outcome = Sim::new(Seed(2)).run(|world| async move {
        world.node("bank", move || {
            let recorded = recorded.clone();
            async move {
                sleep(SECOND * 3).await;
                act();
                sleep(Duration::ZERO).await;
                drop(spawn(async move { recorded.set(true) }));
                sleep(SECOND).await;
            }
        });
        sleep(SECOND * 10).await;
    });
    assert_eq!(later.get(), outcome.holds(), "a finding ends the run after its step, and nothing else does");
    outcome
}

#[test]
fn failed_property_is_a_finding_with_node_time_and_location() {
    let failing: [(fn(), &str); 3] = [
        (|| always!(1 + 1 == 3, "sums are right"), "sums are right ("),
        (|| always!(1 > 2, "order", "{} is not above {}", 1, 2), "order: 1 is not above 2 ("),
        (|| unreachable!("the end of the world", "it is {}", "here"), "the end of the world: it is here ("),
    ];
    for (act, message) in failing {
        let outcome = at_three(act);
        assert_eq!((outcome.value, outcome.now, outcome.findings.len()), (None, SECOND * 3, 1));
        let finding = &outcome.findings[0];
        assert_eq!((finding.kind, finding.node.as_deref()), (FindingKind::Always, Some("bank")));
        assert_eq!(finding.at, SECOND * 3);
        assert!(finding.message.starts_with(message) && finding.message.contains("macros.rs"), "{finding}");
    }
    assert!(at_three(|| always!(true, "sums are right")).holds());
}

#[test]
fn evaluations_of_properties_are_counted() {
    let outcome = Sim::new(Seed(3)).run(|world| async move {
        world.node("a", || async {
            for n in 0..10 {
                sometimes!(n % 4 == 0, "a fourth");
                sometimes!(false, "pigs fly");
                always!(n < 10, "small");
                if n > 7 {
                    reachable!("past seven");
                }
            }
        });
        sleep(SECOND).await;
        reachable!("past seven");
    });
    let tally = |looked, held| Tally { looked, held };
    let expected = [
        ("a fourth", tally(10, 3)),
        ("past seven", tally(3, 3)),
        ("pigs fly", tally(10, 0)),
        ("small", tally(10, 10)),
    ];
    let got = outcome.properties.iter().map(|(name, tally)| (name.as_str(), *tally));
    assert_eq!(got.collect::<Vec<_>>(), expected);
    let outcome = at_three(|| always!(false, "never"));
    assert_eq!(outcome.properties["never"], tally(1, 0), "the failed property is counted, too");
}

/// The number of evaluations of each place in a run.
const ASKED: u64 = 20;

/// Evaluates sixteen places, each of them in every round.
fn places(config: Config, seed: u64) -> (Vec<[bool; 16]>, Vec<Decision>) {
    let config = Config { record_decisions: true, ..config };
    let outcome = Sim::with(Seed(seed), config).run(|_| async {
        let round = |_| {
            [
                buggify!(),
                buggify!(),
                buggify!(),
                buggify!(),
                buggify!(),
                buggify!(),
                buggify!(),
                buggify!(),
                buggify!(),
                buggify!(),
                buggify!(),
                buggify!(),
                buggify!(),
                buggify!(),
                buggify!(),
                buggify!(),
            ]
        };
        (0..ASKED).map(round).collect()
    });
    let decisions = outcome.decisions.expect("recorded");
    (outcome.value.expect("nothing is found"), decisions)
}

fn buggy() -> Config {
    Config { buggify: true, ..Config::default() }
}

/// Returns whether `count` out of `of` is within five standard deviations of the expectation for probability
/// `p`.
fn is_likely(count: u64, of: u64, p: f64) -> bool {
    let (of, deviation) = (of as f64, (of as f64 * p * (1.0 - p)).sqrt());
    (count as f64 - of * p).abs() <= 5.0 * deviation
}

#[test]
fn buggify_is_false_unless_enabled() {
    for seed in 0..20 {
        let (rounds, decisions) = places(Config::default(), seed);
        assert!(rounds.iter().flatten().all(|fired| !fired) && decisions.is_empty());
    }
}

#[test]
fn buggify_activates_and_fires_with_a_probability_of_a_quarter() {
    const SEEDS: u64 = 1000;
    let (mut active_at, mut together) = ([0_u64; 16], 0_u64);
    let (mut draws, mut fires) = (0_u64, 0_u64);
    for seed in 0..SEEDS {
        let (rounds, decisions) = places(buggy(), seed);
        assert!(decisions.iter().all(|decision| decision.stream.ends_with("/buggify") && decision.calm == 0));
        let of = |kind: &'static str| decisions.iter().filter(move |decision| decision.kind == kind);
        // The places are evaluated in order, so the first sixteen decisions belong to them in order.
        let active: Vec<bool> = of("active").map(|decision| decision.value == 1).collect();
        assert_eq!(active.len(), 16, "each place is active or inactive for the whole run");
        active.iter().zip(&mut active_at).for_each(|(active, count)| *count += u64::from(*active));
        together += u64::from(active[0] && active[1]);
        let asked = of("fires").count() as u64;
        assert_eq!(asked, ASKED * active.iter().filter(|active| **active).count() as u64);
        let fired = of("fires").filter(|decision| decision.value == 1).count();
        assert_eq!(fired, rounds.iter().flatten().filter(|fired| **fired).count(), "only active places fire");
        draws += asked;
        fires += fired as u64;
    }
    for (place, count) in active_at.iter().enumerate() {
        assert!(is_likely(*count, SEEDS, 0.25), "place {place}: {count} of {SEEDS}");
    }
    assert!(is_likely(active_at.iter().sum(), SEEDS * 16, 0.25), "{active_at:?}");
    assert!(is_likely(together, SEEDS, 1.0 / 16.0), "two places are independent: {together}");
    assert!(is_likely(fires, draws, 0.25), "{fires} of {draws}");
    assert!(!is_likely(draws * 3 / 10, draws, 0.25), "the check would detect thirty percent");
}

#[test]
fn buggify_repeats_and_its_calm_value_is_false() {
    let wild = (0..).find(|seed| places(buggy(), *seed).0.iter().flatten().any(|fired| *fired)).expect("one");
    let (rounds, decisions) = places(buggy(), wild);
    assert_eq!((rounds, decisions.clone()), places(buggy(), wild));
    let mut overrides = Overrides::default();
    decisions.iter().for_each(|decision| overrides.calm(decision.stream.clone()));
    let (rounds, decisions) = places(Config { overrides, ..buggy() }, wild);
    assert!(rounds.iter().flatten().all(|fired| !fired));
    assert!(decisions.iter().all(|decision| decision.value == decision.calm));
}

#[test]
fn additional_buggify_places_do_not_change_other_streams() {
    let draws = |buggify| {
        let config = Config { buggify, ..Config::default() };
        Sim::with(Seed(4), config)
            .run(|world| async move {
                let workload = world.stream("workload");
                (0..100).map(|_| (buggify!(), workload.below(1000)).1).collect::<Vec<_>>()
            })
            .unwrap()
    };
    assert_eq!(draws(true), draws(false));
}

/// Evaluates one of two places, which stand on different lines if `moved` is set.
#[expect(clippy::if_same_then_else, reason = "the two calls are different places")]
fn place(moved: bool) -> bool {
    if moved { buggify!() } else { buggify!() }
}

#[test]
fn buggify_places_are_identified_by_their_function() {
    let names = |visits: &'static [bool]| {
        let config = Config { record_decisions: true, ..buggy() };
        let outcome = Sim::with(Seed(5), config).run(move |_| async move {
            visits.iter().for_each(|moved| _ = place(*moved));
        });
        let active =
            outcome.decisions.expect("recorded").into_iter().filter(|decision| decision.kind == "active");
        active.map(|decision| (decision.stream, decision.value)).collect::<Vec<_>>()
    };
    assert_eq!(names(&[true, true]), names(&[false, false]));
    let both = names(&[true, false, true]);
    let streams: Vec<&str> = both.iter().map(|(stream, _)| stream.as_str()).collect();
    assert_eq!(
        streams,
        ["world::properties::macros::place#0/buggify", "world::properties::macros::place#1/buggify"]
    );
}

/// Has places in a closure and in an async block, which count as places of this function.
async fn inside_and_out() {
    buggify!();
    let within = || buggify!();
    within();
    async { buggify!() }.await;
}

#[test]
fn buggify_places_in_closures_count_with_their_function() {
    let config = Config { record_decisions: true, ..buggy() };
    let outcome = Sim::with(Seed(5), config).run(|_| inside_and_out());
    let decisions = outcome.decisions.expect("recorded").into_iter();
    let streams: Vec<String> = decisions.filter(|one| one.kind == "active").map(|one| one.stream).collect();
    let expected = [0, 1, 2].map(|nth| format!("world::properties::macros::inside_and_out#{nth}/buggify"));
    assert_eq!(streams, expected);
}

#[test]
fn properties_are_registered_without_being_evaluated() {
    let never = || {
        always!(true, "a claim that is never evaluated");
        sometimes!(true, "a case that is never tried");
        reachable!("a line that never runs");
    };
    _ = never;
    let stated = stormglass_sim::property::stated();
    let here =
        |name: &str| stated.iter().any(|stated| stated.name == name && stated.module == module_path!());
    assert!(
        here("a claim that is never evaluated")
            && here("a case that is never tried")
            && here("a line that never runs")
    );
    assert!(here("past seven") && !here("not stated anywhere"));
}
