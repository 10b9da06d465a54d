//! Attacks nodes of Bitcoin. Run by `cargo xtask figure bitcoin`.

use std::time::Duration;

use stormglass_base::figure;
use stormglass_sim::net::{Latency, LinkConfig, rpc};
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, Seed, Sim, World};
use stormglass_systems::bitcoin::message::{GetCoins, GetProof, Header, Submit, Transaction};
use stormglass_systems::bitcoin::node;
use stormglass_systems::bitcoin::protocol::{Rules, Strategy};
use stormglass_systems::bitcoin::spec::Probe;
use stormglass_systems::bitcoin::wallet::Wallet;
use stormglass_systems::retry::Retry;
use stormglass_systems::signature::{Digest, PublicKey, SecretKey};

/// The hashes that all miners compute in a second. A block takes a second.
const HASH_RATE: u64 = 1000;

/// The most confirmations that are measured.
const MOST: usize = 10;

/// An attacker that is this many blocks behind gives up: it would catch up less than once in a hundred thousand attacks.
const HOPELESS: usize = 14;

/// The number of attacks for each share of the computing power.
const ATTACKS: u64 = 1000;

/// The number of blocks for each share of a selfish miner.
const BLOCKS: usize = 4000;

const HONEST: &str = "honest:7000";
const ATTACKER: &str = "attacker:7000";

/// Prints for each share of the attacker how many of its double spends succeed against a receiver that waits for 1, 2, … confirmations,
/// and which share of the blocks a selfish miner gets.
fn main() {
    check_formulas();
    figure::table("attacker's share | z | simulated | Rosenfeld | Nakamoto");
    for percent in [10, 20, 30] {
        let mut successes = [0; MOST];
        for seed in 0..ATTACKS {
            let succeeds = Sim::new(Seed(seed)).run(move |world| double_spend(world, percent)).unwrap();
            successes.iter_mut().zip(succeeds).for_each(|(sum, succeeds)| *sum += u64::from(succeeds));
        }
        let q = percent as f64 / 100.0;
        for z in [1, 2, 3, 4, 6, 10] {
            let simulated = successes[z as usize - 1] as f64 / ATTACKS as f64;
            let cells =
                [simulated, exact(q, z), nakamoto(q, z)].map(|share| format!("{:.2} %", share * 100.0));
            println!("| {percent} % | {z} | {} |", cells.join(" | "));
        }
    }
    figure::table("share of the computing power | simulated | formula");
    for percent in [20, 30, 35, 40, 45] {
        let share = Sim::new(Seed(percent)).run(move |world| mine_selfishly(world, percent)).unwrap();
        let formula = selfish(percent as f64 / 100.0);
        println!("| {percent} % | {:.1} % | {:.1} % |", share * 100.0, formula * 100.0);
    }
}

/// Starts two miners. Returns the honest one and the attacker, which has this share of the computing power.
fn start(world: World, percent: u64, strategy: Strategy, owners: [PublicKey; 2]) -> [NodeId; 2] {
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(1))));
    let rates = [HASH_RATE * (100 - percent) / 100, HASH_RATE * percent / 100];
    let miner = |index: usize| {
        let name = [HONEST, ATTACKER][index];
        let config = node::Config::new(name, vec![HONEST.into(), ATTACKER.into()], rules());
        let (hash_rate, owners) = (rates[index], vec![owners[index]]);
        let strategy = if index == 0 { Strategy::Honest } else { strategy };
        let config = node::Config { hash_rate, owners, strategy, ..config };
        world.node(name.trim_end_matches(":7000"), move || node::run(config.clone()))
    };
    [miner(0), miner(1)]
}

/// Returns rules by which the difficulty stays the same.
fn rules() -> Rules {
    Rules { maturity: 1, adjust_every: 1_000_000, halve_every: 1_000_000, ..Rules::simulated() }
}

/// Pays, and tries to replace the payment. The attacker mines in secret, and pays when it has found a block. Returns for each number of
/// confirmations whether its chain was longer at some time after the receiver had seen them.
async fn double_spend(world: World, percent: u64) -> [bool; MOST] {
    let key = SecretKey::simulated(1);
    let [honest, attacker] = start(world, percent, Strategy::Honest, [key.public(); 2]);
    let retry = Retry::default();
    let mut wallet = Wallet::new(vec![HONEST.into()], rules(), key, 1, retry, Probe::disabled());
    let merchant = SecretKey::simulated(2).public();
    let fork = loop {
        world.heal();
        sleep(Duration::from_secs(1)).await;
        let own = wallet.owner();
        let (Ok(payment), Ok(other)) = (wallet.sign(merchant, 1, 0).await, wallet.sign(own, 1, 0).await)
        else {
            continue;
        };
        let fork = headers(HONEST, &[]).await;
        world.partition(&[honest], &[attacker]);
        if fork != headers(ATTACKER, &[]).await || !submit(ATTACKER, other).await {
            continue;
        }
        let fork = fork.last().map(Header::id).unwrap_or_default();
        // If the others found a block first, the attacker would begin again. So they need not search.
        world.crash(honest);
        let ahead = loop {
            sleep(Duration::from_millis(100)).await;
            let ahead = headers(ATTACKER, &[fork]).await.len();
            if ahead > 0 {
                break ahead;
            }
        };
        world.restart(honest);
        sleep(Duration::from_millis(10)).await;
        let is_paid = ahead == 1 && submit(HONEST, payment).await;
        if is_paid && headers(HONEST, &[fork]).await.is_empty() {
            break fork;
        }
    };
    let [honest, secret] = loop {
        sleep(Duration::from_secs(1)).await;
        let chains = [headers(HONEST, &[fork]).await, headers(ATTACKER, &[fork]).await];
        let [honest, secret] = chains.each_ref().map(Vec::len);
        if honest >= MOST && (secret > honest || secret + HOPELESS < honest) {
            break chains;
        }
    };
    successes(&honest, &secret)
}

/// Returns for each number of confirmations whether the secret chain was longer at some time after the other one had that many blocks.
fn successes(honest: &[Header], secret: &[Header]) -> [bool; MOST] {
    // How many blocks the others had whenever the secret chain was longer.
    let ahead = (1..).zip(secret).filter_map(|(length, found)| {
        // Until the next secret block, the others may still find some.
        let until = secret.get(length).map_or(u64::MAX, |next| next.time);
        let others = honest.iter().filter(|block| block.time < until).count();
        let before = honest.iter().filter(|block| block.time < found.time).count();
        (before < length).then_some(others.min(length - 1))
    });
    let most = ahead.max().unwrap_or(0);
    std::array::from_fn(|index| index < most)
}

/// Returns the share of blocks that a selfish miner gets.
async fn mine_selfishly(world: World, percent: u64) -> f64 {
    let owners = [1, 2].map(|number| SecretKey::simulated(number).public());
    start(world, percent, Strategy::Selfish, owners);
    loop {
        sleep(Duration::from_secs(100)).await;
        let mut found = [0; 2];
        for (found, owner) in found.iter_mut().zip(owners) {
            *found = rpc::call(HONEST, &GetCoins(owner), Duration::from_secs(1)).await.unwrap().len();
        }
        if found[0] + found[1] >= BLOCKS {
            return found[1] as f64 / (found[0] + found[1]) as f64;
        }
    }
}

/// Returns the headers of a node after one of these blocks.
async fn headers(node: &str, known: &[Digest]) -> Vec<Header> {
    let ask = GetProof { transaction: Digest::default(), known: known.to_vec() };
    rpc::call(node, &ask, Duration::from_secs(1)).await.unwrap().headers
}

/// Returns whether a node accepts a transaction.
async fn submit(node: &str, transaction: Transaction) -> bool {
    rpc::call(node, &Submit(transaction), Duration::from_secs(1)).await.unwrap().is_ok()
}

/// Returns the probability that an attacker with the share `q` ever catches up after so many confirmations. The number of its blocks until
/// then has a negative binomial distribution.
fn exact(q: f64, confirmations: u32) -> f64 {
    let (p, z) = (1.0 - q, confirmations as i32);
    let mut ways = 1.0;
    let mut fails = 0.0;
    for found in 0..=z {
        fails += ways * (p.powi(z) * q.powi(found) - p.powi(found) * q.powi(z));
        ways *= f64::from(found + z) / f64::from(found + 1);
    }
    1.0 - fails
}

/// Returns the same by the program in section 11 of Nakamoto's paper.
fn nakamoto(q: f64, confirmations: u32) -> f64 {
    let (p, z) = (1.0 - q, confirmations as i32);
    let expected = f64::from(z) * q / p;
    let mut poisson = (-expected).exp();
    let mut fails = 0.0;
    for found in 0..=z {
        fails += poisson * (1.0 - (q / p).powi(z - found));
        poisson *= expected / f64::from(found + 1);
    }
    1.0 - fails
}

/// Returns the share of the blocks of a selfish miner with the share `a` of the computing power.
fn selfish(a: f64) -> f64 {
    (a * (1.0 - a).powi(2) * 4.0 * a - a.powi(3)) / (1.0 - a * (1.0 + (2.0 - a) * a))
}

/// Asserts that the formulas give the values that their papers print.
fn check_formulas() {
    let is_near = |found: f64, expected: f64| assert!((found - expected).abs() < 1e-6, "{found} {expected}");
    is_near(nakamoto(0.1, 1), 0.204_587_3);
    is_near(nakamoto(0.1, 5), 0.000_913_7);
    is_near(nakamoto(0.3, 10), 0.041_660_5);
    is_near(exact(0.1, 2), 0.056);
    is_near(exact(0.1, 6), 0.000_591_4);
    assert!((selfish(0.35) - 0.3665).abs() < 1e-4);
}
