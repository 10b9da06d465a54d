//! A replicated store of objects: chain replication, and CRAQ, in which every server answers queries.
//!
//! After van Renesse and Schneider, "Chain replication for supporting high throughput and availability" (OSDI 2004), and
//! Terrace and Freedman, "Object storage on CRAQ" (USENIX ATC 2009).
//!
//! # A request
//!
//! 1. A client sends an update to the *head*, which gives it a number and passes its result down the chain (`Forward`).
//! 2. When the *tail* has it, all servers have it: it is committed. Acknowledgements pass up the chain (`Ack`), and the head
//!    answers.
//! 3. The tail answers queries. With [`server::Config::is_apportioned`] (CRAQ) all servers do: one that has updates of the
//!    object in process asks the tail which version is committed (`VersionQuery`). `cargo xtask chain-reads` measures the
//!    difference.
//!
//! # Changes of the chain
//!
//! Servers send heartbeats to the *master*. It removes those that are silent, wherever they are in the chain, and tells the
//! others in its replies. The neighbours of the gap then compare what they have, and the predecessor sends the rest. The
//! number of the chain, its *epoch*, is in all messages between servers, which refuse those of other epochs.
//!
//! A removed server drops its updates in process, fetches what was committed since, and joins at the tail. There it fetches
//! from its predecessor what was committed meanwhile, and then answers.
//!
//! # Where to read what
//!
//! | promise | code that keeps it | property |
//! | --- | --- | --- |
//! | objects look as if one server had them | all | linearizable ([`spec`]) |
//! | a server's updates are a prefix of its predecessor's | [`protocol::Server::forward`], [`protocol::Server::receive`] | H1 |
//! | a committed update is on all disks | [`protocol::Server::stored`], [`protocol::Server::receive_ack`] | H2 |
//! | a client is answered only then | [`protocol::Server::outcome`] | H3 |
//! | crashes and changes of the chain lose no commit | [`protocol::Master::suspect`], [`protocol::Server::adopt`] | H4 |
//! | a removed server answers nothing | [`protocol::LEASE`], [`protocol::Server::query`] | H5 |
//! | queries see the last commit | [`protocol::Server::query`], [`protocol::Server::read_at`] | H6 |
//! | a repeated update is executed once, also by another head | [`protocol::Server::update`] | H7 |
//! | an epoch has one chain | [`master`] | H8 |
//!
//! # Differences from the papers
//!
//! * **Servers restart.** The papers assume that a server that fails stops forever. Here updates are on disk before another
//!   server or client learns of them. So a server that is back before the master misses it goes on in its place, as after a
//!   pause. Later it is a new one, and joins at the tail. A server that has lost its disk would answer as if there were
//!   no objects, so [`admission`] keeps it away until then.
//! * **A new tail takes over at once**, not when it has everything: it has copied the objects before it joins. Until it has
//!   fetched the last updates, some 0.3 s, queries are refused and updates wait; 1.5 s longer if it fails just then.
//! * **Suspicion may be wrong.** The papers' master knows who has failed. Here a server may be cut off from the master only.
//!   Epochs stop the updates of such a head; such a tail stops answering because its permission, a lease, ends before the
//!   master removes it. This needs clocks that run at about the same rate, up to a tenth faster or slower.
//! * **The master is one durable process**, not a replicated one. While it is down, updates go on, and queries stop when the
//!   leases end.
//! * The head answers updates, not the tail: a client waits for the reply where it has sent its request. This takes n − 1 more
//!   messages in a chain of n servers.
//! * When a middle server fails, its neighbours compare what they have. In the first paper the master passes this on.
//! * All updates have one order. CRAQ numbers the versions of each object, and adds servers anywhere in the chain.
//! * Messages may be lost, repeated and reordered. Neighbours have one message at a time on its way to each other, with all
//!   updates that are new.
//!
//! # What is left out
//!
//! * Chains for different ranges of keys, and several data centres (CRAQ, sections 3 and 4).
//! * CRAQ's weaker levels of consistency, its transactions, and its multicast of values. Of its operations on one object there
//!   are `put` and `append`.
//! * A link between two neighbours that is cut while both reach the master: updates wait until it is back.
//! * Removing clients: servers keep the number of the last update of each client forever.

pub mod admission;
pub mod bugs;
pub mod client;
pub mod master;
pub mod message;
pub mod protocol;
pub mod server;
pub mod spec;
