//! Files that clients copy, and memory that nodes share: three ways to keep copies right.
//!
//! **Files** ([`server`], [`client`]) after Howard et al., "Scale and Performance in a Distributed File System" (TOCS 6(1), 1988),
//! the paper on AFS, and Sandberg et al., "Design and Implementation of the Sun Network Filesystem" (USENIX 1985), that on NFS.
//!
//! 1. A client copies a whole file when it opens it, and sends it back when it closes it. The last one who closes it wins.
//! 2. As in AFS, the server *promises* to tell the client before the file changes, and the client uses its copy without asking.
//!    A promise is a lease (Gray and Cheriton, SOSP 1989): it ends by itself ([`protocol::promises`]).
//! 3. As in NFS, the client asks whether its copy is right when it opens the file, or only from time to time.
//! 4. Calls that must not be repeated, as to remove a file, have numbers, and the server keeps their results
//!    ([`protocol::files`]; Juszczak, USENIX 1989).
//!
//! **Memory** ([`memory`], [`manager`]) after Li and Hudak, "Memory Coherence in Shared Virtual Memory Systems" (TOCS 7(4), 1989).
//! A page has either one node that writes it, or any number that read it ([`protocol::pages`]).
//!
//! | promise | kept by |
//! | --- | --- |
//! | who opens a file sees what was closed before (linearizable, except with [`client::Caching::AsksAfter`]) | `Client::check`, `Running::change` |
//! | F1: calls are executed once | `Files::executed` |
//! | F2: replies survive crashes | `server::run`, which answers when the log is synced |
//! | F3: promises are kept | `Running::break_promises`, `Client::valid_copy` |
//! | memory is linearizable; D1: one writer or many readers | `Page::restrictions`, `Copy::restrict` |
//!
//! # What differs from the papers
//! - Promises last two seconds. A change waits until each is broken or has ended, and after a restart for the whole two seconds.
//!   In AFS (§3.1) they have no time limit, and a client that the server cannot reach may see an old file.
//! - Clients copy whole files in all modes, and keep them in memory without a limit. AFS keeps them on disk; NFS reads and writes
//!   blocks. Opening, reading or writing, and closing are one operation.
//! - The NFS of 1985 asks only from time to time, and keeps no results of calls. Juszczak keeps recent ones in memory, so a
//!   restart can let a call be executed twice. Here the last result of each client is on disk, and is never removed.
//! - Writes go to the disk before the reply, as in version 2 of NFS. Version 3 has writes that wait for a commit.
//! - The manager is the first one of Li and Hudak: it is central, and waits until each grant is confirmed. Here it also keeps a
//!   copy of each page and passes it on; in the paper the owner sends it.
//! - Access is checked by functions, not by the processor. Messages may be lost; as in the paper, no process may fail.
//!
//! # What is left out
//! - Directories, file handles, permissions and locks; several servers, and the volumes of AFS (§6).
//! - The improved central manager of Li and Hudak, their distributed managers, and the eviction of pages.

pub mod bugs;
pub mod client;
pub mod manager;
pub mod memory;
pub mod message;
pub mod protocol;
pub mod server;
pub mod spec;
