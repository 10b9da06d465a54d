//! Nodes that do not keep to the rules, or to their spirit.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use stormglass_bitcoin::message::{GetProof, Message, Submit};
use stormglass_bitcoin::spec::Ghost;
use stormglass_harness::{Stage, Story};
use stormglass_signature::Digest;
use stormglass_sim::net::{Latency, LinkConfig, rpc};
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, HASH_RATE, Plan};
use super::played::Peer;

pub(super) fn lying_miner() -> Story {
    Story::new(
        "bitcoin/lying_miner",
        "Nodes reject a Byzantine miner's invalid blocks despite their proof of work, and keep making progress",
        |stage: Stage| async move {
            let mut plan = Plan::new(&stage, 4, 2);
            plan.liars = 1;
            let cluster = Cluster::new(&stage, plan);
            // Often there are two blocks at once, so that a wrong one may follow a right one of another chain.
            let latency = Duration::from_millis(1 + stage.world().stream("latency").below(300));
            stage.world().links(LinkConfig::with_latency(Latency::Uniform(latency / 2, latency)));
            cluster.work(6);
            cluster.finish().await;
        },
    )
}

pub(super) fn selfish_miner() -> Story {
    Story::new(
        "bitcoin/selfish_miner",
        "A selfish miner that withholds blocks wastes the work of others, but stops no payment",
        run_selfish_miner,
    )
    .requires_fair_schedule()
    .sometimes(WASTED)
}

/// A peer that the story plays, without blocks.
const PEER: &str = "peer:7000";

const WASTED: &str = "a selfish miner has replaced two blocks at once";

async fn run_selfish_miner(stage: Stage) {
    let mut plan = Plan::new(&stage, 4, 2);
    (plan.is_selfish, plan.played) = (true, vec![PEER.to_owned()]);
    // Of two chains with as many blocks neither has more work.
    plan.rules.adjust_every = 1000;
    plan.rates = vec![HASH_RATE * 2 / 5, HASH_RATE / 5, HASH_RATE / 5, HASH_RATE / 5];
    let cluster = Cluster::new(&stage, plan);
    cluster.work(5);
    let watched = cluster.clone();
    cluster.clients.start_named("peer", async move |_| {
        let peer = Peer::start(PEER, &watched.names[0]).await;
        for _ in 0..150 {
            check_withheld(&watched).await;
        }
        // It has asked for none, so that this would be the announcement of a block that is kept back.
        let is_empty = peer.take().contains(&Message::Headers(Vec::new()));
        watched.stage.claim(!is_empty, "nodes announce only blocks", || {
            "a node sent an empty announcement".to_owned()
        });
    });
    for _ in 0..100 {
        let tip = cluster.tip(1);
        sleep(Duration::from_millis(200)).await;
        let new = cluster.tip(1);
        let is_replaced = |ghost: &Ghost| {
            let before = ghost.ledger().chain(tip).nth(1);
            before.is_some_and(|(before, _)| ghost.ledger().chain(new).all(|(id, _)| id != before))
        };
        if cluster.ghost(is_replaced) {
            stage.sometimes(WASTED);
        }
    }
    cluster.finish().await;
}

/// Asks a selfish miner for its headers, as a wallet does. When nothing has changed for some time, it keeps back as many blocks as its lead,
/// and shows a lead of one as soon as the others have found a block after the common ones (Eyal and Sirer, Algorithm 1).
async fn check_withheld(cluster: &Cluster) {
    let tips = || [0, 1, 2, 3].map(|node| cluster.tip(node));
    let before = tips();
    sleep(Duration::from_millis(150)).await;
    let ask = GetProof { transaction: Digest::default(), known: Vec::new() };
    let proof = rpc::call(&*cluster.names[0], &ask, Duration::from_secs(1)).await;
    let (Ok(proof), [own, public, ..]) = (proof, tips()) else { return };
    // If the others disagree, the miner may follow either side.
    if tips() != before || before[1..].iter().any(|tip| *tip != public) {
        return;
    }
    let [lead, hidden, rivals] = cluster.ghost(|ghost| {
        let known: BTreeSet<Digest> = ghost.ledger().chain(public).map(|(id, _)| id).collect();
        let common = ghost.ledger().chain(own).find(|(id, _)| known.contains(id));
        let (own, public) = (ghost.height(own) as i64, ghost.height(public) as i64);
        let common = common.map_or(0, |(_, account)| account.height as i64);
        [own - public, own - proof.headers.len() as i64, public - common]
    });
    let is_right = lead == hidden && (lead != 1 || rivals == 0);
    cluster.stage.claim(is_right, "a selfish miner keeps back as many blocks as its lead", || {
        format!("it is {lead} blocks ahead, keeps {hidden} back, and the others have found {rivals}")
    });
}

pub(super) fn double_spend() -> Story {
    Story::new(
        "bitcoin/double_spend",
        "A miner with most of the hash power can reverse an accepted payment, as the paper says",
        run_double_spend,
    )
    .sometimes(REVERSED)
}

const REVERSED: &str = "a payment with three confirmations was replaced by another one";

/// The counterpart of the other stories: the attacker cuts its miner off, spends the same money there once more, and comes back with more
/// work than the others.
async fn run_double_spend(stage: Stage) {
    let mut plan = Plan::new(&stage, 3, 2);
    plan.rates = vec![HASH_RATE * 7 / 10, HASH_RATE * 3 / 20, HASH_RATE * 3 / 20];
    let (cluster, paid) = (Cluster::new(&stage, plan), Rc::new(Cell::new(None)));
    let (attacker, payment) = (cluster.clone(), paid.clone());
    cluster.clients.start_named("attacker", async move |_| {
        let (mut wallet, merchant) = (attacker.wallet(0, 3, None), attacker.wallet(1, 3, None).owner());
        let (to_merchant, to_itself) = loop {
            let own = wallet.owner();
            if let (Ok(one), Ok(other)) =
                (wallet.sign(merchant, 100, 1).await, wallet.sign(own, 100, 1).await)
            {
                break (one, other);
            }
            sleep(Duration::from_millis(200)).await;
        };
        // The others must have the block with the money.
        while attacker.tip(0) != attacker.tip(1) {
            sleep(Duration::from_millis(10)).await;
        }
        attacker.nodes.isolate(0);
        payment.set(Some(to_merchant.id()));
        for (node, transaction) in [(0, to_itself), (1, to_merchant)] {
            let submit = Submit(transaction);
            _ = rpc::call(&*attacker.names[node], &submit, Duration::from_secs(1)).await;
        }
    });
    let merchant = cluster.clone();
    cluster.clients.start_named("merchant", async move |_| {
        let mut wallet = merchant.wallet_at(&[1, 2], 1, 3, None);
        while paid.get().is_none() {
            sleep(Duration::from_millis(100)).await;
        }
        let Some(payment) = paid.get() else { return };
        _ = wallet.confirm(payment).await;
        while merchant.height(0) <= merchant.height(1) {
            sleep(Duration::from_millis(100)).await;
        }
        merchant.nodes.reconnect(0);
        sleep(Duration::from_secs(3)).await;
        if !merchant.ghost(|ghost| ghost.has(&merchant.names[1], payment)) {
            merchant.stage.sometimes(REVERSED);
        }
    });
    cluster.finish().await;
}
