//! Inspects a file's content to find out which kind of Stormglass output it is.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::Path;

use serde::de::IgnoredAny;

/// A type of file that Stormglass writes. An output may overwrite only a file of the same type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum FileKind {
    Trace,
    Html,
    Pcap,
    Junit,
    Markdown,
    Finding,
    Bundle,
    Campaign,
    Mutants,
    Explanation,
    /// A history of a real system. It cannot be repeated, so it replaces nothing.
    History,
    /// The result of some other command, which always begins with this text.
    Prefixed(&'static str),
}

/// The pcap file header: the magic number for nanosecond timestamps, version 2.4, two unused words,
/// the maximum packet length, and `LINKTYPE_RAW`.
pub const PCAP_HEADER: [u32; 6] = [0xa1b2_3c4d, 4 << 16 | 2, 0, 0, 1 << 18, 101];

/// The beginning of an exported history, which continues with the format number.
pub const HISTORY_HEADER: &str = "# stormglass history, format ";

/// Identifies JSON outputs: a file has the first kind whose keys all occur in its first JSON object.
const JSON_KEYS: [(FileKind, &[&str]); 5] = [
    (FileKind::Trace, &["at", "node", "event"]),
    (FileKind::Mutants, &["stormglass", "mutants"]),
    (FileKind::Campaign, &["stormglass", "stories", "verdict"]),
    (FileKind::Finding, &["stormglass", "story", "seed"]),
    (FileKind::Explanation, &["story", "curve"]),
];

/// Identifies text outputs. Each entry has a kind, the prefix of its files, and a marker that must
/// occur in the first [`HEAD_BYTES`] bytes.
const TEXTS: [(FileKind, &str, &str); 4] = [
    (
        FileKind::Html,
        "<!doctype html>\n<html lang=\"en\">\n<meta charset",
        "default-src 'none'; style-src 'unsafe-inline';",
    ),
    (FileKind::Junit, "<?xml", "<testsuites name=\"stormglass\""),
    (FileKind::Markdown, "# Stormglass: ", "\n| story | runs |"),
    (FileKind::Markdown, "# Mutants\n", "\n| code | mutants |"),
];

const HEAD_BYTES: u64 = 64 << 10;

pub fn begins_with(path: &Path, prefix: &[u8]) -> bool {
    let mut head = vec![0; prefix.len()];
    File::open(path).and_then(|mut file| file.read_exact(&mut head)).is_ok() && head == prefix
}

impl FileKind {
    /// Detects which kind of Stormglass output `content` is, if any. Every gzip file counts as a bundle, because this
    /// crate cannot read archives; the front end inspects one before overwriting it.
    pub fn of(mut content: impl Read) -> Option<FileKind> {
        let mut head = Vec::new();
        content.by_ref().take(HEAD_BYTES).read_to_end(&mut head).ok()?;
        if head.starts_with(&PCAP_HEADER.map(u32::to_le_bytes).concat()) {
            return Some(FileKind::Pcap);
        }
        if head.starts_with(&[0x1f, 0x8b]) {
            return Some(FileKind::Bundle);
        }
        // An editor or Git may have added a byte order mark or carriage returns.
        let head = head.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&head);
        let text = String::from_utf8_lossy(head).replace('\r', "");
        for (kind, start, marker) in TEXTS {
            if text.starts_with(start) && text.contains(marker) {
                return Some(kind);
            }
        }
        let json = serde_json::Deserializer::from_reader(BufReader::new(head.chain(content)));
        let object: BTreeMap<String, IgnoredAny> = json.into_iter().next()?.ok()?;
        let has_all = |keys: &[&str]| keys.iter().all(|key| object.contains_key(*key));
        JSON_KEYS.into_iter().find(|(_, keys)| has_all(keys)).map(|(kind, _)| kind)
    }

    /// Fails if the path leads to a regular file that is neither empty nor of this kind.
    pub fn check_replaceable(self, path: &Path) -> io::Result<()> {
        let has_content = path.metadata().is_ok_and(|found| found.is_file() && found.len() > 0);
        if !has_content {
            return Ok(());
        }
        let file = File::open(path)?;
        let is_same_kind = match self {
            FileKind::Prefixed(prefix) => begins_with(path, prefix.as_bytes()),
            _ => FileKind::of(file) == Some(self),
        };
        if is_same_kind { Ok(()) } else { Err(self.refusal()) }
    }

    /// Returns the error that refuses to overwrite an existing file because it is not of this kind.
    pub fn refusal(self) -> io::Error {
        let noun = match self {
            FileKind::Trace => "a trace",
            FileKind::Html => "an HTML report",
            FileKind::Pcap => "a packet capture",
            FileKind::Junit => "a JUnit report",
            FileKind::Markdown => "a Markdown report",
            FileKind::Finding => "a finding",
            FileKind::Bundle => "a bundle",
            FileKind::Campaign => "a campaign result",
            FileKind::Mutants => "a result of `mutants`",
            FileKind::Explanation => "a result of `explain`",
            FileKind::History => {
                return io::Error::other(
                    "the file exists, and is not replaced; remove it or choose another path",
                );
            }
            FileKind::Prefixed(_) => "an earlier result",
        };
        io::Error::other(format!(
            "the file exists and is not {noun} from Stormglass, so it is not replaced; remove it or choose another path"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefixed_result_replaces_only_its_own_kind() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for (content, is_replaceable) in [("", true), ("sum 3", true), ("su", false), ("my notes", false)] {
            std::fs::write(&file, content).unwrap();
            assert_eq!(FileKind::Prefixed("sum ").check_replaceable(file.path()).is_ok(), is_replaceable);
        }
    }
}
