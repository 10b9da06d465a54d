//! The format number of a campaign's result and state files. That of findings is in `support/versions.rs`.

use serde_json::Value;

/// The format of results and states. A change that older versions would misread increments it.
pub(super) const FORMAT: u32 = 1;

/// Returns the format of results and states that version 0.1.0 wrote, which have no number.
pub(super) fn first_format() -> u32 {
    1
}

/// Returns an error if the file has a format that this version does not know.
pub(super) fn ensure_known(file: &Value) -> Result<(), String> {
    match file.get("format") {
        Some(format) if format.as_u64() != Some(u64::from(FORMAT)) => Err(format!(
            "format {format}, this version reads format {FORMAT}; use the version of Stormglass that wrote it"
        )),
        _ => Ok(()),
    }
}
