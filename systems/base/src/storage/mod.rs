//! Durable state. Each of [`frames`], [`records`], [`log`] and [`journal`] builds on the one before it.

pub mod directory;
pub mod frames;
pub mod group_commit;
pub mod journal;
pub mod log;
pub mod records;
pub mod watermark;
