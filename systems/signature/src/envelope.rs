//! A value with its signature and its signer.

use serde::{Deserialize, Serialize};

use crate as signature;
use crate::{SecretKey, Signature};

/// A value signed by a replica.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signed<T> {
    /// The index of the replica.
    pub by: u32,
    /// The value.
    pub value: T,
    /// Its signature.
    pub signature: Signature,
}

impl<T: signature::Signed> Signed<T> {
    /// Signs a value as replica `by`.
    pub fn new(by: u32, key: &SecretKey, value: T) -> Self {
        Signed { by, signature: key.sign(&value), value }
    }
}
