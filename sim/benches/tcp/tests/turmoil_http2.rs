//! The HTTP/2 servers on turmoil, with its default tick of 1 ms.

mod http2;

use std::time::Duration;

use http2::{client, serve};
use tokio::spawn;
use tokio::time::{sleep, timeout};
use turmoil::net::{TcpListener, TcpStream};

#[test]
fn passes() {
    for seed in 0..std::env::var("SEEDS").map_or(100, |n| n.parse().unwrap()) {
        let mut sim = turmoil::Builder::new()
            .rng_seed(seed)
            .enable_random_order()
            .max_message_latency(Duration::from_millis(10))
            .simulation_duration(Duration::from_secs(60))
            .build();
        for id in 1..=3 {
            sim.host(format!("n{id}"), move || async move { Ok(serve(id).await?) });
        }
        for key in 1..=3 {
            sim.client(format!("c{key}"), async move { Ok(client(key).await) });
        }
        while sim.elapsed() < Duration::from_secs(3) {
            sim.step().unwrap();
        }
        // turmoil never resends what a partition has dropped, which would end the connection permanently.
        sim.hold("n1", "n3");
        while sim.elapsed() < Duration::from_secs(5) {
            sim.step().unwrap();
        }
        sim.release("n1", "n3");
        sim.run().unwrap();
    }
}
