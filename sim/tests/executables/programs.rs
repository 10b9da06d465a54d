//! Tests that run this program as a node.

use std::io::{Read, Write};
use std::os::fd::AsRawFd;
use std::ptr::null_mut;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::thread;
use std::time::{Duration, SystemTime};

use stormglass_sim::process::{Exit, Program};
use stormglass_sim::{FindingKind, net, time};
use tokio::io::AsyncWriteExt;

use crate::{alone, output, run};

/// Returns the program that runs the calling test on a node. There, runs `main` instead and exits.
fn node(main: impl FnOnce()) -> Program {
    if std::env::var_os("ON_NODE").is_some() {
        // Ends the line that names the test.
        println!();
        main();
        std::process::exit(0);
    }
    let test = thread::current().name().unwrap().to_owned();
    Program::new(std::env::current_exe().unwrap()).args(["--exact", &test, "--nocapture"]).env("ON_NODE", "1")
}

#[test]
fn it_connects_to_other_nodes_by_name() {
    let client = node(|| {
        let mut greeting = String::new();
        std::net::TcpStream::connect("server:7").unwrap().read_to_string(&mut greeting).unwrap();
        assert_eq!(greeting, "hello");
    });
    run(|world| async move {
        world.node("server", || async {
            let listener = net::TcpListener::bind("0.0.0.0:7").await?;
            listener.accept().await?.0.write_all(b"hello").await?;
            time::sleep(Duration::from_secs(1)).await;
            std::io::Result::Ok(())
        });
        assert!(world.wait(world.exec("client", client)).await.is_success(), "{:?}", world.errors());
    });
}

#[test]
fn the_seed_orders_threads_which_keep_their_registers() {
    let program = node(|| {
        let work = |name: f64| {
            for round in 1..4 {
                thread::yield_now();
                println!("{}", name / f64::from(round));
            }
        };
        thread::scope(|scope| {
            [6.0, 60.0, 600.0].into_iter().for_each(|name| _ = scope.spawn(move || work(name)))
        });
    });
    let [first, again, other] = [1, 1, 2].map(|seed| alone(seed, program.clone()).unwrap().lines);
    assert_eq!(first, again);
    assert_ne!(first, other);
    assert!(
        ["6", "3", "2", "60", "30", "20", "600", "300", "200"]
            .iter()
            .all(|it| first.contains(&(*it).to_owned()))
    );
}

#[test]
fn a_spinning_thread_is_parked_at_the_same_point() {
    let program = node(|| {
        static IS_SET: AtomicBool = AtomicBool::new(false);
        thread::spawn(|| {
            thread::sleep(Duration::from_millis(5));
            IS_SET.store(true, SeqCst);
        });
        while !IS_SET.load(SeqCst) {
            std::hint::spin_loop();
        }
    });
    let [first, again] = [1, 1].map(|seed| alone(seed, program.clone()));
    assert_eq!(first.digest, again.digest);
    assert_eq!(first.unwrap().exit, Exit::Code(0));
}

#[test]
fn clocks_advance_for_a_thread_that_only_reads_them() {
    output(node(|| {
        // SAFETY: only reads the counter.
        let count = || unsafe { std::arch::x86_64::_rdtsc() };
        let (start, counted) = (SystemTime::now(), count());
        assert!(SystemTime::now() > start);
        while start.elapsed().unwrap() < Duration::from_secs(1) {}
        assert!((999_000_000..1_100_000_000).contains(&(count() - counted)));
    }));
}

#[test]
fn a_thread_that_only_polls_makes_few_calls() {
    let program = node(|| {
        let (reader, _writer) = std::io::pipe().unwrap();
        let mut watched = libc::pollfd { fd: reader.as_raw_fd(), events: libc::POLLIN, revents: 0 };
        let (start, mut calls) = (SystemTime::now(), 0);
        while start.elapsed().unwrap() < Duration::from_secs(1) {
            // SAFETY: the pointer is to one entry.
            assert_eq!(unsafe { libc::poll(&raw mut watched, 1, 0) }, 0);
            calls += 1;
        }
        assert!((500..2000).contains(&calls), "{calls} calls");
    });
    output(program);
}

#[test]
fn a_fault_runs_its_handler_and_then_ends_the_program() {
    fn descend(depth: u64) -> u64 {
        if std::hint::black_box(depth) == u64::MAX { 0 } else { std::hint::black_box(descend(depth + 1)) }
    }
    let ended = alone(1, node(|| _ = descend(0))).unwrap();
    assert_eq!(ended.exit, Exit::Signal(libc::SIGABRT));
    assert!(ended.lines.iter().any(|line| line.contains("overflowed its stack")), "{ended:?}");
}

#[test]
fn forks_share_mapped_files_and_segments() {
    // SAFETY: valid arguments; each mapping has a page. The child makes only system calls.
    output(node(|| unsafe {
        let mut file =
            std::fs::File::options().read(true).write(true).create_new(true).open("mapped").unwrap();
        file.write_all(&[0; 4]).unwrap();
        let map = || {
            libc::mmap(
                null_mut(),
                4,
                libc::PROT_READ | libc::PROT_WRITE,
                libc::MAP_SHARED,
                file.as_raw_fd(),
                0,
            )
        };
        let id = libc::shmget(libc::IPC_PRIVATE, 4, 0o600);
        let [word, same, segment] =
            [map(), map(), libc::shmat(id, null_mut(), 0)].map(|it| &*it.cast::<AtomicU32>());
        if libc::fork() == 0 {
            libc::sleep(1);
            segment.store(7, SeqCst);
            same.store(1, SeqCst);
            libc::syscall(libc::SYS_futex, same, libc::FUTEX_WAKE, 1);
            libc::_exit(0);
        }
        assert_eq!(libc::syscall(libc::SYS_futex, word, libc::FUTEX_WAIT, 0, 0_u64), 0);
        assert_eq!((segment.load(SeqCst), std::fs::read("mapped").unwrap()), (7, vec![1, 0, 0, 0]));
        assert!(libc::wait(null_mut()) > 0);
        let mut status: libc::shmid_ds = std::mem::zeroed();
        assert_eq!((libc::shmctl(id, libc::IPC_STAT, &raw mut status), status.shm_nattch), (0, 1));
    }));
}

#[test]
fn a_call_that_is_not_simulated_is_named() {
    // SAFETY: has no arguments.
    let findings = alone(1, node(|| _ = unsafe { libc::syscall(libc::SYS_io_uring_setup, 0, 0) })).findings;
    assert!(
        findings[0].kind == FindingKind::Refused && findings[0].message.contains("io_uring_setup"),
        "{findings:?}"
    );
}

#[test]
fn two_runs_differ_first_at_the_call_that_does() {
    let trace = |word: &str| {
        let config = stormglass_sim::Config { trace: true, ..Default::default() };
        let program = crate::sh("sleep 1; echo $WORD").env("WORD", word).env_remove("PATH");
        let outcome = stormglass_sim::Sim::with(stormglass_sim::Seed(1), config)
            .run(|world| world.wait(world.exec("job", program)));
        String::from_utf8(outcome.trace.unwrap()).unwrap()
    };
    let [one, other] = ["left", "west"].map(trace);
    // The variable reaches the kernel first when `sleep` inherits it.
    let (line, _) = one.lines().zip(other.lines()).find(|(one, other)| one != other).unwrap();
    assert!(line.contains("execve(") && line.contains("/sleep"), "{line}");
    assert!(one.contains(r#"= 5 with \"left"#));
}
