//! What the observer knows: what each user has done, and which history it believed.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_base::probe::{self, Property};
use stormglass_signature::Digest;

use super::history::describe;
use super::{ALL, Op};
use crate::message::{Certificate, Entry, File, Structure, Version, Versions};
use crate::protocol::{Alarm, Settings};

/// One observed event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// There are these users and groups. This is observed first.
    Began(Settings),
    /// The server may lie.
    Lies,
    /// A user stores a content under the digest of its i-node.
    Stored(Digest, Vec<u8>),
    /// A user announces an operation, perhaps again.
    Announced(u32, Certificate),
    /// A user has accepted what the server says about the history.
    Shown(u32, Versions),
    /// A user sends its new structure, perhaps again.
    Signed(Structure),
    /// A user looks for a file.
    Found {
        /// The operation that reads it.
        version: Version,
        /// The file.
        file: File,
        /// What the table of the owner says about it.
        entry: Option<Entry>,
    },
    /// A user has read a file.
    Fetched {
        /// The file.
        file: File,
        /// What the table of the owner says about it.
        entry: Entry,
        /// The content.
        content: Vec<u8>,
    },
    /// A user has accepted what another one has shown.
    Heard(u32, Version),
    /// A user no longer trusts the server.
    Alarm(u32, Alarm),
    /// An operation has returned.
    Returned,
}

/// Everything observed so far.
#[derive(Debug, Default)]
pub struct Ghost {
    settings: Settings,
    lies: bool,
    contents: BTreeMap<Digest, Vec<u8>>,
    announced: BTreeMap<(u32, u64), Certificate>,
    versions: BTreeMap<Digest, Known>,
    signed: BTreeMap<(u32, u64), Digest>,
    alarmed: BTreeSet<u32>,
    /// The last operation of which each user has heard from others.
    heard: BTreeMap<u32, Version>,
    /// The same at the moment when the user has last accepted a history.
    heard_before: BTreeMap<u32, Version>,
}

/// An operation, signed or only shown as pending.
#[derive(Debug)]
struct Known {
    version: Version,
    /// The last change of each file in the history that ends with it: a user, and the number of its operation.
    changes: BTreeMap<File, (u32, u64)>,
}

impl Ghost {
    pub(super) fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Returns the last operation of which a user had heard from others when it accepted its last history.
    pub(super) fn heard_before(&self, user: u32) -> Option<&Version> {
        self.heard_before.get(&user)
    }

    pub(super) fn lies(&self) -> bool {
        self.lies
    }

    pub(super) fn is_alarmed(&self, user: u32) -> bool {
        self.alarmed.contains(&user)
    }

    /// Returns the users that no longer trust the server.
    pub fn alarmed(&self) -> &BTreeSet<u32> {
        &self.alarmed
    }

    /// Returns what an operation wrote to a file.
    pub(super) fn written(&self, user: u32, number: u64, file: &File) -> Option<&Vec<u8>> {
        let certificate = self.announced(user, number)?;
        let change = certificate.changes.iter().find(|change| change.file == *file)?;
        self.contents.get(&change.inode)
    }

    pub(super) fn announced(&self, user: u32, number: u64) -> Option<&Certificate> {
        self.announced.get(&(user, number))
    }

    /// Returns the digest of an operation, if its user has signed it.
    pub(super) fn signed(&self, user: u32, number: u64) -> Option<Digest> {
        self.signed.get(&(user, number)).copied()
    }

    /// Returns the last operation that a user has signed.
    pub fn last(&self, user: u32) -> Option<&Version> {
        let (_, digest) = self.signed.range((user, 0)..=(user, u64::MAX)).next_back()?;
        self.version(digest)
    }

    pub(super) fn version(&self, digest: &Digest) -> Option<&Version> {
        self.versions.get(digest).map(|known| &known.version)
    }

    /// Returns the operation of a user with this number in the history that ends with `version`.
    pub(super) fn digest_at(&self, version: &Version, user: u32, number: u64) -> Option<Digest> {
        if (version.user, version.number) == (user, number) {
            return Some(version.digest());
        }
        let mut found = version.seen.get(&user)?;
        while found.number > number {
            found = self.version(&found.digest)?.seen.get(&user)?;
        }
        (found.number == number).then_some(found.digest)
    }

    /// Returns whether the history that ends with `later` contains all that ends with `earlier`.
    pub(super) fn includes(&self, later: &Version, earlier: &Version) -> bool {
        let mut known = earlier.vector().into_iter();
        known.all(|(user, last)| self.digest_at(later, user, last.number) == Some(last.digest))
    }

    /// Returns the last change of a file before an operation.
    pub(super) fn last_change(&self, version: &Version, file: &File) -> Option<(u32, u64)> {
        self.before(version)?.changes.get(file).copied()
    }

    /// Returns the operation before another one in its history.
    fn before(&self, version: &Version) -> Option<&Known> {
        let seen = version.seen.values().filter_map(|last| self.versions.get(&last.digest));
        seen.max_by_key(|known| known.version.position())
    }

    /// Returns the histories that users believe, without those that are the beginning of others: for each the operations, by user and
    /// number, that their users have signed.
    pub(super) fn histories(&self) -> Vec<BTreeSet<(u32, u64)>> {
        let users: BTreeSet<u32> = self.signed.keys().map(|(user, _)| *user).collect();
        let all: Vec<_> =
            users.iter().filter_map(|user| self.last(*user)).map(|last| self.history(last)).collect();
        let mut longest: Vec<BTreeSet<(u32, u64)>> = Vec::new();
        for history in &all {
            if !longest.contains(history)
                && !all.iter().any(|other| other != history && other.is_superset(history))
            {
                longest.push(history.clone());
            }
        }
        longest
    }

    fn history(&self, last: &Version) -> BTreeSet<(u32, u64)> {
        let signed = self.signed.iter();
        let is_known =
            |(key, digest): &(&(u32, u64), &Digest)| self.digest_at(last, key.0, key.1) == Some(**digest);
        signed.filter(is_known).map(|(key, _)| *key).collect()
    }

    fn add(&mut self, version: Version) {
        let digest = version.digest();
        if self.versions.contains_key(&digest) {
            return;
        }
        let mut changes = self.before(&version).map(|known| known.changes.clone()).unwrap_or_default();
        let key = (version.user, version.number);
        let certificate = self.announced.get(&key).filter(|known| Digest::of(*known) == version.certificate);
        let changed = certificate.map(|certificate| &certificate.changes[..]).unwrap_or_default();
        changes.extend(changed.iter().map(|change| (change.file.clone(), key)));
        self.versions.insert(digest, Known { version, changes });
    }
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = Op;
    type Outcome = Option<Vec<u8>>;

    const PROPERTIES: &'static [(&'static str, Property<Self>)] = &ALL;

    fn record(&mut self, seen: Observation) {
        match seen {
            Observation::Began(settings) => self.settings = settings,
            Observation::Lies => self.lies = true,
            Observation::Stored(inode, content) => _ = self.contents.insert(inode, content),
            Observation::Announced(user, certificate) => {
                self.announced.entry((user, certificate.number)).or_insert(certificate);
            }
            Observation::Shown(user, versions) => {
                self.heard_before.extend(self.heard.get(&user).map(|heard| (user, heard.clone())));
                // Also operations of users that are not observed.
                let signed = versions.structures.into_values().map(|structure| structure.value.version);
                let pending = versions.pending.into_iter().map(|pending| pending.version);
                let mut all: Vec<Version> = signed.chain(pending).collect();
                all.sort_by_key(Version::position);
                all.into_iter().for_each(|version| self.add(version));
            }
            Observation::Heard(user, version) => {
                let known = self.heard.entry(user).or_insert_with(|| version.clone());
                if known.position() < version.position() {
                    *known = version;
                }
            }
            Observation::Signed(Structure { version, .. }) => {
                self.signed.entry((version.user, version.number)).or_insert_with(|| version.digest());
                self.add(version);
            }
            Observation::Alarm(user, _) => _ = self.alarmed.insert(user),
            Observation::Found { .. } | Observation::Fetched { .. } | Observation::Returned => {}
        }
    }

    fn returned(_: &Op, _: &Option<Vec<u8>>) -> Observation {
        Observation::Returned
    }

    fn describe(op: &Op, outcome: Option<&Option<Vec<u8>>>) -> String {
        describe(op, outcome)
    }
}
