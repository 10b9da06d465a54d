//! Mutual exclusion among members that share no memory, by five algorithms, and a resource that protects itself when it fails.
//!
//! | algorithm | source | messages for an entry |
//! | --- | --- | --- |
//! | [`Lamport`](protocol::Lamport) | Lamport, 1978: a queue in the order of logical time | 3 (N − 1) |
//! | [`RicartAgrawala`](protocol::RicartAgrawala) | Ricart and Agrawala, 1981: all others agree | 2 (N − 1) |
//! | [`Maekawa`](protocol::Maekawa) | Maekawa, 1985: K ≈ √N arbiters lock themselves | 3 (K − 1) to 5 (K − 1) |
//! | [`TokenRing`](protocol::TokenRing) | Le Lann, 1977: a token passes round a ring; two variants, which differ in their election | 1 if all want to enter, N if one does |
//!
//! `cargo xtask mutex-messages` counts them.
//!
//! 1. A client asks a member to enter (`Acquire`). The member requests the critical section for one client at a time.
//! 2. The member enters, and the client receives a *fencing token*, a number that grows with each entry.
//! 3. The client reads the [`resource`], computes, and writes. The resource refuses requests of earlier entries.
//! 4. The client leaves (`Leave`). If it does not, the member lets another one enter when its lease ends.
//!
//! The third step is why the data survives a client that is paused for longer than its lease, and continues as if it were still
//! inside: story `mutex/paused_client`. Gray and Cheriton (1989) describe leases, Burrows ("The Chubby Lock Service", 2006) such
//! tokens, which he calls sequencers.
//!
//! # What the algorithms assume
//! The first three assume members that never fail, and channels that lose nothing; Lamport's and Maekawa's also need messages in
//! order. [`channels`](stormglass_base::channels) provides both on any network. Without them, two clients enter at once, or none ever does:
//! `systems/tests/systems/mutex.rs`. There, a failed member also blocks all others.
//!
//! On a ring members may fail. The highest one that runs is elected, by the bully algorithm (Garcia-Molina, 1982) or on the
//! ring (Chang and Roberts, 1979), and replaces a lost token. No member can know whether a token is lost or its holder only slow, so
//! there may be two for a while. Only the resource sees that, and accepts the newer one. While members are cut off from each other
//! and clients reach both sides, those of one side may be refused again and again.
//!
//! | promise | code that keeps it |
//! | --- | --- |
//! | X1: one client is inside; on a ring, one for each generation of the token | the algorithms |
//! | X2: fencing tokens grow, and for Lamport, Ricart and Agrawala so do the times of the requests | [`Exclusion::entered`](protocol::Exclusion::entered) |
//! | X3: an old token disappears | [`protocol::TokenRing`] |
//! | X4: the resource refuses earlier entries, also after a restart | [`protocol::Resource`] |
//! | clients see one copy of the data | all |
//!
//! # Differences from the papers
//! - Members work for clients, whose time in the critical section is limited. In the papers each member enters for itself, and
//!   there are no fencing tokens. Only the member measures the lease; the client does not know when it ends.
//! - Lamport's members reply to every request. A footnote to his rule 2 spares the reply if a later message was already sent.
//! - Maekawa's arbiters also tell the former first request that it must wait, when an earlier one replaces it. Without this his
//!   algorithm can stop (Sanders, 1987).
//! - Quorums of the least size are known here for 3, 7, 13, 21 and 31 members. Others have up to 2 √N members.
//! - On a ring not only the elected member makes tokens of a new generation. So does one that skips a silent successor, and
//!   each one in the first 20 s of its process, when a token may be a copy of one that it had before. This assumes that no copy
//!   arrives later.
//! - The bully algorithm is the short form with three messages. Garcia-Molina's winner first halts the lower members, so that no
//!   two follow different coordinators. Here they may for a while; the token shows that, and they elect again.
//! - Chang and Roberts assume that no member fails. Here one that cannot be reached is skipped, and an election without a result
//!   begins again.
//!
//! # What is left out
//! - A member that fails with one of the first three algorithms: the others wait for it. If it restarts, it has forgotten what it
//!   promised, and two clients may be inside. The resource then refuses one of them.
//! - Changes of the members.

pub mod bugs;
pub mod client;
pub mod member;
pub mod message;
pub mod protocol;
pub mod resource;
pub mod spec;
