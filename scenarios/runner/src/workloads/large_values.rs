//! Large values, and the short form in which histories and reports have them.
//!
//! A large value is `NUMBER.LENGTH.` and that many letters, which follow from the number. Its short form has `…` for
//! the letters. Appended text follows either form.

use crate::support::SmallRng;

/// A large value has at least `MIN_LENGTH` letters, and fewer than `MIN_LENGTH << OCTAVES`.
const MIN_LENGTH: u64 = 256;
const OCTAVES: u64 = 8;

/// The number of characters that the short form of a damaged value keeps.
const SHOWN: usize = 40;

/// Draws a large value that begins with `number`.
pub(super) fn draw(number: u64, rng: &mut SmallRng) -> String {
    let least = MIN_LENGTH << rng.below(OCTAVES);
    let length = (least + rng.below(least)) as usize;
    format!("{number}.{length}.{}", letters(number, length))
}

/// Returns letters that do not compress to less than half.
fn letters(number: u64, length: usize) -> String {
    let mut rng = SmallRng(number);
    let mut bytes = Vec::with_capacity(length + 8);
    while bytes.len() < length {
        // Eight letters from `a` to `p` at once.
        let word = (rng.below(u64::MAX) & u64::from_le_bytes([15; 8])) + u64::from_le_bytes([b'a'; 8]);
        bytes.extend_from_slice(&word.to_le_bytes());
    }
    bytes.truncate(length);
    String::from_utf8(bytes).expect("letters are ASCII")
}

/// Returns the short form of a value. That of a damaged value differs from that of every intact one.
pub fn abbreviate(value: &str) -> String {
    if !value.contains('.') {
        return value.to_owned();
    }
    let intact = || {
        let (number, rest) = value.split_once('.')?;
        let (length, rest) = rest.split_once('.')?;
        let (found, appended) = rest.split_at_checked(length.parse().ok()?)?;
        (found == letters(number.parse().ok()?, found.len()))
            .then(|| format!("{number}.{length}.…{appended}"))
    };
    intact().unwrap_or_else(|| format!("damaged: {value:.SHOWN$}…, {} bytes", value.len()))
}

/// Returns the number of letters of a large value, given in its short form.
pub(crate) fn length(short: &str) -> Option<usize> {
    short.strip_suffix(".…")?.split_once('.')?.1.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_intact_value_has_its_short_form() {
        let value = draw(7, &mut SmallRng(1));
        let short = abbreviate(&value);
        assert!(short.len() < 20);
        assert_eq!(abbreviate(&format!("{value}-8")), format!("{short}-8"));
        let (cut, flipped) = (&value[..value.len() - 1], value.replacen('a', "b", 1));
        for damaged in [cut, &flipped, &value[..6], &short, &format!("0{value}")] {
            assert_ne!(abbreviate(damaged), short);
        }
    }
}
