//! What a trace and a report say in the program's own terms: output, logs, payloads, disks and waits.

use std::io::{Read, Write};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;
use std::{fmt, fs, thread};

use serde_json::Value;
use stormglass_sim::fs::{Calm, PowerLoss};
use stormglass_sim::time::sleep;
use stormglass_sim::trace::Output;
use stormglass_sim::{Config, Seed, Sim, World, guard};
use tracing::span::{Attributes, Id, Record};

const SECOND: Duration = Duration::from_secs(1);

/// Runs `f` in a fork, where the test runner captures no output.
fn text_of(f: impl FnOnce() -> String + Send) -> String {
    let run = || guard::without_capture(|| guard::on_fresh_thread(1, 8 << 20, f)).into_bytes();
    String::from_utf8(crate::in_fork(60 * SECOND, run).unwrap()).unwrap()
}

/// Returns a field of each line of the trace with this event, after its node and its time in seconds.
fn traced<F: Future<Output = ()>>(
    event: &str,
    field: &str,
    test: impl FnOnce(World) -> F + Send,
) -> Vec<String> {
    let trace = text_of(|| {
        let mut sim = Sim::with(Seed(1), Config { trace: true, ..Config::default() });
        sim.output(Output::Hidden);
        let outcome = sim.run(test);
        assert_eq!(outcome.findings.first().map(ToString::to_string), None);
        String::from_utf8(outcome.trace.unwrap()).unwrap()
    });
    let lines = trace.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let told = |line: Value| {
        Some(format!(
            "{} {} {}",
            line["node"].as_str()?,
            line["at"].as_u64()? / 1_000_000_000,
            line[field].as_str()?
        ))
    };
    lines.filter(|line| line["event"] == event).filter_map(told).collect()
}

#[test]
fn output_and_logs_have_their_node_and_time() {
    let lines = traced("log", "message", |world| async move {
        world.node("native", || async {
            println!("printed");
            log::info!("logged");
            tracing::info!("traced");
        });
        world.process("linked", || {
            thread::sleep(SECOND);
            eprint!("\x1b[32min two");
            eprintln!(" parts\x1b[0m");
            log::warn!("logged");
            thread::spawn(|| tracing::debug!(key = 7, "traced")).join().unwrap();
            print!("without an end");
        });
        sleep(2 * SECOND).await;
    });
    let linked =
        ["linked 1 in two parts", "linked 1 logged", "linked 1 traced key=7", "linked 1 without an end"];
    assert_eq!(lines, [&["native 0 printed", "native 0 logged", "native 0 traced"][..], &linked].concat());
}

/// Prints the level of each event.
struct Own;

impl tracing::Subscriber for Own {
    fn enabled(&self, _: &tracing::Metadata<'_>) -> bool {
        true
    }
    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }
    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn event(&self, event: &tracing::Event<'_>) {
        println!("own {}", event.metadata().level());
    }
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

#[test]
fn a_subscriber_of_the_program_takes_over_on_all_its_threads() {
    let lines = traced("log", "message", |world| async move {
        world.process("a", || {
            let early = thread::spawn(|| {
                thread::sleep(2 * SECOND);
                tracing::warn!("on an earlier thread");
            });
            thread::sleep(SECOND);
            tracing::info!("before");
            tracing::subscriber::set_global_default(Own).unwrap();
            tracing::trace!("after");
            thread::spawn(|| tracing::error!("on a later thread")).join().unwrap();
            early.join().unwrap();
        });
        world.process("b", || {
            thread::sleep(3 * SECOND);
            tracing::info!("has none");
        });
        sleep(4 * SECOND).await;
    });
    assert_eq!(lines, ["a 1 before", "a 1 own TRACE", "a 1 own ERROR", "a 2 own WARN", "b 3 has none"]);
}

/// Counts how often it is formatted.
struct Counted(Arc<AtomicU32>);

impl fmt::Display for Counted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0.fetch_add(1, Ordering::Relaxed))
    }
}

#[test]
fn a_process_runs_the_same_code_with_and_without_a_trace() {
    let formatted = |trace| {
        text_of(move || {
            let count = Arc::new(AtomicU32::new(0));
            let counted = Counted(count.clone());
            let outcome = Sim::with(Seed(1), Config { trace, ..Config::default() }).run(|world| async move {
                world.process("a", move || {
                    tracing::debug!("{counted}");
                    tracing::trace!("{counted}");
                    log::debug!("{counted}");
                    log::trace!("{counted}");
                });
                sleep(SECOND).await;
            });
            format!("{count:?} {}", outcome.digest)
        })
    };
    assert_eq!(formatted(true), formatted(false));
    assert!(formatted(false).starts_with("2 "));
}

#[test]
fn a_segment_has_its_data() {
    let lines = traced("send", "payload", |world| async move {
        world.process("server", || {
            let (mut stream, _) = std::net::TcpListener::bind("0.0.0.0:80")?.accept()?;
            stream.read_exact(&mut [0; 19])?;
            stream.write_all(b"HTTP/1.1 404 Not Found\r\n\r\n")
        });
        world.process("client", || {
            thread::sleep(SECOND);
            let mut stream = std::net::TcpStream::connect("server:80")?;
            stream.write_all(b"GET /a HTTP/1.1\r\n\r\n")?;
            stream.read_to_end(&mut Vec::new()).map(drop)
        });
        sleep(2 * SECOND).await;
    });
    assert_eq!(lines, ["client 1 GET /a", "server 1 HTTP/1.1 404 Not Found"]);
}

#[test]
fn a_power_loss_says_what_it_took() {
    let lines = traced("disk", "message", |world| async move {
        let node = world.process("a", || {
            let synced = |path: &str| fs::File::open(path)?.sync_all();
            for path in ["/log", "/old", "/removed", "/replaced"] {
                fs::write(path, "1\n")?;
                synced(path)?;
            }
            synced("/")?;
            fs::File::options().append(true).open("/log")?.write_all(b"2\n")?;
            fs::rename("/old", "/new")?;
            fs::remove_file("/removed")?;
            fs::write("/next", "2\n")?;
            fs::rename("/next", "/replaced")?;
            fs::write("/wal", "")
        });
        sleep(SECOND).await;
        world.disk(node, |disk| disk.power_loss(PowerLoss::LoseAll, 1_000_000_000, &mut Calm));
    });
    let losses = [
        r#"a 1 /log lost its end, from byte 2: it was never synced after the write of "2""#,
        "/new is /old again: its directory was never synced after the rename",
        "/replaced is the old file again: its directory was never synced after it was replaced",
        "/wal is gone: its directory was never synced after it was created",
        "/removed is back: its directory was never synced after it was removed",
    ];
    assert_eq!(lines.last().unwrap().lines().collect::<Vec<_>>(), losses);
}

#[inline(never)]
fn deposit(balance: &Mutex<u32>) {
    *balance.lock().unwrap() += 1;
}

#[test]
fn each_thread_of_a_deadlock_says_what_it_waits_for_and_where() {
    let waits = text_of(|| {
        let mut sim = Sim::new(Seed(1));
        let outcome = sim.run(|world| async move {
            world.process("bank", || {
                let balance = Mutex::new(0);
                let _held = balance.lock();
                thread::scope(|scope| {
                    let teller = thread::Builder::new().name("teller".into());
                    teller.spawn_scoped(scope, || deposit(&balance)).unwrap().join().unwrap();
                });
            });
            world.process("server", || std::net::TcpListener::bind("0.0.0.0:80")?.accept().map(drop));
            world.process("client", || {
                thread::sleep(SECOND);
                assert!(
                    std::net::TcpStream::connect("server:81").is_err()
                        && std::net::TcpStream::connect("sever:80").is_err()
                );
            });
            std::future::pending::<()>().await;
        });
        assert_eq!(outcome.findings.len(), 1);
        sim.waits(true).into_iter().map(|wait| wait.text + "\n").collect()
    });
    for line in [
        "client looks for 'sever', but the nodes are bank, server, client",
        "client is refused at server:81, last at 1 s: server listens only on port 80",
        "thread 'main' of node 'bank' waits for the end of a thread, in processes::output::each_thread",
        "thread 'teller' of node 'bank' waits for a mutex, in processes::output::deposit",
        "thread 'main' of node 'server' waits for an event of its files, sockets and timers (port 80)",
    ] {
        assert!(waits.contains(line), "{line} is not in\n{waits}");
    }
}

#[test]
fn a_node_that_blocks_its_world_is_named_with_the_place() {
    let blocked = crate::run(1, |world| {
        guard::refuse_files();
        async move {
            let (_sender, receiver) = mpsc::channel::<()>();
            world.node("idle", || sleep(SECOND));
            sleep(SECOND / 2).await;
            receiver.recv().unwrap();
        }
    });
    let text = blocked.unwrap_err();
    assert!(
        text.starts_with("the test itself is blocked: it waits on a channel, in processes::output::a_node"),
        "{text}"
    );
    assert!(text.ends_with("waits for a timer"), "{text}");
}
