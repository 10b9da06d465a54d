//! What a wallet believes, and when it gives up: the story plays the nodes.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::retry::Retry;
use stormglass_bitcoin::message::{GetCoins, GetProof, Header, OutPoint, Place, Proof, Submit, Transaction};
use stormglass_bitcoin::protocol::Rules;
use stormglass_bitcoin::spec::Probe;
use stormglass_bitcoin::wallet::{PayError, Wallet};
use stormglass_harness::{Stage, Story};
use stormglass_signature::{Digest, SecretKey};
use stormglass_sim::net::{Latency, LinkConfig, rpc};
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;

use super::played::{Author, now};

pub(super) fn story() -> Story {
    Story::new(
        "bitcoin/false_proofs",
        "A wallet trusts only what a node proves, and abandons a payment only if all nodes repeatedly reject it",
        run,
    )
    .requires_fair_schedule()
}

const NODES: [&str; 2] = ["bank:7001", "bank:7002"];

async fn run(stage: Stage) {
    stage.world().links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(2))));
    let tested = stage.clone();
    let bugs = stormglass_kit::planted_bugs(&stage);
    stage.client("bank", async move {
        let mut bank = Bank::open(tested, Rules { bugs, ..Rules::simulated() }).await;
        bank.be_silent().await;
        bank.refuse().await;
        bank.hesitate().await;
        bank.prove().await;
        bank.prove_barely().await;
    });
    stage.clients_finish(Duration::from_secs(200)).await;
}

/// What the nodes say, and what they were asked.
#[derive(Default)]
struct Says {
    /// The coins of the wallet; `None`: no answer.
    coins: Option<Vec<(OutPoint, u64)>>,
    /// How often each node was asked for the coins.
    asked: [u32; 2],
    /// Whether each node accepts the next payments; `None`: no answer. Later it accepts all.
    accepts: [VecDeque<Option<bool>>; 2],
    /// The payments that each node has received.
    submitted: [Vec<Transaction>; 2],
    headers: Vec<Header>,
    places: BTreeMap<Digest, Place>,
    /// The blocks that the wallet named last.
    known: Vec<Digest>,
    /// How often it has asked for a proof.
    proofs: u32,
}

struct Bank {
    stage: Stage,
    says: Rc<RefCell<Says>>,
    author: Author,
    tip: Digest,
}

impl Bank {
    /// Starts both nodes. The wallet owns the rewards of the first blocks.
    async fn open(stage: Stage, rules: Rules) -> Bank {
        let says: Rc<RefCell<Says>> = Rc::default();
        for (index, name) in NODES.iter().enumerate() {
            let mut server = rpc::Server::bind(*name).await.expect("no other program listens here");
            let [coins, submit, proof] = [0; 3].map(|_| says.clone());
            server.on_maybe(move |_, GetCoins(_)| {
                let mut says = coins.borrow_mut();
                says.asked[index] += 1;
                let reply = says.coins.clone();
                async { reply }
            });
            server.on_maybe(move |_, Submit(payment)| {
                let mut says = submit.borrow_mut();
                says.submitted[index].push(payment);
                let accepts = says.accepts[index].pop_front().unwrap_or(Some(true));
                async move { accepts.map(|accepts| if accepts { Ok(()) } else { Err("no".to_owned()) }) }
            });
            server.on_maybe(move |_, GetProof { transaction, known }| {
                let mut says = proof.borrow_mut();
                (says.known, says.proofs) = (known, says.proofs + 1);
                let place = says.places.get(&transaction).cloned();
                let reply = Proof { headers: says.headers.clone(), place };
                async { Some(reply) }
            });
            drop(spawn(server.serve()));
        }
        let author = Author::new(&rules, SecretKey::simulated(1));
        let mut bank = Bank { stage, says, author, tip: rules.genesis().id() };
        (0..6).for_each(|_| bank.mine(Vec::new()));
        bank
    }

    /// Adds a block with payments that have a fee of 1 each, and proves all of its chain.
    fn mine(&mut self, payments: Vec<Transaction>) {
        let (fees, previous) = (payments.len() as u64, self.tip);
        // Several blocks may come at once.
        let time = now(self.stage.world()).max(self.author.ledger.median_time(previous) + 1);
        let block = self.author.next(previous, time, payments, fees);
        self.tip = self.author.keep(&block);
        let mut says = self.says.borrow_mut();
        says.headers.push(block.header);
        for id in block.transactions.iter().map(Transaction::id) {
            says.places.extend(self.author.ledger.place(self.tip, id).map(|place| (id, place)));
        }
    }

    fn wallet(&self, confirmations: u64, patience: u64) -> Wallet {
        let (nodes, key) = (NODES.map(str::to_owned).to_vec(), self.author.key.clone());
        let retry = Retry { patience: Some(Duration::from_secs(patience)), ..Retry::default() };
        Wallet::new(nodes, self.author.rules.clone(), key, confirmations, retry, Probe::disabled())
    }

    fn claim(&self, is_right: bool, witness: impl FnOnce() -> String) {
        self.stage.claim(is_right, "a wallet believes what is proven, and has patience", witness);
    }

    /// Neither node answers: the wallet asks them in turn for as long as it has patience.
    async fn be_silent(&self) {
        let start = self.stage.world().now();
        let balance = self.wallet(1, 5).balance().await;
        let (took, asked) = (self.stage.world().now() - start, self.says.borrow().asked);
        // It waits 500 ms for each answer, and 100 ms before the next question.
        let is_right = balance.is_err() && took >= Duration::from_secs(5) && asked == [4, 5];
        self.claim(is_right, || {
            format!("the wallet sent {asked:?} requests in {took:?}, and returned {balance:?}")
        });
    }

    /// Both refuse a payment. At the fourth time the wallet gives it up, and can spend its coins again.
    async fn refuse(&self) {
        let coins = self.author.coins(self.tip);
        let all: u64 = coins.iter().map(|(_, value)| value).sum();
        self.says.borrow_mut().coins = Some(coins);
        self.says.borrow_mut().accepts = [0; 2].map(|_| vec![Some(false); 4].into());
        let mut wallet = self.wallet(1, 60);
        let (paid, balance) = (wallet.pay(wallet.owner(), 10, 1).await, wallet.balance().await);
        let sent = std::mem::take(&mut self.says.borrow_mut().submitted).map(|sent| sent.len());
        let is_right = paid == Err(PayError::Void) && balance == Ok(all) && sent == [4, 4];
        self.claim(is_right, || {
            format!("after {sent:?} refusals, the payment returned {paid:?}; {balance:?} are left of {all}")
        });
    }

    /// The nodes refuse a payment three times, do not answer twice, and then one of them accepts it: so the wallet goes on, and spends
    /// those coins for nothing else.
    async fn hesitate(&mut self) {
        let (no, none) = (Some(false), None);
        let accepts = |last| [no, no, no, none, none, last, no, no, no].into_iter().collect();
        self.says.borrow_mut().accepts = [accepts(no), accepts(Some(true))];
        let (mut wallet, start) = (self.wallet(2, 24), self.stage.world().now());
        let to = SecretKey::simulated(2).public();
        let paid = wallet.pay(to, 10, 1).await;
        let took = self.stage.world().now() - start;
        let is_right = paid == Err(PayError::Unconfirmed) && (24..28).contains(&took.as_secs());
        self.claim(is_right, || format!("it gave up after {took:?}: {paid:?}"));

        // The first payment is deep while the wallet waits for the second one. Then it sends the first one no more.
        let first = self.says.borrow().submitted[0][0].clone();
        self.mine(vec![first.clone()]);
        self.mine(Vec::new());
        let is_paid = Cell::new(false);
        let pay = async { is_paid.set(wallet.pay(to, 20, 1).await.is_ok()) };
        let watch = async {
            sleep(Duration::from_secs(4)).await;
            let before = std::mem::take(&mut self.says.borrow_mut().submitted);
            sleep(Duration::from_secs(4)).await;
            let after = self.says.borrow().submitted[0].clone();
            let second = before[0].iter().rfind(|payment| **payment != first).cloned();
            let is_new = second.as_ref().is_some_and(|it| it.inputs[0].spends != first.inputs[0].spends);
            let is_right =
                is_new && !after.is_empty() && after.iter().all(|payment| Some(payment) == second.as_ref());
            self.claim(is_right, || {
                format!("the wallet still sends {after:?}, although {first:?} is confirmed")
            });
            second
        };
        let ((), second) = futures::join!(pay, watch);
        self.claim(!is_paid.get(), || format!("the wallet accepted {second:?}, which is in no block"));
    }

    /// Lets a wallet wait for a payment while the nodes tell one lie after the other, and the truth at last.
    async fn prove(&mut self) {
        let mut wallet = self.wallet(2, 60);
        let coin = self.author.coins(self.tip)[0];
        let payment = self.author.pay(vec![coin.0], &[coin.1 - 1]);
        let (id, before) = (payment.id(), self.tip);
        self.mine(vec![payment]);
        let block = self.tip;
        self.mine(Vec::new());
        let right = self.says.borrow().places[&id].clone();
        let mut unproven = self.author.next(self.tip, now(self.stage.world()), Vec::new(), 0).header;
        unproven.nonce ^= 1;
        let (ended, says) = (Cell::new(None), self.says.clone());
        let wait = async {
            let confirmed = wallet.confirm(id).await;
            ended.set(Some((self.stage.world().now(), confirmed)));
        };
        let lie = async {
            let false_places = [
                Place { branch: vec![Digest::default()], ..right.clone() },
                Place { branch: Vec::new(), ..right.clone() },
                Place { index: 0, ..right.clone() },
                Place { block: self.tip, ..right.clone() },
                Place { block: before, ..right.clone() },
            ];
            for place in false_places {
                says.borrow_mut().places.insert(id, place.clone());
                sleep(Duration::from_millis(600)).await;
                self.claim(ended.get().is_none(), || {
                    format!("the wallet accepted that {id} is at {place:?}")
                });
            }
            says.borrow_mut().places.insert(id, right);
            // Also a right proof is worth nothing from a node with wrong headers.
            says.borrow_mut().headers.push(unproven);
            sleep(Duration::from_millis(600)).await;
            self.claim(ended.get().is_none(), || "the wallet accepted an invalid header".to_owned());
            says.borrow_mut().headers.pop();
            let start = self.stage.world().now();
            sleep(Duration::from_millis(400)).await;
            let is_right =
                matches!(ended.get(), Some((end, Ok(()))) if end - start < Duration::from_millis(300));
            self.claim(is_right, || format!("{:?} after the proof in block {block}", ended.get()));
        };
        futures::join!(lie, wait);
    }

    /// Two chains have the same work, and the wallet has seen the one without the payment first. It must believe the payment
    /// only when the other chain has more work, and then name the blocks of that chain.
    async fn prove_barely(&mut self) {
        let mut wallet = self.wallet(2, 60);
        let coin = self.author.coins(self.tip)[0];
        let payment = self.author.pay(vec![coin.0], &[coin.1 - 1]);
        let (id, common) = (payment.id(), self.tip);
        self.mine(Vec::new());
        self.mine(Vec::new());
        self.tip = common;
        self.mine(vec![payment]);
        self.mine(Vec::new());
        let place = self.says.borrow().places[&id].clone();
        let ended = Cell::new(None);
        let (stage, says) = (self.stage.clone(), self.says.clone());
        let wait = async { ended.set(Some(wallet.confirm(id).await)) };
        let grow = async {
            sleep(Duration::from_millis(600)).await;
            self.claim(ended.get().is_none(), || {
                format!("the wallet accepted {place:?}, which is not in its chain")
            });
            self.mine(Vec::new());
            sleep(Duration::from_millis(300)).await;
            self.claim(ended.get() == Some(Ok(())), || format!("{:?} with three blocks", ended.get()));
        };
        futures::join!(grow, wait);
        // All headers are in one answer, so that a new wallet has no further question.
        says.borrow_mut().proofs = 0;
        let confirmed = self.wallet(2, 60).confirm(id).await;
        let is_right = confirmed == Ok(()) && says.borrow().proofs == 1;
        self.claim(is_right, || {
            format!("the wallet returned {confirmed:?} after {} requests", says.borrow().proofs)
        });
        let again = wallet.confirm(id).await;
        let known = says.borrow().known.clone();
        let right: Vec<Digest> = self.author.ledger.chain(self.tip).map(|(id, _)| id).collect();
        // It has too many blocks to name all.
        let is_right = again == Ok(()) && known[..=10] == right[..=10] && known.last() == right.last();
        stage.claim(is_right, "a wallet names the blocks that it knows", || {
            format!("{again:?}, and it named {known:?} of {right:?}")
        });
    }
}
