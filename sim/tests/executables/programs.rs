//! Tests that run this program as a node.

use std::ffi::CStr;
use std::io::{Read, Write};
use std::os::fd::AsRawFd;
use std::ptr::null_mut;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::{Barrier, Mutex};
use std::thread;
use std::time::{Duration, SystemTime};

use stormglass_sim::process::{Exit, Program};
use stormglass_sim::{net, time};
use tokio::io::AsyncWriteExt;

use crate::cpu::count;
use crate::{alone, output, run};

/// Returns the program that runs the calling test on a node. There, runs `main` instead and exits.
pub(crate) fn node(main: impl FnOnce()) -> Program {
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
    needs_tracing!();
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
    needs_tracing!();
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
    needs_tracing!();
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
    needs_tracing!();
    output(node(|| {
        let (start, counted) = (SystemTime::now(), count());
        assert!(SystemTime::now() > start);
        while start.elapsed().unwrap() < Duration::from_secs(1) {}
        assert!((999_000_000..1_100_000_000).contains(&(count() - counted)));
    }));
}

#[test]
fn a_thread_that_only_polls_makes_few_calls() {
    needs_tracing!();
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
    needs_tracing!();
    let ended = alone(1, node(|| _ = descend(0))).unwrap();
    assert_eq!(ended.exit, Exit::Signal(libc::SIGABRT));
    assert!(ended.lines.iter().any(|line| line.contains("overflowed its stack")), "{ended:?}");
}

#[test]
fn forks_share_mapped_files_and_segments() {
    needs_tracing!();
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
fn several_processors_find_a_race_between_critical_sections() {
    // Repeat the racy code five times. Breakpoints cover only a sample of this large program, so
    // with one copy the code layout would decide whether any seed sets a breakpoint in it.
    macro_rules! five_copies {
        ($code:expr) => {
            _ = [$code, $code, $code, $code, $code]
        };
    }
    needs_tracing!();
    let program = node(|| {
        let (count, start) = (Mutex::new(0), Barrier::new(2));
        let add = || {
            start.wait();
            for _ in 0..2 {
                five_copies!(five_copies!({
                    thread::yield_now();
                    let before = *count.lock().unwrap();
                    *count.lock().unwrap() = before + 1;
                }));
            }
        };
        thread::scope(|scope| _ = [scope.spawn(add), scope.spawn(add)]);
        println!("{} {}", thread::available_parallelism().unwrap(), count.lock().unwrap());
    });
    assert_eq!(output(program.clone()).last().unwrap(), "1 100");
    let run = |seed| alone(seed, program.clone().processors(3));
    let loses = |seed: &u64| {
        let line = run(*seed).unwrap().lines.pop().unwrap();
        assert!(line.starts_with("3 "), "{line}");
        line != "3 100"
    };
    let seed = (1..300).find(loses).expect("a seed loses an update");
    assert_eq!(run(seed).digest, run(seed).digest);
}

#[test]
fn it_lists_its_interfaces() {
    needs_tracing!();
    // SAFETY: valid arguments; the list has addresses of IPv4 where their family says so.
    let lines = output(node(|| unsafe {
        let mut next = null_mut();
        assert_eq!(libc::getifaddrs(&raw mut next), 0);
        while let Some(entry) = next.as_ref() {
            if entry.ifa_addr.as_ref().is_some_and(|it| it.sa_family == libc::AF_INET as u16) {
                let ip =
                    entry.ifa_addr.cast::<libc::sockaddr_in>().read_unaligned().sin_addr.s_addr.to_ne_bytes();
                println!(
                    "{:?} {} {ip:?}",
                    CStr::from_ptr(entry.ifa_name),
                    libc::if_nametoindex(entry.ifa_name)
                );
            }
            next = entry.ifa_next;
        }
        let (socket, mut list) = (libc::socket(libc::AF_INET, libc::SOCK_DGRAM, 0), [0_u64; 2]);
        assert_eq!((libc::ioctl(socket, libc::SIOCGIFCONF as _, &raw mut list), list[0]), (0, 80));
        assert_eq!(libc::if_nametoindex(c"eth1".as_ptr()), 0);
    }));
    assert_eq!(lines[lines.len() - 2..], [r#""lo" 1 [127, 0, 0, 1]"#, r#""eth0" 2 [10, 0, 0, 2]"#]);
}

#[test]
fn a_local_socket_signals_its_owner() {
    static SIGNALS: AtomicU32 = AtomicU32::new(0);
    extern "C" fn count(_: i32) {
        SIGNALS.fetch_add(1, SeqCst);
    }
    needs_tracing!();
    output(node(|| {
        let (mut own, mut other) = std::os::unix::net::UnixStream::pair().unwrap();
        // SAFETY: valid arguments; the handler only counts.
        unsafe {
            libc::signal(libc::SIGIO, count as *const () as usize);
            assert_eq!(libc::ioctl(own.as_raw_fd(), libc::FIOASYNC, &1), 0);
            assert_eq!(libc::fcntl(own.as_raw_fd(), libc::F_SETOWN, libc::getpid()), 0);
        }
        let signals = || {
            thread::sleep(Duration::from_millis(1));
            SIGNALS.load(SeqCst)
        };
        own.write_all(b"x").unwrap();
        other.read_exact(&mut [0]).unwrap();
        assert_eq!(signals(), 0, "room is reported only after a send has found none");
        other.write_all(b"x").unwrap();
        assert_eq!(signals(), 1);
    }));
}

#[test]
fn a_timer_of_processor_time_does_not_count_sleep() {
    needs_tracing!();
    let program = node(|| {
        // SAFETY: valid arguments; zeros are a valid setting.
        unsafe {
            let (mut timer, mut setting): (_, libc::itimerspec) = (null_mut(), std::mem::zeroed());
            setting.it_value.tv_nsec = 2_000_000;
            assert_eq!(libc::timer_create(libc::CLOCK_PROCESS_CPUTIME_ID, null_mut(), &raw mut timer), 0);
            assert_eq!(libc::timer_settime(timer, 0, &raw const setting, null_mut()), 0);
        }
        thread::sleep(Duration::from_secs(1));
        println!("slept");
        (0..10_000).for_each(|_| _ = std::process::id());
    });
    let ended = alone(1, program).unwrap();
    assert_eq!((ended.exit, ended.lines.last().unwrap().as_str()), (Exit::Signal(libc::SIGALRM), "slept"));
}

#[test]
fn two_runs_differ_first_at_the_call_that_does() {
    needs_tracing!();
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
