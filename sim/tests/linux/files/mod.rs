//! Files and folders.

mod attributes;
mod content;
mod folders;
pub(crate) mod locks;
mod mappings;
mod names;
