//! Faults that name their targets by host names, and holds in both directions.

use std::time::Duration;

use stormglass_sim::net::UdpSocket;
use stormglass_sim::{Seed, Sim, time};

const SECOND: Duration = Duration::from_secs(1);

/// Sends a datagram to a peer, and waits for that of the peer.
async fn greet(peer: &str) {
    let socket = UdpSocket::bind("0.0.0.0:7").await.unwrap();
    time::sleep(SECOND).await;
    socket.send_to(b"hello", format!("{peer}:7")).await.unwrap();
    socket.recv_from(&mut [0; 8]).await.unwrap();
}

#[test]
fn a_hold_between_two_hosts_delays_both_directions() {
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        let [a, b] = ["a", "b"].map(|name| world.node(name, std::future::pending::<()>));
        assert_eq!(world.hosts(["b", "a"]), [b, a]);
        world.hold_between(world.host("a"), world.host("b"));
        let greetings = [world.spawn_on(a, greet("b")), world.spawn_on(b, greet("a"))];
        time::sleep(10 * SECOND).await;
        assert!(greetings.iter().all(|greeting| !greeting.is_finished()));
        world.release_between(b, a);
        time::sleep(SECOND).await;
        assert!(greetings.iter().all(|greeting| greeting.is_finished()));
    });
    outcome.unwrap();
}

#[test]
fn an_unknown_host_name_fails_with_the_known_ones() {
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        world.node("server", std::future::pending::<()>);
        world.hosts(["sever"]);
    });
    let finding = outcome.findings[0].to_string();
    assert!(finding.contains(r#"there is no node 'sever'; the nodes are ["server"]"#), "{finding}");
}
