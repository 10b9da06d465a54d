//! Encodes a value as common formats do, so that the simulator can find its copies in messages and on disks.

/// The shortest text, and the smallest number, that are unlikely to occur by chance.
const MIN_LENGTH: usize = 8;
const MIN_NUMBER: u64 = 1 << 28;

/// The longest text that is searched for. A longer one is often stored in pieces.
const MAX_LENGTH: usize = 512;

/// Returns the part of a value that was really written. A history abbreviates the rest of a large one.
fn literal(value: &str) -> &str {
    value.split('…').next().unwrap_or_default()
}

/// Returns whether a match of this value is unlikely to be chance.
pub(crate) fn is_recognisable(value: &str) -> bool {
    let value = literal(value);
    (MIN_LENGTH..=MAX_LENGTH).contains(&value.len())
        && !value.parse().is_ok_and(|number: u64| number < MIN_NUMBER)
}

/// Returns a value as text and in Base64, and a number also as an integer, a varint and a double.
pub(crate) fn patterns(value: &str) -> Vec<Vec<u8>> {
    let value = literal(value);
    let mut patterns = vec![value.as_bytes().to_vec()];
    // A value may begin at three offsets within the digits of Base64.
    patterns.extend([0, 2, 4].map(|skipped| base64(value.as_bytes(), skipped)));
    if let Ok(number) = value.parse::<u64>() {
        // Without its leading zeros, an integer matches in any width.
        let big_endian = number.to_be_bytes()[number.leading_zeros() as usize / 8..].to_vec();
        patterns.extend([big_endian.iter().rev().copied().collect(), big_endian]);
        // Zigzag encoding doubles a positive number.
        patterns.extend([Some(number), number.checked_mul(2)].into_iter().flatten().map(varint));
        patterns.extend(u32::try_from(number).map(|small| f64::from(small).to_le_bytes().to_vec()));
    }
    patterns
}

/// Encodes the complete groups of six bits after the first `skipped` bits, which share a digit with the preceding byte.
fn base64(bytes: &[u8], skipped: usize) -> Vec<u8> {
    const DIGITS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let bit = |at: usize| usize::from(bytes[at / 8] >> (7 - at % 8) & 1);
    let starts = (skipped..(8 * bytes.len()).saturating_sub(5)).step_by(6);
    starts.map(|start| DIGITS[(start..start + 6).fold(0, |digit, at| 2 * digit + bit(at))]).collect()
}

fn varint(mut number: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
    bytes
}
