//! Signatures: Ed25519 for real programs, and a keyed hash for simulations, where only speed matters.
//!
//! A node signs with its [`SecretKey`], and others know its [`PublicKey`]. That is not enough to make a simulated signature
//! either, since the function that does is private to this module. So a lying node cannot forge the signatures of others: its
//! code never has their keys.

#[doc(hidden)]
pub mod envelope;

use std::fmt;
use std::hash::Hasher;

use ed25519_dalek::{Signer, SigningKey, VerifyingKey};
use rustc_hash::FxHasher;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use stormglass_base::encoding::encode;
use stormglass_sim::rand::random_u64;

/// The identity of a node, with which others verify its signatures.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum PublicKey {
    /// Of a simulation.
    Simulated(u64),
    /// Of a real program.
    Ed25519(#[serde(with = "bytes")] [u8; 32]),
}

/// The key with which a node signs.
#[derive(Clone)]
pub struct SecretKey(Secret);

#[derive(Clone)]
enum Secret {
    Simulated(PublicKey),
    Ed25519(Box<SigningKey>),
}

/// The signature of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Signature {
    /// Of a simulation.
    Simulated(u64),
    /// The two halves of a signature.
    Ed25519(#[serde(with = "bytes")] [u8; 32], #[serde(with = "bytes")] [u8; 32]),
}

/// A type whose values are signed.
pub trait Signed: Serialize {
    /// The name of the type, so that the signature of a value is none of a value of another type with the same encoding.
    const NAME: &'static str;
}

impl SecretKey {
    /// Returns a simulated key. Each number gives another one.
    pub fn simulated(number: u64) -> SecretKey {
        SecretKey(Secret::Simulated(PublicKey::Simulated(hash(0, &number.to_le_bytes()))))
    }

    /// Returns the key of these 32 random bytes.
    pub fn ed25519(bytes: &[u8; 32]) -> SecretKey {
        SecretKey(Secret::Ed25519(Box::new(SigningKey::from_bytes(bytes))))
    }

    /// Returns a new key for a real program. Its 32 bytes come from the operating system.
    pub fn generate() -> SecretKey {
        let mut bytes = [0; 32];
        bytes.chunks_exact_mut(8).for_each(|part| part.copy_from_slice(&random_u64().to_le_bytes()));
        SecretKey::ed25519(&bytes)
    }

    /// Returns the key that [`secret_text`](SecretKey::secret_text) has written; `None` if the text is another one.
    pub fn from_text(text: &str) -> Option<SecretKey> {
        Some(SecretKey::ed25519(&from_hex(text.trim())?))
    }

    /// Returns the secret itself, to be stored; empty for a simulated key.
    pub fn secret_text(&self) -> String {
        match &self.0 {
            Secret::Simulated(_) => String::new(),
            Secret::Ed25519(key) => PublicKey::Ed25519(key.to_bytes()).to_string(),
        }
    }

    /// Returns the public key.
    pub fn public(&self) -> PublicKey {
        match &self.0 {
            Secret::Simulated(public) => *public,
            Secret::Ed25519(key) => PublicKey::Ed25519(key.verifying_key().to_bytes()),
        }
    }

    /// Signs a value.
    pub fn sign<T: Signed>(&self, value: &T) -> Signature {
        let bytes = encode(&(T::NAME, value));
        match &self.0 {
            Secret::Simulated(public) => Signature::Simulated(simulated(*public, &bytes)),
            Secret::Ed25519(key) => {
                let signature = key.sign(&bytes);
                Signature::Ed25519(*signature.r_bytes(), *signature.s_bytes())
            }
        }
    }

    /// Returns whether `signature` is that of a value by the owner of the key `by`. Signatures of the other scheme than that of
    /// this key are refused: real programs must not accept simulated ones.
    pub fn verify<T: Signed>(&self, by: PublicKey, value: &T, signature: &Signature) -> bool {
        let is_simulated = |key| matches!(key, PublicKey::Simulated(_));
        is_simulated(self.public()) == is_simulated(by) && by.verify(value, signature)
    }
}

impl PublicKey {
    /// Returns whether `signature` is that of a value by the owner of this key. For keys that the receiver knows: one that is part of
    /// a message could be a simulated one, with which anyone can sign.
    pub fn verify<T: Signed>(self, value: &T, signature: &Signature) -> bool {
        let bytes = encode(&(T::NAME, value));
        match (self, signature) {
            (PublicKey::Simulated(_), Signature::Simulated(found)) => simulated(self, &bytes) == *found,
            (PublicKey::Ed25519(by), Signature::Ed25519(r, s)) => {
                let signature = ed25519_dalek::Signature::from_components(*r, *s);
                VerifyingKey::from_bytes(&by).is_ok_and(|by| by.verify_strict(&bytes, &signature).is_ok())
            }
            _ => false,
        }
    }

    /// Returns the key of a real program with this text form; `None` if the text is another one.
    pub fn from_text(text: &str) -> Option<PublicKey> {
        from_hex(text.trim()).map(PublicKey::Ed25519)
    }
}

/// Parses 64 hexadecimal digits.
fn from_hex(text: &str) -> Option<[u8; 32]> {
    let mut bytes = [0; 32];
    if text.len() != 64 || !text.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return None;
    }
    for (byte, at) in bytes.iter_mut().zip((0..64).step_by(2)) {
        *byte = u8::from_str_radix(&text[at..at + 2], 16).ok()?;
    }
    Some(bytes)
}

/// Computes a simulated signature.
fn simulated(by: PublicKey, bytes: &[u8]) -> u64 {
    let PublicKey::Simulated(key) = by else { return 0 };
    hash(key, bytes)
}

fn hash(key: u64, bytes: &[u8]) -> u64 {
    let mut hasher = FxHasher::default();
    hasher.write_u64(key);
    hasher.write(bytes);
    hasher.finish()
}

/// Encodes 32 bytes together, which is much faster than one by one.
mod bytes {
    use serde::de::{Deserialize, Deserializer, Error};
    use serde::ser::Serializer;

    pub(crate) fn serialize<S: Serializer>(bytes: &[u8; 32], to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(bytes)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<[u8; 32], D::Error> {
        // Unlike a borrowed slice, it can also be read from the numbers that JSON has.
        let bytes = ::bytes::Bytes::deserialize(from)?;
        (&*bytes).try_into().map_err(|_| D::Error::invalid_length(bytes.len(), &"32 bytes"))
    }
}

/// The SHA-256 hash of a value, which stands for it.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Digest(#[serde(with = "bytes")] [u8; 32]);

impl Digest {
    /// Returns the digest of a value.
    pub fn of<T: Serialize>(value: &T) -> Digest {
        Digest(Sha256::digest(encode(value)).into())
    }

    /// Returns the first 64 bits as a number, for proofs of work.
    #[doc(hidden)]
    pub fn first_bits(&self) -> u64 {
        let [a, b, c, d, e, f, g, h, ..] = self.0;
        u64::from_be_bytes([a, b, c, d, e, f, g, h])
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [a, b, c, ..] = self.0;
        write!(f, "{a:02x}{b:02x}{c:02x}")
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

/// Writes 64 hexadecimal digits for a real key.
impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PublicKey::Simulated(key) => write!(f, "{key:016x}"),
            PublicKey::Ed25519(key) => key.iter().try_for_each(|byte| write!(f, "{byte:02x}")),
        }
    }
}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = self.to_string();
        f.write_str(&text[..8])
    }
}

/// Does not show the key.
impl fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SecretKey of {:?}", self.public())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Serialize)]
    struct Order(u64);

    #[derive(Serialize)]
    struct Refusal(u64);

    impl Signed for Order {
        const NAME: &'static str = "Order";
    }

    impl Signed for Refusal {
        const NAME: &'static str = "Refusal";
    }

    #[test]
    fn digests_are_read_from_json_as_they_were_written() {
        let digest = Digest::of(&7);
        let json = serde_json::to_string(&digest).unwrap();
        assert_eq!(serde_json::from_str::<Digest>(&json).unwrap(), digest);
    }

    #[test]
    fn only_the_owner_of_a_key_signs_for_it() {
        let schemes = [
            [SecretKey::simulated(1), SecretKey::simulated(2)],
            [SecretKey::ed25519(&[1; 32]), SecretKey::ed25519(&[2; 32])],
        ];
        for [general, other] in &schemes {
            let signature = general.sign(&Order(7));
            assert!(other.verify(general.public(), &Order(7), &signature));
            assert!(!other.verify(general.public(), &Order(8), &signature), "another value");
            assert!(!other.verify(general.public(), &Refusal(7), &signature), "another type");
            assert!(!other.verify(other.public(), &Order(7), &signature), "another signer");
            assert!(!other.verify(general.public(), &Order(7), &other.sign(&Order(7))), "a forged one");
        }
        let [simulated, real] = schemes.map(|[key, _]| key);
        let read = SecretKey::from_text(&real.secret_text()).map(|key| key.public());
        assert_eq!(read, PublicKey::from_text(&real.public().to_string()));
        assert_eq!(read, Some(real.public()));
        let signature = simulated.sign(&Order(7));
        assert!(!real.verify(simulated.public(), &Order(7), &signature), "a simulated key in a real program");
    }
}
