//! Task handles and sets of tasks.

use std::cell::Cell;
use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::task::{JoinSet, spawn, yield_now};
use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim};

const SECOND: Duration = Duration::from_secs(1);

/// A reference count that shows how many clones exist.
type Alive = Rc<()>;

#[test]
fn tasks_can_be_joined_and_aborted() {
    Sim::new(Seed(13))
        .run(|_| async move {
            assert_eq!(spawn(async { 7 }).await, Ok(7));
            let sleeper = spawn(sleep(SECOND * 100));
            yield_now().await;
            sleeper.abort();
            assert!(!sleeper.is_finished(), "its destructors have not run yet");
            assert!(sleeper.await.expect_err("aborted").is_cancelled());
            let mut set = JoinSet::new();
            for n in [3, 1, 2] {
                set.spawn(async move {
                    sleep(SECOND * n).await;
                    n
                });
            }
            let mut order = Vec::new();
            while let Some(joined) = set.join_next().await {
                order.push(joined.expect("ran"));
            }
            assert_eq!(order, [1, 2, 3]);
        })
        .unwrap();
}

#[test]
fn dropping_the_handle_does_not_end_the_task() {
    Sim::new(Seed(1))
        .run(|_| async {
            let done = Rc::new(Cell::new(0));
            for dropped_after in [Duration::ZERO, SECOND / 2, SECOND * 2] {
                let recorded = done.clone();
                let handle = spawn(async move {
                    sleep(SECOND).await;
                    recorded.set(recorded.get() + 1);
                });
                sleep(dropped_after).await;
                drop(handle);
            }
            sleep(SECOND * 2).await;
            assert_eq!(done.get(), 3);
        })
        .unwrap();
}

#[test]
fn result_of_a_detached_task_is_dropped() {
    Sim::new(Seed(2))
        .run(|_| async {
            let alive = Alive::default();
            for _ in 0..100 {
                let result = alive.clone();
                drop(spawn(async move {
                    yield_now().await;
                    result
                }));
                let kept = spawn({
                    let result = alive.clone();
                    async move { result }
                });
                sleep(Duration::from_nanos(1)).await;
                assert_eq!(Rc::strong_count(&alive), 2, "only the result with a handle exists");
                drop(kept);
                assert_eq!(Rc::strong_count(&alive), 1);
            }
        })
        .unwrap();
}

#[test]
fn shutdown_ends_all_tasks_of_a_set() {
    Sim::new(Seed(3))
        .run(|world| async move {
            let alive = Alive::default();
            let went_on = Rc::new(Cell::new(false));
            let mut set = JoinSet::new();
            for n in 0..10 {
                let (guard, recorded) = (alive.clone(), went_on.clone());
                set.spawn(async move {
                    sleep(SECOND * n).await;
                    if n == 9 {
                        pending::<()>().await;
                    }
                    recorded.set(n >= 3);
                    drop(guard);
                });
            }
            sleep(SECOND * 5 / 2).await;
            assert_eq!(
                (set.len(), Rc::strong_count(&alive)),
                (10, 8),
                "three tasks are done but not yet joined"
            );
            set.shutdown().await;
            assert_eq!((set.len(), Rc::strong_count(&alive)), (0, 1), "the destructors have run");
            assert_eq!(world.now(), SECOND * 5 / 2, "no time has passed");
            sleep(SECOND * 20).await;
            assert!(set.is_empty() && !went_on.get());
            assert_eq!(set.join_next().await, None);
        })
        .unwrap();
}

#[test]
fn aborted_tasks_of_a_set_are_joined_as_cancelled() {
    Sim::new(Seed(4))
        .run(|_| async {
            let alive = Alive::default();
            let mut set = JoinSet::new();
            for n in 0..4_u64 {
                let guard = alive.clone();
                set.spawn(async move {
                    if n > 0 {
                        pending::<()>().await;
                    }
                    drop(guard);
                    n
                });
            }
            sleep(SECOND).await;
            set.abort_all();
            let mut joined = Vec::new();
            while let Some(result) = set.join_next().await {
                joined.push(result.map_err(|error| error.is_cancelled()));
            }
            joined.sort();
            assert_eq!(joined, [Ok(0), Err(true), Err(true), Err(true)]);
            let guard = alive.clone();
            set.spawn(async move {
                let _guard = guard;
                pending().await
            });
            sleep(SECOND).await;
            assert_eq!(Rc::strong_count(&alive), 2);
            drop(set);
            yield_now().await;
            assert_eq!(Rc::strong_count(&alive), 1);
        })
        .unwrap();
}

#[test]
fn spawning_on_a_node_that_is_down_has_no_effect() {
    Sim::new(Seed(1))
        .run(|world| async move {
            let node = world.node("a", pending::<()>);
            for power in [true, false] {
                if power {
                    world.power_off(node)
                } else {
                    world.crash(node)
                }
                let started = Rc::new(Cell::new(false));
                let recorded = started.clone();
                let ended = world.spawn_on(node, async move { recorded.set(true) }).await;
                assert!(ended.is_err_and(|error| error.is_cancelled()) && !started.get());
                world.restart(node);
                world.spawn_on(node, async {}).await.expect("it is up again");
            }
        })
        .unwrap();
}

#[test]
fn result_of_a_finished_task_survives_a_crash_of_its_node() {
    Sim::new(Seed(1))
        .run(|world| async move {
            let alive = Alive::default();
            let node = world.node("a", pending::<()>);
            let (fetched, dropped) = (alive.clone(), alive.clone());
            let own = alive.clone();
            let fetched = world.spawn_on(node, async { fetched });
            let dropped = world.spawn_on(node, async { dropped });
            drop(world.spawn_on(node, async {
                let _own = spawn(async { own });
                pending::<()>().await;
            }));
            sleep(SECOND).await;
            world.crash(node);
            assert_eq!(Rc::strong_count(&alive), 3, "results without a handle on another node are dropped");
            drop(fetched.await.expect("the task has finished"));
            drop(dropped);
            assert_eq!(Rc::strong_count(&alive), 1);
        })
        .unwrap();
}
