//! Tests of the coordinator, request by request.

mod fetch_failures;

use std::time::Duration;

use super::*;
use crate::bugs::{Bug, Bugs};
use crate::message::*;

const ALICE: WorkerId = 1;
const BOB: WorkerId = 2;
const CAROL: WorkerId = 3;

fn at(seconds: u64) -> Now {
    Now { monotonic: Duration::from_secs(seconds), wall: Duration::from_secs(1_000 + seconds) }
}

fn job(maps: u32, reduces: u32) -> Job {
    let copies = vec!["alice".to_owned()];
    let inputs = vec![
        Input { path: "a".into(), length: 10, version: 0, copies: vec![] },
        Input { path: "b".into(), length: 10, version: 0, copies },
    ];
    let splits =
        (0..maps).map(|map| Split { input: u32::from(map + 1 == maps), offset: 0, length: 10 }).collect();
    Job { id: 5, app: "wc".into(), args: vec![], inputs, splits, reduces }
}

/// A coordinator with the workers Alice and Bob, and all its records.
struct Cluster {
    coordinator: Coordinator,
    log: Vec<LogRecord>,
    ticked: u64,
}

impl Cluster {
    fn new(policy: Policy) -> Cluster {
        Cluster::with(policy, Bugs::NONE)
    }

    fn with(policy: Policy, bugs: Bugs) -> Cluster {
        Cluster::at(job(2, 2), policy, bugs)
    }

    fn at(job: Job, policy: Policy, bugs: Bugs) -> Cluster {
        let coordinator = Coordinator::new(job, policy, bugs, &[], at(0));
        let log = vec![coordinator.started()];
        let mut cluster = Cluster { coordinator, log, ticked: 0 };
        for (worker, address) in [(ALICE, "alice"), (BOB, "bob")] {
            cluster.step(0, Command::Join(Join { worker, address: address.into() }));
        }
        cluster
    }

    fn step(&mut self, seconds: u64, command: Command) -> Reply {
        let effects = self.coordinator.step(at(seconds), &command);
        self.log.extend(effects.persist);
        effects.reply.unwrap()
    }

    /// Calls `tick` once per second until `seconds`.
    fn tick(&mut self, seconds: u64) {
        (self.ticked + 1..=seconds)
            .for_each(|second| self.log.extend(self.coordinator.tick(at(second)).persist));
        self.ticked = seconds;
    }

    /// Starts the coordinator again.
    fn restart(&mut self) {
        let policy = self.coordinator.policy.clone();
        self.coordinator = Coordinator::new(job(2, 2), policy, Bugs::NONE, &self.log, at(0));
        self.log.push(self.coordinator.started());
        self.ticked = 0;
    }

    fn winner(&self, of: WorkerId) -> Option<(Task, Attempt)> {
        let memory = self.coordinator.memory();
        memory.winners.iter().find(|(.., worker)| *worker == of).map(|(task, attempt, _)| (*task, *attempt))
    }

    fn ask(&mut self, seconds: u64, worker: WorkerId) -> Option<(Task, Attempt)> {
        let Reply::Assignment(assignment) = self.step(seconds, Command::Ask(Ask { worker })) else {
            unreachable!()
        };
        match *assignment {
            Assignment::Map { map, attempt, .. } => Some((Task::Map(map), attempt)),
            Assignment::Reduce { reduce, attempt, .. } => Some((Task::Reduce(reduce), attempt)),
            _ => None,
        }
    }

    fn done(&mut self, seconds: u64, worker: WorkerId, (task, attempt): (Task, Attempt)) {
        let counters = vec![("lines".to_owned(), 1)];
        self.step(seconds, Command::Done(Done { worker, task, attempt, counters }));
    }

    /// Lets each worker complete one of the two map tasks.
    fn complete_maps(&mut self) {
        for worker in [ALICE, BOB] {
            let given = self.ask(1, worker).unwrap();
            self.done(1, worker, given);
        }
    }

    fn located(
        &mut self,
        seconds: u64,
        worker: WorkerId,
        attempt: Attempt,
        lost: Vec<(u32, Attempt)>,
    ) -> Located {
        let current = self.coordinator.workers.get(&worker).and_then(|worker| worker.current);
        let reduce = if let Some((Task::Reduce(reduce), _)) = current { reduce } else { 0 };
        let locate = Locate { worker, reduce, attempt, lost, waits: false };
        let Reply::Located(located) = self.step(seconds, Command::Locate(locate)) else { unreachable!() };
        located
    }
}

#[test]
fn a_worker_gets_the_task_whose_input_it_has() {
    let mut cluster = Cluster::new(Policy::default());
    assert_eq!(cluster.ask(0, ALICE).unwrap().0, Task::Map(1));
    assert_eq!(cluster.ask(0, BOB).unwrap().0, Task::Map(0));
}

#[test]
fn a_repeated_request_gets_the_same_task() {
    let mut cluster = Cluster::new(Policy::default());
    let first = cluster.ask(0, ALICE);
    assert_eq!(cluster.ask(1, ALICE), first);
}

#[test]
fn reduces_wait_for_all_maps() {
    let mut cluster = Cluster::new(Policy::default());
    let (one, two) = (cluster.ask(0, ALICE).unwrap(), cluster.ask(0, BOB).unwrap());
    cluster.done(1, ALICE, one);
    assert_eq!(cluster.ask(1, ALICE), None);
    cluster.done(2, BOB, two);
    assert!(matches!(cluster.ask(2, ALICE), Some((Task::Reduce(0), _))));
}

#[test]
fn the_maps_of_a_dead_worker_are_repeated_and_it_must_join_again() {
    let mut cluster = Cluster::new(Policy::default());
    cluster.complete_maps();
    let reduce = cluster.ask(2, ALICE).unwrap();
    cluster.step(9, Command::Ping(Ping { worker: ALICE, running: Some(reduce) }));
    cluster.tick(12);
    assert_eq!(cluster.coordinator.progress(at(12)).maps, (1, 2));
    assert_eq!(
        cluster.step(12, Command::Ping(Ping { worker: BOB, running: None })),
        Reply::Pong(Pong::UnknownWorker)
    );
    let join = Join { worker: BOB, address: "bob".into() };
    assert_eq!(cluster.step(12, Command::Join(join)), Reply::Joined(Joined::Buried));
    // Alice waits in her reduce task, but is needed for the map task.
    let Located::Here { places, of } = cluster.located(12, ALICE, reduce.1, vec![]) else {
        panic!("cancelled")
    };
    assert_eq!((places.len(), of), (1, 2));
    let locate = Locate { worker: ALICE, reduce: 0, attempt: reduce.1, lost: vec![], waits: true };
    assert_eq!(cluster.step(12, Command::Locate(locate)), Reply::Located(Located::Cancel));
    assert!(matches!(cluster.ask(12, ALICE), Some((Task::Map(0), _))));
}

#[test]
fn the_first_completion_wins_and_counts() {
    let backups = Some(Backups { least: Duration::from_secs(5), percent_of_mean: 150 });
    let mut cluster = Cluster::new(Policy { backups, ..Policy::default() });
    let (one, two) = (cluster.ask(0, ALICE).unwrap(), cluster.ask(0, BOB).unwrap());
    cluster.done(1, ALICE, one);
    assert_eq!(cluster.ask(4, ALICE), None, "too early for a backup");
    let backup = cluster.ask(6, ALICE).unwrap();
    assert!(backup.0 == two.0 && backup.1 != two.1);
    cluster.done(7, ALICE, backup);
    cluster.done(8, BOB, two);
    assert_eq!(cluster.coordinator.counters()["lines"], 2);
    assert!(cluster.coordinator.memory().winners.iter().all(|(.., worker)| *worker == ALICE));
    assert_eq!(
        cluster.step(8, Command::Ping(Ping { worker: BOB, running: Some(two) })),
        Reply::Pong(Pong::Cancel)
    );
}

#[test]
fn workers_that_die_during_a_task_fail_it_but_restarts_do_not() {
    let mut cluster = Cluster::new(Policy { max_failures: 3, ..Policy::default() });
    let mut worker = ALICE;
    for again in 0..5 {
        cluster.ask(cluster.ticked, worker).unwrap();
        // The worker dies with the coordinator, which notices it after the restart.
        cluster.restart();
        cluster.tick(12);
        worker = 100 + again;
        cluster.step(12, Command::Join(Join { worker, address: "alice".into() }));
    }
    for death in 0..3 {
        assert_eq!(cluster.coordinator.failure(), None, "after {death}");
        let (now, worker) = (cluster.ticked, 200 + death);
        cluster.step(now, Command::Join(Join { worker, address: format!("d{death}") }));
        assert!(matches!(cluster.ask(now, worker), Some((Task::Map(0), _))));
        cluster.tick(now + 12);
    }
    assert_eq!(
        cluster.coordinator.failure(),
        Some("map 0 has failed 3 times, the last time: its worker died")
    );
    // A restart tries again.
    cluster.restart();
    assert_eq!(cluster.coordinator.failure(), None);
}

#[test]
fn after_its_own_sleep_the_coordinator_declares_no_worker_dead() {
    let mut cluster = Cluster::new(Policy::default());
    cluster.tick(1);
    cluster.log.extend(cluster.coordinator.tick(at(60)).persist);
    assert_eq!(cluster.coordinator.progress(at(60)).workers, 2);
    cluster.ticked = 60;
    cluster.tick(75);
    assert_eq!(cluster.coordinator.progress(at(75)).workers, 0);
}

#[test]
fn a_locate_for_the_attempt_of_another_worker_is_cancelled() {
    let mut cluster = Cluster::new(Policy::default());
    cluster.complete_maps();
    let reduce = cluster.ask(2, ALICE).unwrap().1;
    assert_eq!(cluster.located(2, BOB, reduce, vec![]), Located::Cancel);
    assert!(matches!(cluster.located(2, ALICE, reduce, vec![]), Located::Here { .. }));
}

#[test]
fn a_record_that_fails_twice_is_skipped_or_fails_the_job() {
    let failures = |policy: Policy| {
        let mut cluster = Cluster::new(policy);
        for times in 0.. {
            let Reply::Assignment(given) = cluster.step(0, Command::Ask(Ask { worker: BOB })) else {
                unreachable!()
            };
            match *given {
                Assignment::Map { skip, .. } if !skip.is_empty() => return (times, Ok(skip)),
                Assignment::Map { map, attempt, .. } => {
                    let (task, culprit, why) =
                        (Task::Map(map), Some(Culprit::Record(7)), "a panic".to_owned());
                    cluster.step(0, Command::Failed(Failed { worker: BOB, task, attempt, culprit, why }));
                }
                _ => return (times, Err(cluster.coordinator.failure().unwrap().to_owned())),
            }
        }
        unreachable!()
    };
    assert_eq!(failures(Policy { skip_after: Some(2), ..Policy::default() }), (2, Ok(vec![7])));
    let (times, failure) = failures(Policy { max_failures: 4, ..Policy::default() });
    assert_eq!(
        (times, failure.unwrap_err().as_str()),
        (4, "map 0 has failed 4 times, the last time: a panic")
    );
}

#[test]
fn the_records_restore_the_state() {
    let mut cluster = Cluster::new(Policy::default());
    let (one, _) = (cluster.ask(0, ALICE).unwrap(), cluster.ask(0, BOB).unwrap());
    cluster.done(3, ALICE, one);
    let backup = cluster.ask(20, ALICE).unwrap();
    cluster.done(21, ALICE, backup);
    cluster.ask(22, BOB).unwrap();
    let again = Job { id: 6, ..job(2, 2) };
    let again = Coordinator::new(again, Policy::default(), Bugs::NONE, &cluster.log, at(0));
    assert_eq!(again.memory(), cluster.coordinator.memory());
    assert_eq!(again.counters(), cluster.coordinator.counters());
    assert_eq!((again.id(), again.progress(at(0)).backups), (5, 1));
    // The mean duration is restored, too; otherwise every task would be a straggler.
    assert_eq!(again.maps.mean(), Some(Duration::from_secs(2)));
    assert!(matches!(again.started(), LogRecord::Started { epoch: 2, id: 5, .. }));
    assert_ne!(job(2, 1).fingerprint(), job(2, 2).fingerprint());
    let mut edited = job(2, 1);
    edited.inputs[0].version = 1;
    assert_ne!(job(2, 1).fingerprint(), edited.fingerprint());
}

#[test]
fn dead_workers_are_found_with_a_short_time_limit() {
    let dead_after = Duration::from_millis(400);
    let found = |bugs| {
        let mut cluster = Cluster::with(Policy { dead_after, ..Policy::default() }, bugs);
        for check in 1..=10 {
            let now = Duration::from_millis(250 * check);
            _ = cluster.coordinator.tick(Now { monotonic: now, wall: now });
        }
        cluster.coordinator.progress(at(3)).buried
    };
    assert_eq!(found(Bugs::NONE), 2);
    assert_eq!(found(Bugs::only(Bug::EveryGapIsOwnSleep)), 0);
}

#[test]
fn a_reported_death_takes_effect_at_once() {
    let mut cluster = Cluster::new(Policy::default());
    cluster.complete_maps();
    let gone = Command::Gone(Gone { address: "bob".into() });
    assert_eq!(cluster.step(2, gone.clone()), Reply::Noted(()));
    assert_eq!(cluster.coordinator.progress(at(2)).maps, (1, 2));
    // A second report changes nothing.
    cluster.step(2, gone);
    assert_eq!(cluster.coordinator.progress(at(2)).buried, 1);
    assert_eq!(cluster.ask(2, ALICE).unwrap().0, Task::Map(0));
}

#[test]
fn a_worker_learns_whether_its_output_is_used() {
    let backups = Some(Backups { least: Duration::ZERO, percent_of_mean: 100 });
    let mut cluster = Cluster::new(Policy { backups, ..Policy::default() });
    let (one, two) = (cluster.ask(0, ALICE).unwrap(), cluster.ask(0, BOB).unwrap());
    cluster.done(1, ALICE, one);
    let backup = cluster.ask(4, ALICE).unwrap();
    assert_eq!(backup.0, two.0);
    for (worker, (task, attempt), kept) in [(ALICE, backup, true), (BOB, two, false), (ALICE, backup, true)] {
        let done = Done { worker, task, attempt, counters: vec![] };
        assert_eq!(cluster.step(5, Command::Done(done)), Reply::Kept(Kept(kept)));
    }
}

#[test]
fn a_worker_that_avoids_the_slowest_task_backs_up_the_next() {
    let backups = Some(Backups { least: Duration::ZERO, percent_of_mean: 100 });
    let mut cluster = Cluster::at(job(2, 3), Policy { backups, ..Policy::default() }, Bugs::NONE);
    cluster.step(0, Command::Join(Join { worker: CAROL, address: "carol".into() }));
    cluster.complete_maps();
    let (slowest, next) = (cluster.ask(2, ALICE).unwrap(), cluster.ask(3, BOB).unwrap());
    let third = cluster.ask(3, CAROL).unwrap();
    cluster.done(4, CAROL, third);
    cluster.coordinator.reduces.update(0, |one| one.avoid.push("carol".into()));
    assert_eq!((slowest.0, next.0), (Task::Reduce(0), Task::Reduce(1)));
    assert_eq!(cluster.ask(9, CAROL).unwrap().0, Task::Reduce(1));
}

#[test]
fn a_worker_gets_a_task_that_it_avoids_if_the_only_other_worker_straggles() {
    let mut cluster = Cluster::new(Policy { dead_after: Duration::from_secs(60), ..Policy::default() });
    cluster.complete_maps();
    let straggling = cluster.ask(2, ALICE).unwrap();
    let address = cluster.coordinator.workers[&BOB].address.clone();
    // After two failures the limit is twice that of the backups.
    cluster.coordinator.reduces.update(1, |one| one.avoid = vec![address; 2]);
    let mut ask_at = |seconds| {
        cluster.step(seconds, Command::Ping(Ping { worker: ALICE, running: Some(straggling) }));
        cluster.ask(seconds, BOB).map(|(task, _)| task)
    };
    assert_eq!([ask_at(22), ask_at(23)], [None, Some(Task::Reduce(1))]);
}
