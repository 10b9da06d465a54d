//! The words of a line, for `wc` and `indexer`.

use unicode_general_category::{GeneralCategory, get_general_category};

/// Calls `each` with every word of a line. As in the labs, a word is a run of characters of Unicode's category L. A
/// byte that is not UTF-8 ends a word.
#[inline]
pub(super) fn words(line: &[u8], mut each: impl FnMut(&[u8])) {
    // Most lines need no decoding.
    if !line.is_ascii() {
        return decoded_words(line, &mut each);
    }
    let mut start = 0;
    let mut inside = false;
    for (at, byte) in line.iter().enumerate() {
        let letter = byte.is_ascii_alphabetic();
        if letter != inside {
            if inside {
                each(&line[start..at]);
            } else {
                start = at;
            }
            inside = letter;
        }
    }
    if inside {
        each(&line[start..]);
    }
}

fn decoded_words(line: &[u8], each: &mut dyn FnMut(&[u8])) {
    for chunk in line.utf8_chunks() {
        for word in chunk.valid().split(|character| !is_letter(character)) {
            if !word.is_empty() {
                each(word.as_bytes());
            }
        }
    }
}

/// Returns whether a character is a letter. `char::is_alphabetic` would also accept Roman numerals and some marks.
fn is_letter(character: char) -> bool {
    use GeneralCategory::{LowercaseLetter, ModifierLetter, OtherLetter, TitlecaseLetter, UppercaseLetter};
    if character.is_ascii() {
        return character.is_ascii_alphabetic();
    }
    matches!(
        get_general_category(character),
        UppercaseLetter | LowercaseLetter | TitlecaseLetter | ModifierLetter | OtherLetter
    )
}
