//! FNV-1a (Fowler, Noll, Vo): a hash that is the same on every machine and in every version, which partition
//! functions and stored fingerprints need.

/// Returns the 32-bit hash of some bytes.
pub fn fnv32(bytes: &[u8]) -> u32 {
    bytes.iter().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193))
}

/// Returns the 64-bit hash of some bytes.
pub fn fnv64(bytes: &[u8]) -> u64 {
    bytes
        .iter()
        .fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_are_those_of_the_definition() {
        assert_eq!([fnv32(b""), fnv32(b"a"), fnv32(b"foobar")], [0x811c_9dc5, 0xe40c_292c, 0xbf9c_f968]);
        let expected = [0xcbf2_9ce4_8422_2325, 0xaf63_dc4c_8601_ec8c, 0x8594_4171_f739_67e8];
        assert_eq!([fnv64(b""), fnv64(b"a"), fnv64(b"foobar")], expected);
    }
}
