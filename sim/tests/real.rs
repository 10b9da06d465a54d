//! The same node code, in a world and on real loopback sockets.

use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Wake};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_sim::net::rpc::{self, Request};
use stormglass_sim::net::{TcpListener, TcpStream, UdpSocket};
use stormglass_sim::time::{Instant, sleep, timeout};
use stormglass_sim::{Config, Seed, Sim, node, real, select, task};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const LOOPBACK: &str = "127.0.0.1:0";

/// Runs the code with real sockets, and in worlds with and without calls over TCP.
fn in_every_world<F: Future>(code: impl Fn() -> F) {
    real::block_on(async { code().await }).expect("a runtime");
    for rpc_over_streams in [false, true] {
        let config = Config { rpc_over_streams, ..Config::default() };
        Sim::with(Seed(1), config).run(|_| code()).unwrap();
    }
}

#[test]
fn streams_echo() {
    in_every_world(|| async {
        let listener = TcpListener::bind(LOOPBACK).await.expect("a free port");
        let address = listener.local_addr().expect("bound");
        let server = task::spawn(async move {
            let (mut stream, _) = listener.accept().await?;
            let (mut read, mut write) = stream.split();
            tokio::io::copy(&mut read, &mut write).await?;
            write.shutdown().await
        });
        let stream = TcpStream::connect(address).await.expect("a listener");
        stream.set_nodelay(true).expect("open");
        assert_eq!(stream.peer_addr().expect("open"), address);
        let sent: Vec<u8> = (0..300_000_u32).map(|i| (i / 7) as u8).collect();
        let (mut read, mut write) = stream.into_split();
        let writing = task::spawn({
            let sent = sent.clone();
            async move { write.write_all(&sent).await }
        });
        let mut got = Vec::new();
        read.read_to_end(&mut got).await.expect("echoed");
        assert!(got == sent, "{} bytes of {}", got.len(), sent.len());
        writing.await.expect("runs").expect("written");
        server.await.expect("runs").expect("echoed");
        let refused = TcpStream::connect(address).await.expect_err("the listener is gone");
        assert_eq!(refused.kind(), std::io::ErrorKind::ConnectionRefused);
    });
}

#[test]
fn streams_end_with_the_same_errors() {
    in_every_world(|| async {
        let listener = TcpListener::bind_with_backlog(LOOPBACK, 5).await.expect("a free port");
        let address = listener.local_addr().expect("bound");
        let (near, accepted) = futures::join!(TcpStream::connect(address), listener.accept());
        let (mut near, (far, from)) = (near.expect("connects"), accepted.expect("accepts"));
        assert_eq!(from, near.local_addr().expect("open"));
        near.write_all(b"unread").await.expect("open");
        assert_eq!(far.peek(&mut [0; 3]).await.expect("open"), 3);
        drop(far);
        let error = near.read(&mut [0]).await.expect_err("closed with bytes unread");
        assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset);

        let (near, accepted) = futures::join!(TcpStream::connect(address), listener.accept());
        let (mut near, (far, _)) = (near.expect("connects"), accepted.expect("accepts"));
        drop(far);
        assert_eq!(near.read(&mut [0]).await.expect("closed with nothing unread"), 0);
    });
}

#[derive(Serialize, Deserialize)]
struct Double(u64);
impl Request for Double {
    type Reply = u64;
    const NAME: &'static str = "Double";
}

#[derive(Serialize, Deserialize)]
struct Silence;
impl Request for Silence {
    type Reply = ();
    const NAME: &'static str = "Silence";
}

#[test]
fn calls_return_a_reply_refused_or_unknown() {
    in_every_world(|| async {
        let mut server = rpc::Server::bind(LOOPBACK).await.expect("a free port");
        let address = server.local_addr();
        server.on(|_, Double(number): Double| async move { number * 2 });
        let serving = task::spawn(server.serve());
        let wait = Duration::from_secs(5);
        let mut calls = task::JoinSet::new();
        for number in 0..50 {
            calls.spawn(async move { (number, rpc::call(address, &Double(number), wait).await) });
        }
        while let Some(done) = calls.join_next().await {
            let (number, reply) = done.expect("runs");
            assert_eq!(reply, Ok(number * 2));
        }
        let refused = rpc::call(address, &Silence, wait).await.expect_err("not served");
        assert!(refused.is_refused(), "{refused}");
        serving.abort();
        assert!(serving.await.expect_err("aborted").is_cancelled());

        let mut silent = rpc::Server::bind(LOOPBACK).await.expect("a free port");
        let address = silent.local_addr();
        silent.on_maybe(|_, _: Silence| async { None });
        let serving = task::spawn(silent.serve());
        let unknown = rpc::call(address, &Silence, Duration::from_millis(50)).await.expect_err("no reply");
        assert!(!unknown.is_refused(), "{unknown}");
        serving.abort();

        let mut one_by_one = rpc::listen::<Double>(LOOPBACK).await.expect("a free port");
        let address = one_by_one.local_addr();
        let (reply, ()) = futures::join!(rpc::call(address, &Double(4), wait), async {
            let call = one_by_one.next().await.expect("a request");
            let twice = call.request().0 * 2;
            call.reply(&twice);
        });
        assert_eq!(reply, Ok(8));
    });
}

#[test]
fn datagrams_echo() {
    in_every_world(|| async {
        let server = UdpSocket::bind(LOOPBACK).await.expect("a free port");
        let address: SocketAddr = server.local_addr().expect("bound");
        let client = UdpSocket::bind(LOOPBACK).await.expect("a free port");
        client.connect(address).await.expect("an address");
        client.send(b"ping").await.expect("small");
        let mut buffer = [0; 16];
        let (length, from) = server.recv_from(&mut buffer).await.expect("arrives");
        assert_eq!((&buffer[..length], from), (&b"ping"[..], client.local_addr().expect("bound")));
        server.send_to(b"pong", from).await.expect("small");
        assert_eq!(client.recv(&mut buffer).await.expect("arrives"), 4);
    });
}

#[test]
fn addresses_and_refusals_are_those_of_linux() {
    in_every_world(|| async {
        let anywhere = TcpListener::bind("0.0.0.0:0").await.expect("a free port");
        assert!(anywhere.local_addr().expect("bound").ip().is_unspecified());
        let closed = UdpSocket::bind(LOOPBACK).await.expect("a free port").local_addr().expect("bound");
        let socket = UdpSocket::bind(LOOPBACK).await.expect("a free port");
        socket.connect(closed).await.expect("an address");
        socket.send(b"x").await.expect("nothing is known yet");
        let refused = socket.recv(&mut [0; 4]).await.expect_err("nothing listens");
        assert_eq!(refused.kind(), std::io::ErrorKind::ConnectionRefused);
        let to_all = socket.send_to(b"x", "255.255.255.255:9").await.expect_err("not allowed");
        assert_eq!(to_all.kind(), std::io::ErrorKind::PermissionDenied);

        let server = rpc::Server::bind(LOOPBACK).await.expect("a free port");
        let taken = TcpListener::bind(server.local_addr()).await.expect_err("calls use TCP");
        assert_eq!(taken.kind(), std::io::ErrorKind::AddrInUse);
        let address = server.local_addr();
        drop(server);
        TcpListener::bind(address).await.expect("free again at once");
    });
}

#[test]
fn an_aborted_task_ends_soon_but_not_at_once() {
    in_every_world(|| async {
        let listener = TcpListener::bind(LOOPBACK).await.expect("a free port");
        let address = listener.local_addr().expect("bound");
        let server = task::spawn(async move { while listener.accept().await.is_ok() {} });
        sleep(Duration::from_millis(5)).await;
        server.abort();
        TcpListener::bind(address).await.expect_err("the task still has the port");
        assert!(server.await.expect_err("aborted").is_cancelled());
        TcpListener::bind(address).await.expect("free");
    });
}

#[test]
fn who_joins_a_task_may_handle_its_supervised_panic() {
    let supervisor = || async {
        let panicked = task::spawn(async { panic!("expected") }).await.expect_err("it panics");
        assert!(panicked.is_panic());
    };
    real::block_on(supervisor()).expect("a runtime");
    let mut sim = Sim::new(Seed(1));
    sim.supervised_panics(["expected"]);
    sim.run(|_| supervisor()).unwrap();
    drop(sim);
    let outcome = Sim::new(Seed(1)).run(|_| supervisor());
    assert!(outcome.findings[0].message.contains("expected"), "{:?}", outcome.findings);
    let outcome = Sim::new(Seed(1)).run(|_| async {
        // The code does not ask why the task has failed.
        let _ = task::spawn(async { panic!("unexpected") }).await;
    });
    assert!(outcome.findings[0].message.contains("unexpected"), "{:?}", outcome.findings);
    let outcome = Sim::new(Seed(1)).run(|_| async {
        let handle = task::spawn(async { panic!("never joined") });
        sleep(Duration::from_secs(1)).await;
        drop(handle);
    });
    assert!(outcome.findings[0].message.contains("never joined"), "{:?}", outcome.findings);
}

#[test]
fn select_asks_all_conditions_before_it_makes_a_future() {
    in_every_world(|| async {
        let made = std::cell::Cell::new(false);
        let first = || {
            made.set(true);
            std::future::pending::<()>()
        };
        let picked = select! {
            () = first() => "first",
            () = std::future::ready(()), if !made.get() => "second",
        };
        assert_eq!(picked, "second");
    });
}

#[test]
fn timers_tasks_and_select_work() {
    in_every_world(|| async {
        let start = Instant::now();
        sleep(Duration::from_millis(20)).await;
        assert!(Instant::now() - start >= Duration::from_millis(20));
        timeout(Duration::from_millis(5), std::future::pending::<()>()).await.expect_err("never ready");
        assert_eq!(timeout(Duration::from_secs(5), async { 7 }).await.expect("at once"), 7);

        let picked = select! {
            () = sleep(Duration::from_secs(60)) => "late",
            () = sleep(Duration::from_millis(5)) => "early",
        };
        assert_eq!(picked, "early");

        let mut tasks = task::JoinSet::new();
        for number in [30_u64, 20, 10] {
            tasks.spawn(async move {
                sleep(Duration::from_millis(number * 2)).await;
                number
            });
        }
        let mut order = Vec::new();
        while let Some(done) = tasks.join_next().await {
            order.push(done.expect("runs"));
        }
        assert_eq!(order, [10, 20, 30]);
        task::yield_now().await;
        let handle = task::spawn(std::future::pending::<()>());
        handle.abort();
        assert!(handle.await.expect_err("aborted").is_cancelled());
    });
}

#[test]
fn is_simulated_tells_worlds_from_real_runs() {
    let simulated = real::block_on(async { node::is_simulated() }).expect("a runtime");
    assert!(!simulated);
    assert!(Sim::new(Seed(1)).run(|_| async { node::is_simulated() }).unwrap());
}

#[test]
fn a_failed_write_is_reported_by_sync_all() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("full");
    // The device has no room. Tokio begins the write and keeps its error for the next one.
    std::os::unix::fs::symlink("/dev/full", &file).expect("a link");
    let synced = real::block_on(async {
        let mut file = stormglass_sim::fs::File::create(file).await?;
        file.write_all(b"lost").await?;
        file.sync_all().await
    });
    assert_eq!(synced.expect("a runtime").expect_err("no room").kind(), std::io::ErrorKind::StorageFull);
}

/// Polls a future that waits, and drops it. Returns how many copies of its waker were kept before and after the drop.
fn kept_wakers(future: impl Future) -> (usize, usize) {
    struct Counted;
    impl Wake for Counted {
        fn wake(self: Arc<Self>) {}
    }
    let counted = Arc::new(Counted);
    let mut future = Box::pin(future);
    assert!(future.as_mut().poll(&mut Context::from_waker(&counted.clone().into())).is_pending());
    let before = Arc::strong_count(&counted) - 1;
    drop(future);
    (before, Arc::strong_count(&counted) - 1)
}

#[test]
fn dropped_sleeps_and_calls_keep_nothing() {
    #[derive(Serialize, Deserialize)]
    struct Ignored;
    impl Request for Ignored {
        type Reply = ();
        const NAME: &'static str = "Ignored";
    }
    in_every_world(|| async {
        let hour = Duration::from_secs(3600);
        assert_eq!(kept_wakers(sleep(hour)), (1, 0));
        let listener = rpc::listen::<Ignored>(LOOPBACK).await.expect("a free port");
        let address = listener.local_addr();
        // Opens the connection, if there is one.
        rpc::call(address, &Ignored, Duration::from_millis(50)).await.expect_err("it is not answered");
        let (before, after) = kept_wakers(rpc::call(address, &Ignored, hour));
        assert!(after < before && after == 0, "{before} wakers, then {after}");
    });
}
