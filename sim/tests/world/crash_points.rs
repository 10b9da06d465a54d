//! Crash points: nodes crash right after an fsync or right before a reply.

use std::cell::{Cell, RefCell};
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_sim::fs::{self, File};
use stormglass_sim::net::{UdpSocket, rpc};
use stormglass_sim::{CrashPoint, NodeId, Seed, Sim, World, node, task, time};

#[derive(Serialize, Deserialize)]
struct Add;

impl rpc::Request for Add {
    type Reply = u64;
    const NAME: &'static str = "Add";
}

/// Counts calls in a file, and in `done`, which survives crashes.
async fn counter(done: Rc<Cell<u64>>) -> std::io::Result<()> {
    let mut calls = rpc::listen::<Add>("0.0.0.0:7").await?;
    while let Ok(call) = calls.next().await {
        let file = File::create("count").await?;
        file.write_all_at(b"1", 0).await?;
        file.sync_all().await?;
        done.set(done.get() + 1);
        fs::sync_dir(".").await?;
        call.reply(&done.get());
        done.set(done.get() + 100);
    }
    Ok(())
}

/// Makes one call to a server that crashes where `crashes` returns true. Returns the reply, the progress of
/// the server, the crash points reached, and the durable content of the file.
fn call_with_crashes(
    crashes: impl Fn(CrashPoint, usize) -> bool + 'static,
) -> (Option<u64>, u64, Vec<CrashPoint>, Option<Vec<u8>>) {
    Sim::new(Seed(1))
        .run(|world: World| async move {
            let (done, seen) = (Rc::new(Cell::new(0)), Rc::new(RefCell::new(Vec::new())));
            let progress = done.clone();
            let server = world.node("server", move || counter(progress.clone()));
            let client = world.node("client", std::future::pending::<()>);
            let points = seen.clone();
            world.set_crash_points(move |node: NodeId, point| {
                assert_eq!(node, server);
                points.borrow_mut().push(point);
                crashes(point, points.borrow().len())
            });
            let call = async { rpc::call("server:7", &Add, Duration::from_secs(1)).await };
            let heard = world.spawn_on(client, call).await.unwrap().ok();
            world.power_off(server);
            let durable = world.disk(server, |disk| disk.content("count").ok());
            (heard, done.get(), seen.take(), durable)
        })
        .unwrap()
}

#[test]
fn nodes_continue_when_no_crash_is_decided() {
    use CrashPoint::{Replying, Synced};
    let (heard, done, seen, durable) = call_with_crashes(|_, _| false);
    assert_eq!((heard, done), (Some(1), 101));
    assert_eq!(seen, [Synced, Synced, Replying]);
    assert_eq!(durable.as_deref(), Some(&b"1"[..]));
}

#[test]
fn crash_after_fsync_keeps_the_data_and_stops_the_code() {
    let (heard, done, seen, _) = call_with_crashes(|point, _| point == CrashPoint::Synced);
    assert_eq!(
        (heard, done, seen.len()),
        (None, 0, 1),
        "the code did not continue after the fsync of the file"
    );
    let (heard, done, seen, durable) = call_with_crashes(|_, nth| nth == 2);
    assert_eq!((heard, done, seen.len()), (None, 1, 2), "nor after the fsync of the directory");
    assert_eq!(durable.as_deref(), Some(&b"1"[..]), "synced data survives the power loss");
}

#[test]
fn crash_before_reply_keeps_the_effect_without_a_reply() {
    let (heard, done, _, durable) = call_with_crashes(|point, _| point == CrashPoint::Replying);
    assert_eq!((heard, done), (None, 1));
    assert_eq!(durable.as_deref(), Some(&b"1"[..]));
}

#[test]
fn crash_points_end_when_cleared_and_with_their_world() {
    let life = Rc::new(());
    let held = life.clone();
    let mut sim = Sim::new(Seed(1));
    let outcome = sim.run(|world: World| async move {
        let server = world.node("server", || counter(Rc::default()));
        world.set_crash_points(move |_, _| Rc::strong_count(&held) > 0);
        time::sleep(Duration::from_millis(1)).await;
        world.clear_crash_points();
        let client = world.node("client", std::future::pending::<()>);
        let call = async { rpc::call("server:7", &Add, Duration::from_secs(1)).await.unwrap() };
        let heard = world.spawn_on(client, call).await.unwrap();
        world.set_crash_points(|_, _| true);
        (heard, world.is_up(server))
    });
    assert_eq!(outcome.unwrap(), (1, true));
    drop(sim);
    assert_eq!(Rc::strong_count(&life), 1, "the closure was dropped with its world");
    let next = Sim::new(Seed(1)).run(|world: World| async move {
        let server = world.node("server", || counter(Rc::default()));
        let client = world.node("client", std::future::pending::<()>);
        let call = async { rpc::call("server:7", &Add, Duration::from_secs(1)).await.unwrap() };
        (world.spawn_on(client, call).await.unwrap(), world.is_up(server))
    });
    assert_eq!(next.unwrap(), (1, true), "crash points do not carry over to the next world");
}

/// The main function of a node that calls `end` in the middle of a step. Afterwards it tries to send a
/// datagram and to spawn a task, both in the same step and in a destructor.
async fn ends(spawned: Rc<Cell<u32>>, end: impl FnOnce()) {
    struct SendOnDrop(UdpSocket, Rc<Cell<u32>>);
    impl SendOnDrop {
        fn send(&self) {
            let mut send = std::pin::pin!(self.0.send_to(b"x", "world:1"));
            let cx = &mut std::task::Context::from_waker(std::task::Waker::noop());
            drop(send.as_mut().poll(cx));
            let spawned = self.1.clone();
            drop(task::spawn(async move { spawned.set(spawned.get() + 1) }));
        }
    }
    impl Drop for SendOnDrop {
        fn drop(&mut self) {
            self.send();
        }
    }
    let guard = SendOnDrop(UdpSocket::bind("0.0.0.0:0").await.expect("a port"), spawned);
    time::sleep(Duration::from_millis(1)).await;
    let _ = catch_unwind(AssertUnwindSafe(end));
    guard.send();
    std::future::pending().await
}

/// Returns whether the world receives the datagram of a node that ends itself, how many of its later tasks
/// ran, and whether it is up.
fn node_that_ends(end: impl Fn(World) + Copy + 'static) -> (bool, u32, bool) {
    Sim::new(Seed(1))
        .run(|world: World| async move {
            let inbox = UdpSocket::bind("0.0.0.0:1").await.expect("a port");
            let spawned = Rc::new(Cell::new(0));
            let progress = spawned.clone();
            let node = world.node("a", move || ends(progress.clone(), move || end(world)));
            let heard = time::timeout(Duration::from_millis(500), inbox.recv(&mut [0])).await.is_ok();
            world.node("b", || async {
                let socket = UdpSocket::bind("0.0.0.0:1").await.expect("others live");
                socket.send_to(b"y", "world:1").await.expect("others live");
            });
            inbox.recv(&mut [0]).await.expect("others live");
            (heard, spawned.get(), world.is_up(node))
        })
        .unwrap()
}

#[test]
fn catching_the_unwinding_of_an_abort_does_not_prevent_the_crash() {
    assert_eq!(node_that_ends(|_| node::abort()), (false, 0, false));
}

#[test]
fn node_that_crashes_itself_has_no_effect_in_the_rest_of_the_step() {
    assert_eq!(node_that_ends(|world| world.crash(world.id("a").unwrap())), (false, 0, false));
}
