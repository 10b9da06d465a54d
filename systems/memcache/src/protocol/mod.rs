//! The algorithms as functions without I/O.

pub mod cache;
pub mod database;
pub mod mcsqueal;
#[cfg(test)]
mod tests;

use stormglass_base::fnv::fnv64;

/// Returns the server of a pool that has a key, `None` if the pool is empty. If a server is added or removed, only its own keys
/// move (*consistent hashing*, by the highest hash).
pub fn route<'a>(pool: &'a [String], key: &str) -> Option<&'a String> {
    // Hashed twice: the last characters of a text hardly change the upper bits of its hash.
    let hash = |server: &String| fnv64(&fnv64(format!("{key}\0{server}").as_bytes()).to_le_bytes());
    pool.iter().max_by_key(|server| hash(server))
}
