//! The nodes and the wallets of a story.

use std::ops::Deref;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::outgoing::Outgoing;
use stormglass_base::retry::Retry;
use stormglass_bitcoin::bugs::Bug;
use stormglass_bitcoin::message::Block;
use stormglass_bitcoin::node;
use stormglass_bitcoin::protocol::{Rules, Strategy};
use stormglass_bitcoin::spec::{Ghost, Observation, Probe};
use stormglass_bitcoin::wallet::{PayError, Wallet};
use stormglass_harness::Stage;
use stormglass_harness::lies::Lies;
use stormglass_kit as kit;
use stormglass_kit::{ClientHandle, Servers};
use stormglass_signature::{Digest, PublicKey, SecretKey};
use stormglass_sim::NodeId;
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;

use super::answers;
use super::lies::Forger;

/// The number of hashes that all miners together compute in a second, so that the first difficulty is right.
pub(super) const HASH_RATE: u64 = 1000;

/// What the network of a story consists of.
pub(super) struct Plan {
    /// The hash rate of each node.
    pub(super) rates: Vec<u64>,
    /// How many of the nodes lie.
    pub(super) liars: usize,
    /// Whether the first node is a selfish miner.
    pub(super) is_selfish: bool,
    /// The number of wallets. They share the rewards of honest miners.
    pub(super) wallets: u64,
    /// The addresses of further peers, which the story plays itself.
    pub(super) played: Vec<String>,
    pub(super) rules: Rules,
}

impl Plan {
    /// Returns a plan of honest nodes that mine equally fast.
    pub(super) fn new(stage: &Stage, nodes: usize, wallets: u64) -> Plan {
        let rules = Rules { bugs: kit::planted_bugs::<Bug>(stage), ..Rules::simulated() };
        let rates = vec![HASH_RATE / nodes as u64; nodes];
        Plan { rates, liars: 0, is_selfish: false, wallets, played: Vec::new(), rules }
    }
}

/// The processes of one run.
#[derive(Clone)]
pub(super) struct Cluster {
    base: kit::Cluster<Ghost, Bug>,
    pub(super) rules: Rules,
    pub(super) names: Rc<[String]>,
    pub(super) nodes: Servers,
    /// The indices of the nodes that neither lie nor keep their blocks back.
    pub(super) honest: Vec<usize>,
    pub(super) owners: Rc<[PublicKey]>,
}

impl Deref for Cluster {
    type Target = kit::Cluster<Ghost, Bug>;

    fn deref(&self) -> &Self::Target {
        &self.base
    }
}

impl Cluster {
    /// Starts the nodes. All properties of `spec` are checked after every step.
    pub(super) fn new(stage: &Stage, plan: Plan) -> Cluster {
        let (world, base) = (stage.world(), kit::Cluster::<Ghost, _>::new(stage));
        let Plan { rates, liars, is_selfish, wallets, played, rules } = plan;
        let observed = rules.clone();
        base.probe.observe(|| Observation::Began(observed));
        let hosts: Vec<String> = (0..rates.len()).map(|index| format!("node{index}")).collect();
        let names: Rc<[String]> = hosts.iter().map(|host| format!("{host}:7000")).collect();
        let owners: Rc<[PublicKey]> = (0..wallets).map(|number| wallet_key(number).public()).collect();
        let lies = Lies::draw(stage, &hosts, liars);
        let start = |index: usize| {
            let peers = names.iter().chain(&played).cloned().collect();
            let config = node::Config::new(names[index].clone(), peers, rules.clone());
            let mut config = node::Config {
                hash_rate: rates[index],
                owners: owners.to_vec(),
                compact_after: 20_000,
                ..config
            };
            config.probe = base.probe.clone();
            if is_selfish && index == 0 {
                config.strategy = Strategy::Selfish;
            }
            if lies.is_liar(&hosts[index]) {
                let forger = Rc::new(Forger::new(SecretKey::simulated(index as u64)));
                let (of_messages, of_blocks, right_blocks) = (forger.clone(), forger.clone(), forger.clone());
                let liar = lies.liar(&hosts[index], move |_, message, way| of_messages.falsify(message, way));
                let receiver = |address: &str| address.trim_end_matches(":7000").to_owned();
                config.outgoing = Outgoing::replaced(move |to, message| liar.send(&receiver(to), message));
                let liar = lies.liar(&hosts[index], move |_, block, way| of_blocks.forge(block, way));
                config.mined = Outgoing::replaced(move |to, block: Block| {
                    let mined = liar.send(to, block.clone());
                    mined.iter().filter(|mined| **mined == block).for_each(|right| right_blocks.mined(right));
                    mined
                });
                config.owners = vec![forger.owner()];
                config.probe = Probe::disabled();
            }
            kit::start_server(world, &hosts[index], config, node::run)
        };
        let nodes: Vec<NodeId> = (0..rates.len()).map(start).collect();
        let is_honest = |index: &usize| !(lies.is_liar(&hosts[*index]) || is_selfish && *index == 0);
        let honest = (0..hosts.len()).filter(is_honest).collect();
        Cluster { base, rules, names, nodes: Servers::new(world, nodes), honest, owners }
    }

    /// Creates the wallet with this number. It asks all honest nodes.
    pub(super) fn wallet(&self, number: u64, confirmations: u64, patience: Option<Duration>) -> Wallet {
        self.wallet_at(&self.honest, number, confirmations, patience)
    }

    /// Creates a wallet that asks these nodes.
    pub(super) fn wallet_at(
        &self,
        nodes: &[usize],
        number: u64,
        confirmations: u64,
        patience: Option<Duration>,
    ) -> Wallet {
        let nodes = nodes.iter().map(|index| self.names[*index].clone()).collect();
        let retry = Retry { patience, ..Retry::default() };
        Wallet::new(nodes, self.rules.clone(), wallet_key(number), confirmations, retry, self.probe.clone())
    }

    /// Lets every wallet make this many payments to others. It asks all nodes, or only one, which must tell the others.
    pub(super) fn work(&self, payments: u64) {
        for number in 0..self.owners.len() as u64 {
            let cluster = self.clone();
            let patience = kit::some_patience(&self.stage).map(|patience| patience * 5);
            self.clients.start(move |handle| async move {
                let (honest, one) = (&cluster.honest, below(cluster.honest.len() as u64) as usize);
                let asked = if below(2) == 0 { &honest[..] } else { &honest[one..=one] };
                let mut wallet = cluster.wallet_at(asked, number, 1 + below(3), patience);
                for _ in handle.steps(0..payments) {
                    sleep(Duration::from_millis(below(500))).await;
                    let to = cluster.owners[below(cluster.owners.len() as u64) as usize];
                    pay(&handle, &mut wallet, to, value(), below(3)).await;
                }
            });
        }
    }

    /// Returns the end of a node's chain.
    pub(super) fn tip(&self, node: usize) -> Digest {
        self.ghost(|ghost| ghost.tip(&self.names[node])).unwrap_or_default()
    }

    /// Returns the number of blocks in the chain of a node.
    pub(super) fn height(&self, node: usize) -> u64 {
        let tip = self.tip(node);
        self.ghost(|ghost| ghost.height(tip))
    }

    /// Waits until every payment has ended, and all honest nodes have the same chain. Then they must give right answers about it.
    pub(super) async fn finish(&self) {
        self.base.finish(Duration::from_secs(150)).await;
        self.converge(Duration::from_secs(30)).await;
        answers::check(self).await;
    }

    /// Waits until all honest nodes have the same chain.
    pub(super) async fn converge(&self, within: Duration) {
        let tips = || self.honest.iter().map(|node| self.tip(*node)).collect::<Vec<_>>();
        let is_one = || tips().windows(2).all(|pair| pair[0] == pair[1]);
        let describe = || {
            let ends =
                self.honest.iter().map(|node| format!("{:?} at {}", self.tip(*node), self.height(*node)));
            format!("the chains end with {}", ends.collect::<Vec<_>>().join(", "))
        };
        self.stage.converges(within, "all nodes have the same chain", is_one, describe).await;
    }
}

/// Pays as soon as the wallet has enough, and once more if the reward that it spends is lost.
pub(super) async fn pay(handle: &ClientHandle, wallet: &mut Wallet, to: PublicKey, value: u64, fee: u64) {
    let payment = async {
        while let Err(PayError::Poor(_) | PayError::Void) = wallet.pay(to, value, fee).await {
            sleep(Duration::from_millis(200)).await;
        }
    };
    handle.perform(format!("payment of {value}"), payment).await;
}

fn wallet_key(number: u64) -> SecretKey {
    SecretKey::simulated(1000 + number)
}

/// Returns a value to pay: at times nothing, or a lot.
fn value() -> u64 {
    match below(10) {
        0 => 0,
        1 => 1000 + below(1000),
        _ => 1 + below(200),
    }
}
