//! The inverted index (§2.3): for every word, the files that contain it.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use super::{Application, Emit, Record, words};
use crate::message::Bytes;

/// Lists the files that contain each word. The output has a line `word number-of-files file,file,…` for each,
/// with sorted files.
///
/// A file is listed by its name if that is unique among the inputs, and otherwise by its path.
///
/// A value is a sorted list of names, each followed by a newline, so that a combiner can merge lists.
#[derive(Debug, Clone, Default)]
pub struct Indexer {
    /// The paths of files whose names are not unique.
    alike: BTreeSet<Vec<u8>>,
}

impl Indexer {
    /// Makes an indexer that lists these files by their paths. [`alike`] returns the ones of a job.
    pub fn new(alike: &[Bytes]) -> Indexer {
        Indexer { alike: alike.iter().map(|Bytes(path)| path.clone()).collect() }
    }
}

/// Returns the paths of files whose names are not unique.
pub fn alike<'a>(paths: impl Iterator<Item = &'a str>) -> Vec<Bytes> {
    let mut by_name: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    paths.for_each(|path| _ = by_name.entry(last_part(path)).or_default().insert(path));
    let several = by_name.values().filter(|paths| paths.len() > 1).flatten();
    several.map(|path| Bytes(path.as_bytes().to_vec())).collect()
}

fn last_part(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

impl Application for Indexer {
    fn map(&self, record: &Record<'_>, out: &mut dyn Emit) {
        let alike = self.alike.contains(record.file.as_bytes());
        let name = if alike { record.file } else { last_part(record.file) };
        let mut list = name.replace('\n', " ").into_bytes();
        list.push(b'\n');
        words(record.line, |word| out.emit(word, &list));
    }

    fn reduce(&self, key: &[u8], value: &[u8], state: &mut Vec<u8>, _out: &mut Vec<u8>) {
        self.combine(key, state, value);
    }

    fn finish(&self, key: &[u8], state: &[u8], out: &mut Vec<u8>) {
        let names: Vec<&[u8]> = names(state).collect();
        out.extend_from_slice(key);
        out.extend_from_slice(format!(" {} ", names.len()).as_bytes());
        out.extend_from_slice(&names.join(&b','));
        out.push(b'\n');
    }

    fn combines(&self) -> bool {
        true
    }

    fn combine(&self, _key: &[u8], sum: &mut Vec<u8>, value: &[u8]) {
        if sum == value {
            return;
        }
        // A map task adds one name for every word that it reads, so that must not take a pass over the list.
        if let Some(name) = value.strip_suffix(b"\n").filter(|name| !name.contains(&b'\n')) {
            return insert(sum, name);
        }
        let mut all: Vec<&[u8]> = names(sum).chain(names(value)).collect();
        all.sort_unstable();
        all.dedup();
        let mut merged = all.join(&b'\n');
        if !merged.is_empty() {
            merged.push(b'\n');
        }
        *sum = merged;
    }
}

/// Adds a name to a sorted list, unless a binary search finds it there.
fn insert(list: &mut Vec<u8>, name: &[u8]) {
    let is_newline = |byte: &u8| *byte == b'\n';
    let (mut low, mut high) = (0, list.len());
    while low < high {
        let start = list[..low.midpoint(high)].iter().rposition(is_newline).map_or(0, |at| at + 1);
        let found = list[start..].split(is_newline).next().unwrap_or_default();
        match found.cmp(name) {
            Ordering::Less => low = start + found.len() + 1,
            Ordering::Equal => return,
            Ordering::Greater => high = start,
        }
    }
    list.splice(high..high, [name, b"\n"].concat());
}

fn names(list: &[u8]) -> impl Iterator<Item = &[u8]> {
    list.split(|byte| *byte == b'\n').filter(|name| !name.is_empty())
}
