//! Shortens *distinctive* values, the long and unique numbers that a workload writes: `v12` is the twelfth of a run.

use crate::workloads::values::serial_of;

/// A number that decodes to this serial number or a higher one is probably not a generated value, and gets no alias.
const MAX_SERIAL: u64 = 50_000;

pub(crate) fn with_aliases(text: &str) -> String {
    let is_separator = |c: char| !c.is_ascii_alphanumeric();
    let mut shorter = String::with_capacity(text.len());
    // The argument of an option, as in `--initial 0=1000007919`, is meant to be copied.
    let mut is_argument = false;
    for part in text.split_inclusive(is_separator) {
        is_argument = (is_argument || shorter.ends_with(" --")) && !shorter.ends_with('\n');
        let word = part.trim_end_matches(is_separator);
        match word.parse().ok().and_then(serial_of).filter(|serial| (1..MAX_SERIAL).contains(serial)) {
            Some(serial) if !is_argument => shorter.push_str(&format!("v{serial}{}", &part[word.len()..])),
            _ => shorter.push_str(part),
        }
    }
    shorter
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workloads::values::distinctive;

    #[test]
    fn other_numbers_keep_their_digits() {
        let text = format!("[{},{}…] at 1577836800 of 1073741824", distinctive(1), distinctive(12));
        assert_eq!(with_aliases(&text), "[v1,v12…] at 1577836800 of 1073741824");
        let hint = format!("as in --initial 0={}", distinctive(1));
        assert_eq!(with_aliases(&format!("{hint}\n{}", distinctive(1))), format!("{hint}\nv1"));
    }
}
