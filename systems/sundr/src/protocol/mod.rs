//! The rules of users and server as pure functions.
//!
//! | part | of |
//! | --- | --- |
//! | [`order`] | both: which operations can be in one history |
//! | [`Server`] | the server: the order of operations, and the blocks |
//! | [`User`] | the client: its own last operation, and what it believes |
//! | [`View`] | the client: the files in a history that it believes |

mod alarm;
pub mod order;
mod server;
#[cfg(test)]
mod tests;
mod user;
mod view;

use std::borrow::Cow;
use std::collections::BTreeSet;

use serde::Serialize;
use serde::de::DeserializeOwned;
use stormglass_base::encoding::{decode, encode};
use stormglass_signature::{Digest, PublicKey, SecretKey};

use crate::bugs::{Bug, Bugs};
use crate::message::{Block, Certificate, Pending, Principal, Signed, Structure, Version};

pub use alarm::Alarm;
pub use server::{Consistency, Effects, Server, ServerRecord};
pub use user::{User, UserRecord};
pub use view::{View, apply};

/// What all clients and the server know: the paper keeps it in files of the superuser.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Settings {
    /// The keys of the users.
    pub users: Vec<PublicKey>,
    /// The members of the groups.
    pub groups: Vec<BTreeSet<u32>>,
    /// Planted bugs.
    pub bugs: Bugs,
}

impl Settings {
    /// Returns whether a user may change the files of a principal.
    pub fn may_write(&self, user: u32, owner: Principal) -> bool {
        match owner {
            Principal::User(owner) => owner == user,
            Principal::Group(group) => {
                self.groups.get(group as usize).is_some_and(|members| members.contains(&user))
            }
        }
    }

    /// Returns whether a user has signed this certificate after the operation `last`, and may do what it says.
    pub fn is_valid_certificate(&self, signed: &Signed<Certificate>, last: Option<&Version>) -> bool {
        let Signed { by, value: Certificate { number, previous, changes }, signature } = signed;
        let (last_number, last_digest) =
            last.map_or_else(Default::default, |last| (last.number, last.digest()));
        let is_allowed = changes.iter().all(|change| self.may_write(*by, change.file.owner));
        let key = self.users.get(*by as usize);
        *number == last_number + 1
            && *previous == last_digest
            && is_allowed
            && key.is_some_and(|key| key.verify(&signed.value, signature))
    }

    /// Returns whether a pending operation is what its certificate announces, if `last` is the operation of its user before.
    pub fn is_valid_pending(&self, pending: &Pending, last: Option<&Version>) -> bool {
        let Pending { certificate: Signed { by, value, .. }, version } = pending;
        let before = version.seen.get(by).map_or_else(Default::default, |last| (last.number, last.digest));
        (version.user, version.number) == (*by, value.number)
            && version.certificate == Digest::of(value)
            && before == last.map_or_else(Default::default, |last| (last.number, last.digest()))
            && self.is_valid_certificate(&pending.certificate, last)
    }

    /// Returns whether a user has signed this structure, and may do so.
    pub fn is_valid_structure(&self, signed: &Signed<Structure>) -> bool {
        let Signed { by, value: Structure { version, handles }, signature } = signed;
        let before = version.seen.get(by).map_or(0, |last| last.number);
        let key = self.users.get(*by as usize);
        version.user == *by
            && before.checked_add(1) == Some(version.number)
            && (handles.keys().all(|owner| self.may_write(*by, *owner)) || self.bugs.has(Bug::TrustsUsers))
            && handles.values().all(|handle| handle.position <= version.position())
            && key.is_some_and(|key| key.verify(&*self.signed_part(&signed.value), signature))
    }

    /// Signs a structure.
    pub fn sign(&self, key: &SecretKey, structure: Structure) -> Signed<Structure> {
        let signature = key.sign(&*self.signed_part(&structure));
        Signed { by: structure.version.user, value: structure, signature }
    }

    /// Returns what the signature of a structure is for: all of it.
    fn signed_part<'a>(&self, structure: &'a Structure) -> Cow<'a, Structure> {
        if self.bugs.has(Bug::SignsHandlesOnly) {
            return Cow::Owned(Structure { version: Version::default(), handles: structure.handles.clone() });
        }
        Cow::Borrowed(structure)
    }
}

/// Returns the block that holds a table or an i-node.
pub fn block<T: Serialize>(value: &T) -> Block {
    encode(value).into()
}

/// Returns the table or the i-node that a block holds.
pub fn content<T: DeserializeOwned>(block: &Block) -> Option<T> {
    decode(block).ok()
}
