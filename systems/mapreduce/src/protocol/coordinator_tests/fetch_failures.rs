//! Tests of map outputs that reducers cannot fetch.

use super::*;

/// Adds Carol and completes both map tasks. Returns the one that Bob executed, with its attempt.
fn with_carol(cluster: &mut Cluster) -> (u32, Attempt) {
    cluster.step(0, Command::Join(Join { worker: CAROL, address: "carol".into() }));
    cluster.complete_maps();
    let (Task::Map(map), attempt) = cluster.winner(BOB).unwrap() else { unreachable!() };
    (map, attempt)
}

#[test]
fn a_worker_that_two_reducers_report_is_declared_dead() {
    let mut cluster = Cluster::new(Policy::default());
    let lost = with_carol(&mut cluster);
    let (first, second) = (cluster.ask(2, ALICE).unwrap().1, cluster.ask(2, CAROL).unwrap().1);
    for _ in 0..2 {
        cluster.located(2, ALICE, first, vec![lost]);
    }
    // A report about an attempt that is not the winner does not count.
    cluster.located(2, CAROL, second, vec![(lost.0, Attempt { epoch: 9, number: 9 })]);
    assert!(cluster.winner(BOB).is_some());
    cluster.located(2, CAROL, second, vec![lost]);
    assert!(cluster.winner(BOB).is_none());
}

#[test]
fn if_one_reducer_reports_a_worker_another_gets_its_task() {
    let mut cluster = Cluster::new(Policy::default());
    let lost = with_carol(&mut cluster);
    let mut of = |worker| {
        let reduce = cluster.ask(2, worker)?.1;
        let located =
            (0..9).map(|_| cluster.located(2, worker, reduce, vec![lost])).find(|l| *l == Located::Cancel);
        Some((located.is_some(), cluster.ask(2, worker), cluster.winner(BOB).is_some()))
    };
    // Alice's attempt is cancelled, and Carol gets the task.
    let Some((true, Some((Task::Reduce(1), _)), true)) = of(ALICE) else {
        panic!("Alice still has the task")
    };
    assert!(cluster.ask(2, CAROL).is_some_and(|(task, _)| task == Task::Reduce(0)));
}

#[test]
fn reports_of_a_worker_that_reaches_no_other_do_not_count() {
    for believed in [false, true] {
        let bugs = if believed { Bugs::only(Bug::LoneComplaintBelieved) } else { Bugs::NONE };
        let mut cluster = Cluster::with(Policy::default(), bugs);
        let bobs = with_carol(&mut cluster);
        let (Task::Map(map), attempt) = cluster.winner(ALICE).unwrap() else { unreachable!() };
        let (cut_off, other) = (cluster.ask(2, CAROL).unwrap().1, cluster.ask(2, ALICE).unwrap().1);
        // Alice's single failed fetch is an accident, and Carol is cut off.
        cluster.located(2, ALICE, other, vec![bobs]);
        for _ in 0..9 {
            cluster.located(2, CAROL, cut_off, vec![(map, attempt), bobs]);
        }
        assert_eq!(cluster.winner(ALICE).is_none() && cluster.winner(BOB).is_none(), believed);
        assert_eq!(cluster.winner(ALICE).is_some() && cluster.winner(BOB).is_some(), !believed);
    }
}

#[test]
fn a_worker_from_which_none_can_fetch_is_declared_dead_and_avoided() {
    let mut cluster = Cluster::new(Policy::default());
    cluster.complete_maps();
    let (Task::Map(map), attempt) = cluster.winner(BOB).unwrap() else { unreachable!() };
    for worker in [BOB, ALICE] {
        let reduce = cluster.ask(2, worker).unwrap().1;
        (0..3).for_each(|_| _ = cluster.located(2, worker, reduce, vec![(map, attempt)]));
    }
    assert!(cluster.winner(BOB).is_none());
    // Bob joins again with a new id and the same address. Alice should get his map task.
    cluster.step(3, Command::Join(Join { worker: CAROL, address: "bob".into() }));
    assert_eq!(cluster.ask(3, CAROL), None);
    let Task::Reduce(_) = cluster.ask(3, ALICE).unwrap().0 else { panic!("Alice has another task") };
    let attempt = cluster.ask(3, ALICE).unwrap().1;
    let locate = Locate { worker: ALICE, reduce: 0, attempt, lost: vec![], waits: true };
    assert_eq!(cluster.step(3, Command::Locate(locate)), Reply::Located(Located::Cancel));
    assert!(matches!(cluster.ask(3, ALICE), Some((Task::Map(0), _))));
    // Once Alice is dead, Bob gets the task.
    cluster.step(9, Command::Ping(Ping { worker: CAROL, running: None }));
    cluster.tick(14);
    assert!(matches!(cluster.ask(14, CAROL), Some((Task::Map(_), _))));
}
