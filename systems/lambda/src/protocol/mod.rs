//! The algorithms as functions without I/O.

pub mod chunk;
pub mod image;
pub mod lru;
pub mod roots;
pub mod stripes;
#[cfg(test)]
mod tests;
