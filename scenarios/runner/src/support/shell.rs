//! Quoting for command lines that are printed to be copied.

/// Returns a text as one word of a shell: in quotes, unless it needs none.
pub fn shell_word(text: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "_-./:=,+@%".contains(c);
    if !text.is_empty() && text.chars().all(is_plain) {
        return text.to_owned();
    }
    if !text.contains(char::is_control) {
        return format!("'{}'", text.replace('\'', r"'\''"));
    }
    // Only `$'…'` quotes can spell control characters as escapes.
    format!("$'{}'", text.as_bytes().escape_ascii())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_stays_one_word() {
        let words = ["a/b.toml", "", "a b", "it's $x", "a\n'\u{1b}"].map(shell_word);
        assert_eq!(words, ["a/b.toml", "''", "'a b'", r"'it'\''s $x'", r"$'a\n\'\x1b'"]);
    }
}
