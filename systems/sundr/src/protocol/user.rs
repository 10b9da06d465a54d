//! What a user remembers and believes. It trusts signatures, its own memory, and other users, but not the server.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_base::storage::journal::Logged;
use stormglass_signature::{Digest, SecretKey};

use super::order::fork;
use super::{Alarm, Settings, View};
use crate::bugs::Bug;
use crate::message::{
    Block, Certificate, Change, Commit, Handle, Principal, Signed, Structure, Version, Versions,
};

/// The state of a client.
#[derive(Debug)]
pub struct User {
    id: u32,
    key: SecretKey,
    settings: Settings,
    /// The last announcement.
    certificate: Option<Signed<Certificate>>,
    /// The end of the last operation that the user has signed.
    commit: Option<Commit>,
    /// The newest structure that another user has shown.
    heard: Option<Signed<Structure>>,
    alarm: Option<Alarm>,
}

/// What a client writes to its log.
#[derive(Debug, Serialize, Deserialize)]
pub enum UserRecord {
    /// It announces an operation.
    Certificate(Signed<Certificate>),
    /// It signs the end of an operation.
    Commit(Commit),
    /// It no longer trusts the server.
    Alarm(Alarm),
}

impl User {
    /// Creates the state of a user that has done nothing.
    pub fn new(id: u32, key: SecretKey, settings: Settings) -> User {
        User { id, key, settings, certificate: None, commit: None, heard: None, alarm: None }
    }

    /// Returns the last structure that the user has signed.
    pub fn last(&self) -> Option<&Signed<Structure>> {
        self.commit.as_ref().map(|commit| &commit.structure)
    }

    fn last_version(&self) -> Option<&Version> {
        self.last().map(|structure| &structure.value.version)
    }

    /// Returns the message that ends the last operation.
    pub fn last_commit(&self) -> Option<&Commit> {
        self.commit.as_ref()
    }

    /// Returns the number of the operation after the last that the user has signed.
    pub fn next_number(&self) -> u64 {
        self.last_version().map_or(0, |version| version.number) + 1
    }

    /// Returns the announcement of an operation that the user has not signed yet.
    pub fn unfinished(&self) -> Option<&Signed<Certificate>> {
        self.certificate.as_ref().filter(|certificate| certificate.value.number == self.next_number())
    }

    /// Returns why the user no longer trusts the server.
    pub fn alarm(&self) -> Option<&Alarm> {
        self.alarm.as_ref()
    }

    /// Announces the next operation. The one before must be finished.
    pub fn announce(&mut self, changes: Vec<Change>) -> Signed<Certificate> {
        let previous = self.last_version().map(Version::digest).unwrap_or_default();
        let certificate = Certificate { number: self.next_number(), previous, changes };
        let signed = Signed::new(self.id, &self.key, certificate);
        self.certificate = Some(signed.clone());
        signed
    }

    /// Checks what the server says about the history before the operation of a certificate.
    ///
    /// # Errors
    /// When the server lies.
    pub fn accept(&self, certificate: &Certificate, mut versions: Versions) -> Result<View, Alarm> {
        let Settings { bugs, .. } = self.settings;
        for (user, structure) in &versions.structures {
            if *user != structure.by || !self.settings.is_valid_structure(structure) {
                return Err(Alarm::Forged(*user));
            }
        }
        for pending in &versions.pending {
            let user = pending.certificate.by;
            let last = versions.structures.get(&user).map(|structure| &structure.value.version);
            if !self.settings.is_valid_pending(pending, last) {
                return Err(Alarm::Forged(user));
            }
        }
        if versions.structures.get(&self.id) != self.last() && !bugs.has(Bug::ForgetsOwnVersion) {
            return Err(Alarm::OwnVersion);
        }
        versions.pending.sort_by_key(|pending| pending.version.position());
        let Certificate { number, .. } = *certificate;
        let certificate = Digest::of(certificate);
        let version = Version { user: self.id, number, certificate, seen: versions.latest() };
        let signed =
            versions.structures.values().chain(&self.heard).map(|structure| &structure.value.version);
        let shown = signed.chain(versions.pending.iter().map(|pending| &pending.version));
        match fork(shown.chain([&version]), bugs) {
            Some((one, other)) => Err(Alarm::fork(one, other)),
            None => Ok(View { version, versions, bugs }),
        }
    }

    /// Signs the end of an operation with its new tables. The i-handles of other tables that the user was the last to change stay.
    pub fn sign(&mut self, view: &View, tables: BTreeMap<Principal, Block>) -> Commit {
        let position = view.version.position();
        let kept = self.last().map(|last| last.value.handles.clone()).unwrap_or_default();
        let mut handles = kept;
        if self.settings.bugs.has(Bug::DropsGroupHandles) {
            handles.retain(|owner, _| *owner == Principal::User(self.id));
        }
        let new = tables.iter().map(|(owner, table)| (*owner, Handle { position, table: Digest::of(table) }));
        handles.extend(new);
        let structure = Structure { version: view.version.clone(), handles };
        let structure = self.settings.sign(&self.key, structure);
        let commit = Commit { structure, tables: tables.into_values().collect() };
        self.commit = Some(commit.clone());
        commit
    }

    /// Compares the last structure of another user with the own one, and remembers it. Returns `false` if that user has not signed it, or
    /// must not do so: then nothing follows from it.
    ///
    /// # Errors
    /// When the server has told the two users different histories.
    pub fn hear(&mut self, shown: Signed<Structure>) -> Result<bool, Alarm> {
        if !self.settings.is_valid_structure(&shown) {
            // Only the server must be honest for this user to go on.
            return Ok(false);
        }
        let known = [self.last(), self.heard.as_ref(), Some(&shown)];
        let known = known.into_iter().flatten().map(|structure| &structure.value.version);
        if let Some((one, other)) = fork(known, self.settings.bugs) {
            return Err(Alarm::fork(one, other));
        }
        let both = [self.heard.take(), Some(shown)].into_iter().flatten();
        self.heard = both.max_by_key(|structure| structure.value.version.position());
        Ok(true)
    }

    /// Stops to trust the server, indefinitely. Returns what must be written.
    pub fn raise(&mut self, alarm: Alarm) -> UserRecord {
        if !self.settings.bugs.has(Bug::Forgives) {
            self.alarm.get_or_insert_with(|| alarm.clone());
        }
        UserRecord::Alarm(alarm)
    }
}

impl Logged for User {
    type Record = UserRecord;

    fn replay(&mut self, record: UserRecord) {
        match record {
            UserRecord::Certificate(certificate) => self.certificate = Some(certificate),
            UserRecord::Commit(commit) => self.commit = Some(commit),
            UserRecord::Alarm(alarm) => _ = self.raise(alarm),
        }
    }

    fn snapshot(&self) -> Vec<UserRecord> {
        let certificate = self.certificate.clone().map(UserRecord::Certificate);
        let commit = self.commit.clone().map(UserRecord::Commit);
        let alarm = self.alarm.clone().map(UserRecord::Alarm);
        [certificate, commit, alarm].into_iter().flatten().collect()
    }
}
