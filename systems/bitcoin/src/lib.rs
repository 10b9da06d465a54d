//! Bitcoin: a peer-to-peer ledger that stays correct while honest nodes have most of the computing power.
//!
//! After Nakamoto, "Bitcoin: A Peer-to-Peer Electronic Cash System" (2008). Sections refer to it. It runs only in simulations and on
//! networks of its own: rules, messages and addresses are not those of the real Bitcoin.
//!
//! # A payment
//!
//! 1. A [`wallet`] signs a transaction, which spends outputs of earlier ones, and sends it to the nodes. They pass it on (§2, §5).
//! 2. Each miner collects transactions in a block, and looks for a number with which the hash of the block's header is small enough. The
//!    *difficulty* changes such that this takes all miners together the same time on average, however many there are (§4).
//! 3. Who has found a block sends it to all. Nodes accept it if its transactions are valid, and miners work on the next one, which
//!    contains the hash of this one.
//! 4. If two blocks follow the same one, nodes keep the one that they got first, until one of the two chains has more work. Then all
//!    change to that: they take back the blocks of the other one, whose transactions wait again (*reorganisation*).
//! 5. The receiver believes the payment when enough blocks follow it. To replace them, an attacker must do the work again, and overtake
//!    all others (§11).
//!
//! # Where to read what
//!
//! | promise | code that keeps it | property |
//! | --- | --- | --- |
//! | money is spent once, by its owner, and only miners create it | `protocol/{headers, coins}.rs` | B1 |
//! | nodes follow the chain with the most work | `protocol/chain.rs` | B2, B3 |
//! | after a reorganisation all is as if the other chain had never been | `protocol/{chain, pool}.rs` | B4, B5, B8 |
//! | what a node has told others survives a power loss | [`node`] | B3 |
//! | a wallet counts only blocks of the chain with the most work, and spends nothing twice | [`wallet`] | B6, B7 |
//! | all nodes get all blocks, whatever messages are lost | `protocol/peers.rs` | live |
//!
//! That payments last is not certain, only probable: `cargo xtask bitcoin-double-spends` compares how often an attacker succeeds with the
//! formulas of Nakamoto and of Rosenfeld.
//!
//! # Differences from the paper, and from today's Bitcoin
//!
//! * **Mining is drawn from the seed** in a simulation: the time until a miner finds a block is exponentially distributed. Real programs
//!   do compute hashes, with a low difficulty.
//! * **Owners are keys**, as in §2, and a transaction is valid if they have signed it. There are no scripts.
//! * **Headers come first**, as since 2014: a node asks for blocks when their headers have shown the work. In §5 miners send whole blocks.
//! * **The difficulty changes once a period**, as in Bitcoin; §4 has a moving average. The time of a period includes the step from the one
//!   before. In Bitcoin that step is missing, and miners could use it to lower the difficulty.
//! * **Rewards** (§6) are halved at intervals, and can be spent only after some blocks, as in Bitcoin.
//! * **Miners take transactions in the order of arrival**, whatever their fees. A block has a limit on their number, not on their bytes.
//! * **Nodes have fixed peers**, and ignore packets that name another sender. There is no search for peers, and none is banned.
//! * **Confirmations include the block of the payment.** The z of §11 counts the blocks after it.
//! * **A wallet has one key**, where §10 and §11 advise a new one for each payment. It asks a node for the coins of this key, and so reveals
//!   it. It checks proofs of payments (§8), but believes the list of coins.
//! * **A miner can be selfish**, and keep its blocks back (Eyal and Sirer, 2014): `protocol/withholding.rs`.
//!
//! # What is left out
//!
//! * Discarding spent transactions (§7). The log and the memory of a node have all blocks; the state is computed again when it starts.
//! * Alerts about invalid blocks (§8): a wallet sees only their headers, and counts their work.
//! * A log for waiting transactions and for wallets: both are lost in a restart.

pub mod bugs;
pub mod message;
pub mod node;
pub mod protocol;
pub mod spec;
pub mod wallet;
