//! What nodes tell wallets, and what honest miners put into their blocks: the ledger of the specification knows the only right answers.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_bitcoin::message::{GetCoins, GetProof, Header, OutPoint, Proof};
use stormglass_bitcoin::protocol::MAX_HEADERS;
use stormglass_bitcoin::spec::Account;
use stormglass_signature::{Digest, PublicKey};
use stormglass_sim::net::rpc::{self, Request};
use stormglass_sim::time::sleep;

use super::cluster::Cluster;

/// The number of transactions for whose proofs each node is asked.
const PROOFS: u64 = 3;

/// Asks every honest node, and looks at all blocks.
pub(super) async fn check(cluster: &Cluster) {
    check_rewards(cluster);
    let asker = cluster.clone();
    cluster.clients.start_named("auditor", async move |_| {
        for node in asker.honest.clone() {
            check_coins(&asker, node).await;
            for _ in 0..PROOFS {
                check_proof(&asker, node).await;
            }
        }
    });
    cluster.stage.clients_finish(Duration::from_secs(60)).await;
}

/// Honest miners take all that is due to them, and share it equally. Those who get one more come first.
fn check_rewards(cluster: &Cluster) {
    let is_fair = |account: &&Account| {
        let Some((_, reward)) = account.transactions.first() else { return true };
        let owners: Vec<PublicKey> = reward.outputs.iter().map(|output| output.owner).collect();
        let values: Vec<u64> = reward.outputs.iter().map(|output| output.value).collect();
        let is_shared = values.is_sorted_by(|one, other| one >= other)
            && values.first().zip(values.last()).is_none_or(|(most, least)| most - least <= 1);
        owners != *cluster.owners || (account.untaken == 0 && is_shared)
    };
    let tip = cluster.tip(cluster.honest[0]);
    let unfair = cluster.ghost(|ghost| {
        let mut chain = ghost.ledger().chain(tip).map(|(_, account)| account);
        chain.find(|account| !is_fair(account)).cloned()
    });
    cluster.stage.claim(unfair.is_none(), "miners take their rewards, and share them", || {
        let of = |Account { untaken, transactions, .. }: Account| {
            format!("a miner omitted {untaken}, but included {:?}", transactions.first())
        };
        unfair.map(of).unwrap_or_default()
    });
}

/// Asks a node until its chain is the same before and after the answer. Returns the end of that chain, too.
async fn ask<R: Request>(cluster: &Cluster, node: usize, request: &R) -> (Digest, R::Reply) {
    loop {
        let before = cluster.tip(node);
        let reply = rpc::call(&*cluster.names[node], request, Duration::from_secs(1)).await;
        match reply {
            Ok(reply) if cluster.tip(node) == before => return (before, reply),
            _ => sleep(Duration::from_millis(50)).await,
        }
    }
}

/// A node names all coins of an owner that can be spent, but for those that a waiting payment spends.
async fn check_coins(cluster: &Cluster, node: usize) {
    for owner in &*cluster.owners {
        let (tip, coins) = ask(cluster, node, &GetCoins(*owner)).await;
        let named: BTreeMap<OutPoint, u64> = coins.into_iter().collect();
        let right = cluster.ghost(|ghost| ghost.ledger().coins_of(&cluster.rules, tip, *owner));
        let is_missing = |(place, _): &&(OutPoint, u64)| {
            !named.contains_key(place) && !cluster.ghost(|ghost| ghost.is_spent(place))
        };
        let missing = right.iter().find(is_missing);
        let right: BTreeMap<OutPoint, u64> = right.iter().copied().collect();
        let is_right =
            missing.is_none() && named.iter().all(|(place, value)| right.get(place) == Some(value));
        cluster.stage.claim(is_right, "nodes name the coins that can be spent", || {
            format!("node {node} names {named:?} after block {tip}, and {right:?} can be spent")
        });
    }
}

/// A node gives the headers after the first block that a wallet has in common with it, and the place of a transaction in its chain, if it
/// is there.
async fn check_proof(cluster: &Cluster, node: usize) {
    let stream = cluster.stage.world().stream("audit");
    let tip = cluster.tip(node);
    // From the first block to the last one.
    let chain = |tip: Digest| {
        let mut chain: Vec<(Digest, Account)> = cluster
            .ghost(|ghost| ghost.ledger().chain(tip).map(|(id, account)| (id, account.clone())).collect());
        chain.reverse();
        chain
    };
    let blocks = chain(tip);
    let [common, with] = [0, 1].map(|_| stream.below(blocks.len() as u64) as usize);
    let transactions = &blocks[with].1.transactions;
    let transaction = match stream.below(4) {
        0 => Digest::default(),
        _ => {
            transactions.get(stream.below(4) as usize % transactions.len().max(1)).map_or(tip, |(id, _)| *id)
        }
    };
    let known = vec![Digest::of(&"unknown"), blocks[common].0, blocks[common / 2].0];
    let (tip, proof) = ask(cluster, node, &GetProof { transaction, known: known.clone() }).await;
    // The chain may be another one by now.
    let blocks = chain(tip);
    let common = blocks.iter().rposition(|(id, _)| known.contains(id)).unwrap_or(0);
    let headers: Vec<Header> =
        blocks.iter().skip(common + 1).take(MAX_HEADERS).map(|(_, account)| account.header).collect();
    let right = Proof { headers, place: cluster.ghost(|ghost| ghost.ledger().place(tip, transaction)) };
    cluster.stage.claim(proof == right, "nodes prove where transactions are", || {
        format!("asked for {transaction} and what follows block {common}, node {node} gives {proof:?}; expected: {right:?}")
    });
}
