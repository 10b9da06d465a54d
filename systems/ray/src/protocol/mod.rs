//! The algorithms as functions without I/O.

pub mod control;
pub mod table;
#[cfg(test)]
mod tests;
