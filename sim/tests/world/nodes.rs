//! The lifecycle of nodes, their clocks, and the findings of the executor.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use stormglass_sim::net::{TcpListener, TcpStream, UdpSocket};
use stormglass_sim::time::{ClockFault, Instant, sleep, system_now, timeout};
use stormglass_sim::{Config, FindingKind, Seed, Sim, guard, node, signal, task};

const SECOND: Duration = Duration::from_secs(1);

/// A node that counts seconds. The counter is outside of the node and survives crashes.
fn ticking(count: &Rc<Cell<u32>>) -> impl Fn() -> std::pin::Pin<Box<dyn Future<Output = ()>>> + use<> {
    let count = count.clone();
    move || {
        let count = count.clone();
        Box::pin(async move {
            loop {
                sleep(SECOND).await;
                count.set(count.get() + 1);
            }
        })
    }
}

#[test]
fn crash_stops_a_node_immediately_and_restart_starts_it_again() {
    let count = Rc::new(Cell::new(0));
    let seen = count.clone();
    Sim::new(Seed(1))
        .run(|world| async move {
            let node = world.node("a", ticking(&count));
            sleep(SECOND * 5 / 2).await;
            world.crash(node);
            assert!(!world.is_up(node));
            sleep(SECOND * 10).await;
            assert_eq!(count.get(), 2, "the node is down");
            world.restart(node);
            sleep(SECOND * 3 / 2).await;
            assert_eq!(count.get(), 3, "the factory has created a new main function");
            assert_eq!(world.starts(node), 2);
        })
        .unwrap();
    assert_eq!(seen.get(), 3);
}

#[test]
fn destructors_of_a_crashed_node_can_neither_send_nor_spawn() {
    struct SendOnDrop(Rc<UdpSocket>, Rc<RefCell<Vec<&'static str>>>);
    impl Drop for SendOnDrop {
        fn drop(&mut self) {
            let mut send = std::pin::pin!(self.0.send_to(b"bye", "world:9"));
            let cx = &mut std::task::Context::from_waker(std::task::Waker::noop());
            let sent = matches!(send.as_mut().poll(cx), std::task::Poll::Ready(Ok(_)));
            self.1.borrow_mut().push(if sent { "sent" } else { "fenced" });
            drop(task::spawn(async { panic!("a task runs on a node that is down") }));
        }
    }
    let log = Rc::new(RefCell::new(Vec::new()));
    let outer = log.clone();
    Sim::new(Seed(2))
        .run(|world| async move {
            let inbox = UdpSocket::bind("0.0.0.0:9").await.expect("binds");
            for dies in [true, false] {
                let (log, name) = (log.clone(), if dies { "dies" } else { "ends" });
                let node = world.node(name, move || {
                    let log = log.clone();
                    async move {
                        let socket = Rc::new(UdpSocket::bind("0.0.0.0:0").await.expect("binds"));
                        let guard = SendOnDrop(socket, log);
                        sleep(SECOND).await;
                        std::mem::forget(guard.0.clone());
                    }
                });
                if dies {
                    sleep(SECOND / 2).await;
                    world.crash(node);
                    timeout(SECOND, inbox.recv(&mut [0; 3])).await.expect_err("nothing was sent");
                }
            }
            // The destructor of the second node can send, and the task that it spawns panics, which is a
            // finding.
            inbox.recv(&mut [0; 3]).await.expect("arrives");
        })
        .findings
        .iter()
        .for_each(|finding| assert_eq!(finding.kind, FindingKind::Panic));
    assert_eq!(*outer.borrow(), ["fenced", "sent"]);
}

#[test]
fn paused_node_runs_its_timers_late() {
    Sim::new(Seed(3))
        .run(|world| async move {
            let woke = Rc::new(Cell::new(Duration::ZERO));
            let recorded = woke.clone();
            let node = world.node("a", move || {
                let recorded = recorded.clone();
                async move {
                    sleep(SECOND).await;
                    recorded.set(world.now());
                }
            });
            sleep(SECOND / 2).await;
            world.pause(node);
            sleep(SECOND * 9).await;
            assert_eq!(woke.get(), Duration::ZERO);
            world.resume(node);
            sleep(SECOND).await;
            assert_eq!(woke.get(), SECOND * 19 / 2);
        })
        .unwrap();
}

/// Has its own stack frame, whose name appears in a backtrace without debug information.
#[inline(never)]
fn runs_out_of_luck() {
    panic!("out of luck");
}

#[test]
fn panic_is_a_finding_with_node_time_and_location() {
    let outcome = Sim::new(Seed(4)).run(|world| async move {
        world.node("unlucky", || async {
            sleep(SECOND * 3).await;
            runs_out_of_luck();
        });
        sleep(SECOND * 10).await;
    });
    assert!(outcome.value.is_none());
    let finding = &outcome.findings[0];
    assert_eq!((finding.kind, finding.node.as_deref()), (FindingKind::Panic, Some("unlucky")));
    assert_eq!(finding.at, SECOND * 3);
    assert!(finding.message.contains("out of luck") && finding.message.contains("nodes.rs"), "{finding}");
    assert!(finding.backtrace.as_ref().is_some_and(|trace| trace.contains("runs_out_of_luck")));
}

#[test]
fn abort_crashes_the_node_without_a_finding() {
    Sim::new(Seed(5))
        .run(|world| async move {
            let node = world.node("a", || async {
                sleep(SECOND).await;
                node::abort();
            });
            sleep(SECOND * 2).await;
            assert!(!world.is_up(node));
        })
        .unwrap();
}

#[test]
fn drift_changes_the_length_of_a_sleep_and_a_step_does_not() {
    Sim::new(Seed(6))
        .run(|world| async move {
            let lease = async |fault| {
                let name = format!("{fault:?}");
                let ended = Rc::new(Cell::new(Duration::ZERO));
                let recorded = ended.clone();
                let node = world.node(&name, move || {
                    let recorded = recorded.clone();
                    async move {
                        sleep(SECOND * 10).await;
                        recorded.set(world.now());
                    }
                });
                let start = world.now();
                sleep(SECOND).await;
                world.skew(node, fault);
                sleep(SECOND * 100).await;
                ended.get().saturating_sub(start)
            };
            assert_eq!(
                lease(ClockFault::Drift(500_000)).await,
                SECOND * 7,
                "1 s, then 9 s at 1.5 times the speed"
            );
            assert_eq!(lease(ClockFault::Drift(-500_000)).await, SECOND * 19);
            assert_eq!(lease(ClockFault::Step(5_000_000_000)).await, SECOND * 10);
            assert_eq!(lease(ClockFault::Freeze).await, Duration::ZERO, "the sleep never ends");
        })
        .unwrap();
}

#[test]
fn each_node_has_its_own_clocks() {
    Sim::new(Seed(7))
        .run(|world| async move {
            let a = world.node("a", std::future::pending::<()>);
            let b = world.node("b", std::future::pending::<()>);
            world.skew(a, ClockFault::Offset(-3_000_000_000));
            world.skew(a, ClockFault::Drift(1_000)); // 0.1 %
            sleep(SECOND * 1000).await;
            let read = async || (Instant::now(), system_now());
            let (on_a, wall_a) = world.spawn_on(a, read()).await.expect("runs");
            let (on_b, wall_b) = world.spawn_on(b, read()).await.expect("runs");
            assert_eq!(on_a.duration_since(on_b), SECOND);
            assert_eq!(wall_b.duration_since(wall_a).expect("later"), SECOND * 2);
        })
        .unwrap();
}

#[test]
fn deadlock_report_names_tasks_and_what_they_wait_for() {
    let outcome = Sim::new(Seed(8)).run(|world| async move {
        world.node("server", || async {
            let socket = UdpSocket::bind("0.0.0.0:53").await.expect("binds");
            socket.recv(&mut [0]).await.expect("open");
        });
        std::future::pending::<()>().await;
    });
    let finding = &outcome.findings[0];
    assert_eq!(finding.kind, FindingKind::Deadlock);
    assert!(finding.message.contains("of node 'server' (spawned at"), "{finding}");
    assert!(finding.message.contains("nodes.rs:"), "the location at which the node was created: {finding}");
    assert!(finding.message.contains("for a datagram at port 53"), "{finding}");
}

#[test]
fn livelock_report_names_the_task() {
    let config = Config { max_steps_at_once: 10_000, ..Config::default() };
    let outcome = Sim::with(Seed(9), config).run(|world| async move {
        world.node("eager", || async {
            loop {
                task::yield_now().await;
            }
        });
        sleep(SECOND).await;
    });
    let finding = &outcome.findings[0];
    assert_eq!(finding.kind, FindingKind::Livelock);
    assert!(finding.message.contains("'eager'"), "{finding}");
}

#[test]
fn task_that_does_not_yield_is_reported() {
    let config = Config { max_steps_at_once: 10_000, ..Config::default() };
    let outcome = Sim::with(Seed(9), config).run(|world| async move {
        world.node("endless", || async {
            let socket = UdpSocket::bind("0.0.0.0:0").await.expect("binds");
            loop {
                socket.send_to(b"x", "world:1").await.expect("small");
            }
        });
        sleep(SECOND).await;
    });
    let finding = &outcome.findings[0];
    assert_eq!(finding.kind, FindingKind::Livelock);
    assert!(finding.message.contains("of node 'endless' (spawned at"), "{finding}");

    let outcome = Sim::new(Seed(9)).run(|_| async move {
        let deadline = Instant::now() + SECOND;
        while Instant::now() < deadline {}
    });
    assert_eq!(outcome.findings[0].kind, FindingKind::Livelock);
}

#[test]
fn limits_count_virtual_time_and_events() {
    let forever = |config| {
        Sim::with(Seed(10), config).run(|_| async {
            loop {
                sleep(SECOND).await;
            }
        })
    };
    let timed = forever(Config { max_time: Some(SECOND * 100), ..Config::default() });
    assert_eq!(timed.findings[0].kind, FindingKind::Limit);
    assert_eq!(timed.now, SECOND * 101);
    let counted = forever(Config { max_events: Some(1000), ..Config::default() });
    assert_eq!(counted.findings[0].kind, FindingKind::Limit);
    assert!((1000..1010).contains(&counted.events));
}

#[test]
fn terminate_reaches_the_node() {
    Sim::new(Seed(11))
        .run(|world| async move {
            let ended = Rc::new(Cell::new(false));
            let recorded = ended.clone();
            let node = world.node("polite", move || {
                let recorded = recorded.clone();
                async move {
                    signal::terminate().await.expect("simulated");
                    // The second signal comes while nothing waits for it.
                    sleep(3 * SECOND / 2).await;
                    signal::ctrl_c().await.expect("simulated");
                    signal::terminate().await.expect("simulated");
                    recorded.set(true);
                }
            });
            for _ in 0..2 {
                sleep(SECOND).await;
                assert!(!ended.get());
                world.terminate(node);
            }
            sleep(2 * SECOND).await;
            assert!(!ended.get(), "two signals were received as one");
            world.terminate(node);
            sleep(SECOND).await;
            assert!(ended.get());
        })
        .unwrap();
}

#[test]
fn the_tasks_of_a_main_function_end_with_it() {
    Sim::new(Seed(12))
        .run(|world| async move {
            let node = world.node("server", || async {
                let listener = TcpListener::bind("0.0.0.0:80").await?;
                drop(task::spawn(async move { while listener.accept().await.is_ok() {} }));
                std::io::Result::Ok(())
            });
            sleep(SECOND).await;
            TcpStream::connect("server:80").await.expect_err("nothing listens any more");
            world.spawn_on(node, sleep(SECOND)).await.expect("the test may use the node");
        })
        .unwrap();
}

#[test]
fn only_the_own_node_reaches_a_port_at_a_loopback_address() {
    Sim::new(Seed(13))
        .run(|world| async move {
            let node = world.node("server", || async {
                let listener = TcpListener::bind("127.0.0.1:80").await?;
                loop {
                    listener.accept().await?;
                }
                #[expect(unreachable_code, reason = "names the type of error")]
                std::io::Result::Ok(())
            });
            sleep(SECOND).await;
            TcpStream::connect("server:80").await.expect_err("from another node");
            world
                .spawn_on(node, TcpStream::connect("localhost:80"))
                .await
                .expect("runs")
                .expect("from its own");
        })
        .unwrap();
}

/// Runs a world whose node executes `step`, which does not end before the caller lets it. Returns the message.
fn watch(step: impl Fn() + Copy + Send + 'static) -> String {
    let ran = guard::on_watched_thread(1, 1 << 20, Duration::from_millis(50), move || {
        Sim::new(Seed(14))
            .run(|world| async move {
                world.node("stuck", move || async move { step() });
                sleep(SECOND).await;
            })
            .unwrap();
    });
    ran.expect_err("the step does not end")
}

#[test]
fn a_step_that_does_not_end_is_named() {
    static ENDS: AtomicBool = AtomicBool::new(false);
    let spins = watch(|| {
        while !ENDS.load(Ordering::Relaxed) {
            std::hint::spin_loop()
        }
    });
    ENDS.store(true, Ordering::Relaxed);
    assert!(spins.contains("of node 'stuck' (spawned at sim/tests/world/nodes.rs:"), "{spins}");
    assert!(spins.contains("computes or spins"), "{spins}");

    let (sender, receiver) = mpsc::channel::<()>();
    #[expect(clippy::disallowed_types, reason = "only makes the receiver `Sync`")]
    let receiver: &'static _ = Box::leak(Box::new(std::sync::Mutex::new(receiver)));
    let blocks = watch(move || _ = receiver.lock().expect("no panic").recv());
    drop(sender);
    assert!(blocks.contains("of node 'stuck'") && blocks.contains("is blocked"), "{blocks}");
}
