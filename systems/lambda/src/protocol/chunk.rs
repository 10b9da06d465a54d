//! *Convergent encryption*: the key of a chunk follows from its content. So equal chunks of different owners have equal
//! encrypted contents and are stored once, and still only those can read a chunk who have its content or its key.
//!
//! Keys also depend on a salt. Chunks with different salts share nothing, which limits the harm of a single damaged chunk.

use chacha20::ChaCha20;
use chacha20::cipher::{KeyIvInit, StreamCipher};
use chacha20poly1305::ChaCha20Poly1305;
use chacha20poly1305::aead::{Aead, KeyInit};
use sha2::{Digest, Sha256};

use crate::message::{Key, Name};

/// The length of the random number at the beginning of an encrypted text.
const NONCE: usize = 12;

/// Encrypts a chunk. Returns its key and the encrypted content.
pub fn seal(plain: &[u8], salt: &Key) -> (Key, Vec<u8>) {
    let key = Sha256::new().chain_update(salt).chain_update(plain).finalize().into();
    (key, crypt(plain, &key))
}

/// Decrypts a chunk whose [`name`] is right.
pub fn open(sealed: &[u8], key: &Key) -> Vec<u8> {
    crypt(sealed, key)
}

/// Returns the name of a chunk with this encrypted content.
pub fn name(sealed: &[u8]) -> Name {
    Name(Sha256::digest(sealed).into())
}

/// A key encrypts one content only, so the nonce may always be the same.
fn crypt(bytes: &[u8], key: &Key) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    ChaCha20::new(&(*key).into(), &[0; NONCE].into()).apply_keystream(&mut bytes);
    bytes
}

/// Encrypts a text for the owner of a key. The nonce must be a new one.
pub fn encrypt(text: &[u8], key: &Key, nonce: [u8; NONCE]) -> Vec<u8> {
    let sealed = ChaCha20Poly1305::new(&(*key).into()).encrypt(&nonce.into(), text);
    [&nonce[..], &sealed.expect("the text is shorter than the limit of 256 GiB")].concat()
}

/// Decrypts what [`encrypt`] has made; `None` with another key, or if it was changed.
pub fn decrypt(sealed: &[u8], key: &Key) -> Option<Vec<u8>> {
    let (nonce, sealed) = sealed.split_first_chunk::<NONCE>()?;
    ChaCha20Poly1305::new(&(*key).into()).decrypt(&(*nonce).into(), sealed).ok()
}
