//! Members of a cluster that find out which of them have failed, joined or left.
//!
//! After Das, Gupta and Motivala, "SWIM: Scalable Weakly-consistent Infection-style Process Group Membership Protocol" (DSN
//! 2002), whose sections are named below.
//!
//! 1. In each period a member *pings* one other. If there is no acknowledgement, it asks three others to ping it, too. So a
//!    member is not blamed for one broken link, and each member has the same load, however many there are (3.1).
//! 2. All messages carry *updates*: who has joined, left, or is suspected. A member sends each 3 log n times, those first that
//!    it has sent least (4.1).
//! 3. A member that has not answered is *suspected*. If it hears of that, it *refutes* it with a higher *incarnation
//!    number*, which no other member may raise. Otherwise it is declared faulty after 3 log n periods (4.2).
//! 4. A member probes all others in turn, in an order that it draws again each time. So each one probes a failed member
//!    within 2 n − 1 periods (4.3), and the first one does after about e / (e − 1) = 1.58 on average (3.1): see
//!    `docs/systems/swim.md`.
//!
//! | promise | kept by |
//! | --- | --- |
//! | W1, W2: the newest word of a member about itself wins | [`message::Status`], `Membership::{learn, refute}` |
//! | W3: a member that restarts is believed | `member::count_start` |
//! | W4: a member that is alive has time to say so | `Membership::expire` |
//! | W5, W8: updates cost little, and new ones are soon known | [`protocol::News`] |
//! | W6, W7: who has failed is found, and not others | `Membership::next_target`, `Member::probe` |
//!
//! [`heartbeat`] is what SWIM was made to replace: each process sends heartbeats to all others. It suspects silent ones
//! after a fixed time, or by *φ accrual* (Hayashibara et al., SRDS 2004), which learns how late heartbeats usually are.
//!
//! # Differences from the papers
//! - A member that was declared faulty can refute that, too. In the paper that overrides every incarnation (4.2).
//! - Every tenth period a member exchanges all that it knows with any other, even one that has failed or left (as in Serf).
//!   So members join, and a partition heals. These messages grow with n. A member that the other side holds faulty is only
//!   suspected. After an hour, failed members are forgotten, and the sides find each other only through their seeds.
//! - An incarnation begins with the number of starts of the process, which is on disk, and not with 0 (4.2). A member that
//!   has lost its disk learns from the others how high it must go.
//! - An acknowledgement alone does not end a suspicion (4.2); only a higher incarnation does. But pings and acknowledgements
//!   say what their sender knows of the receiver, which can refute it at once (as in Lifeguard, 2018).
//! - A ping and its acknowledgement are a call. Outside of a simulation it uses TCP, not UDP.
//! - New members are probed from the next traversal of the list on. The paper inserts them at a random place (4.3).
//! - φ accrual has one threshold, a whole number, and reports when it is crossed; the paper gives each application the value
//!   of φ. It learns from the last 100 intervals, without those of more than five periods and the burst after them.
//!
//! # What is left out
//! - Multicast of updates in the basic protocol (3.2).
//! - Members that doubt themselves when they are slow (Lifeguard).
//! - A least deviation for φ accrual: after very regular heartbeats, a slight delay causes a suspicion.
//! - Keys: a member believes what it hears.

pub mod bugs;
pub mod client;
pub mod heartbeat;
pub mod member;
pub mod message;
pub mod protocol;
pub mod spec;
