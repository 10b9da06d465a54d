//! Files: the simulated disk of a node, and real files outside of a world.
//!
//! # The fault model: what can fail and what cannot
//!
//! This section describes [`FileSystem::Posix`], the default model for native nodes. Executables
//! and linked processes default to [`FileSystem::Ext4`], which excludes some of these outcomes.
//!
//! Content exists twice, in the **page cache** and on the **platter**. So do directory entries.
//!
//! *A process crash* ([`Disk::process_crash`]) only invalidates the handles. The kernel survives it, and
//! everything written can be read after the restart, synced or not.
//!
//! *A power loss* ([`Disk::power_loss`]) leaves only the platter, with a random subset of the unsynced
//! changes:
//! - Each dirty **block** of a file survives or not, independently of the others. So later writes may survive
//!   earlier ones. In place of a lost block, any **earlier version** of it since the last fsync may survive,
//!   because the page cache writes back whenever it likes: the head of a record may be there without its body.
//! - One dirty block of the disk may be **torn**: each of its sectors has either the new or an old content.
//!   Sectors are never torn; drives guarantee that, but nothing for larger units.
//! - A file that grew ends with its last surviving block, or has any **length** that it had since the last
//!   fsync, with zeros where data is missing (both occur on ext4 and XFS).
//! - A file that was **truncated** and rewritten is either truncated, with any subset of the new blocks, or not
//!   truncated, without new blocks beyond the truncation, or as a power loss could have left it just before one
//!   of its truncations.
//! - Each **directory change** (create, link, remove, rename) survives or not, in any order that respects
//!   dependencies. A rename is atomic: the file has its old name or its new one, never neither and never
//!   both. The module `journal` explains this set of outcomes.
//!
//! Earlier versions cost bounded memory. A file keeps up to 256 versions of blocks, 256 lengths and 8 states
//! before truncations; of more, an even sample that is the same for every seed. A file whose removal is lost
//! can have its unsynced data only if that was at most 16 blocks.
//!
//! *Synced data always survives*, unless a destructive fault is enabled. An fsync of a file covers its
//! content and length, an fsync of a directory covers its names. It covers what was done before the fsync
//! *began*, and nothing that was done during it. The two are independent, as in fsync(2): a new file needs
//! both, and syncing a file whose name is lost saves nothing reachable. (ext4 makes the name durable as well,
//! but POSIX does not guarantee it.)
//!
//! *Destructive faults* violate even that, as real drives do: bit rot, lost writes and misdirected writes
//! ([`Fault`]). No protocol survives them on all copies of its data; [`Disk::protect`] exempts a disk.
//!
//! *Failing operations* violate no guarantee, because they return an error, but programs often handle them
//! wrongly: EIO, ENOSPC, short reads and writes, stalls, and an fsync that marks its dirty pages clean. That
//! fails once for each open handle of the file, and the next one succeeds although data was lost. As on Linux, a
//! write that fails, is short or is interrupted by a crash ends between two blocks.
//!
//! *A full disk* ([`Disk::leave_blocks`]) refuses whatever needs another block. A hole occupies none.
//!
//! # Not simulated
//! This module has no links, permissions, timestamps, memory maps, file locks or flags such as `O_SYNC`; processes and
//! executables get those from the simulated kernel. No node has blocks of metadata (bit rot never affects
//! them, and a full disk still accepts directory entries) or a drive's queue and bandwidth (each
//! operation has its own latency). Except on ext4, the page cache only writes back by itself if
//! [`DiskConfig::write_back`] is
//! set, and only drops clean pages on request ([`Disk::drop_caches`]).

mod file;
mod ops;
mod real;
mod simulated;
mod stream;
#[cfg(windows)]
mod windows;

pub(crate) use crate::model::disk::normalized;
pub use file::File;
pub use ops::{
    create_dir, create_dir_all, metadata, read, read_dir, read_to_string, remove_dir, remove_dir_all,
    remove_file, rename, sync_dir, try_exists, write,
};
pub(crate) use simulated::request;

pub use crate::model::disk::{
    Calm, Change, DirEntry, Disk, DiskConfig, DiskEvent, Done, Draw, DurableEntry, DurableView, Fault,
    FaultId, FaultRule, FileSystem, Handle, Metadata, OpenOptions, PowerLoss, Ticket,
};
pub use crate::model::random::{DiskDetail, FaultKind};
