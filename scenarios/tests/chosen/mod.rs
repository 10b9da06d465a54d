//! The systems that a run of the tests covers.

/// Returns whether the tests cover a system: all, unless `STORMGLASS_SYSTEMS` names some, separated by commas.
pub(crate) fn is_chosen(system: &str) -> bool {
    std::env::var("STORMGLASS_SYSTEMS").map_or(true, |names| names.split(',').any(|name| name == system))
}
