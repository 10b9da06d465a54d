//! Threads that wait in `parking_lot`, as those of tokio do here, and are woken from outside of their process.

use std::sync::Arc;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, RwLock};
use parking_lot_core::{DEFAULT_PARK_TOKEN, ParkResult};
use stormglass_sim::process::{on_threads, point};
use stormglass_sim::{World, time};
use tokio::runtime::Builder;
use tokio::sync::{Barrier, Notify, mpsc, oneshot};

use crate::run;

const SECOND: Duration = Duration::from_secs(1);

/// Checks that a test passes with several seeds, and that each repeats its digest.
fn holds<F: Future<Output = ()>>(test: impl Fn(World) -> F) {
    for seed in 0..4 {
        assert_eq!(run(seed, &test).unwrap(), run(seed, &test).unwrap());
    }
}

/// Runs a future as `#[tokio::main]` does.
fn block_on<F: Future>(future: F) -> F::Output {
    Builder::new_multi_thread().worker_threads(3).enable_all().build().unwrap().block_on(future)
}

/// Starts a process at once. The future checks that its main function returns in the given second of the run.
fn returns_at<T: Send + Sync + 'static>(
    world: World,
    name: &str,
    second: u64,
    shared: &Arc<T>,
    main: fn(&Arc<T>),
) -> impl Future<Output = ()> + use<T> {
    let shared = shared.clone();
    let (sender, mut returned) = mpsc::unbounded_channel();
    world.process(name, move || {
        main(&shared);
        sender.send(()).unwrap();
    });
    async move {
        returned.recv().await;
        assert_eq!(world.now().as_secs_f64().round() as u64, second);
    }
}

#[test]
fn processes_meet_at_a_barrier() {
    holds(|world| async move {
        let barrier = Arc::new(Barrier::new(3));
        let early = ["a", "b"].map(|name| returns_at(world, name, 1, &barrier, |it| _ = block_on(it.wait())));
        let late = returns_at(world, "c", 1, &barrier, |barrier| {
            sleep(SECOND);
            block_on(barrier.wait());
        });
        futures::future::join_all(early).await;
        late.await;
    });
}

#[test]
fn a_task_on_a_worker_is_woken_at_once_while_timers_are_pending() {
    holds(|world| async move {
        let notify = Arc::new(Notify::new());
        let waiter = returns_at(world, "waiter", 5, &notify, |notify| {
            block_on(async {
                for _ in 0..5 {
                    let notify = notify.clone();
                    tokio::spawn(async move { notify.notified().await }).await.unwrap();
                }
            });
        });
        world.process("notifier", move || {
            for _ in 0..100 {
                sleep(SECOND);
                notify.notify_waiters();
            }
        });
        waiter.await;
    });
}

async fn send_to_a_process(world: World) {
    let (sender, receiver) = mpsc::unbounded_channel::<oneshot::Sender<()>>();
    let receiver = Arc::new(Mutex::new(receiver));
    world.process("receiver", move || {
        while let Some(reply) = receiver.lock().blocking_recv() {
            reply.send(()).unwrap();
        }
    });
    for _ in 0..3 {
        time::sleep(SECOND).await;
        let sent = world.now();
        let (reply, replied) = oneshot::channel();
        sender.send(reply).unwrap();
        replied.await.unwrap();
        assert_eq!(world.now(), sent);
    }
}

#[test]
fn a_test_on_threads_wakes_a_process() {
    holds(|world| on_threads(send_to_a_process(world)));
}

#[test]
fn a_process_wakes_a_test_on_threads() {
    holds(|world| {
        on_threads(async move {
            let (sender, mut receiver) = mpsc::unbounded_channel();
            world.process("sender", move || {
                sleep(SECOND);
                sender.send(()).unwrap();
            });
            receiver.blocking_recv().unwrap();
        })
    });
}

#[test]
fn preempted_processes_share_a_mutex() {
    holds(|world| async move {
        let counter = Arc::new(Mutex::new(0_u8));
        for name in ["a", "b", "c"] {
            let counter = counter.clone();
            world.process(name, move || {
                let add = || {
                    for _ in 0..10 {
                        let mut counter = counter.lock();
                        let before = *counter;
                        sleep(SECOND);
                        point();
                        *counter = before + 1;
                    }
                };
                thread::scope(|scope| _ = [scope.spawn(add), scope.spawn(add)]);
            });
        }
        time::sleep(100 * SECOND).await;
        assert_eq!(*counter.lock(), 60);
    });
}

#[test]
fn a_writer_waits_for_a_reader_of_another_process() {
    holds(|world| async move {
        let lock = Arc::new(RwLock::new(()));
        let writer = returns_at(world, "writer", 2, &lock, |lock| {
            sleep(SECOND);
            drop(lock.write());
        });
        world.process("reader", move || {
            let _reading = lock.read();
            sleep(2 * SECOND);
        });
        writer.await;
    });
}

#[derive(Default)]
struct Event {
    mutex: Mutex<()>,
    condvar: Condvar,
}

impl Event {
    fn wait(&self) {
        self.condvar.wait_for(&mut self.mutex.lock(), 10 * SECOND);
    }
}

#[test]
fn a_crashed_process_takes_no_wake_up() {
    holds(|world| async move {
        let event = Arc::new(Event::default());
        let own = event.clone();
        let crashed = world.process("crashed", move || own.wait());
        time::sleep(SECOND).await;
        let waiter = returns_at(world, "waiter", 2, &event, |event| event.wait());
        time::sleep(SECOND).await;
        world.crash(crashed);
        world.process("notifier", move || _ = event.condvar.notify_one());
        waiter.await;
    });
}

#[test]
fn a_static_condition_variable_stays_private() {
    static EVENT: Event = Event { mutex: Mutex::new(()), condvar: Condvar::new() };
    holds(|world| {
        on_threads(async move {
            let waiter = returns_at(world, "waiter", 10, &Arc::new(()), |_| EVENT.wait());
            world.process("notifier", || {
                sleep(SECOND);
                EVENT.condvar.notify_all();
            });
            let of_test = thread::spawn(|| EVENT.condvar.wait(&mut EVENT.mutex.lock()));
            waiter.await;
            assert!(!of_test.is_finished());
        })
    });
}

#[test]
fn a_key_need_not_be_an_address() {
    holds(|world| async move {
        let waiter = returns_at(world, "waiter", 1, &Arc::new(()), |_| {
            let deadline = Some(Instant::now() + SECOND);
            // SAFETY: no other code uses this key, and the callbacks do nothing.
            let result =
                unsafe { parking_lot_core::park(8, || true, || (), |_, _| (), DEFAULT_PARK_TOKEN, deadline) };
            assert_eq!(result, ParkResult::TimedOut);
        });
        waiter.await;
    });
}

#[test]
fn a_test_on_the_thread_of_the_world_wakes_a_process() {
    holds(send_to_a_process);
}

#[test]
fn a_timer_of_the_simulator_wakes_a_process() {
    holds(|world| async move {
        returns_at(world, "sleeper", 1, &Arc::new(()), |_| block_on(time::sleep(SECOND))).await;
    });
}
