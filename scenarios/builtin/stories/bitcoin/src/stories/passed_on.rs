//! How payments get through a node, whose peers the story plays.

use std::time::Duration;

use stormglass_bitcoin::message::{GetCoins, Message, OutPoint, Submit, Transaction};
use stormglass_sim::net::rpc;
use stormglass_sim::time::sleep;

use super::played::now;
use super::questions::{Talk, headers};

impl Talk {
    async fn submit(&self, payment: &Transaction, is_right: bool) {
        let (node, submit) = (&*self.cluster.names[0], Submit(payment.clone()));
        let reply = rpc::call(node, &submit, Duration::from_secs(1)).await;
        let is_accepted = matches!(reply, Ok(Ok(())));
        self.cluster.stage.claim(is_accepted == is_right, "nodes say whether a payment is possible", || {
            format!("payment {} got {reply:?}; expected: accepted = {is_right}", payment.id())
        });
    }

    /// A wallet and a peer each have a payment for the node, which tells others of them until they are in a block.
    pub(super) async fn pay(&mut self) {
        let (coins, peers) = (self.author.coins(self.tip), self.peers.clone());
        let [one, two] = [0, 1].map(|index| self.author.pay(vec![coins[index].0], &[coins[index].1 - 1]));
        let rival = self.author.pay(vec![coins[0].0], &[1]);
        let inv = |payment: &Transaction| vec![Message::Inv(vec![payment.id()])];
        let question = vec![Message::GetData(vec![two.id()])];
        for _ in 0..2 {
            self.submit(&one, true).await;
            self.expect("after a wallet's payment", [inv(&one), inv(&one)]).await;
        }
        self.submit(&rival, false).await;
        self.expect("after a payment that spends the same", [vec![], vec![]]).await;
        peers[1].send(vec![Message::GetData(vec![one.id()])]);
        self.expect("asked for a payment", [vec![], vec![Message::Transaction(one.clone())]]).await;
        peers[1].send(inv(&one));
        self.expect("after a known payment was named", [vec![], vec![]]).await;

        self.pass_tick().await;
        peers[0].send(inv(&two));
        sleep(Duration::from_millis(5)).await;
        peers[1].send(inv(&two));
        self.expect("after a new payment was named twice", [question.clone(), vec![]]).await;
        // The first one has not answered before the next tick.
        self.pass_tick().await;
        peers[1].send(inv(&two));
        self.expect("after it was named again", [vec![], question]).await;
        peers[1].send(vec![Message::Transaction(two.clone())]);
        self.expect("after a peer's payment", [inv(&two), vec![]]).await;
        peers[0].send(vec![Message::Transaction(two.clone()), Message::Transaction(rival)]);
        self.expect("after a known payment and a wrong one", [vec![], vec![]]).await;
        self.check_coins(&coins[2..]).await;

        let block = self.author.next(self.tip, now(self.cluster.stage.world()), vec![one.clone(), two], 2);
        self.tip = self.author.keep(&block);
        peers[0].send(vec![Message::Block(block.clone())]);
        self.expect("after a block with both payments", [vec![], vec![headers(&[block])]]).await;
        self.has_all();
        peers[1].send(inv(&one));
        self.submit(&one, true).await;
        self.expect("after a payment that is in a block", [vec![], vec![]]).await;
    }

    /// The author can spend these coins, since the others are spent by payments that wait.
    async fn check_coins(&self, right: &[(OutPoint, u64)]) {
        let (node, owner) = (&*self.cluster.names[0], GetCoins(self.author.key.public()));
        let coins = rpc::call(node, &owner, Duration::from_secs(1)).await.unwrap_or_default();
        let is_right = coins.len() == right.len() && coins.iter().all(|coin| right.contains(coin));
        self.cluster.stage.claim(is_right, "a node names no coin that a payment spends", || {
            format!("it names {coins:?}; expected: {right:?}")
        });
    }
}
