//! The HTTP/2 servers as linked processes.

mod http2;

use std::time::Duration;

use http2::{client, serve};
use stormglass::Stage;
use tokio::net::{TcpListener, TcpStream};
use tokio::spawn;
use tokio::time::{sleep, timeout};

#[stormglass::story(from = 0)]
async fn passes(stage: Stage) {
    story(stage).await;
}

#[stormglass::story(from = 0, workers = 1)]
async fn one_worker(stage: Stage) {
    story(stage).await;
}

async fn story(stage: Stage) {
    let world = stage.world();
    let servers = [1, 2, 3].map(|id| world.process(&format!("n{id}"), move || serve(id)));
    for key in 1..=3 {
        stage.client(&format!("c{key}"), client(key));
    }
    stormglass::sim::time::sleep(Duration::from_secs(3)).await;
    world.partition(&servers[..1], &servers[2..]);
    stormglass::sim::time::sleep(Duration::from_secs(2)).await;
    world.heal();
}
