//! Tests what nodes share with the test and with each other.
#![expect(clippy::disallowed_methods, reason = "code that does not know the simulator")]

use std::time::Duration;

use stormglass::{Stage, story};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);

async fn greeter() -> std::io::Result<()> {
    let listener = TcpListener::bind("0.0.0.0:80").await?;
    loop {
        listener.accept().await?.0.write_u8(1).await?;
    }
}

#[story(seeds = 3, from = 1, shrink = "1ms")]
async fn tokio_on_a_native_node_survives_restarts(stage: Stage) {
    let world = stage.world();
    let server = world.node("server", greeter);
    for client in ["first", "second"] {
        sleep(SECOND).await;
        world.crash(server);
        world.restart(server);
        sleep(SECOND).await;
        stage.client(client, async {
            assert_eq!(TcpStream::connect("server:80").await.unwrap().read_u8().await.unwrap(), 1);
        });
    }
}

#[story(seeds = 1)]
#[should_panic(expected = "the invariant at scenarios/tests/story/sharing.rs:")]
#[expect(clippy::disallowed_types, reason = "the lock is meant to block")]
async fn an_invariant_that_blocks_is_named(stage: Stage) {
    let state = std::sync::Arc::new(std::sync::Mutex::new("valid"));
    let shared = state.clone();
    let server = stage.world().process("server", move || std::fs::write("state", *shared.lock().unwrap()));
    stage.watch(move || {
        assert_eq!(*state.lock().unwrap(), "valid");
        Ok(())
    });
    stage.world().wait(server).await;
}

#[story(seeds = 5, from = 1, shrink = "1ms")]
async fn a_channel_wakes_the_main_function_of_another_process(stage: Stage) {
    let counter = tokio::sync::watch::Sender::new(0);
    let nodes = [1, 2].map(|turn| {
        let counter = counter.clone();
        stage.world().process(&format!("node-{turn}"), move || {
            let counter = counter.clone();
            async move {
                counter.subscribe().wait_for(|count| *count == turn).await.unwrap();
                sleep(SECOND).await;
                counter.send_replace(turn + 1);
            }
        })
    });
    sleep(SECOND).await;
    counter.send_replace(1);
    stage.world().wait(nodes[1]).await;
    assert_eq!(*counter.borrow(), 3);
}
