//! Copies after a restart of the server, and accesses that are given up.

use std::time::Duration;

use stormglass_sim::time::{sleep, timeout};
use stormglass_sim::{Seed, Sim};
use stormglass_systems::dfs::bugs::Bugs;
use stormglass_systems::dfs::client::{Caching, Client};
use stormglass_systems::dfs::memory::{self, Memory};
use stormglass_systems::dfs::spec::Probe;
use stormglass_systems::dfs::{manager, server};
use stormglass_systems::retry::Retry;

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_client_relies_on_the_promises_of_a_server_that_has_restarted() {
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        let server = world.node("server", || server::run(server::Config::default()));
        let new = || {
            Client::new(
                "server:7000".into(),
                Caching::Promises,
                Retry::default(),
                Bugs::NONE,
                Probe::disabled(),
            )
        };
        let (reader, mut writer) = (new(), new());
        for _ in 0..5 {
            reader.read("file").await.unwrap();
            writer.write("file", "content").await.unwrap();
        }
        world.crash(server);
        world.restart(server);
        sleep(3 * SECOND).await;
        reader.read("file").await.unwrap();
        let before = world.now();
        assert_eq!(reader.read("file").await, Ok(Some("content".to_owned())));
        assert_eq!(world.now(), before, "it has asked the server");
    });
    outcome.unwrap();
}

#[test]
fn an_access_that_is_given_up_blocks_no_page() {
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        let nodes = vec!["127.0.0.1:7001".to_owned(), "127.0.0.1:7002".to_owned()];
        let address = "127.0.0.1:7000".to_owned();
        let config = manager::Config { address: address.clone(), nodes: nodes.clone(), bugs: Bugs::NONE };
        drop(stormglass_sim::task::spawn(manager::run(config)));
        sleep(SECOND).await;
        let new = |node: usize| {
            let (address, manager, probe) = (nodes[node].clone(), address.clone(), Probe::disabled());
            Memory::new(memory::Config {
                address,
                manager,
                node: node as u64,
                pages: 1,
                bugs: Bugs::NONE,
                probe,
            })
        };
        let (mut first, mut second) = (new(0).await.unwrap(), new(1).await.unwrap());
        assert!(futures::FutureExt::now_or_never(first.write("cell", "given up")).is_none());
        sleep(SECOND).await;
        assert!(timeout(5 * SECOND, second.write("cell", "second")).await.is_ok(), "at {:?}", world.now());
        assert_eq!(first.read("cell").await.as_deref(), Some("second"));
    });
    outcome.unwrap();
}
