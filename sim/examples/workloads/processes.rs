//! Calls and heartbeats between linked processes, which use tokio's runtime and sockets.
#![expect(clippy::disallowed_methods, reason = "processes use tokio directly")]

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use stormglass_sim::{Ratio, Seed, Sim, World, guard};
use tokio::net::UdpSocket;
use tokio::time::{Instant, sleep, sleep_until};

use super::{CHECK, MS, OPERATIONS, PERIOD, SEED, config, count, nanos, run_in};

/// Runs a world in a fork, as processes need it. `main` gets a counter of operations. Returns the virtual time.
fn in_fork<F: Future<Output: 'static>>(main: impl FnOnce(World, Arc<AtomicU64>) -> F) -> u64 {
    let result = guard::in_fork(Duration::from_secs(60), || {
        let operations = Arc::new(AtomicU64::new(0));
        let sim = Sim::with(Seed(SEED), config(Ratio::ZERO));
        let now = run_in(sim, |world| main(world, operations.clone()));
        [operations.load(Ordering::Relaxed), CHECK.get(), now]
            .iter()
            .flat_map(|it| it.to_le_bytes())
            .collect()
    });
    let result = result.unwrap_or_else(|error| panic!("{error}"));
    let mut numbers =
        result.chunks(8).map(|chunk| u64::from_le_bytes(chunk.try_into().expect("eight bytes")));
    let mut next = || numbers.next().expect("three numbers");
    OPERATIONS.set(next());
    CHECK.set(next());
    next()
}

/// One request at a time, with 64 bytes, and its reply.
pub(super) fn calls(n: u64) -> u64 {
    in_fork(|world, operations| async move {
        world.process("server", || async {
            let socket = UdpSocket::bind("0.0.0.0:1000").await?;
            let mut buffer = [0; 64];
            loop {
                let (length, from) = socket.recv_from(&mut buffer).await?;
                socket.send_to(&buffer[..length], from).await?;
            }
            #[expect(unreachable_code, reason = "names the type of error")]
            Ok::<(), std::io::Error>(())
        });
        let client = world.process("client", move || {
            let operations = operations.clone();
            async move {
                let socket = UdpSocket::bind("0.0.0.0:1000").await?;
                socket.connect("server:1000").await?;
                sleep(nanos(5 * MS)).await;
                let mut buffer = [7; 64];
                for _ in 0..n {
                    socket.send(&buffer).await?;
                    assert_eq!(socket.recv(&mut buffer).await?, 64);
                    operations.fetch_add(1, Ordering::Relaxed);
                }
                Ok::<(), std::io::Error>(())
            }
        });
        while world.is_up(client) {
            stormglass_sim::time::sleep(Duration::from_secs(1)).await;
        }
        assert_eq!(world.errors(), [""; 0]);
        count(0);
    })
}

async fn heartbeats(me: usize, nodes: usize, operations: Arc<AtomicU64>) -> std::io::Result<()> {
    let socket = Arc::new(UdpSocket::bind("0.0.0.0:1000").await?);
    let receiver = socket.clone();
    tokio::spawn(async move {
        let mut buffer = [0; 128];
        while receiver.recv_from(&mut buffer).await.is_ok() {
            operations.fetch_add(1, Ordering::Relaxed);
        }
    });
    sleep(nanos(PERIOD / nodes as u64 * me as u64)).await;
    let mut next = Instant::now();
    loop {
        for peer in (0..nodes).filter(|peer| *peer != me) {
            socket.send_to(&[me as u8; 100], super::address(peer)).await?;
        }
        next += nanos(PERIOD);
        sleep_until(next).await;
    }
}

/// Heartbeats of 100 bytes between all nodes, every 10 ms.
pub(super) fn cluster(nodes: usize, seconds: u64) -> u64 {
    in_fork(|world, operations| async move {
        for me in 0..nodes {
            let operations = operations.clone();
            world.process(&format!("n{me}"), move || heartbeats(me, nodes, operations.clone()));
        }
        stormglass_sim::time::sleep(Duration::from_secs(seconds)).await;
    })
}
