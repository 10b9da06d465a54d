//! The format number of a campaign's result and state files. That of findings is in `campaign/stored/mod.rs`.

use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::support::from_bytes;

/// The format of results and states. A change that older versions would misread increments it.
pub(super) const FORMAT: u32 = 1;

/// Returns the format of results and states that version 0.1.0 wrote, which have no number.
pub(super) fn first_format() -> u32 {
    1
}

/// Parses a result or a state, unless it has a format that this version does not know.
pub(super) fn parse<T: DeserializeOwned>(content: &[u8]) -> Result<T, String> {
    let file: Value = from_bytes(content).map_err(|error| error.to_string())?;
    match file.get("format") {
        Some(format) if format.as_u64() != Some(u64::from(FORMAT)) => Err(format!(
            "format {format}, this version reads format {FORMAT}; use the version of Stormglass that wrote it"
        )),
        _ => from_bytes(content).map_err(|error| error.to_string()),
    }
}
