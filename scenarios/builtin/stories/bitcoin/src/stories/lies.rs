//! How a node falsifies its messages, and which wrong blocks it mines. It has done the work for these, so that only their content is wrong.

use std::cell::RefCell;

use stormglass_bitcoin::message::{Block, Message, OutPoint, Output, Transaction};
use stormglass_signature::{PublicKey, SecretKey};

/// After how many blocks a reward can be spent: see `Rules::simulated`.
const MATURITY: u64 = 3;

/// A lying node.
pub(super) struct Forger {
    key: SecretKey,
    /// The rewards of its right blocks: height, place and value.
    rewards: RefCell<Vec<(u64, OutPoint, u64)>>,
}

impl Forger {
    pub(super) fn new(key: SecretKey) -> Forger {
        Forger { key, rewards: RefCell::default() }
    }

    /// Returns who gets its rewards.
    pub(super) fn owner(&self) -> PublicKey {
        self.key.public()
    }

    /// Returns a false version of a message, and what is false about it. `way` decides between several.
    pub(super) fn falsify(&self, message: &Message, way: u64) -> Option<(Message, String)> {
        match message {
            Message::Headers(headers) => {
                let mut headers = headers.clone();
                let last = headers.last_mut()?;
                last.time += 1;
                let text = format!("changes the time of block {}", message);
                Some((Message::Headers(headers), text))
            }
            Message::Block(block) => {
                let mut block = block.clone();
                let text = match way % 3 {
                    0 => {
                        let last = block.transactions.last()?.clone();
                        block.transactions.push(last);
                        "repeats the last transaction"
                    }
                    1 => {
                        block.transactions.pop();
                        "leaves out the last transaction"
                    }
                    _ => {
                        block.header.time += 1;
                        "changes the time"
                    }
                };
                Some((Message::Block(block), format!("{text} of {message}")))
            }
            Message::Transaction(transaction) => {
                let mut transaction = transaction.clone();
                transaction.outputs.first_mut()?.owner = self.owner();
                Some((Message::Transaction(transaction), "takes the money of a payment".to_owned()))
            }
            Message::Inv(_) | Message::GetHeaders(_) | Message::GetData(_) => None,
        }
    }

    /// Notes the reward of a right block.
    pub(super) fn mined(&self, block: &Block) {
        let Some(reward) = block.transactions.first() else { return };
        let created = reward.created(reward.id()).next();
        if let (Some(height), Some((place, output))) = (reward.reward_of, created) {
            self.rewards.borrow_mut().push((height, place, output.value));
        }
    }

    /// Returns a reward that can be spent in a block at this height, or one that cannot yet.
    fn reward(&self, height: u64, is_mature: bool) -> Option<(OutPoint, u64)> {
        let rewards = self.rewards.borrow();
        let reward = rewards.iter().rfind(|(of, ..)| (of + MATURITY <= height) == is_mature)?;
        Some((reward.1, reward.2))
    }

    /// Returns a wrong block in place of a right one, and what is wrong about it.
    pub(super) fn forge(&self, right: &Block, way: u64) -> Option<(Block, String)> {
        let mut block = right.clone();
        let height = block.transactions.first()?.reward_of?;
        let reward = block.transactions.first_mut()?.outputs.first_mut()?;
        let text = match way % 10 {
            0 => {
                reward.value += 1;
                "takes a reward that is too large"
            }
            1 => {
                block.header.time = 1;
                "dates a block back"
            }
            2 => {
                block.header.difficulty = 1;
                "mines with a low difficulty"
            }
            3 => {
                let (place, value) = self.reward(height, true)?;
                self.add(&mut block, vec![place, place], vec![value, value]);
                "spends an output twice"
            }
            4 => {
                let (place, value) = self.reward(height, true)?;
                self.add(&mut block, vec![place], vec![u64::MAX, value + 1]);
                "creates more than there is"
            }
            5 => {
                let (place, value) = self.reward(height, false)?;
                self.add(&mut block, vec![place], vec![value]);
                "spends its reward at once"
            }
            6 => {
                let stolen = block.transactions.get(1)?.inputs.first()?.spends;
                block.transactions.truncate(1);
                self.add(&mut block, vec![stolen], vec![1]);
                "spends the money of another owner"
            }
            7 => {
                let (place, _) = self.reward(height, true)?;
                self.add(&mut block, vec![place], Vec::new());
                "spends money for nothing"
            }
            8 => {
                let mut second = block.transactions.first()?.clone();
                second.outputs.first_mut()?.value = 1;
                block.transactions.push(second);
                "takes its reward twice"
            }
            _ => {
                block.transactions.first_mut()?.outputs.clear();
                block.transactions.first_mut()?.reward_of = None;
                "mines a block without a reward"
            }
        };
        Some((block, text.to_owned()))
    }

    fn add(&self, block: &mut Block, spends: Vec<OutPoint>, values: Vec<u64>) {
        let owner = self.owner();
        let outputs = values.into_iter().map(|value| Output { value, owner }).collect();
        block.transactions.push(Transaction::new(&self.key, spends, outputs));
    }
}
