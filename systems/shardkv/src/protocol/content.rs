//! The content of a shard, and the execution of writes on it.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};

use postcard::ser_flavors::Flavor;
use rustc_hash::FxHasher;

use crate::bugs::{Bug, Bugs};
use crate::message::{
    Change, Content, LastRequest, NotServed, Part, Rejection, Version, Versioned, Write, WriteReply,
};

/// The limits of one shard. They must be the same on all servers of a group, because they affect the
/// replicated state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// The number of clerks whose last request is remembered (at least 1).
    pub clerks: usize,
    /// The maximum encoded size of the keys and values.
    pub bytes: u64,
    /// The number of bytes that move in one message and log entry (at least 1). Its transfer delays the
    /// leader's heartbeats and must take less than an election timeout.
    pub part: usize,
}

impl Default for Limits {
    /// 4096 clerks of at most 32 bytes each; 12 MiB of keys and values; parts of 128 KiB, which take an
    /// eighth of a second at 1 MiB/s.
    fn default() -> Self {
        Limits { clerks: 4096, bytes: 12 << 20, part: 128 << 10 }
    }
}

/// Returns an upper bound of the encoded size of a key, its value and its version.
fn encoded_size(key: &str, value: usize) -> u64 {
    (key.len() + value + 20) as u64
}

/// The outcome of a write that reached the shard.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The write was executed. The key has this version.
    Installed(Version),
    /// The write was executed and changed nothing.
    Rejected(Rejection),
    /// The write was executed before. This is its first answer.
    Repeated(Option<Rejection>),
    /// A late copy, for whose answer no client waits.
    Old,
    /// Not executed, because the shard no longer knows the clerk, see [`NotServed::Forgotten`].
    Forgotten(u64),
}

impl Outcome {
    /// Returns the reply to the clerk.
    pub fn answer(&self) -> WriteReply {
        match self {
            Outcome::Installed(_) | Outcome::Repeated(None) => Ok(Ok(())),
            Outcome::Rejected(why) | Outcome::Repeated(Some(why)) => Ok(Err(*why)),
            Outcome::Old => Err(NotServed::Old),
            Outcome::Forgotten(writes) => Err(NotServed::Forgotten { writes: *writes }),
        }
    }
}

impl Content {
    /// Executes a write once.
    ///
    /// The shard recognises a write by its clerk's last request. Once the clerk was dropped from the table,
    /// the write is recognised by `after`: the shard's `n`th write was sent when fewer than `n` had been
    /// executed, and `forgotten` is at least `n`. A write that only asks for the number of writes is never
    /// executed, even if its clerk is known; otherwise it would be uncertain whether a copy was executed
    /// before the clerk was dropped.
    pub fn write(&mut self, write: &Write, limits: Limits, bugs: Bugs) -> Outcome {
        let by = write.by;
        match self.heard.get(&by.clerk) {
            Some(last) if last.number == by.number => return Outcome::Repeated(last.refused),
            Some(last) if last.number > by.number => return Outcome::Old,
            known => match write.after {
                None => return Outcome::Forgotten(self.writes),
                Some(after)
                    if known.is_none() && after < self.forgotten && !bugs.has(Bug::ForgottenIsNew) =>
                {
                    return Outcome::Forgotten(self.writes);
                }
                Some(_) => {}
            },
        }
        let outcome = self.change(&write.key, &write.change, limits.bytes, bugs);
        let refused = if let Outcome::Rejected(why) = outcome { Some(why) } else { None };
        self.writes += 1;
        self.heard.insert(by.clerk, LastRequest { number: by.number, refused, at: self.writes });
        if self.heard.len() > limits.clerks.max(1) {
            let least_recent = self.heard.iter().min_by_key(|(_, last)| last.at).map(|(clerk, _)| *clerk);
            let dropped = least_recent.and_then(|clerk| self.heard.remove(&clerk));
            self.forgotten = dropped.map_or(self.forgotten, |dropped| dropped.at.max(self.forgotten));
        }
        outcome
    }

    /// Changes a key, if its condition holds and the shard stays within `most` bytes.
    fn change(&mut self, key: &str, change: &Change, most: u64, bugs: Bugs) -> Outcome {
        let found = self.data.get(key);
        let (version, old_size) =
            found.map_or((0, 0), |found| (found.version, encoded_size(key, found.value.len())));
        let length = match change {
            Change::Put { version: expected, .. } if *expected != version => {
                return Outcome::Rejected(if version == 0 { Rejection::NoKey } else { Rejection::Version });
            }
            Change::Cas { from, .. } if from.as_ref() != found.map(|found| &found.value) => {
                return Outcome::Rejected(Rejection::Differs);
            }
            Change::Put { value, .. } | Change::Set(value) | Change::Cas { to: value, .. } => value.len(),
            Change::Append(more) => found.map_or(0, |found| found.value.len()) + more.len(),
        };
        let size = encoded_size(key, length);
        let bytes = self.bytes - old_size + size;
        // A write that makes the shard smaller is always accepted.
        if bytes > most && size > old_size {
            return Outcome::Rejected(Rejection::Full);
        }
        self.bytes = bytes;
        let found =
            self.data.entry(key.to_owned()).or_insert_with(|| Versioned { value: String::new(), version });
        match change {
            Change::Put { value, .. } | Change::Set(value) | Change::Cas { to: value, .. } => {
                found.value.clone_from(value);
            }
            Change::Append(more) => found.value.push_str(more),
        }
        let counts =
            found.version == 0 || !(bugs.has(Bug::SetsKeepTheVersion) && matches!(change, Change::Set(_)));
        found.version += Version::from(counts);
        Outcome::Installed(found.version)
    }

    /// Returns a hash of the content.
    pub fn digest(&self) -> u64 {
        let mut hasher = FxHasher::default();
        self.hash(&mut hasher);
        hasher.finish()
    }

    /// Returns at most `most` bytes of the encoded content, beginning at `from`. Equal contents have equal
    /// encodings on all servers.
    pub fn part(&self, from: u64, most: usize) -> Part {
        let begin = usize::try_from(from).unwrap_or(usize::MAX);
        let window = Window { begin, end: begin.saturating_add(most.max(1)), passed: 0, bytes: Vec::new() };
        let window =
            postcard::serialize_with_flavor(self, window).expect("plain data, and memory has no end");
        Part { from, total: window.passed as u64, bytes: window.bytes.into() }
    }

    /// Returns the content without the clerks' requests, for a planted bug.
    pub(crate) fn without_requests(&self) -> Content {
        Content { heard: BTreeMap::new(), ..self.clone() }
    }
}

/// A serializer that keeps a part of the output and counts all of it.
struct Window {
    begin: usize,
    end: usize,
    passed: usize,
    bytes: Vec<u8>,
}

impl Flavor for Window {
    type Output = Window;

    fn try_extend(&mut self, data: &[u8]) -> postcard::Result<()> {
        let inside = |place: usize| place.saturating_sub(self.passed).min(data.len());
        self.bytes.extend_from_slice(&data[inside(self.begin)..inside(self.end)]);
        self.passed += data.len();
        Ok(())
    }

    fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
        self.try_extend(&[byte])
    }

    fn finalize(self) -> postcard::Result<Window> {
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::RequestId;
    use stormglass_base::rsm::{decode, encode};

    #[test]
    fn a_compare_and_set_requires_the_expected_value() {
        let mut content = Content::default();
        let mut cas = |number, from: Option<&str>, to: &str| {
            let change = Change::Cas { from: from.map(str::to_owned), to: to.into() };
            let write = Write { key: "k".into(), change, by: RequestId { clerk: 1, number }, after: Some(0) };
            content.write(&write, Limits::default(), Bugs::NONE)
        };
        let differs = Outcome::Rejected(Rejection::Differs);
        assert_eq!(cas(1, Some("a"), "b"), differs);
        assert_eq!(cas(2, None, "a"), Outcome::Installed(1));
        assert_eq!(cas(3, None, "b"), differs);
        assert_eq!(cas(4, Some("a"), "b"), Outcome::Installed(2));
        assert_eq!(cas(4, Some("a"), "b"), Outcome::Repeated(None));
        assert_eq!(content.data["k"].value, "b");
    }

    #[test]
    fn the_parts_of_a_full_shard_make_its_encoding() {
        let limits = Limits { clerks: 300, bytes: 40_000, part: 997 };
        let mut content = Content::default();
        for clerk in 0..900 {
            let by = RequestId { clerk: u64::MAX - clerk, number: u64::MAX };
            let change = Change::Append("v".repeat(1 + clerk as usize % 200));
            let write = Write { key: format!("key {}", clerk % 250), change, by, after: Some(u64::MAX) };
            _ = content.write(&write, limits, Bugs::NONE);
        }
        assert!(content.bytes > limits.bytes * 9 / 10, "{} bytes", content.bytes);
        assert_eq!(content.heard.len(), limits.clerks);
        let whole = encode(&content);
        assert!(whole.len() as u64 <= limits.bytes + 32 * limits.clerks as u64 + 64, "{} bytes", whole.len());
        let mut sum = Vec::new();
        while sum.len() < whole.len() {
            let Part { from, total, bytes } = content.part(sum.len() as u64, limits.part);
            assert_eq!((from, total), (sum.len() as u64, whole.len() as u64));
            assert!((1..=limits.part).contains(&bytes.len()), "{} bytes", bytes.len());
            sum.extend_from_slice(&bytes);
        }
        assert_eq!(sum, whole);
        assert_eq!(decode(&sum), Ok(content.clone()));
        assert!(content.part(whole.len() as u64 + 5, limits.part).bytes.is_empty(), "past the end");
    }
}
