//! Applications: the interface that a user implements, and four built-in ones.
//!
//! An [`Application`] receives one record at a time and one value at a time, so neither the input nor the
//! values of a key need to fit into memory. In the paper (§2), `reduce` receives an iterator over the values
//! of a key. Here [`reduce`](Application::reduce) is called for every value, and
//! [`finish`](Application::finish) after the last one.
//!
//! ```
//! use stormglass_mapreduce::app::{Application, Emit, Record};
//!
//! /// Counts the lines of each length.
//! struct LineLengths;
//!
//! impl Application for LineLengths {
//!     fn map(&self, record: &Record<'_>, out: &mut dyn Emit) {
//!         out.emit(format!("{:06}", record.line.len()).as_bytes(), b"");
//!     }
//!
//!     fn reduce(&self, _key: &[u8], _value: &[u8], state: &mut Vec<u8>, _out: &mut Vec<u8>) {
//!         state.push(b'*');
//!     }
//!
//!     fn finish(&self, key: &[u8], state: &[u8], out: &mut Vec<u8>) {
//!         out.extend([key, b" ", state, b"\n"].concat());
//!     }
//! }
//! ```

mod grep;
mod indexer;
mod sort;
mod word_count;
mod words;

use std::rc::Rc;

use self::words::words;
use crate::message::Bytes;
use crate::protocol::hash;

pub use grep::Grep;
pub use indexer::{Indexer, alike};
pub use sort::{Sort, boundaries};
pub use word_count::WordCount;

/// A line of input.
#[derive(Debug, Clone, Copy)]
pub struct Record<'a> {
    /// The path of its file.
    pub file: &'a str,
    /// The offset of the line in the file.
    pub offset: u64,
    /// The bytes of the line without the newline. They need not be UTF-8.
    pub line: &'a [u8],
}

/// The output of a map function.
pub trait Emit {
    /// Emits a key and a value.
    fn emit(&mut self, key: &[u8], value: &[u8]);
    /// Adds to a counter of this name (§4.9).
    fn count(&mut self, name: &'static str, by: u64);
}

/// A job's map and reduce functions. They should be deterministic. Otherwise, after failures, the output
/// files of a job may be those of different sequential runs (§3.3).
///
/// A panic fails the task. A record or key that causes repeated panics can be skipped (§4.6).
pub trait Application {
    /// Emits the pairs of a record.
    fn map(&self, record: &Record<'_>, out: &mut dyn Emit);

    /// Processes the next value of a key: adds it to `state`, which is empty before the first value, or
    /// writes to `out`. Values are in no particular order.
    fn reduce(&self, key: &[u8], value: &[u8], state: &mut Vec<u8>, out: &mut Vec<u8>);

    /// Processes the end of a key, after its last value.
    fn finish(&self, _key: &[u8], _state: &[u8], _out: &mut Vec<u8>) {}

    /// Returns whether [`combine`](Application::combine) may be called (§4.3).
    fn combines(&self) -> bool {
        false
    }

    /// Combines `value` with `sum`, another value of the key. The result of the reducers must stay the same.
    fn combine(&self, _key: &[u8], _sum: &mut Vec<u8>, _value: &[u8]) {}

    /// Returns the reduce task for a key (§4.1): a number below `parts`, which is not 0.
    fn partition(&self, key: &[u8], parts: u32) -> u32 {
        hash(key) % parts
    }
}

/// A function that returns an application for its name and arguments.
pub type Find = fn(&str, &[Bytes]) -> Result<Rc<dyn Application>, String>;

/// The names and descriptions of the built-in applications.
pub const BUILT_IN: [(&str, &str); 4] = [
    ("wc", "counts words: runs of Unicode letters"),
    ("indexer", "lists for every word the files that contain it"),
    ("grep", "finds the lines that contain a text"),
    ("sort", "sorts all lines by their bytes, across the output files"),
];

/// Returns the built-in application with this name.
///
/// # Errors
/// A message for people, when the name or the arguments are invalid.
pub fn built_in(name: &str, args: &[Bytes]) -> Result<Rc<dyn Application>, String> {
    match (name, args) {
        ("wc", []) => Ok(Rc::new(WordCount)),
        ("indexer", alike) => Ok(Rc::new(Indexer::new(alike))),
        ("grep", [Bytes(text)]) if !text.is_empty() => Ok(Rc::new(Grep::new(text.clone()))),
        ("grep", _) => Err("grep needs one argument: the text to find".to_owned()),
        ("sort", boundaries) => Ok(Rc::new(Sort::new(boundaries))),
        ("wc", _) => Err(format!("{name} takes no arguments")),
        _ => {
            let names: Vec<&str> = BUILT_IN.iter().map(|(name, _)| *name).collect();
            Err(format!("no application is called `{name}`; the built-in ones are: {}", names.join(", ")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Collects the emitted pairs.
    #[derive(Default)]
    struct Emitted(Vec<(String, Vec<u8>)>);

    impl Emit for Emitted {
        fn emit(&mut self, key: &[u8], value: &[u8]) {
            self.0.push((String::from_utf8_lossy(key).into_owned(), value.to_vec()));
        }

        fn count(&mut self, _: &'static str, _: u64) {}
    }

    fn mapped(app: &dyn Application, line: &[u8]) -> Vec<(String, Vec<u8>)> {
        let mut emitted = Emitted::default();
        app.map(&Record { file: "a/b.txt", offset: 7, line }, &mut emitted);
        emitted.0
    }

    fn reduced(app: &dyn Application, key: &[u8], values: &[&[u8]]) -> String {
        let (mut state, mut out) = (Vec::new(), Vec::new());
        for value in values {
            app.reduce(key, value, &mut state, &mut out);
        }
        app.finish(key, &state, &mut out);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn words_are_sequences_of_letters() {
        let found = |line: &[u8]| {
            let mut found = Vec::new();
            words(line, |word| found.push(String::from_utf8(word.to_vec()).unwrap()));
            found
        };
        assert_eq!(found(b"It's 4 o'clock"), ["It", "s", "o", "clock"]);
        assert_eq!(found("“Über”, caf\u{e9}!".as_bytes()), ["Über", "café"]);
        assert_eq!(found("мир—世界 Ⅻ½٣🙂𐐷".as_bytes()), ["мир", "世界", "𐐷"]);
        // As in the labs, a combining accent is no letter, and neither is a byte that is not UTF-8.
        assert_eq!(found("e\u{301}a".as_bytes()), ["e", "a"]);
        assert_eq!(found(b"a\xffb\xc3\xa9\xd0"), ["a", "bé"]);
        assert_eq!(found(b"end"), ["end"]);
        assert_eq!(found(b"\xff\x00"), [""; 0]);
    }

    #[test]
    fn word_counts_are_the_same_with_and_without_a_combiner() {
        let app = WordCount;
        let one = mapped(&app, b"a b a");
        assert_eq!(one.iter().map(|(key, _)| key.as_str()).collect::<Vec<_>>(), ["a", "b", "a"]);
        let mut sum = one[0].1.clone();
        app.combine(b"a", &mut sum, &one[2].1);
        assert_eq!(reduced(&app, b"a", &[&sum, &one[0].1]), "a 3\n");
        // An invalid value counts as 0.
        app.combine(b"a", &mut sum, b"");
        assert_eq!(reduced(&app, b"a", &[b"xyz"]), "a 0\n");
    }

    #[test]
    fn an_index_lists_each_file_once_and_in_order() {
        let app = Indexer::default();
        assert_eq!(mapped(&app, b"x"), [("x".to_owned(), b"b.txt\n".to_vec())]);
        assert_eq!(reduced(&app, b"x", &[b"c\n", b"a\nc\n", b"b\n"]), "x 3 a,b,c\n");
        let mut sum = b"c\n".to_vec();
        app.combine(b"x", &mut sum, b"a\nb\nc\n");
        assert_eq!(sum, b"a\nb\nc\n");
        let one_by_one: [&[u8]; 8] = [b"m\n", b"z\n", b"a\n", b"m m\n", b"a\n", b"m\t\n", b"z\n", b"m\n"];
        assert_eq!(reduced(&app, b"x", &one_by_one), "x 5 a,m,m\t,m m,z\n");
        // Files with the same name in different directories are listed by their paths.
        let alike = alike(["a/b.txt", "a/c.txt", "b.txt"].into_iter());
        assert_eq!(alike, [Bytes(b"a/b.txt".to_vec()), Bytes(b"b.txt".to_vec())]);
        assert_eq!(mapped(&Indexer::new(&alike), b"x"), [("x".to_owned(), b"a/b.txt\n".to_vec())]);
    }

    #[test]
    fn grep_keeps_the_order_of_a_file() {
        let app = Grep::new(b"on".to_vec());
        assert_eq!(mapped(&app, b"of"), []);
        let hit = mapped(&app, b"once");
        assert_eq!(reduced(&app, hit[0].0.as_bytes(), &[&hit[0].1]), "a/b.txt:once\n");
        assert!(mapped(&Grep::new(b"".to_vec()), b"x").is_empty(), "an empty text is not found");
    }

    #[test]
    fn the_parts_of_a_sort_are_in_order() {
        let bounds = boundaries(["m", "c", "x", "c", "q"].map(|line| line.as_bytes().to_vec()).to_vec(), 3);
        let app = Sort::new(&bounds);
        let parts: Vec<u32> =
            ["", "b", "c", "d", "q", "z"].map(|key| app.partition(key.as_bytes(), 3)).into();
        assert!(parts.is_sorted() && parts[0] == 0 && parts[5] == 2, "{parts:?}");
        assert_eq!(Sort::new(&[]).partition(b"x", 3), 0);
        // With more boundaries than parts, the part is still valid.
        assert!(app.partition(b"z", 1) == 0);
        assert_eq!(reduced(&app, b"k", &[b"", b""]), "k\nk\n");
    }

    #[test]
    fn an_unknown_application_is_an_error() {
        let error = |name: &str, args: &[Bytes]| built_in(name, args).err().unwrap_or_default();
        assert!(
            error("wv", &[]).contains("no application is called `wv`; the built-in ones are: wc, indexer")
        );
        assert!(error("grep", &[]).contains("needs one argument"));
        assert!(error("wc", &[Bytes::default()]).contains("no arguments"));
    }
}
