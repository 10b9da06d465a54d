//! The disk of a node as a pure model: operations, virtual time and random decisions go in, results and events
//! come out.
//!
//! [`fs`](crate::fs) describes which faults can occur. `engine::node_disk` connects the disks to a world.

mod attributes;
mod bytes;
mod device;
mod draw;
mod errno;
mod event;
mod ext4;
mod extents;
mod faults;
mod file_system;
mod history;
mod holes;
mod inode;
mod journal;
mod links;
mod losses;
mod memory;
mod names;
mod options;
mod overlay;
mod pages;
mod platter;
mod power;
mod recursive;
mod request;
mod search;
mod space;
mod survivors;
mod sync;
#[cfg(test)]
mod tests;
mod tree;
mod unfinished;
mod view;
mod write_back_errors;
mod write_log;

pub(crate) use attributes::{Attributes, Timestamp, Volume};
pub use device::{Disk, DiskConfig, Handle};
pub use draw::{Calm, Draw};
pub(crate) use errno::Errno;
pub use event::DiskEvent;
pub(crate) use ext4::DIRTY_EXPIRY;
pub use faults::{Fault, FaultId, FaultRule};
pub use file_system::FileSystem;
pub(crate) use inode::{FileType, Inode};
pub(crate) use names::normalized;
pub use options::{DirEntry, Metadata, OpenOptions};
pub(crate) use overlay::Copied;
pub use power::PowerLoss;
pub(crate) use request::{Request, SystemWrite};
pub(crate) use search::DiskSearch;
pub use unfinished::{Change, Done, Ticket};
pub use view::{DurableEntry, DurableView};
pub use write_log::{FirstCopy, WriteLog};
