//! How messages, log entries and snapshots become bytes.

/// Encodes a command, a result or a snapshot.
pub fn encode<T: serde::Serialize>(value: &T) -> Vec<u8> {
    // Most values fit into the first allocation.
    postcard::to_extend(value, Vec::with_capacity(64)).expect("plain data can be encoded")
}

/// Decodes what [`encode`] has encoded.
///
/// # Errors
/// Returns the reason if the bytes do not encode a `T`.
pub fn decode<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    postcard::from_bytes(bytes).map_err(|error| error.to_string())
}
