//! Memcache at Facebook: a database whose rows are cached in many memcached servers, in several clusters and regions.
//!
//! After Nishtala et al., "Scaling Memcache at Facebook" (NSDI 2013), whose sections are named below.
//!
//! 1. A web server *looks aside*: it reads from its memcached server, and from the database if the row is not there. A writer
//!    changes the database, and then deletes the row from the cache (2).
//! 2. A web server that finds nothing gets a *lease*, by which it sets the row. A delete ends the lease, so that a row that was
//!    read before a write is refused: a *stale set*. Meanwhile other readers wait, or use the deleted row, instead of asking the
//!    database all at once: a *thundering herd* (3.2.1).
//! 3. The *gutter* replaces a memcached server that does not answer. Rows expire there soon, since no mcsqueal deletes them (3.3).
//! 4. Each database has a *mcsqueal*, which reads its commit log, and deletes the rows from all clusters of the region (4.1).
//! 5. A *cold* cluster copies rows from a warm one. For two seconds after a delete it refuses copies, which may be old (4.3).
//! 6. One region has the master database, the others have replicas. A web server that writes there first sets a *remote marker*.
//!    Until the replica has the write, which removes the marker, the row is read from the master (5).
//!
//! | promise | kept by |
//! | --- | --- |
//! | E1, E2: the database is right | [`protocol::database`], [`admission`] |
//! | E3, E4: one web server fills a key, with what is in the database | `Cache::{get, set, delete}` |
//! | E5, E6: an old row stays until its delete arrives, and no longer | [`protocol::mcsqueal`] |
//! | E7: web servers read what they have written | `WebServer::put`, remote markers |
//! | E8: cold clusters wait | `Cache::is_held` |
//!
//! Nothing more is promised: readers may see old rows, and rows of different ages. E7 holds for reads through the memcached server
//! that has confirmed the writer's delete. It does not hold in a cold cluster, for a reader that accepts deleted rows, or if the
//! marker is lost. A write succeeds even if its marker or its delete is not confirmed.
//!
//! # Differences from the paper
//! - The paper grants a lease of a key once in 10 s (3.2.1). Here a set or a delete ends this time: otherwise readers would wait
//!   for the rest of it after each write. A reader that has waited for a second asks the database, and does not cache the row.
//! - A writer whose memcached server does not answer deletes the row from the gutter. In the paper, rows there only expire (3.3).
//! - The mcsqueal sends deletes to memcached servers itself, several in a message. In the paper, *mcrouters* distribute them
//!   (4.1).
//! - A cold cluster receives each delete again when the warm clusters have confirmed theirs. In the paper, a delete that needs
//!   more than two seconds can leave an old row in the cold cluster indefinitely (4.3).
//! - Each write has its own marker, which is never evicted, and expires after 10 min. With one for each key, as in the paper, the
//!   first of two writes removes that of the second (5). A reader that cannot check the marker asks the master.
//!
//! # What is left out
//! - Requests for many keys, their congestion control, UDP, and the mcrouter as a proxy of web servers (3.1).
//! - Pools for different kinds of data, and replication within a pool (3.2.2, 3.2.3). The regional pool has markers only (4.2).
//! - SQL and sharded databases: a region has one database, a write changes one row, and a cached item is that row.
//! - Changes of the configuration at run time: a cluster is cold until its web servers and its database are started otherwise
//!   (4.3).
//! - The improvements of a single server (6). Here it limits the number of keys, not their size, and starts empty.
//! - Memcached servers that stay off: the databases keep the commits whose deletes such a server lacks, until it is back or they
//!   are started without it.
//! - Another master: no replica takes the place of one that has lost its disk, and none follows a new one.
//! - Removing sessions: the databases keep the number of the last write of each web server.

pub mod admission;
pub mod bugs;
pub mod database;
mod mcsqueal;
pub mod memcached;
pub mod message;
pub mod protocol;
pub mod spec;
pub mod web_server;
