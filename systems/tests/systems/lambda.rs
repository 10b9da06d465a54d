//! Containers that are loaded on demand, outside of their assumptions.

use std::time::Duration;

use stormglass_sim::net::rpc;
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim};
use stormglass_systems::lambda::client::{Client, Config};
use stormglass_systems::lambda::message::{Failure, Invoke};
use stormglass_systems::lambda::protocol::image::Layer;
use stormglass_systems::lambda::{origin, worker};

const SECOND: Duration = Duration::from_secs(1);

/// Replaces the image of a function that pauses for half a minute before each read. Returns what it reads, if the origin deletes
/// old images after `expires` seconds without a read.
fn read_late(expires: u32) -> Result<Vec<u8>, Failure> {
    let outcome = Sim::new(Seed(1)).run(move |world| async move {
        let config =
            origin::Config { collect_every: 5 * SECOND, expires: expires * SECOND, ..Default::default() };
        world.node("origin", move || origin::run(config.clone()));
        world.node("worker", || worker::run(worker::Config { work: 30 * SECOND, ..Default::default() }));
        let key = [0; 32];
        let mut client = Client::new(Config::new("origin:7000".into(), vec!["worker:7000".into()], key));
        let image = |content: &str| [Layer::from([("file".to_owned(), Some(content.into()))])];
        client.upload("function", &image("old")).await.unwrap();
        let invoke =
            Invoke { function: "function".into(), key, path: "file".into(), input: Vec::new().into() };
        let running = spawn(async move { rpc::call("worker:7000", &invoke, 100 * SECOND).await.unwrap() });
        sleep(SECOND).await;
        client.upload("function", &image("new")).await.unwrap();
        running.await.unwrap().map(|invoked| invoked.found.unwrap().0.to_vec())
    });
    outcome.unwrap()
}

/// Negative control: a function keeps its image only if it reads before the root expires.
#[test]
fn a_function_that_runs_too_long_loses_its_image() {
    assert_eq!([120, 5].map(read_late), [Ok(b"old".to_vec()), Err(Failure::Deleted)]);
}
