//! SUNDR: files on a server that no user trusts.
//!
//! After Li, Krohn, Mazières and Shasha, "Secure Untrusted Data Repository (SUNDR)" (OSDI 2004), in its concurrent form (§3.4). The
//! server can conceal what one user does from another. But it cannot forge, and it can never again show either of the two what the other
//! one does later: that would reveal the lie. So users who see each other's changes see all that came before (*fork consistency*), and
//! those whom the server keeps apart notice it as soon as they talk to each other.
//!
//! # An operation
//!
//! 1. The client announces it to the server with a signed *update certificate* (`Update`), which says what it will change.
//! 2. The server orders the operations. It replies with the last signed *version structure* of each user and the certificates of pending
//!    operations.
//! 3. The client checks that all of this is one history, which contains its own last operation.
//! 4. It signs a new version structure, and sends it (`Commit`). This has a *version vector*, the last operation of each user, and the
//!    *i-handles* of the tables that it changes: the digests that stand for all files of a user or a group.
//!
//! Operations do not wait for each other, except that a change is read only after its author has signed it.
//!
//! # Where to read what
//!
//! | promise | code that keeps it | property |
//! | --- | --- | --- |
//! | what is read was written by a user who may do so | [`client`], `protocol/mod.rs` | U1 |
//! | a user's operations follow each other, also after a crash | `protocol/user.rs`, `memory.rs` | U2, U3 |
//! | histories that have parted never meet again | `protocol/order.rs` | U4 |
//! | in each history, files look as if operations took place one by one | `protocol/view.rs` | U5, U8, fetch-modify consistency, fork consistency ([`spec`]) |
//! | an honest server is never accused, and tells all the same history | `protocol/server.rs` | U6 |
//! | a server that has lied is not used again | `protocol/user.rs` | U7 |
//! | users who talk notice a fork | `exchange.rs` | U9, U10 |
//! | users believe only what others have signed | `protocol/mod.rs` | U11 |
//!
//! `cargo xtask sundr-detection` measures how soon a fork is noticed.
//!
//! # Differences from the paper
//!
//! * **A version vector has the digest of each operation**, and so of all that this one had seen. In the paper it is that of a pending
//!   operation only (§3.4.2), where the rest follows from the order of the vectors.
//! * **Groups have no version numbers** (§3.3.2). Each i-handle has the place in the history at which it was made, and the latest one counts.
//! * **An i-table is one block**, not a tree with a log of changes (§3.3), so each change writes all of it. It names the author of each file,
//!   also for groups, whose tables in the paper refer to those of their members.
//! * **A reader of a pending change repeats its `Update`** until the author has signed, and then commits. In §3.4.2 it commits first, and
//!   waits with `FETCHPENDING`.
//! * **Clients write what they announce and sign to their disks** before they send it to the server, and end after a crash what they have
//!   begun. The paper assumes that a user knows its last operation (§2). Each operation waits for its `Commit`, which §4 sends in the
//!   background.
//! * **Users talk through their clients**, at random times and at fixed addresses; §3.2 only sketches this. They trust each other in it: a
//!   user that signs a false history can make others stop using an honest server.
//!
//! # What is left out
//!
//! * Directories, attributes and the deletion of files and blocks: a file has a name and a content.
//! * The superuser's files with the keys of users and the members of groups (§2): they are fixed ([`Settings`](protocol::Settings)).
//! * The time stamp box (§3.2), and the server's key (§3), without which an attacker on the network can make an honest server look like a liar.
//! * The separate block store (§6): the server keeps all blocks in its log and in memory, with no limit on what a client may store.

pub mod bugs;
pub mod client;
mod exchange;
mod memory;
pub mod message;
pub mod protocol;
pub mod server;
pub mod spec;
