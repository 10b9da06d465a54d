//! The operations of a user who has a key and lies: each has one mistake, and must be refused.

use std::collections::BTreeMap;

use stormglass_signature::{Digest, SecretKey};
use stormglass_sundr::message::{
    Certificate, Change, File, Handle, Principal, Reference, Signed, Structure, Version, Versions,
};
use stormglass_sundr::protocol::Settings;

/// What is wrong about an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mistake {
    /// The announcement leaves out a number.
    SkipsNumber,
    /// It follows another operation than the last one of the user.
    FollowsAnother,
    /// It changes a file of others.
    ChangesOthers,
    /// It has no signature of the user.
    IsForged,
    /// The operation is another one than was announced.
    IsAnother,
    /// The operation has another number than was announced.
    HasOtherNumber,
    /// The end has a table of another user.
    HasTableOfOthers,
    /// The end has a table that a later operation makes.
    HasLaterTable,
    /// The end has no signature of the user.
    HasForgedEnd,
}

/// Those of announcements.
pub(super) const OF_CERTIFICATES: [Mistake; 4] =
    [Mistake::SkipsNumber, Mistake::FollowsAnother, Mistake::ChangesOthers, Mistake::IsForged];

/// Those of operations that are announced correctly.
pub(super) const OF_VERSIONS: [Mistake; 2] = [Mistake::IsAnother, Mistake::HasOtherNumber];

/// Those of ends of operations.
pub(super) const OF_STRUCTURES: [Mistake; 4] =
    [Mistake::HasOtherNumber, Mistake::HasTableOfOthers, Mistake::HasLaterTable, Mistake::HasForgedEnd];

/// A user who lies.
pub(super) struct Liar {
    pub(super) user: u32,
    pub(super) key: SecretKey,
}

impl Liar {
    fn signs(&self, is_forged: bool) -> SecretKey {
        if is_forged { SecretKey::simulated(u64::MAX) } else { self.key.clone() }
    }

    /// Announces the operation after the last one. `inode` is that of a file that the server has.
    pub(super) fn certificate(
        &self,
        last: Option<Reference>,
        inode: Digest,
        mistake: Option<Mistake>,
    ) -> Signed<Certificate> {
        let (number, previous) = last.map_or((0, Digest::default()), |last| (last.number, last.digest));
        let mut certificate = Certificate { number: number + 1, previous, changes: Vec::new() };
        match mistake {
            Some(Mistake::SkipsNumber) => certificate.number += 1,
            Some(Mistake::FollowsAnother) => certificate.previous = Digest::of(&"another operation"),
            Some(Mistake::ChangesOthers) => {
                let file = File { owner: Principal::User(0), name: String::new() };
                certificate.changes.push(Change { file, inode });
            }
            _ => {}
        }
        Signed::new(self.user, &self.signs(mistake == Some(Mistake::IsForged)), certificate)
    }

    /// Returns the announced operation after this history.
    pub(super) fn version(
        &self,
        certificate: &Certificate,
        before: &Versions,
        mistake: Option<Mistake>,
    ) -> Version {
        let (mut number, mut digest) = (certificate.number, Digest::of(certificate));
        match mistake {
            Some(Mistake::IsAnother) => digest = Digest::default(),
            Some(Mistake::HasOtherNumber) => number += 1,
            _ => {}
        }
        Version { user: self.user, number, certificate: digest, seen: before.latest() }
    }

    /// Ends an operation. `table` is one that the server has.
    pub(super) fn structure(
        &self,
        settings: &Settings,
        version: Version,
        table: Digest,
        mistake: Option<Mistake>,
    ) -> Signed<Structure> {
        let position = version.position();
        let handles = match mistake {
            Some(Mistake::HasTableOfOthers) => [(Principal::User(0), Handle { position, table })].into(),
            Some(Mistake::HasLaterTable) => {
                [(Principal::User(self.user), Handle { position: position + 1, table })].into()
            }
            _ => BTreeMap::new(),
        };
        let key = self.signs(mistake == Some(Mistake::HasForgedEnd));
        settings.sign(&key, Structure { version, handles })
    }
}
