//! A reader that others overtake, and a record that takes long.

use std::time::Duration;

use stormglass_sim::net::{Fate, Rule};
use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim, World};
use stormglass_systems::gfs::client::Client;
use stormglass_systems::gfs::message::Opened;
use stormglass_systems::gfs::protocol::Settings;
use stormglass_systems::gfs::spec::Probe;
use stormglass_systems::gfs::{chunkserver, master};
use stormglass_systems::retry::Retry;

const SECOND: Duration = Duration::from_secs(1);

fn client() -> Client {
    Client::new(
        "master:7000".into(),
        Retry { patience: Some(10 * SECOND), ..Retry::default() },
        Probe::disabled(),
    )
}

/// Starts a master and two chunkservers, and creates a file.
async fn start(world: World, chunk_size: u64) -> Opened {
    let settings = Settings { chunk_size, replicas: 2, ..Settings::default() };
    world.node("master", move || master::run(master::Config { settings, ..Default::default() }));
    for host in ["one", "two"] {
        let config = chunkserver::Config { name: format!("{host}:7000"), ..Default::default() };
        world.node(host, move || chunkserver::run(config.clone()));
    }
    sleep(2 * SECOND).await;
    client().create("/file").await.unwrap();
    client().open("/file").await.unwrap().unwrap()
}

#[test]
fn records_that_are_appended_during_a_read_are_no_padding() {
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        let (file, mut writer, mut reader) = (start(world, 1024).await, client(), client());
        writer.append(&file, &[1; 200]).await.unwrap();
        // The reader has the first chunk when its question for the second one is held up.
        world.rule(Rule::new(Fate::Drop).kind("FindLocations").nth(2));
        let fill = async {
            sleep(SECOND / 10).await;
            while writer.append(&file, &[2; 200]).await.unwrap() < 1024 {}
        };
        let (read, ()) = futures::join!(reader.read(&file, 0, 1024), fill);
        assert_eq!(read.unwrap(), client().read(&file, 0, 1024).await.unwrap());
    });
    outcome.unwrap();
}

#[test]
fn a_long_record_has_more_time() {
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        let file = start(world, 64 << 20).await;
        world.rule(Rule::new(Fate::Delay(SECOND * 6 / 10)).kind("Apply"));
        assert_eq!(client().append(&file, &vec![1; 1 << 20]).await, Ok(0));
    });
    outcome.unwrap();
}
