//! Wallets whose nodes are far apart, or busy.

use std::time::Duration;

use stormglass_sim::net::rpc::{self, Server};
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim};
use stormglass_systems::bitcoin::message::{GetCoins, OutPoint, Submit};
use stormglass_systems::bitcoin::node;
use stormglass_systems::bitcoin::protocol::{FULL, Rules};
use stormglass_systems::bitcoin::spec::Probe;
use stormglass_systems::bitcoin::wallet::{PayError, Wallet};
use stormglass_systems::retry::Retry;
use stormglass_systems::signature::{Digest, SecretKey};

const SECOND: Duration = Duration::from_secs(1);

fn rules() -> Rules {
    Rules { adjust_every: 10_000, ..Rules::simulated() }
}

fn wallet(nodes: &[&str]) -> Wallet {
    let nodes = nodes.iter().map(|node| (*node).to_owned()).collect();
    let retry = Retry { patience: Some(40 * SECOND), ..Retry::default() };
    Wallet::new(nodes, rules(), SecretKey::simulated(1), 1, retry, Probe::disabled())
}

/// Two miners know nothing of each other. The chain of the first has more headers than a reply, and that of the second still more.
#[test]
fn a_wallet_follows_a_long_reorganisation() {
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        let mut wallet = wallet(&["first:7000", "second:7000"]);
        for (host, seconds) in [("first", 26), ("second", 40)] {
            let name = format!("{host}:7000");
            let config = node::Config::new(name.clone(), Vec::new(), rules());
            let config = node::Config { hash_rate: 10_000, owners: vec![wallet.owner()], ..config };
            let miner = world.node(host, move || node::run(config.clone()));
            sleep(seconds * SECOND).await;
            let coins = rpc::call(&name, &GetCoins(wallet.owner()), SECOND).await.unwrap();
            assert!(coins.len() > 220, "{host} has {} rewards", coins.len());
            assert!(wallet.confirm(coins[0].0.transaction).await.is_ok(), "a reward of {host}");
            world.crash(miner);
        }
    });
    outcome.unwrap();
}

#[test]
fn a_payment_is_not_void_because_a_node_has_no_room_for_it() {
    let outcome = Sim::new(Seed(1)).run(|_| async move {
        let mut node = Server::bind("127.0.0.1:7000").await.unwrap();
        node.on(|_, GetCoins(_)| async {
            vec![(OutPoint { transaction: Digest::default(), index: 0 }, 100)]
        });
        node.on(|_, Submit(_)| async { Err(FULL.to_owned()) });
        drop(spawn(node.serve()));
        let mut wallet = wallet(&["127.0.0.1:7000"]);
        assert_eq!(wallet.pay(wallet.owner(), 10, 1).await, Err(PayError::Unconfirmed));
    });
    outcome.unwrap();
}
