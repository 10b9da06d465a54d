use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::net::UdpSocket;
use stormglass_sim::schedule::search::{Search, explore};
use stormglass_sim::sync::Notify;
use stormglass_sim::task::{spawn, yield_now};
use stormglass_sim::time::sleep;
use stormglass_sim::{Config, Schedule, Seed, Sim, World};

async fn bound(port: u16) -> UdpSocket {
    UdpSocket::bind(("0.0.0.0", port)).await.expect("a port")
}

/// `senders` nodes send one datagram each to a receiver, which then reports to the world. The order in which
/// the receiver gets them is added to `seen`.
async fn to_one(world: World, senders: u8, seen: Rc<RefCell<BTreeSet<Vec<u8>>>>) {
    let done = bound(1).await;
    world.node("receiver", move || {
        let seen = seen.clone();
        async move {
            let inbox = bound(1).await;
            let mut heard = Vec::new();
            for _ in 0..senders {
                let mut text = [0; 1];
                inbox.recv(&mut text).await.expect("heard");
                heard.push(text[0]);
            }
            seen.borrow_mut().insert(heard);
            inbox.send_to(b"!", "world:1").await.expect("sent");
        }
    });
    // The receiver must listen before the senders start.
    sleep(Duration::from_millis(1)).await;
    for sender in 0..senders {
        world.node(&format!("s{sender}"), move || async move {
            bound(1).await.send_to(&[sender], "receiver:1").await.expect("sent");
        });
    }
    done.recv(&mut [0; 1]).await.expect("told");
}

#[test]
fn search_explores_every_order_once() {
    for (senders, factorial) in [(1_u8, 1_u64), (2, 2), (3, 6), (4, 24)] {
        let seen: Rc<RefCell<BTreeSet<Vec<u8>>>> = Rc::default();
        let test = |world| to_one(world, senders, seen.clone());
        let (explored, wrong) = explore(Seed(0), &Config::default(), 100_000, test);
        assert!(explored.complete && wrong.is_none());
        assert_eq!(seen.borrow().len() as u64, factorial, "orders in which the receiver hears them");
        // Between two arrivals the receiver either makes a step or not.
        assert_eq!(explored.schedules, factorial << (senders - 1), "{senders} senders: {explored:?}");
    }
}

/// Pairs of nodes that are independent of each other.
async fn pairs(world: World, count: u8) {
    for pair in 0..count {
        world.node(&format!("r{pair}"), || async {
            bound(1).await.recv(&mut [0; 1]).await.expect("heard");
        });
    }
    sleep(Duration::from_millis(1)).await;
    for pair in 0..count {
        world.node(&format!("s{pair}"), move || async move {
            bound(1).await.send_to(b"x", format!("r{pair}:1")).await.expect("sent");
        });
    }
    sleep(Duration::from_millis(1)).await;
}

#[test]
fn independent_steps_have_one_order() {
    let (explored, _) = explore(Seed(0), &Config::default(), 1000, |world| pairs(world, 5));
    assert_eq!((explored.schedules, explored.redundant, explored.complete), (1, 0, true));
}

/// Independent pairs whose receivers read the virtual time and record their order outside of the nodes.
async fn observed(world: World, count: u8, orders: Rc<RefCell<BTreeSet<Vec<u8>>>>) {
    let noted: Rc<RefCell<Vec<u8>>> = Rc::default();
    for pair in 0..count {
        let noted = noted.clone();
        world.node(&format!("r{pair}"), move || {
            let noted = noted.clone();
            async move {
                bound(1).await.recv(&mut [0; 1]).await.expect("heard");
                world.now();
                noted.borrow_mut().push(pair);
            }
        });
    }
    sleep(Duration::from_millis(1)).await;
    for pair in 0..count {
        world.node(&format!("s{pair}"), move || async move {
            bound(1).await.send_to(b"x", format!("r{pair}:1")).await.expect("sent");
        });
    }
    sleep(Duration::from_millis(1)).await;
    orders.borrow_mut().insert(noted.take());
}

#[test]
fn steps_that_read_the_time_are_explored_in_every_order() {
    let orders: Rc<RefCell<BTreeSet<Vec<u8>>>> = Rc::default();
    let (explored, _) =
        explore(Seed(0), &Config::default(), 1000, |world| observed(world, 3, orders.clone()));
    assert_eq!((orders.borrow().len(), explored.schedules, explored.complete), (6, 6, true), "{explored:?}");
}

/// Fails in one order of 24.
async fn one_order(world: World) {
    let seen: Rc<RefCell<BTreeSet<Vec<u8>>>> = Rc::default();
    to_one(world, 4, seen.clone()).await;
    assert!(!seen.borrow().contains(&vec![2, 0, 3, 1]), "the one order");
}

#[test]
fn search_finds_a_single_failing_order_and_replays_it() {
    let (explored, wrong) = explore(Seed(0), &Config::default(), 100_000, one_order);
    let wrong = wrong.expect("it is found without luck");
    assert!(!explored.complete && explored.schedules <= 192, "{explored:?}");
    let config = Config { schedule: Schedule::Asynchronous, overrides: wrong.overrides, ..Config::default() };
    let again = Sim::with(Seed(0), config).run(one_order);
    assert_eq!(again.digest, wrong.outcome.digest);
    assert!(again.findings[0].message.contains("the one order"), "{:?}", again.findings);
}

#[test]
fn stopped_search_is_not_complete() {
    let (explored, wrong) = explore(Seed(0), &Config::default(), 5, |world| to_one(world, 3, Rc::default()));
    assert!((explored.schedules, explored.complete, wrong.is_none()) == (5, false, true), "{explored:?}");
    assert!(Search::new(0).next_run().is_none());
}

/// Two tasks are woken at the same time, and one of them crashes the node of the other.
async fn cut_off(world: World, seen: Rc<RefCell<BTreeSet<bool>>>) {
    let (go, done) = (Rc::new(Notify::new()), Rc::new(Cell::new(false)));
    let begins = go.clone();
    drop(spawn(async move {
        begins.notified().await;
        world.crash(world.id("n").expect("there"));
    }));
    // This task must be the first in the list of waiting tasks.
    sleep(Duration::from_millis(1)).await;
    let (begins, does) = (go.clone(), done.clone());
    world.node("n", move || {
        let (begins, does) = (begins.clone(), does.clone());
        async move {
            begins.notified().await;
            does.set(true);
        }
    });
    sleep(Duration::from_millis(1)).await;
    go.notify_waiters();
    sleep(Duration::from_millis(1)).await;
    seen.borrow_mut().insert(done.get());
}

#[test]
fn search_tries_events_before_those_that_prevent_them() {
    let seen: Rc<RefCell<BTreeSet<bool>>> = Rc::default();
    let (explored, _) = explore(Seed(0), &Config::default(), 1000, |world| cut_off(world, seen.clone()));
    assert!(explored.complete && seen.borrow().len() == 2, "{:?}", seen.borrow());
}

/// Two nodes that are in a critical section for two steps, each after a message.
async fn in_and_out(world: World) {
    let inside = Rc::new(Cell::new(0));
    let watched = inside.clone();
    world.watch("one at a time", move || if watched.get() <= 1 { Ok(()) } else { Err("both".into()) });
    for name in ["a", "b"] {
        let inside = inside.clone();
        world.node(name, move || {
            let inside = inside.clone();
            async move {
                bound(1).await.recv(&mut [0]).await.expect("heard");
                inside.set(inside.get() + 1);
                yield_now().await;
                inside.set(inside.get() - 1);
            }
        });
    }
    world.node("c", || async {
        let socket = bound(1).await;
        socket.recv(&mut [0]).await.expect("heard");
        socket.send_to(b"x", "b:1").await.expect("sent");
    });
    sleep(Duration::from_millis(1)).await;
    let socket = bound(1).await;
    for name in ["a:1", "c:1"] {
        socket.send_to(b"x", name).await.expect("sent");
    }
    sleep(Duration::from_millis(1)).await;
}

#[test]
fn search_checks_invariants_in_every_order() {
    let (explored, wrong) = explore(Seed(0), &Config::default(), 100_000, in_and_out);
    let wrong = wrong.expect("c may be told before a continues");
    assert_eq!(wrong.outcome.findings[0].message, "one at a time: both", "{explored:?}");
}

/// Returns the number of orders for two nodes that both call `act` in one step.
fn orders(config: Config, act: fn(World)) -> u64 {
    let both = |world: World| async move {
        for name in ["a", "b"] {
            world.node(name, move || async move {
                bound(1).await.recv(&mut [0]).await.expect("heard");
                act(world);
            });
        }
        sleep(Duration::from_millis(1)).await;
        for name in ["a:1", "b:1"] {
            bound(0).await.send_to(b"x", name).await.expect("sent");
        }
        sleep(Duration::from_millis(1)).await;
    };
    let (explored, _) = explore(Seed(1), &config, 1000, both);
    assert!(explored.complete);
    explored.schedules
}

#[test]
fn accesses_to_shared_state_are_explored_in_every_order() {
    let calm = Config::default;
    assert_eq!(orders(calm(), |_| ()), 1);
    assert_eq!(orders(calm(), |world| assert!(world.stream("own").happens())), 1, "always the same");
    assert_eq!(orders(calm(), |world| assert!(world.stream("shared").below(9) < 9)), 2);
    assert_eq!(orders(calm(), |world| drop(world.counters())), 2);
    assert_eq!(orders(calm(), |world| assert!(world.is_up(world.id("a").expect("there")))), 2);
}

#[test]
fn search_of_a_nondeterministic_test_is_not_complete() {
    // The order of the names changes between runs, like the iteration order of a std `HashMap`.
    let runs = Cell::new(0);
    let turned = |world: World| {
        let mut names = ["a", "b"];
        names.rotate_left(runs.replace(runs.get() + 1) % 2);
        async move {
            let done = bound(1).await;
            for name in ["a", "b"] {
                world.node(name, || async {
                    let inbox = bound(1).await;
                    inbox.recv(&mut [0]).await.expect("heard");
                    inbox.send_to(b"x", "world:1").await.expect("sent");
                });
            }
            sleep(Duration::from_millis(1)).await;
            world.node("sender", move || async move {
                for name in names {
                    bound(0).await.send_to(b"x", format!("{name}:1")).await.expect("sent");
                    yield_now().await;
                }
            });
            for _ in 0..2 {
                done.recv(&mut [0]).await.expect("told");
            }
        }
    };
    let (explored, wrong) = explore(Seed(0), &Config::default(), 100_000, turned);
    assert!(!explored.complete && wrong.is_none(), "{explored:?}");
}
