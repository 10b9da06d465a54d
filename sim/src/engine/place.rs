//! Places in source code, as findings and traces name them.

use std::fmt::Display;

/// Formats a source location with `/` between the parts of its path, also if Windows has compiled it. The
/// message of a finding is part of the digest and of the failure's identity, which are equal on all platforms.
pub(crate) fn place(location: &dyn Display) -> String {
    location.to_string().replace('\\', "/")
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_place_on_windows_is_spelled_as_on_linux() {
        assert_eq!(super::place(&r"tests\store\main.rs:12:13"), "tests/store/main.rs:12:13");
    }
}
