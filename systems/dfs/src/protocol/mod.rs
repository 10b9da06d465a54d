//! The algorithms as functions without I/O.

pub mod files;
pub mod pages;
pub mod promises;
#[cfg(test)]
mod tests;
