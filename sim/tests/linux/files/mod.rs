//! Files and folders.

mod attributes;
mod content;
mod folders;
mod locks;
mod mappings;
mod names;
