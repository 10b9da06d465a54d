//! A store that always accepts writes: each key is kept by several nodes, which may have different versions for a while.
//!
//! After DeCandia et al., "Dynamo: Amazon's Highly Available Key-value Store" (SOSP 2007), whose sections are named below. All
//! nodes have the same tasks. Read [`message`] and [`protocol`] first, then [`node`].
//!
//! 1. Keys belong to the partitions of a *ring*. The first N members after a partition own it (4.2, 4.3).
//! 2. A client reads and writes through any node. The *coordinator* asks the first N nodes that answer, and waits for R or W of
//!    them (4.5). Where an owner does not answer, the next node takes its place: a *sloppy quorum* (4.6). After a read it updates
//!    the owners that had an old version: *read repair* (5).
//! 3. A put replaces the versions that its client has read. Others stay beside it as *siblings*, and the next client gets all of
//!    them: it merges a shopping cart, for example (4.4).
//! 4. A node that has something of a key that it does not own offers it to the owners, and deletes it when all have it: *hinted
//!    hand-off*, and the way in which partitions move (4.6, 4.9).
//! 5. Owners compare their keys by *hash trees* (4.7). Nodes exchange the membership, which only an administrator changes, by
//!    *gossip*; each decides for itself which others it can reach (4.8).
//!
//! | promise | kept by |
//! | --- | --- |
//! | D1, D2: no put is lost to another whose client did not know of it | `Object::{put, join}`, `Storage::has_received` |
//! | D3, D5: an accepted put is on W disks | `Node::{coordinate, keep}` |
//! | D4: a node deletes only what others have | `Storage::{wanted, has_received}` |
//! | D6: a read finds the last put while the owners answer | `Node::get` |
//! | puts are accepted while W nodes answer, whichever these are | `Node::ask_each` |
//! | the owners have the same soon after the last fault | `Node::{hand_off, synchronize, gossip}` |
//!
//! Reads may return old versions, and are not linearizable: `dynamo/partition` shows it.
//!
//! # Differences from the paper
//! - A version has its own identity beside the vector clock of its key (*dotted version vectors*, Preguiça et al., 2010). In the
//!   paper it has only a clock (4.4), which cannot show that two puts through the same coordinator are concurrent.
//! - There are no hints (4.6): the ring says who must have an object. A node that holds one for others keeps it among its own,
//!   where reads find it, and offers it to all owners, not only to the one whose place it has taken.
//! - Two nodes hand off only while they know the same ring. Otherwise each could believe that the other one is the owner.
//! - The ring has 64 equal partitions, and each node 8 tokens that follow from its name, so they are not exchanged. This is
//!   *strategy 2* of 6.2, which needs far more partitions than tokens for an even load. The paper ends with strategy 3.
//! - A change of the membership has a number for each node, not a time (4.8.1). A request that changes nothing in the view of the
//!   node that receives it is confirmed and has no effect, even if that view is old.
//! - A hash tree has 256 leaves, each for a range of keys, not one for each key (4.7). The node that compares only fetches.
//!
//! # What is left out
//! - Truncation of vector clocks (4.4). They have one entry for each coordinator, and one more for each time that it has deleted
//!   puts of its own or lost its disk.
//! - More tokens for stronger nodes (4.2), and replicas in several data centres (4.6).
//! - Storage engines (5): all objects are in memory, and in a log. Writes that are only buffered (6.1).
//! - Coordinators chosen by their speed (5), clients that know the ring (6.4), and admission control for background work (6.5).
//! - Reconciliation by timestamps (6), deletion of keys, and items that leave a cart (4.4).
//! - Recognising a repeated put: each attempt adds a version, until a later put replaces them. Readers get the value once.
//! - A value of many MiB, which other nodes cannot store within the time limit.

pub mod bugs;
pub mod client;
mod coordinator;
pub mod message;
pub mod node;
pub mod protocol;
pub mod spec;
mod upkeep;
