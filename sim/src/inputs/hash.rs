//! Hashes files and texts. The harness uses this for large programs, so it lives in a crate that
//! the install always optimises.

use std::io::{self, Read};

/// Returns a hash of some content. The algorithm must never change, because seeds and stored
/// findings depend on it.
pub fn hash(mut content: impl Read) -> io::Result<u64> {
    const FACTOR: u128 = 0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835;
    let mut block = Vec::with_capacity(1 << 20);
    let (mut hash, mut length) = (0_u128, 0);
    loop {
        block.clear();
        content.by_ref().take(1 << 20).read_to_end(&mut block)?;
        length += block.len() as u128;
        if block.is_empty() {
            let mixed = (hash ^ length).wrapping_mul(FACTOR);
            let folded = (mixed >> 64 ^ mixed).wrapping_mul(FACTOR);
            return Ok((folded >> 64) as u64);
        }
        block.resize(block.len().next_multiple_of(16), 0);
        let (words, _) = block.as_chunks::<16>();
        // An iterator takes four times as long in a debug build, whose program is large.
        let mut n = 0;
        while n < words.len() {
            hash = (hash ^ u128::from_le_bytes(words[n])).wrapping_mul(FACTOR).rotate_left(61);
            n += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_counts() {
        let content = vec![7; (1 << 20) + 5];
        let whole = hash(&content[..]).unwrap();
        for place in [0, 15, 16, (1 << 20) - 1, 1 << 20, content.len() - 1] {
            let mut other = content.clone();
            other[place] = 8;
            assert_ne!(hash(&other[..]).unwrap(), whole, "{place}");
        }
        assert_ne!(hash(&[0; 16][..]).unwrap(), hash(&[0; 17][..]).unwrap());
    }
}
