//! Tests of the properties, each of which must accept a correct run and detect a violation.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use super::{Budget, Observation, Op, Outcome, Probe, linearizable};
use crate::bugs::Bugs;
use crate::message::{Config, ConfigChange, Gid, InvalidChange, RequestId, Versioned};
use crate::protocol::{Effect, PutError};

/// Returns a probe whose clock advances by a nanosecond with each reading.
fn probe() -> Probe {
    let now = Rc::new(Cell::new(0));
    Probe::new(move || Duration::from_nanos(now.replace(now.get() + 1)))
}

/// Returns the violated property, if any, after these effects in these groups.
fn after(steps: impl IntoIterator<Item = (Gid, Effect)>) -> Option<&'static str> {
    let applied = |(index, (gid, seen))| Observation::Applied { gid, index, seen: vec![seen] };
    seen((1..).zip(steps).map(applied))
}

fn wrote(num: u64, version: u64, number: u64) -> Effect {
    Effect::Wrote { shard: 0, num, key: "k".into(), version, by: RequestId { clerk: 7, number } }
}

fn froze(num: u64) -> Effect {
    Effect::Froze { shard: 0, num, digest: 5 }
}

fn installed(num: u64, digest: u64) -> Effect {
    Effect::Installed { shard: 0, num, digest }
}

fn deleted(num: u64) -> Effect {
    Effect::Deleted { shard: 0, num }
}

#[test]
fn a_correct_move_violates_nothing() {
    let good = [
        (1, wrote(1, 1, 1)),
        (1, froze(2)),
        (2, installed(2, 5)),
        (2, wrote(2, 2, 2)),
        (1, deleted(2)),
        (2, froze(3)),
        (1, installed(3, 5)),
        (1, Effect::Looked { shard: 0, num: 3 }),
        (2, deleted(3)),
    ];
    assert_eq!(after(good), None);
}

#[test]
fn different_servers_of_a_group_are_detected() {
    let probe = probe();
    for version in [1, 2] {
        probe.observe(|| Observation::Applied { gid: 1, index: 1, seen: vec![wrote(0, version, 1)] });
    }
    assert_eq!(
        probe.violation().unwrap().1.clause,
        "K1 one_group_serves",
        "no group has the shard, which is reported first"
    );
    let probe = self::probe();
    for seen in [Effect::Nothing, Effect::Nothing, froze(9)] {
        probe.observe(|| Observation::Applied { gid: 1, index: 1, seen: vec![seen] });
    }
    assert_eq!(probe.violation().unwrap().1.clause, "K0 replicas_agree");
}

#[test]
fn answers_for_unserved_shards_are_detected() {
    let clause = Some("K1 one_group_serves");
    assert_eq!(after([(1, froze(2)), (1, wrote(1, 1, 1))]), clause);
    assert_eq!(after([(2, Effect::Looked { shard: 0, num: 1 })]), clause);
    assert_eq!(after([(2, installed(2, 5))]), clause, "while group 1 serves it");
}

#[test]
fn steps_for_old_configurations_are_detected() {
    let clause = Some("K2 old_numbers_change_nothing");
    let there_and_back =
        [(1, froze(2)), (2, installed(2, 5)), (1, deleted(2)), (2, froze(3)), (1, installed(3, 5))];
    for late in [froze(2), installed(3, 5), deleted(2)] {
        assert_eq!(after(there_and_back.clone().into_iter().chain([(1, late)])), clause);
    }
}

fn took(num: u64, from: u64) -> Effect {
    Effect::Took { shard: 0, num, from, until: from + 5 }
}

#[test]
fn parts_out_of_order_are_detected() {
    let clause = Some("K2 old_numbers_change_nothing");
    let parts = [(1, froze(2)), (2, took(2, 0)), (2, took(2, 5))];
    let then = |seen| after(parts.clone().into_iter().chain([(2, seen)]));
    assert_eq!(then(took(2, 10)), None);
    assert_eq!(then(took(3, 0)), None, "starts again");
    for wrong in [took(2, 5), took(2, 0), took(2, 15), took(3, 10), took(1, 0)] {
        assert_eq!(then(wrong), clause);
    }
    assert_eq!(then(installed(2, 5)), None);
}

#[test]
fn changed_content_is_detected() {
    let clause = Some("K3 installed_is_what_was_frozen");
    assert_eq!(after([(1, froze(2)), (2, installed(2, 6))]), clause);
    assert_eq!(after([(1, froze(2)), (2, installed(3, 5))]), clause);
    assert_eq!(after([(1, froze(2)), (1, installed(3, 5))]), None, "kept, and served again");
}

#[test]
fn a_delete_before_the_install_is_detected() {
    assert_eq!(after([(1, froze(2)), (1, deleted(2))]), Some("K4 deleted_after_install"));
}

#[test]
fn version_gaps_and_repeated_writes_are_detected() {
    assert_eq!(after([(1, wrote(1, 2, 1))]), Some("K6 versions_are_a_chain"));
    assert_eq!(after([(1, wrote(1, 1, 1)), (1, wrote(1, 2, 1))]), Some("K9 executed_once"));
}

#[test]
fn a_recreated_shard_is_detected() {
    let born = Effect::Born { shard: 0, num: 3 };
    assert_eq!(after([(1, froze(2)), (2, born)]), Some("K7 no_shard_is_lost"));
}

#[test]
fn an_incomplete_snapshot_is_detected() {
    let clause = |gid, index, digest| {
        let probe = probe();
        probe.observe(|| Observation::Snapshot { gid: 1, index: 4, digest: 7 });
        probe.observe(|| Observation::Snapshot { gid, index, digest });
        probe.violation().map(|(_, violation)| violation.clause)
    };
    assert_eq!(clause(1, 4, 8), Some("K10 snapshots_are_whole"));
    assert_eq!((clause(1, 4, 7), clause(1, 5, 8), clause(2, 4, 8)), (None, None, None));
}

fn first() -> Config {
    Config { num: 1, shards: vec![1, 1], origins: vec![0, 0], groups: [(1, vec![])].into() }
}

/// Returns the violated property after these effects and stored configurations. `true`: stored as the current
/// one.
fn stored(events: impl IntoIterator<Item = Result<(bool, Config), (Gid, Effect)>>) -> Option<&'static str> {
    let probe = probe();
    probe.observe(|| Observation::Founded { gid: 1, shards: 2 });
    probe.observe(|| Observation::Stored { current: true, config: first() });
    for (index, event) in (1..).zip(events) {
        match event {
            Ok((current, config)) => probe.observe(|| Observation::Stored { current, config }),
            Err((gid, seen)) => probe.observe(|| Observation::Applied { gid, index, seen: vec![seen] }),
        }
    }
    probe.violation().map(|(_, violation)| violation.clause)
}

#[test]
fn configurations_out_of_order_are_detected() {
    let clause = Some("K5 configurations_are_followed");
    let next = first().after(&ConfigChange::Join([(2, vec![])].into()), Bugs::NONE, 0).unwrap();
    let shard = next.shards.iter().position(|gid| *gid == 2).unwrap();
    let moved = [
        Err((1, Effect::Froze { shard, num: 2, digest: 0 })),
        Err((2, Effect::Installed { shard, num: 2, digest: 0 })),
    ];
    let post = [Ok((false, next.clone()))];
    let publish = [Ok((true, next.clone()))];
    assert_eq!(stored(post.clone().into_iter().chain(moved.clone()).chain(publish.clone())), None);
    assert_eq!(stored(post.clone().into_iter().chain(publish.clone())), clause, "before the shard has moved");
    assert_eq!(stored(moved.into_iter().chain(publish)), clause, "never posted");
    let other = Config { shards: vec![2, 2], ..next.clone() };
    assert_eq!(stored(post.into_iter().chain([Ok((false, other))])), clause, "posted twice");
    assert_eq!(stored([Ok((false, Config { num: 4, ..next }))]), clause, "a gap");
}

#[test]
fn an_early_adoption_is_detected() {
    let adopted = |until| {
        let probe = probe();
        let mut config = Config::empty(2);
        for rule in [ConfigChange::Join([(1, vec![])].into()), ConfigChange::Move(0, 1)] {
            config = config.after(&rule, Bugs::NONE, 0).unwrap();
            let made = config.clone();
            let by = RequestId { clerk: 1, number: made.num };
            probe.observe(|| Observation::Configured { by, rule, config: made });
        }
        let seen = [
            Effect::Adopted { num: 1 },
            Effect::Born { shard: 0, num: 1 },
            Effect::Born { shard: 1, num: 1 },
        ];
        probe.observe(|| Observation::Applied { gid: 1, index: 1, seen: seen[..until].to_vec() });
        probe.observe(|| Observation::Applied { gid: 1, index: 2, seen: vec![Effect::Adopted { num: 2 }] });
        probe.violation().map(|(_, violation)| violation.clause)
    };
    assert_eq!(adopted(3), None);
    assert_eq!(adopted(2), Some("K5 configurations_are_followed"), "shard 1 has yet to arrive");
}

#[test]
fn unbalanced_configurations_are_detected() {
    let violation = |shards: [u64; 4]| {
        let probe = probe();
        let one = Config::empty(4).after(&ConfigChange::Join([(1, vec![])].into()), Bugs::NONE, 0).unwrap();
        let rule = ConfigChange::Join([(2, vec![])].into());
        let two = Config { shards: shards.to_vec(), ..one.after(&rule, Bugs::NONE, 0).unwrap() };
        let first = ConfigChange::Join([(1, vec![])].into());
        let by = |number| RequestId { clerk: 1, number };
        probe.observe(|| Observation::Configured { by: by(1), rule: first, config: one });
        probe.observe(|| Observation::Configured { by: by(2), rule, config: two });
        probe.violation().map(|(_, violation)| violation.clause)
    };
    assert_eq!(violation([1, 2, 1, 2]), None);
    assert_eq!(violation([1, 1, 1, 2]), Some("K8 balanced_with_fewest_moves"));
    assert_eq!(violation([1, 2, 2, 2]), Some("K8 balanced_with_fewest_moves"));
    let next = first().after(&ConfigChange::Join([(2, vec![])].into()), Bugs::NONE, 0).unwrap();
    let all = Config { shards: vec![2, 2], ..next };
    assert_eq!(
        stored([Ok((false, all))]),
        Some("K8 balanced_with_fewest_moves"),
        "stored by a controller of 2025"
    );
}

/// Returns the violated property, if any, after these observations.
fn seen(all: impl IntoIterator<Item = Observation>) -> Option<&'static str> {
    let probe = probe();
    probe.observe(|| Observation::Founded { gid: 1, shards: 2 });
    all.into_iter().for_each(|seen| probe.observe(|| seen));
    probe.violation().map(|(_, violation)| violation.clause)
}

#[test]
fn false_reports_of_refusal_are_detected() {
    let refused = |numbers| Observation::Refused { clerk: 7, numbers };
    let wrote = |number| Observation::Applied { gid: 1, index: number, seen: vec![wrote(1, 1, number)] };
    assert_eq!(seen([refused(1..=2), wrote(3)]), None);
    assert_eq!(seen([refused(1..=2), wrote(2)]), Some("K11 refusals_are_certain"), "afterwards");
    assert_eq!(seen([wrote(2), refused(1..=2)]), Some("K11 refusals_are_certain"), "before");
    assert_eq!(seen([wrote(2), refused(3..=3)]), None);
}

#[test]
fn lost_and_repeated_configuration_changes_are_detected() {
    let by = |number| RequestId { clerk: 1, number };
    let rules = [
        ConfigChange::Join([(1, vec![])].into()),
        ConfigChange::Leave(vec![1]),
        ConfigChange::Join([(2, vec![])].into()),
    ];
    let mut configs = vec![Config::empty(2)];
    for rule in &rules {
        configs.push(configs[configs.len() - 1].after(rule, Bugs::NONE, 0).unwrap());
    }
    let created = |num: usize, number| Observation::Configured {
        by: by(number),
        rule: rules[num - 1].clone(),
        config: configs[num].clone(),
    };
    let all = [created(1, 1), created(2, 2), created(3, 3)];
    let answered = |number, rule: &ConfigChange, since, told| Observation::Decreed {
        by: by(number),
        rule: rule.clone(),
        since,
        told,
    };
    let then = |last: Observation| seen(all.clone().into_iter().chain([last]));
    let clause = Some("K12 decrees_are_carried_out_once");
    assert_eq!(then(answered(2, &rules[1], 1, Ok(2))), None);
    assert_eq!(then(answered(2, &rules[1], 1, Ok(1))), clause, "the number of another request");
    assert_eq!(then(answered(4, &rules[1], 1, Ok(2))), clause, "created none");
    assert_eq!(
        then(answered(2, &rules[1], 1, Err(InvalidChange::NoGroup(1)))),
        clause,
        "created configuration 2"
    );
    assert_eq!(
        then(answered(4, &rules[0], 1, Err(InvalidChange::Joined(1)))),
        None,
        "valid at configuration 1"
    );
    assert_eq!(then(answered(4, &rules[0], 2, Err(InvalidChange::Joined(1)))), clause);
    assert_eq!(then(answered(4, &rules[1], 0, Err(InvalidChange::NoGroup(1)))), None);
    assert_eq!(then(answered(4, &ConfigChange::Leave(vec![2]), 3, Err(InvalidChange::NoGroup(2)))), clause);
    assert_eq!(then(answered(4, &ConfigChange::Move(2, 2), 3, Err(InvalidChange::NoShard(2)))), None);
    assert_eq!(then(answered(4, &ConfigChange::Move(1, 2), 3, Err(InvalidChange::NoShard(1)))), clause);
    assert_eq!(then(answered(4, &rules[0], 1, Err(InvalidChange::Old))), clause);
    assert_eq!(seen([created(1, 1), created(2, 1)]), clause, "twice");
    let refused = answered(1, &ConfigChange::Leave(vec![3]), 0, Err(InvalidChange::NoGroup(3)));
    assert_eq!(seen([refused, created(1, 1)]), clause, "after the refusal");
    let query = |num, config: &Config| Observation::Queried { since: 2, num, config: config.clone() };
    assert_eq!(then(query(None, &configs[2])), None);
    assert_eq!(then(query(None, &configs[1])), clause, "outdated");
    assert_eq!(then(query(Some(1), &configs[1])), None);
    assert_eq!(then(query(Some(1), &configs[2])), clause);
    assert_eq!(then(query(None, &Config { num: 3, ..configs[2].clone() })), clause, "never created");
    assert_eq!(then(query(Some(0), &configs[0])), None);
}

#[test]
fn controllers_that_work_concurrently_are_detected() {
    let clause = Some("K13 one_controller_works");
    let (leased, works) = (|holder| Observation::Leased { holder }, |holder| Observation::Works { holder });
    assert_eq!(seen([leased(Some(1)), works(1), leased(None), leased(Some(2)), works(2)]), None);
    assert_eq!(seen([leased(Some(1)), leased(Some(2)), works(1)]), clause, "another controller has it");
    assert_eq!(seen([leased(Some(1)), leased(None), works(1)]), clause, "released");
    assert_eq!(seen([works(1)]), clause, "never acquired");
}

#[test]
fn each_key_is_checked_by_the_model_of_its_writes() {
    let verdict = |appended: &str, version| {
        let probe = probe();
        let done = |op, outcome| {
            let ticket = probe.call(1, || op);
            probe.ret(ticket, || outcome);
        };
        let found = |value: &str, version| Outcome::Found(Some(Versioned { value: value.into(), version }));
        done(Op::Set { key: "a".into(), value: "x".into() }, Outcome::Done);
        done(Op::Append { key: "a".into(), value: "y".into() }, Outcome::Done);
        done(Op::Append { key: "a".into(), value: "z".into() }, Outcome::NotDone);
        let cas = |from: Option<&str>, value: &str| Op::Cas {
            key: "c".into(),
            from: from.map(str::to_owned),
            value: value.into(),
        };
        done(cas(None, "1"), Outcome::Swapped(true));
        done(cas(Some("0"), "2"), Outcome::Swapped(false));
        done(Op::Get { key: "c".into() }, found("1", 1));
        done(Op::Get { key: "a".into() }, found(appended, 2));
        done(Op::Get { key: "b".into() }, Outcome::Found(None));
        done(Op::Put { key: "b".into(), value: "z".into(), version: 0 }, Outcome::Put(Ok(())));
        done(Op::Put { key: "b".into(), value: "w".into(), version: 0 }, Outcome::Put(Err(PutError::Maybe)));
        done(Op::Get { key: "b".into() }, found("z", version));
        linearizable(&probe, Budget::default())
    };
    assert!(verdict("xy", 1).is_linearizable());
    assert!(verdict("x", 1).is_violation());
    assert!(verdict("xy", 2).is_violation());
}
