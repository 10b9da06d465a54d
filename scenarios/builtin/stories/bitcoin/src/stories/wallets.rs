//! What a wallet spends, and how soon it knows that a payment is deep enough.

use std::time::Duration;

use stormglass_bitcoin::message::GetCoins;
use stormglass_bitcoin::spec::Ghost;
use stormglass_harness::{Stage, Story};
use stormglass_signature::Digest;
use stormglass_sim::Config;
use stormglass_sim::net::{Latency, LinkConfig, rpc};
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;

use super::cluster::{Cluster, HASH_RATE, Plan};

pub(super) fn story() -> Story {
    Story::new(
        "bitcoin/wallets",
        "A wallet spends as few coins as possible, and soon learns that a payment has enough confirmations",
        run,
    )
    .requires_fair_schedule()
}

/// The first node mines. The wallet asks another one.
async fn run(stage: Stage) {
    let (world, mut plan) = (stage.world(), Plan::new(&stage, 3, 2));
    plan.rates = vec![HASH_RATE, 0, 0];
    let cluster = Cluster::new(&stage, plan);
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(5))));
    let payer = cluster.clone();
    cluster.clients.start_named("payer", async move |_| {
        for _ in 0..5 {
            check_inputs(&payer).await;
            check_delay(&payer, 1 + below(3)).await;
        }
    });
    stage.clients_finish(Duration::from_secs(120)).await;
}

/// A payment spends the largest coins, and only as many as it needs.
async fn check_inputs(cluster: &Cluster) {
    let mut wallet = cluster.wallet_at(&[2], 0, 1, None);
    let (own, to) = (wallet.owner(), cluster.wallet(1, 1, None).owner());
    let (coins, value, payment) = loop {
        let tip = cluster.tip(2);
        let coins = rpc::call(&*cluster.names[2], &GetCoins(own), Duration::from_secs(1)).await;
        let mut coins: Vec<u64> = coins.unwrap_or_default().into_iter().map(|(_, value)| value).collect();
        coins.sort_unstable_by(|one, other| other.cmp(one));
        // Exactly some coins, or one less or more.
        let all: u64 = coins.iter().take(1 + below(3) as usize).sum();
        let value = (all + below(3)).saturating_sub(2);
        let payment = wallet.sign(to, value, 1).await;
        // The coins may have changed with the chain.
        if let Ok(payment) = payment
            && value > 0
            && tip == cluster.tip(2)
        {
            break (coins, value, payment);
        }
        sleep(Duration::from_millis(100)).await;
    };
    let (mut needed, mut spent) = (0, 0);
    while spent < value + 1 {
        (needed, spent) = (needed + 1, spent + coins[needed]);
    }
    let outputs: Vec<u64> = payment.outputs.iter().map(|output| output.value).collect();
    let rest = spent - value - 1;
    let expected = if rest > 0 { vec![value, rest] } else { vec![value] };
    let is_right = payment.inputs.len() == needed && outputs == expected;
    cluster.stage.claim(is_right, "a payment spends no needless coins", || {
        format!("of {coins:?}, it spends {} for {value}, and creates {outputs:?}", payment.inputs.len())
    });
}

/// A wallet asks four times a second whether a payment is deep enough.
async fn check_delay(cluster: &Cluster, confirmations: u64) {
    let mut wallet = cluster.wallet_at(&[2], 0, confirmations, None);
    let to = cluster.wallet(1, 1, None).owner();
    let paid = loop {
        match wallet.pay(to, 10, 1).await {
            Ok(paid) => break paid,
            Err(_) => sleep(Duration::from_millis(200)).await,
        }
    };
    let now = (Config::default().epoch + cluster.stage.world().now()).as_millis() as u64;
    let since = cluster.ghost(|ghost| deep_since(ghost, cluster.tip(2), paid, confirmations));
    let took = since.map(|since| now.saturating_sub(since));
    cluster.stage.claim(took.is_some_and(|took| took < 400), "a wallet soon knows that it has paid", || {
        format!("it knew {took:?} ms later that its payment was {confirmations} blocks deep")
    });
}

/// Returns the time of the block with which a transaction was so deep.
fn deep_since(ghost: &Ghost, tip: Digest, paid: Digest, depth: u64) -> Option<u64> {
    let mut chain: Vec<_> = ghost.ledger().chain(tip).map(|(_, account)| account).collect();
    chain.reverse();
    let place = chain.iter().position(|account| account.transactions.iter().any(|(id, _)| *id == paid))?;
    Some(chain.get(place + depth as usize - 1)?.header.time)
}
