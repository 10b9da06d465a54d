//! Tests that a report shows the message at which a node has failed, also if others have woken it.

use std::io;
use std::time::Duration;

use stormglass::sim::net::UdpSocket;
use stormglass::sim::time::sleep;
use stormglass::{Stage, story};

use super::run;

const MILLISECOND: Duration = Duration::from_millis(1);

async fn server() -> io::Result<()> {
    let (socket, mut buffer) = (UdpSocket::bind("0.0.0.0:80").await?, [0; 100]);
    loop {
        let (length, from) = socket.recv_from(&mut buffer).await?;
        assert!(&buffer[..length] != b"poison", "a bad message");
        sleep(3 * MILLISECOND).await;
        socket.send_to(b"done", from).await?;
    }
}

async fn sender(texts: &[&str], delay: u32) -> io::Result<()> {
    let socket = UdpSocket::bind("0.0.0.0:80").await?;
    sleep(delay * MILLISECOND).await;
    for text in texts {
        socket.send_to(text.as_bytes(), "server:80").await?;
        sleep(20 * MILLISECOND).await;
    }
    std::future::pending().await
}

#[story(seeds = 1, from = 1, native = true)]
#[ignore = "part of another test"]
async fn a_backlog_has_a_bad_message(stage: Stage) {
    let world = stage.world();
    let server = world.node("server", server);
    world.node("old", || sender(&["one", "two", "three", "four", "poison", "five"], 200));
    for (name, delay) in [("a", 950), ("b", 960), ("c", 970)] {
        world.node(name, move || sender(&["five", "six", "seven", "eight", "nine", "ten"], delay));
    }
    sleep(100 * MILLISECOND).await;
    world.pause(server);
    sleep(1000 * MILLISECOND).await;
    world.resume(server);
    sleep(1000 * MILLISECOND).await;
}

#[test]
fn the_report_of_a_panic_has_the_last_message() {
    let folder = tempfile::tempdir().unwrap();
    run(folder.path(), &["last_read::a_backlog_has_a_bad_message", "--ignored"])
        .has(101, &["a bad message", "sends \"poison\" to server"]);
}
