//! Threads of processes take turns, in an order that the seed decides.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufWriter, Write};
use std::rc::Rc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Condvar, Mutex, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use stormglass_sim::task::{JoinHandle, spawn};
use stormglass_sim::{process, time};

use crate::run;

const SECOND: Duration = Duration::from_secs(1);

/// Waits in every way that std offers.
fn wait_in_threads() {
    let start = Instant::now();
    let (sender, receiver) = mpsc::channel();
    let worker = thread::spawn(move || {
        thread::sleep(SECOND);
        sender.send(7).unwrap();
        "result"
    });
    assert_eq!(receiver.recv_timeout(SECOND / 2), Err(mpsc::RecvTimeoutError::Timeout));
    assert_eq!(receiver.recv(), Ok(7));
    assert_eq!(worker.join().unwrap(), "result");
    assert_eq!(start.elapsed().as_secs(), 1);

    let pair = Arc::new((Mutex::new(false), Condvar::new()));
    let other = pair.clone();
    let setter = thread::spawn(move || {
        thread::sleep(SECOND);
        *other.0.lock().unwrap() = true;
        other.1.notify_one();
    });
    let set = pair.1.wait_while(pair.0.lock().unwrap(), |set| !*set).unwrap();
    assert!(*set);
    drop(set);
    setter.join().unwrap();

    // Polling lets time pass.
    while start.elapsed() < 3 * SECOND {}
    assert!(thread::spawn(|| panic!("expected")).join().is_err());
}

#[test]
fn threads_wait_for_each_other_in_virtual_time() {
    let result = run(1, |world| async move {
        let node = world.process("node", wait_in_threads);
        time::sleep(10 * SECOND).await;
        assert_eq!(world.errors(), [""; 0]);
        assert!(!world.is_up(node));
    });
    assert!(result.is_ok(), "{result:?}");
}

#[test]
fn spawn_blocking_and_a_runtime_with_several_threads_work() {
    let once = |seed| {
        run(seed, |world| async move {
            let node = world.process("node", || {
                // What `#[tokio::main]` stands for.
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
                runtime.block_on(async {
                    let tasks: Vec<_> = (0..20).map(|n| tokio::task::spawn_blocking(move || n)).collect();
                    let mut sum = 0;
                    for task in tasks {
                        sum += task.await.unwrap();
                    }
                    assert_eq!(sum, 190);
                });
            });
            time::sleep(30 * SECOND).await;
            assert!(!world.is_up(node));
        })
    };
    for seed in 0..5 {
        let first = once(seed);
        assert!(first.is_ok(), "{first:?}");
        assert_eq!(first, once(seed));
    }
}

/// Two threads read a counter and write it later, as a program without a lock does.
#[test]
fn the_seed_decides_whether_an_update_is_lost() {
    let counts: BTreeSet<String> = (0..20)
        .map(|seed| {
            run(seed, |world| async move {
                let total = Arc::new(AtomicU32::new(0));
                let counter = total.clone();
                world.process("node", move || {
                    let threads = [(); 2].map(|()| {
                        let counter = counter.clone();
                        thread::spawn(move || {
                            let value = counter.load(Ordering::Relaxed);
                            thread::yield_now();
                            counter.store(value + 1, Ordering::Relaxed);
                        })
                    });
                    threads.into_iter().for_each(|thread| thread.join().unwrap());
                });
                time::sleep(SECOND).await;
                assert_eq!(total.load(Ordering::Relaxed), 2, "an update is lost");
            })
        })
        .map(|result| result.map_or_else(|error| error, |_| "right".to_owned()))
        .collect();
    assert!(counts.len() == 2, "{counts:?}");
}

/// Returns the number that the running thread has in the kernel.
fn kernel_thread() -> String {
    stormglass_sim::guard::suspend(|| {
        let status = std::fs::read_to_string("/proc/thread-self/stat").unwrap();
        status.split(' ').next().unwrap().to_owned()
    })
}

/// Computes, waits and panics on four threads, and returns on how many of the kernel they have run.
fn use_threads() -> usize {
    thread_local!(static OWN: RefCell<(Vec<u32>, Removes)> = RefCell::new((vec![], Removes("own".into()))));
    std::fs::write("own", "").unwrap();
    let threads = [0, 1, 2, 3].map(|number| {
        thread::spawn(move || {
            let mut sum = f64::from(number);
            for round in 0..10 {
                OWN.with_borrow_mut(|own| own.0.push(number + round));
                thread::sleep(Duration::from_millis(u64::from(7 * number + round)));
                sum += 0.5;
            }
            let result = std::panic::catch_unwind(|| std::panic::resume_unwind(Box::new(number)));
            assert!(result.is_err() && sum == f64::from(number) + 5.0);
            assert_eq!(OWN.with_borrow(|own| own.0.clone()), (number..number + 10).collect::<Vec<_>>());
            kernel_thread()
        })
    });
    let used: BTreeSet<String> = threads.into_iter().map(|thread| thread.join().unwrap()).collect();
    assert!(!std::path::Path::new("own").exists(), "destructors run on the disk of the node");
    used.len()
}

#[test]
fn a_run_has_the_same_result_on_one_thread_of_the_kernel_and_on_many() {
    let once = |expected: usize| {
        run(1, move |world| {
            if expected > 1 {
                // SAFETY: a fork has no other thread that uses the environment.
                unsafe { std::env::set_var("STORMGLASS_KERNEL_THREADS", "1") };
            }
            async move {
                world.process("node", move || assert_eq!(use_threads(), expected));
                time::sleep(10 * SECOND).await;
                assert_eq!(world.errors(), [""; 0]);
            }
        })
    };
    // SAFETY: only returns a number. The bit says whether programs may set the register for thread-local variables.
    let is_allowed = cfg!(target_arch = "aarch64") || unsafe { libc::getauxval(libc::AT_HWCAP2) } & 2 != 0;
    let result = once(if is_allowed { 1 } else { 4 });
    assert!(result.is_ok(), "{result:?}");
    assert_eq!(result, once(4));
}

/// Returns a file whose text is written by its destructor.
fn unwritten() -> BufWriter<File> {
    let mut log = BufWriter::new(File::create("log").unwrap());
    log.write_all(b"text").unwrap();
    log
}

/// An aborted task drops what it owns and ends its thread; one that blocks does so after that step.
#[test]
fn aborted_tasks_end_with_their_threads() {
    let bind = || std::net::TcpListener::bind("0.0.0.0:80").unwrap();
    let result = run(1, |world| {
        process::on_threads(async move {
            let node = world.node("node", std::future::pending::<()>);
            let threads = || std::fs::read_dir("/proc/self/task").unwrap().count();
            let mut before = None;
            for round in 0..8 {
                let start = world.now();
                let task = world.spawn_on(node, async move {
                    let _listener = bind();
                    let _log = unwritten();
                    if round % 2 == 1 {
                        thread::sleep(2 * SECOND);
                    }
                    std::future::pending::<()>().await;
                });
                time::sleep(SECOND).await;
                task.abort();
                task.abort();
                assert!(task.await.unwrap_err().is_cancelled());
                assert_eq!((world.now() - start).as_secs(), 1 + round % 2);
                assert_eq!(world.disk(node, |disk| disk.content("log")).unwrap(), b"text");
                assert_eq!(*before.get_or_insert_with(threads), threads(), "round {round}");
            }
        })
    });
    assert!(result.is_ok(), "{result:?}");
}

/// Removes a file in its destructor.
struct Removes(std::path::PathBuf);

impl Drop for Removes {
    fn drop(&mut self) {
        _ = std::fs::remove_file(&self.0);
    }
}

#[test]
fn destructors_of_a_crashed_node_leave_the_files_of_this_machine() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for crashes in [true, false] {
        let path = file.path().to_owned();
        let result = run(1, |world| {
            process::on_threads(async move {
                let node = world.node("node", move || {
                    let removes = Removes(path.clone());
                    async move {
                        let _log = unwritten();
                        std::future::pending::<()>().await;
                        drop(removes);
                    }
                });
                time::sleep(SECOND).await;
                if crashes {
                    world.crash(node);
                }
            })
        });
        assert!(result.is_ok() && file.path().exists(), "{crashes}: {result:?}");
    }
}

/// As on a machine, where the runtime drops such tasks.
#[test]
fn tasks_that_end_with_their_main_function_or_abort_themselves_use_the_disk_of_the_node() {
    let result = run(1, |world| {
        process::on_threads(async move {
            for aborts_itself in [false, true] {
                let node = world.node(&format!("node {aborts_itself}"), move || async move {
                    std::fs::write("lock", "").unwrap();
                    let own = Rc::new(RefCell::new(None::<JoinHandle<()>>));
                    let handle = own.clone();
                    let task = spawn(async move {
                        let _owned = (Removes("lock".into()), unwritten());
                        time::sleep(SECOND).await;
                        handle.borrow().iter().for_each(JoinHandle::abort);
                        std::future::pending::<()>().await;
                    });
                    own.replace(Some(task).filter(|_| aborts_itself));
                    time::sleep(if aborts_itself { 5 * SECOND } else { SECOND / 2 }).await;
                });
                time::sleep(2 * SECOND).await;
                assert_eq!(world.disk(node, |disk| disk.content("log")).unwrap(), b"text");
                assert!(world.disk(node, |disk| disk.content("lock")).is_err());
            }
        })
    });
    assert!(result.is_ok(), "{result:?}");
}

#[test]
fn a_result_that_its_own_node_drops_uses_the_disk_of_the_node() {
    let result = run(1, |world| {
        process::on_threads(async move {
            let node = world.node("node", || async {
                std::fs::write("lock", "").unwrap();
                let task = spawn(async { Removes("lock".into()) });
                time::sleep(SECOND).await;
                drop(task);
            });
            time::sleep(2 * SECOND).await;
            assert!(world.disk(node, |disk| disk.content("lock")).is_err());
        })
    });
    assert!(result.is_ok(), "{result:?}");
}

struct Panics;

impl Drop for Panics {
    fn drop(&mut self) {
        panic!("in a destructor");
    }
}

#[test]
fn a_panic_in_the_destructor_of_such_a_task_is_a_finding() {
    let result = run(1, |world| {
        process::on_threads(async move {
            world.node("node", || async {
                drop(spawn(async {
                    let _owned = Panics;
                    std::future::pending::<()>().await;
                }));
                time::sleep(SECOND).await;
            });
            time::sleep(2 * SECOND).await;
        })
    });
    assert!(result.as_ref().is_err_and(|error| error.contains("in a destructor")), "{result:?}");
}

#[test]
fn nodes_on_threads_may_block_and_call_tokio() {
    let once = || {
        run(1, |world| {
            process::on_threads(async move {
                let node = world.node("node", std::future::pending::<()>);
                tokio::time::sleep(SECOND).await;
                assert!(world.now() >= SECOND);
                assert_eq!(tokio::task::spawn_blocking(|| thread::sleep(SECOND)).await.map_err(drop), Ok(()));
                assert_eq!(thread::spawn(|| 7).join().unwrap(), 7);
                let written = world.spawn_on(node, async {
                    tokio::fs::write("file", "text").await.unwrap();
                    std::fs::read_to_string("file").unwrap()
                });
                assert_eq!(written.await.unwrap(), "text");
                assert_eq!(world.disk(node, |disk| disk.content("file")).unwrap(), b"text");
                assert!(world.spawn_on(node, async { panic!("expected") }).await.unwrap_err().is_panic());
                // SAFETY: only returns a number.
                let number = || world.spawn_on(node, async { unsafe { libc::gettid() } });
                assert_ne!(number().await.unwrap(), number().await.unwrap());
            })
        })
    };
    let first = once();
    assert!(first.is_ok(), "{first:?}");
    assert_eq!(first, once());
}

#[test]
fn no_two_threads_of_a_process_have_one_id() {
    let result = run(1, |world| async move {
        let node = world.process("node", || {
            let main = thread::current().id();
            for _ in 0..8 {
                assert_ne!(thread::spawn(|| thread::current().id()).join().unwrap(), main);
            }
        });
        time::sleep(SECOND).await;
        world.restart(node);
        time::sleep(SECOND).await;
    });
    assert!(result.is_ok(), "{result:?}");
}
