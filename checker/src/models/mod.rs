//! Sequential objects that histories are checked against. Inputs and outputs are plain values, so that a test
//! can record a history without writing JSON. Texts are [`Text`], so that states share them.

pub mod append_list;
pub mod bank;
pub mod bounded_queue;
pub mod cas_register;
mod container;
pub mod counter;
mod fifo;
pub mod kv;
pub mod lock;
pub mod priority_queue;
pub mod queue;
pub mod register;
mod rope;
pub mod set;
pub mod stack;
pub mod versioned_kv;

pub use fifo::Fifo;
pub use rope::{Chain, Rope};

/// A key or a value. Cloning copies a few words, and never a long text.
pub type Text = smol_str::SmolStr;

/// Formats a key or a value: bare if it is a plain word, else quoted and escaped; a long one without its
/// middle.
pub(crate) fn shown<T: AsRef<str> + ?Sized>(value: Option<&T>) -> String {
    const END: usize = 12;
    let Some(value) = value.map(AsRef::as_ref) else { return "null".to_owned() };
    let count = value.chars().count();
    if count > MAX_CHARACTERS {
        let head: String = value.chars().take(END).collect();
        let tail: String = value.chars().skip(count - END).collect();
        return format!("{head:?}…{tail:?} ({count} characters)");
    }
    let plain =
        !value.is_empty() && value != "null" && value.chars().all(|c| c.is_ascii_graphic() && c != '"');
    if plain { value.to_string() } else { format!("{value:?}") }
}

/// Formats a key next to its value. A number gets the word `key`, since `read 0 = 1` would not say which is which.
fn shown_key(key: &str) -> String {
    let is_number = key.parse::<i128>().is_ok();
    format!("{}{}", if is_number { "key " } else { "" }, shown(Some(key)))
}

/// The length of the longest text that is shown in full.
pub(crate) const MAX_CHARACTERS: usize = 32;

/// The length of the longest list that is shown in full.
pub(crate) const MAX_SHOWN: usize = 8;

/// Formats a list, without the elements in the middle if there are many.
fn shown_list<'a>(elements: impl IntoIterator<Item = &'a Text, IntoIter: ExactSizeIterator>) -> String {
    const END: usize = 3;
    let elements = elements.into_iter();
    let count = elements.len();
    let mut words: Vec<String> = Vec::new();
    for (at, element) in elements.enumerate() {
        match at {
            _ if count <= MAX_SHOWN || at < END || at >= count - END => words.push(shown(Some(element))),
            END => words.push("…".to_owned()),
            _ => {}
        }
    }
    let count = if count > MAX_SHOWN { format!(" ({count} elements)") } else { String::new() };
    format!("[{}]{count}", words.join(", "))
}
