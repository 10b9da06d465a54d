//! Global states and logical time: branches of a bank that send money to each other, and a notice board that all of them have.
//!
//! No process can see the state of all others at one instant. Chandy and Lamport ("Distributed Snapshots", 1985) record a state that may
//! never have existed, but could have: it has no effect without its cause (section 4). The steps are those of section 3.2, and a last one:
//!
//! 1. A branch records its money, and sends a *marker* to each other one before any other message.
//! 2. A branch that receives its first marker of a snapshot does the same.
//! 3. Money that arrives after a branch has recorded its state, and before the marker of the sender, was on its way: it is the state of
//!    the channel.
//! 4. When all markers have arrived, the branch sends its part to the one that began.
//!
//! `cargo xtask snapshot-cuts` counts the snapshots whose states did not exist at any instant, and what is missing if all branches look
//! at their money at the same time instead.
//!
//! | promise | code that keeps it |
//! | --- | --- |
//! | S1, S2, S3: a snapshot is a consistent cut, with the money that is on its way | [`protocol::Recorder`], [`protocol::Branch`] |
//! | V1: vector clocks order events exactly as causes do (Fidge, 1988; Mattern, 1989) | [`protocol::VectorClock`] |
//! | V2: hybrid clocks are close to physical time, and later than all causes (Kulkarni et al., 2014) | [`protocol::HybridClock`] |
//! | V3: a post is shown after those that its author had seen (Birman, Schiper and Stephenson, 1991) | [`protocol::Notices`] |
//!
//! The papers assume channels that lose nothing, and for snapshots also keep the order: [`channels`](stormglass_base::channels) provides them.
//! `systems/tests/systems/snapshots.rs` shows what goes wrong without these guarantees.
//!
//! # Differences from the papers
//! - Each branch has a channel to each other one. Chandy and Lamport need only a path from those that begin to all others (3.3).
//! - One branch begins a snapshot, and only it receives the parts. In the paper several may begin the same one, and the parts may be
//!   passed on to all (3.3). Here any number of snapshots can be in progress, each with its own markers.
//! - A snapshot holds the money and the vector clocks of transfers. It holds no posts, neither shown ones nor those on their way.
//! - Posts and transfers have separate vector clocks: one counts the posts that a branch shows, the other the transfers that it sends and
//!   receives. Only transfers have hybrid times. So a cause that passes through the other kind of message, or a client, is not seen.
//!
//! # What is left out
//! - Branches that fail: all their state is in memory. A snapshot does not end while one is down. One that restarts has its opening money
//!   again, and counts its posts and snapshots from the beginning, so the promises no longer hold.
//! - Detection of stable properties, such as a deadlock, for which Chandy and Lamport take snapshots (section 5).
//! - Snapshots without markers, for channels that do not keep the order (Lai and Yang, 1987).
//! - The limit on how far a hybrid clock may be ahead of the physical one (Kulkarni et al., 4.1). One clock that is far ahead moves all
//!   hybrid clocks that receive its times, and they stay there until physical time reaches them.
//! - Changing groups and the total order of broadcasts (Birman et al.): branches may show concurrent posts in different orders.
//! - Removing data: a branch keeps all posts, and the last result and snapshot of each client.

pub mod branch;
pub mod bugs;
pub mod client;
pub mod message;
pub mod protocol;
pub mod spec;
